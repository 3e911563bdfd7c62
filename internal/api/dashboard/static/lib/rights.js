// What the signed-in user may do, so that pages offer only that. The node decides.

import * as api from './api.js'
import { compare, field, fromJSON } from './bytes.js'

/** @typedef {{ name: string, roles?: string[], tenant?: string, limited?: boolean }} User */
/** @typedef {{ name: string, permissions?: { access: string }[] }} Role */
/** @typedef {ReturnType<typeof permission>} Permission */

const validityMs = 10000
const everything = [permission({ access: 'readwrite' })]
let known = { user: '', at: 0, permissions: everything }

export async function permissions() {
  const user = api.user()
  if (user === undefined) return everything
  if (known.user !== user || Date.now() - known.at > validityMs) {
    known = { user, permissions: await permissionsOf(user), at: Date.now() }
  }
  return known.permissions
}

/** @param {string} user */
async function permissionsOf(user) {
  /** @type {User} */
  const { roles = [], tenant, limited } = await api.json(`v1/users/${encodeURIComponent(user)}`)
  if (roles.includes('root')) return everything
  if (tenant && !limited && !fromJSON((await ownTenant()) ?? {}, 'prefix')) return everything
  /** @type {(name: string) => Promise<Role>} */
  const role = (name) => api.json(`v1/roles/${encodeURIComponent(name)}`)
  return (await Promise.all(roles.map(role))).flatMap((r) => r.permissions ?? []).map(permission)
}

/** @returns {Promise<import('../tenants/page.js').Tenant | undefined>} */
export async function ownTenant() {
  const user = api.user()
  if (user === undefined) return undefined
  /** @type {User} */
  const { tenant } = await api.json(`v1/users/${encodeURIComponent(user)}`)
  return tenant ? api.json(`v1/tenants/${tenant}`) : undefined
}

/** @param {{ access: string }} json */
export function permission(json) {
  const key = fromJSON(json, 'key')
  return {
    start: key ?? field(json, 'start'),
    end: key ? Uint8Array.from([...key, 0]) : fromJSON(json, 'end'),
    isKey: Boolean(key),
    read: json.access !== 'write',
    write: json.access !== 'read',
  }
}

/** @param {Uint8Array} key */
export const mayWrite = async (key) =>
  (await permissions()).some(
    (p) => p.write && compare(p.start, key) <= 0 && (!p.end || compare(key, p.end) < 0),
  )
