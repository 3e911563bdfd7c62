// An operator finds planted faults. The last tests enable users and stop nodes, for good.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { signIn } from './browser.js'
import { until } from './cluster.js'
import {
  cluster,
  html,
  numbered,
  open,
  put,
  putAll,
  request,
  rootPassword,
  value,
} from './fixture.js'

/** @import { Page } from 'playwright-core' */

const pages = [
  'Events',
  'Load',
  'Slow requests',
  'Space',
  'Keys',
  'Changes',
  'Leases',
  'Users',
  'Cluster',
]

/**
 * Follows a link of the header, and waits for the page's content.
 * @param {Page} page
 * @param {string} name
 */
async function visit(page, name) {
  await page.getByLabel('Pages').getByRole('link', { name }).click()
  await page.locator('[aria-current=page]', { hasText: name }).waitFor()
  await page.locator('table, .empty, .entries, .notice').first().waitFor()
}

/** Reads some keys at another node than the page's. */
const hog = () =>
  Promise.all(
    numbered(`hog${html}/`, 5).map(async (key) =>
      (await fetch(`${cluster.urls[1]}v1/kv/${encodeURIComponent(key)}`)).text(),
    ),
  )

test('graphs show what happened before the page was opened', async (t) => {
  await until(async () => {
    await hog()
    return (await (await request('GET', 'v1/samples')).text()).includes('"shards"')
  })
  const page = await open(t)
  await page.getByRole('heading', { name: 'All is well' }).waitFor()
  await page.getByRole('group', { name: 'Survives' }).getByText('1 node failure').waitFor()
  await page.getByRole('group', { name: 'Last backup' }).getByText(/ago$/).waitFor()
  await page.getByLabel(/^Requests a second: at most (?!0$)/).waitFor()
  await page.getByLabel('Requests of shard 1 over time').locator('rect').first().waitFor()
  const memory = page.getByRole('figure', { name: 'Memory' })
  await memory.getByText(/^n3 [\d.]+ MiB/).waitFor()
  assert.match((await memory.locator('text').allTextContents()).join(), /^0,.*iB,.*iB,\d\d:\d\d/)
  await memory.getByRole('img').press('ArrowLeft')
  await memory.getByText(/^\d\d:\d\d:\d0$/).waitFor()
})

test('a hog', async (t) => {
  const page = await open(t, '#/load')
  await until(async () => {
    await hog()
    return page.getByLabel('By prefix').getByText(`hog${html}/`, { exact: true }).isVisible()
  })
  await page.getByLabel('Sort by').selectOption('Bytes')
  await page.getByLabel('Over').selectOption('1 minute')
  await page.getByLabel('By address').getByText('127.0.0.1').waitFor()
  await page.getByLabel('By caller').getByText(`127.0.0.1 on hog${html}/`).first().waitFor()
  assert.ok(page.url().endsWith('#/load?sort=bytes&window=1m'))
})

test('a slow request', async (t) => {
  await put(`slow${html}`, 'private')
  const page = await open(t, '#/slow')
  assert.match(
    await page.getByRole('row', { name: `slow${html}` }).innerText(),
    /put.*127\.0\.0\.1.*(admission|log sync|quorum|engine|network|sending)/s,
  )
  assert.doesNotMatch(await page.content(), /private/)
})

test('a fat prefix', async (t) => {
  await putAll(numbered(`fat/${html}/`, 50), 'x'.repeat(10000))
  await putAll(numbered('fat/0/', 60), 'x')
  const page = await open(t, '#/space')
  const largest = page.getByRole('row').nth(1)
  await largest.getByRole('link', { name: 'fat/' }).click()
  await largest.getByRole('link', { name: html }).waitFor()
  assert.match(await largest.innerText(), /50\s+490 KiB/)
})

test('a wrong delete', async (t) => {
  await putAll([...numbered('orders/', 30), `orders/${html}`], 'old')
  await request('DELETE', 'v1/kv?prefix=orders/')
  await put('orders/01', 'newer')
  const page = await open(t, '#/changes')
  await page.getByLabel('Only deletes').check()
  await page.getByRole('row', { name: '31 deletes' }).getByRole('link', { name: 'Undo' }).click()
  await page.getByText('would change 30 keys').waitFor()
  await page.getByRole('row', { name: 'orders/01 Keep' }).waitFor()
  await assert.rejects(value('orders/00'), /404/)
  await put('orders/02', 'after the preview')
  await page.getByRole('button', { name: 'Undo revision' }).click()
  await page.getByText('has changed 29 keys').waitFor()
  assert.deepEqual(await Promise.all(numbered('orders/', 3).map(value)), [
    'old',
    'newer',
    'after the preview',
  ])
  await page.reload()
  await page.getByText('nothing to undo').waitFor()
  await visit(page, 'Events')
  const event = page.getByRole('row', { name: 'Undo' })
  await event.getByText(/changed keys: 29 · keys: all keys · undoes: \d+/).waitFor()
})

test('a command', async (t) => {
  await request('PUT', `v1/roles/${encodeURIComponent(`theirs${html}`)}`, { permissions: [] })
  const page = await open(t, '#/events')
  await page.getByRole('row', { name: 'n3 started' }).waitFor()
  await page.getByLabel('Kind').selectOption('Commands')
  await page.getByRole('row', { name: 'n3 started' }).waitFor({ state: 'detached' })
  await page.getByRole('row', { name: 'ChangeUsers' }).getByText(`roles: theirs${html}`).waitFor()
})

