// The history of one key, which may be deleted.

import * as api from '../lib/api.js'
import { field } from '../lib/bytes.js'
import { badge, button, element, fill, note } from '../lib/dom.js'
import { moment, size } from '../lib/format.js'
import { link } from '../lib/links.js'
import { failure } from '../lib/report.js'
import { diffView } from './diff.js'
import { valueTexts } from './value.js'

/**
 * @typedef {object} Change
 * @property {number} revision
 * @property {number} puts
 * @property {number} deletes
 * @property {number} [version]
 * @property {string} [time] the latest time at which it can have been made
 * @property {string} [earliest]
 */

/**
 * @typedef {{ changes: Change[], next?: number, compacted?: number } & api.Scope} History
 */

/** @param {Change} change */
export function when({ time, earliest }) {
  if (!time) return earliest && `after ${moment(earliest)}`
  const isExact = earliest && Date.parse(time) - Date.parse(earliest) < 5000
  return isExact ? moment(time) : `by ${moment(time)}`
}

/**
 * @param {Change} change
 * @param {History} history each tenant has its own revisions
 * @param {string} [prefix]
 */
export function undoLink({ revision }, history, prefix) {
  const a = link('Undo…', 'undo', { tenant: api.tenantOf(history), revision, prefix })
  a.setAttribute('aria-label', `Undo revision ${revision}`)
  return a
}

/** @param {History} history its last page */
export const historyEnd = ({ compacted }) =>
  note(
    compacted
      ? `Changes before revision ${compacted} were compacted.`
      : 'There are no older changes.',
  )

/**
 * Shows what a put has changed in a key that existed before.
 * @param {Uint8Array} key
 * @param {number} revision
 */
export async function changesOf(key, revision) {
  /** @type {{ changes: Change[] }} */
  const { changes } = await api.job('v1/history', { key, revision, limit: 2 }, {}).catch((e) => {
    if (api.problemOf(e).code !== 'compacted') throw e
    return { changes: [] }
  })
  if (changes.length < 2) return note('The value before was compacted.')
  const [before, after] = valueTexts(field(changes[1], 'value'), field(changes[0], 'value'))
  return diffView(before, after)
}

/**
 * Lists the changes of a key, the newest first.
 * @param {Uint8Array} key
 * @param {boolean} writable
 * @param {(change: Change, value: Uint8Array) => void} view shows an earlier value
 */
export function keyHistory(key, writable, view) {
  const list = element('ol', { class: 'versions' })
  const end = element('div')

  /** @type {(change: Change, page: History) => HTMLElement} */
  const item = (change, page) => {
    const value = field(change, 'value')
    const what = change.deletes
      ? badge('bad', 'deleted')
      : button(`${change.version === 1 ? 'created' : 'changed'}, ${size(value.length)}`, () =>
          view(change, value),
        )
    return element(
      'li',
      {},
      element('span', {}, `Revision ${change.revision} `, element('small', {}, when(change))),
      what,
      writable && undoLink(change, page),
    )
  }

  /** @param {number} [revision] */
  const load = async (revision) => {
    fill(end)
    try {
      /** @type {History} */
      const page = await api.job('v1/history', { key, revision, limit: 10 }, {})
      const items = page.changes.map((change) => item(change, page))
      list.append(...items)
      fill(end, page.next ? button('Older changes', () => load(page.next)) : historyEnd(page))
      if (revision) items[0]?.querySelector(writable ? 'a' : 'button')?.focus()
    } catch (e) {
      fill(end, failure(e))
    }
  }
  load()
  return element('section', { 'aria-label': 'History' }, element('h3', {}, 'History'), list, end)
}
