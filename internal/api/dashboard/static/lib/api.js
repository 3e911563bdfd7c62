// Requests to the node that the page came from. Addresses are relative, so a proxy may serve the
// page and the API below a path. A token is kept until the tab is closed, and travels in a header.

import { base64, bytesOf, percent } from './bytes.js'

/**
 * @typedef {{ status?: number, code?: string, title?: string, detail?: string, compacted?: number }}
 *   ProblemJSON
 */
/** @typedef {Record<string, Uint8Array | string | number | boolean | null | undefined>} Query */
/** @typedef {{ method?: string, body?: string, signal?: AbortSignal, tenant?: string }} Options */
/** @typedef {{ restricted?: boolean, tenant?: string, omitted_tenants?: number }} Scope */

const timeout = 15000
const storageKey = 'miruvor-session'
/** @type {{ user: string, authorization: string } | null} */
let session = JSON.parse(sessionStorage.getItem(storageKey) ?? 'null')
/** @type {((why: string) => void) | undefined} */
let refused
/** The routes that are about keys and leases. Others stay those of the whole cluster. */
const tenantRoutes = /^v1\/(kv|folders|txn|watch|leases|revision|du|history|undo)/

/** Returns the tenant that the address names, so that a link leads to the same keys. */
export const tenant = () => new URLSearchParams(location.search).get('tenant') ?? ''

/**
 * Returns the tenant that has given an answer. It is empty if there are no tenants.
 * @param {Scope} scope
 */
export const tenantOf = (scope) =>
  scope.tenant || tenant() || (scope.omitted_tenants ? 'default' : '')

/**
 * Opens the keys of a tenant.
 * @param {string} name is empty for none
 */
export function chooseTenant(name) {
  const address = new URL('#/keys', location.href)
  address.search = name && `tenant=${encodeURIComponent(name)}`
  if (name === tenant()) return location.assign(address)
  history.pushState(null, '', address)
  dispatchEvent(new PopStateEvent('popstate'))
}

/** Leaves a tenant that does not exist. The list of tenants follows, and not another one's keys. */
export function leaveTenant() {
  const hash = `#/tenants?${new URLSearchParams({ gone: tenant() })}`
  history.replaceState(null, '', location.pathname + hash)
  dispatchEvent(new PopStateEvent('popstate'))
}

/** Returns the name of who has signed in with a password. */
export const user = () => session?.user

/** @param {(why: string) => void} listener is called when the node wants a password */
export function onRefusal(listener) {
  refused = listener
}

/** An error of a request. It has no status if the node has not answered. */
export class Problem extends Error {
  /** @param {ProblemJSON} body */
  constructor({ status, code, title, detail, compacted }) {
    super(detail || title || `the node answers with status ${status}`)
    this.status = status
    this.code = code
    this.compacted = compacted
  }
}

/**
 * Returns what was caught if it is a Problem. Anything else is a bug, and is thrown again.
 * @param {unknown} error
 */
export function problemOf(error) {
  if (error instanceof Problem) return error
  throw error
}

export const silence = () => new Problem({ detail: `${location.host} does not answer` })

/** @returns {never} */
function noAnswer() {
  throw silence()
}

/**
 * @param {string} path
 * @param {Query} query null, undefined and false are left out
 * @param {Options & { headers?: Record<string, string> }} options
 */
