// What fills the cluster: keys, live bytes and history, by folder.

import * as api from '../lib/api.js'
import { field, keyText, readKey } from '../lib/bytes.js'
import { note, notice } from '../lib/dom.js'
import { number, plural, size } from '../lib/format.js'
import { breadcrumbs, keyLink, link, separators } from '../lib/links.js'
import { reportPage } from '../lib/report.js'
import { bar, empty, swatch, table, tile, tiles } from '../lib/table.js'

/**
 * @typedef {Record<'keys' | 'bytes' | 'history_versions' | 'history_bytes', number> &
 *   { is_key?: boolean }} Usage
 */

export const spacePage = reportPage({
  title: 'Space',
  about: 'What fills the cluster, before compression. In a terminal: miruvor du',
  filters: [
    { name: 'prefix', label: 'Prefix', placeholder: 'all keys' },
    { name: 'separator', label: 'Folders by', options: separators },
  ],
  async load(parameters, run) {
    const prefix = readKey(parameters.get('prefix') ?? '')
    const separator = parameters.get('separator') ?? '/'
    /** @type {{ total: Usage, folders: Usage[], omitted?: number } & api.Scope} */
    const {
      total,
      folders,
      omitted = 0,
      restricted,
      omitted_tenants: tenants = 0,
    } = await api.job('v1/du', { prefix, separator, depth: 1 }, run)
    return [
      restricted && notice('plain', 'Only the keys that you may read are counted.'),
      tenants > 0 && notice('plain', 'Tenants are not counted. Their page has their sizes.'),
      breadcrumbs('space', prefix, separator),
      tiles(
        tile(
          'Keys',
          number(total.keys),
          link('Browse them', 'keys', { prefix: keyText(prefix), separator }),
        ),
        tile('Live', size(total.bytes), swatch(0, 'current keys and values')),
        tile(
          'History',
          size(total.history_bytes),
          swatch(1, `${plural(total.history_versions, 'version')}, until compaction`),
        ),
      ),
      folders.length ? largest(folders, total, separator) : empty('No keys and no history.'),
      omitted > 0 && note(`Smaller ones that are not listed: ${number(omitted)}`),
    ]
  },
})

/**
 * @param {Usage[]} folders
 * @param {Usage} total
 * @param {string} separator
 */
function largest(folders, total, separator) {
  /** @param {Usage} usage */
  const name = (usage) => {
    const prefix = keyText(field(usage, 'prefix'))
    return usage.is_key
      ? keyLink(field(usage, 'prefix'))
      : link(prefix, 'space', { prefix, separator }, 'key folder')
  }
  return table('Largest first', folders, [
    ['Folder or key', name],
    ['Share', (u) => bar([u.bytes, u.history_bytes], total.bytes + total.history_bytes), 'wide'],
    ['Keys', (u) => number(u.keys), 'number'],
    ['Live', (u) => size(u.bytes), 'number'],
    ['History', (u) => u.history_bytes > 0 && size(u.history_bytes), 'number'],
  ])
}
