// Client certificates and JSON Web Tokens, in a real browser.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createHmac } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { signIn, startBrowser } from './browser.js'
import { startCluster } from './cluster.js'

const [secret, password] = [crypto.randomUUID(), crypto.randomUUID()]
const certified = 'kv.example'
const cluster = await startCluster(
  [
    ...['--cert-file=n.crt', '--key-file=n.key', '--client-ca-file=ca.crt', '--allow-plaintext'],
    ...['--jwt-private-key=secret', '--jwt-algorithm=HS256'],
  ],
  (program, cwd) => {
    writeFileSync(join(cwd, 'secret'), secret)
    for (const what of ['authority', `node n ${certified}`, 'client red', 'client reader']) {
      execFileSync(program, ['cert', ...what.split(' ')], { cwd, stdio: 'ignore' })
    }
  },
)
const browser = await startBrowser([`--host-resolver-rules=MAP ${certified} 127.0.0.1`])
after(() => Promise.all([browser.close(), cluster.close()]))

/** @type {(method: string, path: string, json: unknown, user?: string) => Promise<void>} */
async function send(method, path, json, user = 'root') {
  const headers = { Authorization: `Basic ${btoa(`${user}:${password}`)}` }
  const response = await fetch(cluster.url + path, { method, body: JSON.stringify(json), headers })
  assert.ok(response.ok, `${method} ${path}: ${await response.text()}`)
}

await send('PUT', 'v1/users/root', { password, roles: ['root'] })
await send('PUT', 'v1/roles/app', { permissions: [{ prefix: 'app/', access: 'read' }] })
await send('PUT', 'v1/users/reader', { password, roles: ['app'] })
await send('PUT', 'v1/auth', { enabled: true })
await send('POST', 'v1/tenants', { name: 'red', password })
await send('PUT', 'v1/kv/app/k', 'of default')
await send('PUT', 'v1/kv/app/k', 'of red', 'red')

/** @type {(user: string, hash: string) => Promise<import('playwright-core').Page>} */
async function openWithCertificate(user, hash) {
  const origin = new URL(cluster.url.replace('http:', 'https:')).origin
  const [certPath, keyPath] = ['crt', 'key'].map((end) => join(cluster.dir, `${user}.${end}`))
  const clientCertificates = [{ origin, certPath, keyPath }]
  const page = await browser.newPage({ clientCertificates, ignoreHTTPSErrors: true })
  await page.goto(`${origin}/${hash}`)
  return page
}

test('the certificate of a tenant’s user', async () => {
  const page = await openWithCertificate('red', '#/keys?key=app/k')
  await page.locator('header').getByText('red in red').waitFor()
  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByText('in the tenant red').waitFor()
  await page.keyboard.press('Escape')
  await page.getByRole('link', { name: 'Tenants' }).click()
  await page.getByLabel('Your tenant').waitFor()
  assert.equal(await page.getByRole('button', { name: 'Sign out' }).count(), 0)
  const response = await page.goto(new URL('/v1/folders', page.url()).href)
  assert.equal(response?.headers()['cache-control'], 'no-store')
})

test('the certificate of a user who may only read', async () => {
  const page = await openWithCertificate('reader', '#/keys')
  await page.getByRole('button', { name: 'app/' }).click()
  await page.getByRole('button', { name: 'app/k' }).click()
  await page.getByText('of default').waitFor()
  assert.equal(await page.getByRole('button', { name: /Edit|Delete|New key/ }).count(), 0)
  await page.getByRole('link', { name: 'Users' }).click()
  await page.getByLabel('Your permissions').getByText('app/').waitFor()
})

test('a name in the node’s certificate needs no setting', async () => {
  const page = await browser.newPage()
  assert.equal((await page.goto(cluster.url.replace('127.0.0.1', certified)))?.status(), 200)
  await page.getByLabel('Password').waitFor()
})

test('a token that expires costs no draft', async () => {
  const signed = [{ alg: 'HS256' }, { username: 'root', revision: 1, exp: 1 }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const expired = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`
  const page = await browser.newPage()
  await page.goto(`${cluster.url}#/keys?key=app/k`)
  await signIn(page, 'root', password)
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByLabel('Value').fill('typed')
  await page.route(
    '**/v1/txn',
    (route) =>
      route.continue({
        headers: { ...route.request().headers(), authorization: `Bearer ${expired}` },
      }),
    { times: 1 },
  )
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByRole('alert').getByText('sign in again').waitFor()
  await signIn(page, 'root', password)
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByLabel('Value').getByText('typed').waitFor()
  await page.getByText('version 2').waitFor()
})

test('a sign-out that does not reach the node says so', async () => {
  const page = await browser.newPage()
  await page.goto(cluster.url)
  await signIn(page, 'root', password)
  await page.getByRole('button', { name: 'Sign out' }).waitFor()
  await page.route('**/v1/auth/token', (route) => route.abort(), { times: 1 })
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByRole('dialog').getByText('The session has not ended').waitFor()
  await page.getByRole('button', { name: 'Cancel' }).click()
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByLabel('Password').waitFor()
})
