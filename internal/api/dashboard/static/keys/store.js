// Reads and writes single keys. Keys go in the body: browsers take "." and ".." out of addresses.

import * as api from '../lib/api.js'
import { compare, field, toJSON } from '../lib/bytes.js'

/**
 * @typedef {Record<'mod_revision' | 'create_revision' | 'version', number> &
 *   { lease?: string }} Version
 */

/**
 * @param {object[]} conditions
 * @param {object} operation
 * @returns {Promise<{ succeeded: boolean, results: { get: { kvs: Version[] } }[] }>}
 */
const txn = (conditions, operation) =>
  api.json(
    'v1/txn',
    {},
    { method: 'POST', body: JSON.stringify({ compare: conditions, then: [operation] }) },
  )

/**
 * Returns a key's current version and value, or undefined if it does not exist.
 * @param {Uint8Array} key
 */
export async function read(key) {
  const { results } = await txn([], { get: toJSON(key, 'key') })
  const version = results[0].get.kvs.at(0)
  return version && { ...version, bytes: field(version, 'value') }
}

/**
 * Writes a key unless somebody else has done so, and reports whether the key now has the value.
 * So a write can be repeated if its answer was lost.
 * @param {Uint8Array} key
 * @param {Version | undefined} seen undefined if the key did not exist
 * @param {Uint8Array | undefined} value undefined deletes the key
 */
export async function replace(key, seen, value) {
  const name = toJSON(key, 'key')
  const unchanged = { ...name, target: 'mod_revision', op: '=', value: seen?.mod_revision ?? 0 }
  const operation = value
    ? { put: { ...name, ...toJSON(value, 'value'), ignore_lease: Boolean(seen) } }
    : { delete: name }
  if ((await txn([unchanged], operation)).succeeded) return true
  const now = (await read(key))?.bytes
  return now && value ? compare(now, value) === 0 : now === value
}

/**
 * Returns the tenant that has a key, or "" if there are no tenants. It may be that of its prefix.
 * @param {Uint8Array} key
 */
export const tenantOf = async (key) =>
  api.tenant() || api.tenantOf(await api.job('v1/history', { key, limit: 1 }, {}))
