// Leases: how long each lives, and which keys are attached to it.

import * as api from '../lib/api.js'
import { field } from '../lib/bytes.js'
import { note } from '../lib/dom.js'
import { duration, number, plural } from '../lib/format.js'
import { keyLink } from '../lib/links.js'
import { reportPage } from '../lib/report.js'
import { permissions } from '../lib/rights.js'
import { empty, table } from '../lib/table.js'

/**
 * @typedef {{ id: string, ttl?: number, granted?: number, keys?: object[], problem?: api.Problem }}
 *   Lease
 */

const listedMax = 200
const keysMax = 5
const scannedMax = 10000

export const leasesPage = reportPage({
  title: 'Leases',
  about: 'When a lease ends, its keys are deleted.',
  refreshMs: 5000,
  async load() {
    /** @type {{ leases: Lease[], scope?: string }} */
    const { leases, scope } = await api.json('v1/leases').catch(ofReadableKeys)
    return [scope && note(scope), leases.length ? await leaseTable(leases) : empty('No leases')]
  },
})

/**
 * Finds leases by the keys that the user may read. As in etcd, the node refuses the list of all
 * if one of them has another key.
 * @param {unknown} error of that list
 * @returns {Promise<{ leases: Lease[], scope?: string }>}
 */
async function ofReadableKeys(error) {
  if (api.problemOf(error).code !== 'permission_denied') throw error
  /** @type {{ kvs?: { lease?: string }[], more?: boolean }[]} */
  const pages = await Promise.all(
    (await permissions())
      .filter((p) => p.read)
      .map(({ start, end }) =>
        api.json('v1/kv', { start, end, keys_only: true, limit: scannedMax }),
      ),
  )
  const ids = new Set(pages.flatMap((p) => p.kvs ?? []).flatMap((k) => k.lease ?? []))
  const keys = pages.some((p) => p.more) ? 'the first keys' : 'the keys'
  return {
    leases: [...ids].map((id) => ({ id })),
    scope: `Only the leases of ${keys} that you may read are listed.`,
  }
}

/** @param {Lease[]} leases */
async function leaseTable(leases) {
  const listed = await Promise.all(leases.slice(0, listedMax).map(details))
  return [
    table(
      plural(leases.length, 'lease'),
      listed.filter((l) => l.problem?.code !== 'lease_not_found'),
      [
        ['Lease', (l) => `${l.id}`],
        ['Time left', (l) => l.ttl !== undefined && duration(l.ttl), 'number'],
        ['Granted for', (l) => l.granted !== undefined && duration(l.granted), 'number'],
        ['Keys', (l) => l.problem?.message ?? attached(l), 'wide'],
      ],
    ),
    leases.length > listedMax && note(`The first ${listedMax} are listed.`),
  ]
}

/** @type {(lease: Lease) => Promise<Lease>} */
const details = ({ id }) =>
  api.json(`v1/leases/${id}`, { keys: true }).catch((e) => ({ id, problem: api.problemOf(e) }))

/** @param {Lease} lease */
const attached = ({ keys = [] }) => [
  keys.slice(0, keysMax).map((k, i) => [i > 0 && ', ', keyLink(field(k, 'key'))]),
  keys.length > keysMax && ` and ${number(keys.length - keysMax)} more`,
]
