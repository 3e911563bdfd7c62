// Undoes a revision, after showing what that would do.

import * as api from '../lib/api.js'
import { field, readKey } from '../lib/bytes.js'
import { badge, button, element, fill, note, notice, toolbar } from '../lib/dom.js'
import { number, plural } from '../lib/format.js'
import { keyLink, link } from '../lib/links.js'
import { failure, progressBar, reportPage } from '../lib/report.js'
import { mayWrite, permissions } from '../lib/rights.js'
import { table, tile, tiles } from '../lib/table.js'

/**
 * @typedef {object} Undo
 * @property {number} undoes
 * @property {boolean} [restricted]
 * @property {Record<string, number>} counts
 * @property {{ action: string, written_at?: number }[]} keys
 */

/** @type {Record<string, { title: string, why: string, tone: import('../lib/dom.js').Tone }>} */
const actions = {
  create: { title: 'Restore', why: 'deleted by this revision', tone: 'good' },
  replace: { title: 'Revert', why: 'changed by this revision', tone: 'good' },
  delete: { title: 'Delete', why: 'created by this revision', tone: 'bad' },
  written_later: { title: 'Keep', why: 'written again later', tone: 'warn' },
  lease_ended: { title: 'Skip', why: 'the lease has ended', tone: 'warn' },
  already_undone: { title: 'Already undone', why: 'as before this revision', tone: 'plain' },
}

/** @param {Undo} undo */
const writes = ({ counts }) => counts.create + counts.replace + counts.delete

export const undoPage = reportPage({
  title: 'Undo',
  about: 'It never overwrites a later write. In a terminal: miruvor undo',
  filters: [
    { name: 'prefix', label: 'Only the prefix', placeholder: 'all keys' },
    { name: 'drop_leases', label: 'Restore keys whose lease has ended', type: 'checkbox' },
  ],
  async load(parameters, run) {
    const { revision, prefix = '', drop_leases } = Object.fromEntries(parameters)
    const query = { revision, prefix: readKey(prefix), drop_leases }
    /** @type {Undo & api.Scope} */
    const plan = await api.job('v1/undo', query, run)
    const [tenant, writable] = [api.tenantOf(plan), mayWrite(await permissions())]
    const place = element('div', { class: 'stack', tabindex: -1 })
    const start = button(`Undo revision ${plan.undoes}`, () => carryOut(place, query, tenant), {
      class: 'primary',
    })
    fill(
      place,
      writes(plan)
        ? [
            notice(
              'plain',
              `This is a preview: the undo would change ${plural(writes(plan), 'key')}`,
              tenant && ` in the tenant ${tenant}`,
              '.',
            ),
            toolbar(writable && start, link('Cancel', 'changes', {}, 'button')),
          ]
        : notice('plain', `There is nothing to undo of revision ${plan.undoes}.`),
      describe(plan),
    )
    return place
  },
})

/**
 * The undo goes on if the user opens another page of the dashboard.
 * @param {HTMLElement} place
 * @param {api.Query} query
 * @param {string} tenant
 */
async function carryOut(place, query, tenant) {
  const { bar, onProgress } = progressBar()
  fill(place, bar)
  try {
    /** @type {Undo} */
    const done = await api.job('v1/undo', query, { method: 'POST', tenant, onProgress })
    fill(
      place,
      notice(
        'good',
        `Done: the undo of revision ${done.undoes} has changed ${plural(writes(done), 'key')}.`,
      ),
      describe(done),
    )
  } catch (e) {
    fill(
      place,
      failure(e),
      toolbar(
        button('Try again', () => carryOut(place, query, tenant)),
        note('It skips the keys that are already undone.'),
      ),
    )
  }
  place.focus()
}

/** @param {Undo} undo */
function describe({ counts, keys, restricted }) {
  const total = Object.values(counts).reduce((a, b) => a + b, 0)
  return [
    restricted && notice('plain', 'This covers only the keys that you may read.'),
    tiles(
      Object.entries(actions).map(
        ([name, { title, why, tone }]) =>
          counts[name] > 0 && tile(title, plural(counts[name], 'key'), why, tone),
      ),
    ),
    keys.length > 0 &&
      table(keys.length < total ? `${keys.length} of the ${number(total)} keys` : 'Keys', keys, [
        ['Key', (k) => keyLink(field(k, 'key'))],
        ['Action', (k) => badge(actions[k.action].tone, actions[k.action].title)],
        [
          'Reason',
          (k) => actions[k.action].why + (k.written_at ? `, at revision ${k.written_at}` : ''),
        ],
      ]),
  ]
}
