// A live watch: what changes, as it happens. It is no EventSource, which can't send a token.

import * as api from '../lib/api.js'
import { field, keyText, text } from '../lib/bytes.js'
import { badge, element, fill, note, notice, show } from '../lib/dom.js'
import { number } from '../lib/format.js'
import { patienceMs, pause } from '../lib/poll.js'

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
 * @param {(keys?: string[]) => void} changed gets no keys if any may have changed
 */
export async function watch(place, prefix, signal, changed) {
  const list = element('ol', { class: 'events' })
  const [state, limit] = [element('div', { role: 'status' }, note('Connecting')), element('div')]
  fill(place, state, list, limit)
  /** @type {number | undefined} */
  let next
  let [tenant, count, silenceMs] = ['', 0, patienceMs]

  /** @type {(why: string, from: number | undefined) => void} */
  const skip = (why, from) => {
    list.prepend(element('li', { class: 'warn' }, why))
    next = from
    changed()
  }

  /** @param {Message} message */
  const take = ({ events = [], revision, compacted, error }) => {
    if (error) throw new api.Problem({ compacted, ...error })
    if (revision && next && revision + 1 < next) {
      skip(`The node has gone back to revision ${revision}.`, revision + 1)
      throw new api.Problem({ detail: 'the watch is ahead of the node' })
    }
    next = revision ? revision + 1 : next
    silenceMs = patienceMs
    show(state, note('Changes appear here as they happen', tenant && ', except those of tenants'))
    if (!events.length) return
    list.prepend(...events.slice(-listedMax).map(line).reverse())
    while (list.children.length > listedMax) list.lastChild?.remove()
    count += events.length
    fill(limit, count > listedMax && note(`These are the newest of ${number(count)} changes.`))
    changed(events.map((event) => keyText(field(event, 'key'))))
  }

  // The node reports its progress every second. A connection that is silent for longer is dead.
  const listen = async () => {
    const connection = new AbortController()
    let timer = 0
    const onData = () => {
      clearTimeout(timer)
      timer = window.setTimeout(() => connection.abort(), silenceMs)
    }
    try {
      onData()
      const query = { prefix, progress: '1s', revision: next }
      const options = { tenant, onData, signal: AbortSignal.any([signal, connection.signal]) }
      for await (const message of api.lines('v1/watch', query, options)) take(message)
      return api.silence()
    } catch (e) {
      return api.problemOf(e)
    } finally {
      connection.abort()
    }
  }

  while (!signal.aborted) {
    const { message, code, status = 0, compacted } = await listen()
    if (code === 'compacted') {
      skip(`Changes from revision ${next} on are missing here: they were compacted.`, compacted)
    } else if (code === 'invalid' && !next && !tenant && !api.tenant()) {
      tenant = 'default' // the prefix may have keys of several tenants
    } else if ([400, 401, 403, 404].includes(status)) {
      return fill(state, notice('bad', `The watch has ended: ${message}`))
    } else {
      show(state, notice('warn', `Changes do not appear now: ${message}. Trying again`))
      silenceMs = Math.min(2 * silenceMs, 30000) // a node may need long to catch up
      await pause(1000)
    }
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