async function send(path, query, options) {
  const pairs = Object.entries(query)
    .filter(([, v]) => v !== undefined && v !== null && v !== false)
    .map(
      ([name, v]) => `${name}=${v instanceof Uint8Array ? percent(v) : encodeURIComponent(`${v}`)}`,
    )
  const asked = options.tenant || (tenantRoutes.test(path) && tenant())
  const headers = {
    'X-Requested-With': 'dashboard', // or the browser itself asks for a password
    ...(session && { Authorization: session.authorization }),
    ...(asked && { 'Miruvor-Tenant': asked }),
    ...options.headers,
  }
  const sentBy = session // a late refusal must not end a newer session
  const url = pairs.length ? `${path}?${pairs.join('&')}` : path
  const response = await fetch(url, { ...options, headers, cache: 'no-store' }).catch(noAnswer)
  if (response.ok) return response
  const body = await response.json().catch(() => ({}))
  const problem = new Problem({ ...body, status: response.status })
  if (problem.status === 401 && session === sentBy) {
    refused?.(session ? problem.message : '')
    forget()
  }
  if (problem.code === 'tenant_not_found' && asked === tenant()) leaveTenant()
  throw problem
}

/**
 * Returns the JSON of an answer, or throws a Problem.
 * @template T
 * @param {string} path
 * @param {Query} query
 * @param {Parameters<typeof send>[2]} options
 * @returns {Promise<T>}
 */
export async function json(path, query = {}, options = {}) {
  const response = await send(path, query, { ...options, signal: AbortSignal.timeout(timeout) })
  return response.status === 204 ? /** @type {T} */ (null) : response.json().catch(noAnswer)
}

/**
 * Yields each line of an answer in NDJSON. It has no timeout, but tells onData of each sign of life.
 * @template T
 * @param {string} path
 * @param {Query} query
 * @param {Options & { onData?: () => void }} options
 * @returns {AsyncGenerator<T>}
 */
export async function* lines(path, query, options) {
  const { body } = await send(path, query, {
    ...options,
    headers: { Accept: 'application/x-ndjson' },
  })
  const reader = (body ?? noAnswer()).pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  for (;;) {
    const { done, value } = await reader.read().catch(noAnswer)
    if (done) return
    options.onData?.()
    const complete = (rest + value).split('\n')
    rest = complete.pop() ?? ''
    for (const line of complete.filter(Boolean)) yield parse(line)
  }
}

/** @param {string} line */
function parse(line) {
  try {
    return JSON.parse(line)
  } catch {
    throw new Problem({ detail: `an answer of ${location.host} was damaged on its way` })
  }
}

/** @typedef {{ done: number, total: number }} Progress */

/**
 * Returns the result of a long request, which reports its progress meanwhile.
 * @template T
 * @param {string} path
 * @param {Query} query
 * @param {Options & { onProgress?: (progress: Progress) => void }} options
 * @returns {Promise<T>}
 */
export async function job(path, query, { onProgress, ...options }) {
  /** @type {AsyncGenerator<{ progress?: Progress, result?: T, error?: ProblemJSON }>} */
  const messages = lines(path, query, options)
  for await (const { progress, result, error } of messages) {
    if (error) throw new Problem(error)
    if (result) return result
    if (progress) onProgress?.(progress)
  }
  return noAnswer()
}

/**
 * @param {string} name
 * @param {string} password
 */
export async function signIn(name, password) {
  const headers = { Authorization: `Basic ${base64(bytesOf(`${name}:${password}`))}` }
  try {
    /** @type {{ token: string }} */
    const { token } = await json('v1/auth/token', {}, { method: 'POST', headers })
    session = { user: name, authorization: `Bearer ${token}` }
    sessionStorage.setItem(storageKey, JSON.stringify(session))
  } catch (e) {
    if ((problemOf(e).status ?? 0) < 500) throw e
    // A restored cluster needs a quorum for its first token. The password stays in memory only.
    await json('v1/status', {}, { headers })
    session = { user: name, authorization: headers.Authorization }
  }
}

/** Ends the session on all nodes, and so in each tab that has a copy of it. */
export async function signOut() {
  if (session?.authorization.startsWith('Bearer ')) {
    await json('v1/auth/token', {}, { method: 'DELETE' }).catch((e) => {
      if (problemOf(e).status !== 401) throw e // else it has ended already
    })
  }
  forget()
}

export function forget() {
  session = null
  sessionStorage.removeItem(storageKey)
}
