// Root creates, changes and deletes a tenant, whose user sees only that one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { signIn } from './browser.js'
import { until } from './cluster.js'
import { base64, cluster, open, put, request, rootPassword } from './fixture.js'

const idle = { state: 'serving', revision: 1, keys: 0, users: [], nodes: [] }

/** @type {(t: import('node:test').TestContext, hash: string, credentials?: string) => ReturnType<typeof open>} */
async function openAs(t, hash, credentials = `root:${rootPassword}`) {
  const [user, password] = credentials.split(':')
  const page = await open(t, hash)
  await signIn(page, user, password)
  return page
}

/** @type {(tenant: string, method: string, body?: string) => Promise<Response>} */
const sharedKey = (tenant, method, body) =>
  fetch(`${cluster.url}v1/kv/cfg/k`, {
    method,
    body,
    headers: { Authorization: `Basic ${base64(`root:${rootPassword}`)}`, 'Miruvor-Tenant': tenant },
  })

test('the fullest tenant is first, from an edited answer', async (t) => {
  const tenants = Object.entries({ a: [1, 10], b: [50, 100], c: [9, 10] }).map(
    ([name, [bytes, quota_bytes]]) => ({ ...idle, name, bytes, quota_bytes }),
  )
  const page = await open(t)
  await page.route('**/v1/tenants', (route) => route.fulfill({ json: { tenants } }))
  await page.getByLabel('Pages').getByRole('link', { name: 'Tenants' }).click()
  const names = page.getByRole('table', { name: 'Tenants' }).getByRole('rowheader')
  await names.first().waitFor()
  assert.deepEqual(await names.allTextContents(), ['c', 'b', 'a'])

  // The focus stays with its tenant.
  await page.getByRole('row', { name: /^c / }).getByRole('button', { name: 'Delete' }).focus()
  tenants[2].bytes = 0
  await until(async () => (await names.last().textContent()) === 'c')
  assert.equal(await page.locator('tr:focus-within th').textContent(), 'c')
})

test('the life of a tenant', async (t) => {
  await put('outside', '1')
  await request('PUT', 'v1/users/root', { password: rootPassword, roles: ['root'] })
  await request('PUT', 'v1/auth', { enabled: true })
  const page = await openAs(t, '#/tenants')
  /** @param {string} name */
  const click = (name) => page.getByRole('button', { name, exact: true }).click()
  await click('New tenant')
  await page.getByLabel('Name', { exact: true }).fill('a b')
  await click('Create')
  await page.getByRole('alert').getByText('letters, digits').waitFor()
  await page.getByLabel('Name', { exact: true }).fill('shop')
  await click('Create')
  const own = await openAs(
    t,
    '#/tenants',
    await page.getByLabel('Credentials').locator('pre').innerText(),
  )
  await click('Close')

  await click('Change')
  await page.getByLabel('Quota in MiB').fill('500')
  await click('Save')
  await own.getByLabel('Your tenant').getByText('of 500 MiB').waitFor()

  const listed = page.waitForRequest((r) => r.headers()['miruvor-tenant'] === 'shop')
  await click('Keys')
  await listed
  await page.waitForURL(/\?tenant=shop#\/keys/)
  await click('Leave tenant shop')
  await page.getByText('outside').first().waitFor()

  await page.goBack()
  await page.getByText('Leave tenant shop').waitFor()
  await page.goBack()
  await click('Delete')
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await page.getByText('No tenants.').waitFor()
})

test('links and dialogs name their tenant', async (t) => {
  for (const name of ['red', 'blue']) {
    await request('POST', 'v1/tenants', { name })
    assert.ok((await sharedKey(name, 'PUT', `of ${name}`)).ok)
  }
  const page = await openAs(t, '?tenant=red#/load?window=1m')
  const prefix = page.getByLabel('By prefix').getByRole('row', { name: 'cfg/ in blue' })
  assert.match((await prefix.getByRole('link').getAttribute('href')) ?? '', /^\?tenant=blue#/)
  await page.getByRole('link', { name: 'Slow requests' }).click()
  await page.getByRole('row', { name: 'cfg/k in blue' }).getByRole('link').click()
  await page.getByText('of blue').waitFor()
  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByText('in the tenant blue').waitFor()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await page.getByLabel('History').getByText('deleted').waitFor()
  assert.equal(await (await sharedKey('red', 'GET')).text(), 'of red')

  await request('DELETE', 'v1/tenants/blue')
  await page.getByRole('link', { name: 'Cluster' }).click()
  await page.getByText('There is no tenant blue').waitFor()
  assert.doesNotMatch(await page.locator('header').innerText(), /blue/)
})

test('Change keeps what others have changed meanwhile', async (t) => {
  const page = await openAs(t, '#/tenants?name=red')
  await page.getByRole('button', { name: 'Change' }).click()
  await request('PATCH', 'v1/tenants/red', { quota_bytes: 1 << 30, share: { connections: 7 } })
  await page.getByLabel('Watches').fill('5')
  await page.getByRole('button', { name: 'Save' }).click()
  await page.getByRole('dialog').waitFor({ state: 'detached' })
  const { quota_bytes, share } = await (await request('GET', 'v1/tenants/red')).json()
  assert.deepEqual([quota_bytes, share], [1 << 30, { connections: 7, watches: 5 }])
  await page.getByRole('button', { name: 'Change' }).click()
  await page.getByLabel('Quota in MiB').fill('0')
  assert.equal(await page.locator('dialog input:invalid').count(), 1)
})

test('root browses, watches and undoes beside a tenant with a prefix', async (t) => {
  await put('team/a', 'theirs')
  await request('PUT', 'v1/roles/team', { permissions: [{ prefix: 'team/', access: 'readwrite' }] })
  await request('PUT', 'v1/users/team', { password: rootPassword, roles: ['team'] })
  await request('POST', 'v1/tenants', { name: 'team', prefix: 'team/' })
  await put('team/a', 'wrong')
  const page = await openAs(t, '#/keys?key=team/a')
  await page.getByRole('button', { name: 'outside' }).waitFor()
  await page.getByRole('link', { name: 'team/' }).waitFor()
  await page.getByRole('button', { name: 'Watch' }).click()
  await page.getByText('except those of tenants').waitFor()
  await page.getByRole('link', { name: 'Undo' }).first().click()
  await page.getByText('would change 1 key in the tenant team').waitFor()
})

test('signing out ends the copies of a tab', async (t) => {
  const page = await openAs(t, '#/keys')
  await page.getByRole('button', { name: 'Sign out' }).waitFor()
  const [copy] = await Promise.all([
    page.waitForEvent('popup'),
    page.evaluate(() => void window.open(location.href)),
  ])
  await copy.getByRole('button', { name: 'outside' }).waitFor()
  const stored = await page.evaluate(() => sessionStorage.getItem('miruvor-session'))
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByLabel('Password').waitFor()
  const headers = { Authorization: JSON.parse(stored ?? '').authorization }
  for (const url of cluster.urls) {
    assert.equal((await fetch(`${url}v1/kv/outside`, { headers })).status, 401)
  }
  await copy.reload()
  await copy.getByLabel('Password').waitFor()
})