test('following and certificates, from an edited answer', async (t) => {
  const json = await (await request('GET', 'v1/cluster')).json()
  json.follow = { state: 'copying', source: ['e1:2379'], copied_bytes: 1024, total_bytes: 4096 }
  const expires = new Date(Date.now() + 3.5 * 86400e3)
  json.nodes[1].certificates = [
    { port: 'peer', kind: 'own', name: 'n2', expires: '2999-01-01T00:00:00Z' },
    { port: 'peer', kind: 'intermediate', name: html, expires, due: true },
  ]
  const page = await open(t)
  await page.route('**/v1/cluster*', (route) => route.fulfill({ json }))
  await page.getByLabel('Following').getByText('1 KiB of 4 KiB').waitFor()
  await page.getByLabel('First certificate expires').getByText('in 3 days').waitFor()
  await page.getByRole('row', { name: `${html} intermediate n2` }).waitFor()
  json.follow = { state: 'following', lag_seconds: 0.02 }
  await page.getByLabel('Following').getByText('20 ms').waitFor()
  json.follow.verdict = { promotable: false, obstacles: ['no quorum'], forceable: true }
  await page.getByLabel('Following').getByText('no quorum').waitFor()
  await page.getByLabel('Following').getByText('unknown').waitFor()
  json.standbys = [{ cluster_id: '255', address: 'b1', state: 'following', lag_seconds: 0.03 }]
  await page.getByLabel('Standbys').getByText('30 ms').waitFor()
})

test('nothing scrolls sideways on a phone', async (t) => {
  await put('w'.repeat(200), 'wide')
  const page = await open(t, '', { viewport: { width: 375, height: 740 } })
  for (const name of pages) {
    await visit(page, name)
    const wide = await page
      .locator('html, .card')
      .evaluateAll((all) =>
        all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.ariaLabel ?? e.tagName),
      )
    assert.deepEqual(wide, [], name)
  }
})

const password = `é${crypto.randomUUID()}`

test('a user with one prefix learns no other keys', async (t) => {
  await request('PUT', 'v1/users/root', { password: rootPassword, roles: ['root'] })
  await request('PUT', 'v1/roles/app', { permissions: [{ prefix: 'app/', access: 'read' }] })
  await request('PUT', 'v1/users/ann', { password, roles: ['app'] })
  await request('PUT', 'v1/auth', { enabled: true })
  await putAll(['app/a', 'theirs/b'], 'mine')
  await value('theirs/b')
  for (const key of ['app/leased', 'theirs/leased']) {
    const { id } = await (await request('POST', 'v1/leases', { ttl: 600 })).json()
    await request('PUT', `v1/kv/${key}?lease=${id}`, {})
  }
  for (const route of ['events', 'samples', 'folders'])
    assert.equal((await fetch(`${cluster.url}v1/${route}`)).status, 401)

  const page = await open(t)
  await signIn(page, 'ann', 'guess')
  await page.getByRole('alert').getByText('wrong').waitFor()
  await signIn(page, 'ann', password)
  for (const name of pages) {
    await visit(page, name)
    assert.doesNotMatch(await page.content(), /theirs|orders|fat\/|hog|role="alert"/, name)
  }
  await visit(page, 'Leases')
  await page.getByRole('table', { name: '1 lease' }).getByText('app/leased').waitFor()
  await visit(page, 'Keys')
  await page.getByRole('button', { name: 'app/' }).click()
  await page.getByRole('button', { name: 'app/a' }).click()
  await page.getByText('mine').waitFor()
  await page.getByLabel('History').getByText('created').waitFor()
  assert.equal(await page.getByRole('button', { name: /Delete|New key/ }).count(), 0)
  assert.equal(await page.getByRole('link', { name: 'Undo' }).count(), 0)
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByLabel('Password').waitFor()
  assert.doesNotMatch(await page.content(), /app\/a/)
})

test('nodes fail, one after the other', async (t) => {
  await cluster.stopNode(2)
  const page = await open(t)
  await signIn(page, 'ann', password)
  await page.getByRole('row', { name: /^n3 down since .* ago/ }).waitFor()
  await page.getByText('if one more node fails').waitFor()
  await visit(page, 'Events')
  await page.getByRole('row', { name: 'n3 a node is down seen by n1, n2' }).waitFor()
  await page.getByText('The latest events of n3 may be missing').waitFor()
  await visit(page, 'Cluster')
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByLabel('Password').waitFor()

  await cluster.stopNode(1)
  await until(async () => !(await fetch(`${cluster.url}readyz`)).ok)
  await signIn(page, 'ann', password)
  await page.getByRole('heading', { name: 'can’t serve all requests' }).waitFor()
  const lines = page.getByRole('figure', { name: 'Memory' }).locator('path[d^=M]')
  await until(async () => (await lines.count()) === 3)

  await cluster.stopNode(0)
  await page.getByRole('heading', { name: 'does not answer' }).waitFor()
  await page.getByLabel('Health').getByRole('link', { name: 'n2' }).waitFor()
})
