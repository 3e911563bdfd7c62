// The cluster and the browser of a test file. Each file runs in a process of its own.

import assert from 'node:assert/strict'
import { after } from 'node:test'
import { startBrowser } from './browser.js'
import { startCluster } from './cluster.js'

// Every request counts as slow, on any machine.
export const cluster = await startCluster(['--slow-request=1us', '--backup-to=.'])
const browser = await startBrowser()
after(() => Promise.all([browser.close(), cluster.close()]))

/** A name that opens a dialog, and so fails the test, if a page takes it for HTML. */
export const html = '<img src=x onerror=alert(1)>'

/**
 * Opens a page. Any error that it reports fails the test, except for failed requests.
 * @param {import('node:test').TestContext} t
 * @param {import('playwright-core').BrowserContextOptions} options
 */
export async function open(t, hash = '', options = {}) {
  const page = await browser.newPage(options)
  page.setDefaultTimeout(60000)
  /** @type {string[]} */
  const errors = []
  page.on('pageerror', (e) => errors.push(e.message))
  page.on('dialog', (d) => {
    if (d.type() === 'confirm') return // the test that expects the question answers it
    errors.push(`dialog: ${d.message()}`)
    d.dismiss()
  })
  page.on('console', (m) => {
    if (m.type() === 'error' && !m.text().startsWith('Failed to load')) errors.push(m.text())
  })
  t.after(async () => {
    await page.close()
    assert.deepEqual(errors, [])
  })
  await page.goto(cluster.url + hash)
  return page
}

/** @param {string | Buffer} bytes */
export const base64 = (bytes) => Buffer.from(bytes).toString('base64')

export const rootPassword = crypto.randomUUID()

/**
 * Sends a request that must succeed; as root, if there are users.
 * @param {string} method
 * @param {string} path
 * @param {object} [json]
 */
export async function request(method, path, json) {
  const headers = { Authorization: `Basic ${base64(`root:${rootPassword}`)}` }
  const response = await fetch(cluster.url + path, { method, body: JSON.stringify(json), headers })
  assert.ok(response.ok, `${method} ${path}: ${response.status}`)
  return response
}

/** @type {(keys: (string | Buffer)[], value: string | Buffer) => Promise<Response>} */
export const putAll = (keys, value) =>
  request('POST', 'v1/txn', {
    then: keys.map((key) => ({ put: { key_base64: base64(key), value_base64: base64(value) } })),
  })

/** @type {(key: string | Buffer, value: string | Buffer) => Promise<Response>} */
export const put = (key, value) => putAll([key], value)

/** @type {(prefix: string, count: number) => string[]} */
export const numbered = (prefix, count) =>
  Array.from({ length: count }, (_, i) => prefix + `${i}`.padStart(2, '0'))

/** @param {string} key */
export const value = async (key) =>
  (await request('GET', `v1/kv/${encodeURIComponent(key)}`)).text()
