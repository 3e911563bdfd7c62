// What pages of other sites can do to a node on this machine, in a real browser.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { after, test } from 'node:test'
import { startBrowser } from './browser.js'
import { listen, startCluster } from './cluster.js'

// The browser resolves this name to loopback, as one does whose site changes its DNS entry.
const rebound = 'rebound.example'
const own = 'own.example'

/** @type {import('node:http').RequestListener} */
const emptyPage = (_, response) => {
  response.setHeader('Content-Type', 'text/html')
  response.end('<!doctype html><title>another site</title>')
}
const listed = createServer(emptyPage)
const listedURL = `http://${await listen(listed)}/`
after(() => listed.close())

const cluster = await startCluster([`--cors-origins=${listedURL},http://${own}`])
const browser = await startBrowser([`--host-resolver-rules=MAP *.example 127.0.0.1`])
after(() => Promise.all([browser.close(), cluster.close()]))
await fetch(`${cluster.url}v1/kv/secret`, { method: 'PUT', body: 'kept' })

const secret = async () => (await fetch(`${cluster.url}v1/kv/secret`)).text()

/**
 * Sends a request from a page, and returns its status and text, or the error.
 * @param {import('playwright-core').Page} page
 * @param {string} url
 * @param {object} options those of fetch
 * @returns {Promise<[number, string]>}
 */
const request = (page, url, options) =>
  page.evaluate(
    async ({ url, options }) => {
      try {
        const response = await fetch(url, options)
        return [response.status, await response.text()]
      } catch (e) {
        return [0, String(e)]
      }
    },
    { url, options },
  )

test('a name that leads to this machine (DNS rebinding)', async () => {
  const page = await browser.newPage()
  const url = cluster.url.replace('127.0.0.1', rebound)
  assert.equal((await page.goto(url))?.status(), 403)
  const disguise = { 'User-Agent': 'curl/8.0', 'Accept-Language': '' }
  for (const options of [{}, { headers: disguise }, { method: 'PUT', body: 'changed' }]) {
    const [status, text] = await request(page, `${url}v1/kv/secret`, options)
    assert.equal(status, 403, text)
    assert.match(text, /no name of its machine/)
  }
  assert.equal(await secret(), 'kept')
})

test('a name in --cors-origins opens the dashboard', async () => {
  const page = await browser.newPage()
  await page.goto(`${cluster.url.replace('127.0.0.1', own)}#/keys`)
  await page.getByText('secret').waitFor()
})

test('a page from another port', async (t) => {
  const site = createServer(emptyPage)
  const address = await listen(site)
  t.after(() => site.close())
  const page = await browser.newPage()
  await page.goto(`http://${address}/`)
  const post = { method: 'POST', mode: 'no-cors', body: '{"then":[{"delete":{"key":"secret"}}]}' }
  await request(page, `${cluster.url}v1/txn`, post)
  const [status] = await request(page, `${cluster.url}v1/kv/secret`, {})
  assert.equal(status, 0) // the browser keeps the answer from the page
  assert.equal(await secret(), 'kept')
})

test('a page from a site in --cors-origins', async () => {
  const page = await browser.newPage()
  await page.goto(listedURL)
  const put = { method: 'PUT', body: 'mine', headers: { 'If-None-Match': '*' } }
  assert.deepEqual(await request(page, `${cluster.url}v1/kv/own?ttl=10m`, put), [201, ''])
  const lease = await page.evaluate(
    async (url) => (await fetch(url)).headers.get('Miruvor-Lease'),
    `${cluster.url}v1/kv/own`,
  )
  assert.match(lease ?? '', /^\d+$/)
})

test('miruvor dashboard serves only the browser with its link', async (t) => {
  const proxy = spawn(cluster.program, ['dashboard', `--endpoints=${cluster.urls.join(',')}`])
  t.after(() => proxy.kill())
  const link = String((await once(proxy.stdout, 'data'))[0]).trim()
  const page = await browser.newPage()
  await page.goto(`${link}#/keys`)
  await page.getByText('secret').first().waitFor()
  assert.deepEqual(await request(page, 'v1/kv/proxied', { method: 'PUT', body: '1' }), [201, ''])
  assert.equal((await page.goto(new URL('/v1/kv/secret', link).href))?.status(), 403)
})
