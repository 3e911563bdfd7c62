// What the signed-in user may do, so that pages offer only that. The node decides.

import * as api from './api.js'
import { compare, field, fromJSON } from './bytes.js'

/** @typedef {{ name: string, roles?: string[], tenant?: string, limited?: boolean }} User */
/** @typedef {{ name: string, permissions?: { access: string }[] }} Role */
/** @typedef {ReturnType<typeof permission>} Permission */

const validityMs = 10000
const everything = [permission({ access: 'readwrite' })]
/** @type {{ user?: string, at: number, permissions: Permission[] }} */
let known = { at: 0, permissions: everything }

/**
 * Asks the node who calls it, since a page sees no client certificate, nor the user of miruvor
 * dashboard. It returns null if authentication is off.
 * @returns {Promise<User | null>}
 */
export const self = () => api.json('v1/auth/user')

export async function permissions() {
  const user = api.user()
  if (known.user !== user || Date.now() - known.at > validityMs) {
    known = { user, permissions: await permissionsOf(await self()), at: Date.now() }
  }
  return known.permissions
}

/** @param {User | null} user */
async function permissionsOf(user) {
  if (!user || user.roles?.includes('root')) return everything
  const { roles = [], tenant, limited } = user
  if (tenant && !limited && !fromJSON((await ownTenant()) ?? {}, 'prefix')) return everything
  /** @type {(name: string) => Promise<Role>} */
  const role = (name) => api.json(`v1/roles/${encodeURIComponent(name)}`)
  return (await Promise.all(roles.map(role))).flatMap((r) => r.permissions ?? []).map(permission)
}

/** @returns {Promise<import('../tenants/page.js').Tenant | undefined>} */
export async function ownTenant() {
  const tenant = (await self())?.tenant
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

/**
 * Reports whether some permissions allow to write a key or, without one, any key.
 * @type {(all: Permission[], key?: Uint8Array) => boolean}
 */
export const mayWrite = (all, key) =>
  all.some(
    (p) => p.write && (!key || (compare(p.start, key) <= 0 && (!p.end || compare(key, p.end) < 0))),
  )
