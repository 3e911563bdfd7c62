// The latest revisions, to find a wrong one and undo it.

import * as api from '../lib/api.js'
import { field, fromJSON, readKey } from '../lib/bytes.js'
import { badge, notice, toolbar } from '../lib/dom.js'
import { plural } from '../lib/format.js'
import { keyLink, link } from '../lib/links.js'
import { reportPage } from '../lib/report.js'
import { mayWrite, permissions } from '../lib/rights.js'
import { empty, table } from '../lib/table.js'
import { historyEnd, undoLink, when } from './history.js'

/** @import { Permission } from '../lib/rights.js' */
/** @import { Change, History } from './history.js' */

export const changesPage = reportPage({
  title: 'Changes',
  about: 'Find a wrong write and undo it. In a terminal: miruvor history',
  filters: [
    { name: 'prefix', label: 'Prefix', placeholder: 'all keys', resets: 'revision' },
    { name: 'at', label: 'Until', type: 'datetime-local', resets: 'revision' },
    { name: 'deletes', label: 'Only deletes', type: 'checkbox', resets: 'revision' },
  ],
  refreshMs: 5000,
  async load(parameters, run) {
    const { prefix = '', at, deletes, revision } = Object.fromEntries(parameters)
    const query = {
      prefix: readKey(prefix),
      deletes,
      limit: 50,
      ...(revision ? { revision } : { at: at && new Date(at).toJSON() }),
    }
    /** @type {History} */
    const history = await api.job('v1/history', query, run)
    const rights = await permissions()
    return [
      history.restricted && notice('plain', 'Only the keys that you may read are listed.'),
      Boolean(history.omitted_tenants) && notice('plain', 'The changes of tenants are not listed.'),
      history.changes.length ? revisions(history, prefix, rights) : empty('No such changes.'),
      toolbar(
        revision && link('Newest', 'changes', { prefix, at, deletes }, 'button'),
        history.next
          ? link('Older', 'changes', { prefix, at, deletes, revision: history.next }, 'button')
          : historyEnd(history),
      ),
    ]
  },
})

/** @type {(history: History, prefix: string, rights: Permission[]) => HTMLElement} */
const revisions = (history, prefix, rights) =>
  table('Newest first', history.changes, [
    ['Revision', (c) => `${c.revision}`],
    ['Time', when],
    [
      'Change',
      (c) => [
        c.puts > 0 && badge('plain', plural(c.puts, 'put')),
        ' ',
        c.deletes > 0 && badge('bad', plural(c.deletes, 'delete')),
      ],
    ],
    ['Keys', keys, 'wide'],
    ['Action', (c) => mayWrite(rights, field(c, 'key')) && undoLink(c, history, prefix), 'number'],
  ])

/** @param {Change} change */
function keys(change) {
  const last = fromJSON(change, 'last_key')
  return [keyLink(field(change, 'key')), last && [' to ', keyLink(last)]]
}
