// Requests to the node that the page came from. Addresses are relative, so a proxy may
// serve the page and the API below a path.
//
// The token of a signed-in user is kept until the tab is closed, and travels in a header,
// never in an address.

const place = 'miruvor'
let session = JSON.parse(sessionStorage.getItem(place) ?? 'null')

// user is the name of who is signed in, undefined for nobody.
export const user = () => session?.user

// Problem is an error that the node has answered with.
export class Problem extends Error {
  constructor(status, body) {
    super(body.detail || body.title || `the node answers with status ${status}`)
    this.status = status
    this.code = body.code
    this.compacted = body.compacted
  }
}

// send returns the response, if it is a success. It throws a Problem, or Error if the node
// does not answer.
export async function send(path, { method = 'GET', headers = {}, body, signal } = {}) {
  // Without this header a browser asks for a password itself, in a window of its own.
  headers = { 'X-Requested-With': 'dashboard', ...headers }
  if (session && !headers.Authorization) headers.Authorization = `Bearer ${session.token}`
  let response
  try {
    response = await fetch(path, { method, headers, body, signal, cache: 'no-store' })
  } catch (e) {
    if (signal?.aborted && signal.reason?.name !== 'TimeoutError') throw e
    throw new Error(`${location.host} does not answer`)
  }
  if (response.ok) return response
  const problem = new Problem(response.status, await response.json().catch(() => ({})))
  if (problem.status === 401) {
    const had = session
    forget()
    dispatchEvent(new CustomEvent('signin', { detail: had ? problem.message : '' }))
  }
  throw problem
}

// get returns the JSON of an answer.
export async function get(path, options = {}) {
  const response = await send(path, { signal: AbortSignal.timeout(15000), ...options })
  return response.json()
}

export const post = (path, value) =>
  get(path, { method: 'POST', body: value === undefined ? undefined : JSON.stringify(value) })

// signIn gets a token for a user.
export async function signIn(name, password) {
  const bytes = new TextEncoder().encode(`${name}:${password}`)
  const basic = btoa(String.fromCharCode(...bytes))
  const response = await fetch('v1/auth/token', {
    method: 'POST',
    headers: { 'X-Requested-With': 'dashboard', Authorization: `Basic ${basic}` },
    signal: AbortSignal.timeout(15000),
  })
  const body = await response.json().catch(() => ({}))
  if (!response.ok) throw new Problem(response.status, body)
  session = { user: name, token: body.token }
  sessionStorage.setItem(place, JSON.stringify(session))
}

export function forget() {
  session = null
  sessionStorage.removeItem(place)
}
