// Leases: which there are, and of each how long it lives and what is attached to it.

import { element, number, plural, show, table } from './dom.js'
import { fromJSON, keyText } from './bytes.js'
import * as api from './api.js'

const listedMax = 200
// The page looks again after a pause, which is longer if the answers took long.
const pauseMin = 2000

export function leases(main) {
  const title = element('h1', {}, 'Leases')
  const told = element('p', { role: 'status' })
  const place = element('div')
  main.append(title, told, place)
  let ended = false
  let timer
  const load = async () => {
    const begin = Date.now()
    if (!document.hidden || !timer) await draw()
    if (!ended) timer = setTimeout(load, Math.max(pauseMin, 10 * (Date.now() - begin)))
  }
  const draw = async () => {
    try {
      const { leases: all } = await api.get('v1/leases')
      const listed = await Promise.all(all.slice(0, listedMax).map(look))
      if (ended) return
      title.textContent = all.length ? plural(all.length, 'lease') : 'No leases'
      show(told, all.length > listedMax && `The first ${listedMax} are listed.`)
      show(
        place,
        all.length
          ? table(
              'Time left and keys',
              ['Lease', 'Seconds left', 'Of', 'Keys'],
              listed.filter(Boolean),
            )
          : '',
      )
    } catch (e) {
      if (!ended && e.status !== 401) show(told, e.message)
    }
  }
  load()
  return () => {
    ended = true
    clearTimeout(timer)
  }
}

// look returns the row of a lease, undefined if it has ended meanwhile.
async function look({ id }) {
  try {
    const lease = await api.get(`v1/leases/${id}?keys`)
    const keys = lease.keys.map((k) => keyText(fromJSON(k, 'key')))
    return [
      id,
      number(lease.ttl),
      number(lease.granted),
      element(
        'span',
        {},
        keys.slice(0, 5).map((k, i) => [
          i > 0 && ', ',
          element(
            'a',
            {
              href: `#/keys?${new URLSearchParams({ key: k })}`,
            },
            k,
          ),
        ]),
        keys.length > 5 && ` and ${number(keys.length - 5)} more`,
      ),
    ]
  } catch (e) {
    if (e.code === 'lease_not_found') return undefined
    return [id, '–', '–', e.message]
  }
}
