// What the signed-in user may do, as far as the page should know before it tries: the node
// decides.

import { fromJSON } from './bytes.js'
import * as api from './api.js'

const everything = { all: true, permissions: [] }
const validity = 10000
let known = { at: 0 }

// rights returns the permissions of the user, each with start, end (undefined for no
// bound), read and write; all if there are no rules for them.
export async function rights() {
  const name = api.user()
  if (known.user === name && Date.now() - known.at < validity) return known.rights
  let found = everything
  if (name !== undefined) {
    const user = await api.get(`v1/users/${encodeURIComponent(name)}`)
    if (!user.roles?.includes('root')) {
      const roles = await Promise.all(
        (user.roles ?? []).map((r) => api.get(`v1/roles/${encodeURIComponent(r)}`)),
      )
      found = { all: false, permissions: roles.flatMap((r) => r.permissions ?? []).map(permission) }
    }
  }
  known = { user: name, rights: found, at: Date.now() }
  return found
}

function permission(p) {
  const key = fromJSON(p, 'key')
  return {
    start: key ?? fromJSON(p, 'start') ?? new Uint8Array(),
    end: key ? Uint8Array.from([...key, 0]) : fromJSON(p, 'end'),
    key: Boolean(key),
    read: p.access !== 'write',
    write: p.access !== 'read',
  }
}

// mayWrite reports whether a key may be written.
export const mayWrite = (rights, key) =>
  rights.all ||
  rights.permissions.some(
    (p) => p.write && compare(p.start, key) <= 0 && (!p.end || compare(key, p.end) < 0),
  )

export function compare(a, b) {
  for (let i = 0; i < Math.min(a.length, b.length); i++) if (a[i] !== b[i]) return a[i] - b[i]
  return a.length - b.length
}
