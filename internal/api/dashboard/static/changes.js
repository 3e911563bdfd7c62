// A live watch: what changes, as it happens.

import { element } from './dom.js'
import { fromJSON, keyText, percent, text } from './bytes.js'
import * as api from './api.js'

const listedMax = 200
const previewMax = 200

// watch shows the changes of all keys with a prefix, the newest first, and tells seen of
// each. It returns how to end it. It is no EventSource: that can't send a token.
export function watch(place, prefix, seen) {
  const stop = new AbortController()
  const list = element('ol', { class: 'changes' })
  const state = element('p', { class: 'note', role: 'status' }, 'Connecting')
  place.replaceChildren(state, list)
  let from = ''

  const take = (message) => {
    if (message.compacted) from = message.compacted
    if (message.error) state.textContent = message.error.detail ?? message.error.title
    if (message.revision) from = message.revision + 1
    for (const event of message.events ?? []) {
      list.prepend(line(event))
      seen(event)
    }
    while (list.children.length > listedMax) list.lastChild.remove()
  }

  const read = async () => {
    const query = `prefix=${percent(prefix)}&progress=10s${from && `&revision=${from}`}`
    const response = await api.send(`v1/watch?${query}`, {
      headers: { Accept: 'application/x-ndjson' },
      signal: stop.signal,
    })
    state.textContent = 'Changes appear here as they happen'
    const reader = response.body.pipeThrough(new TextDecoderStream()).getReader()
    let rest = ''
    for (;;) {
      const { done, value } = await reader.read()
      if (done) return
      const lines = (rest + value).split('\n')
      rest = lines.pop()
      lines.filter(Boolean).forEach((l) => take(JSON.parse(l)))
    }
  }

  const run = async () => {
    while (!stop.signal.aborted) {
      try {
        await read()
      } catch (e) {
        if (stop.signal.aborted) return
        state.textContent = `${e.message}. Trying again`
        if (e.status === 400 || e.status === 401 || e.status === 403) {
          state.textContent = e.message
          return
        }
      }
      await new Promise((done) => setTimeout(done, 1000))
    }
  }
  run()
  return () => {
    stop.abort()
    place.replaceChildren()
  }
}

function line(event) {
  const value = fromJSON(event, 'value')
  const shown =
    value && (text(value.subarray(0, previewMax)) ?? keyText(value.subarray(0, previewMax)))
  return element(
    'li',
    {},
    element('small', {}, String(event.mod_revision)),
    ' ',
    element('b', { class: 'key' }, keyText(fromJSON(event, 'key'))),
    ' ',
    event.type === 'delete'
      ? element('span', { class: 'bad' }, 'deleted')
      : element('span', { class: 'key' }, shown + (value.length > previewMax ? '…' : '')),
  )
}
