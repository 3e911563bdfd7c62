// A live watch: what changes, as it happens. It is no EventSource, which can't send a token.

import * as api from '../lib/api.js'
import { field, keyText, text } from '../lib/bytes.js'
import { badge, element, fill } from '../lib/dom.js'
import { pause } from '../lib/poll.js'

/** @typedef {{ type: string, mod_revision: number }} Event */
/**
 * @typedef {{ events?: Event[], revision?: number, compacted?: number, error?: api.ProblemJSON }}
 *   Message
 */

const listedMax = 200
const previewMax = 200

/**
 * Shows the changes of all keys with a prefix, the newest first, until signal ends.
 * @param {HTMLElement} place
 * @param {Uint8Array} prefix
 * @param {AbortSignal} signal
 * @param {() => void} changed
 */
export async function watch(place, prefix, signal, changed) {
  const list = element('ol', { class: 'events' })
  const state = element('p', { class: 'note', role: 'status' }, 'Connecting')
  fill(place, state, list)
  /** @type {number | undefined} */
  let next

  /** @param {Message} message */
  const take = ({ events = [], revision, compacted, error }) => {
    next = compacted || (revision ? revision + 1 : next)
    if (error) throw new api.Problem(error)
    fill(state, 'Changes appear here as they happen')
    list.prepend(...events.slice(-listedMax).map(line).reverse())
    while (list.children.length > listedMax) list.lastChild?.remove()
    if (events.length) changed()
  }

  while (!signal.aborted) {
    try {
      const query = { prefix, progress: '10s', revision: next }
      for await (const message of api.lines('v1/watch', query, { signal })) take(message)
    } catch (e) {
      const { message, status = 0 } = api.problemOf(e)
      if ([400, 401, 403].includes(status)) return fill(state, message)
      fill(state, `${message}. Trying again`)
    }
    await pause(1000)
  }
}

/** @param {Event} event */
function line(event) {
  const value = field(event, 'value')
  const preview = [
    text(value)?.slice(0, previewMax) ?? keyText(value.subarray(0, previewMax)),
    value.length > previewMax && '…',
  ]
  return element(
    'li',
    {},
    element('small', {}, `${event.mod_revision} `),
    element('b', { class: 'key' }, keyText(field(event, 'key'))),
    ' ',
    event.type === 'delete' ? badge('bad', 'deleted') : element('span', { class: 'key' }, preview),
  )
}
