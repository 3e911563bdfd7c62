// The dashboard in a real browser, clicked through as people do.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { startBrowser, startCluster } from './cluster.js'

let cluster
let browser

before(async () => {
  cluster = await startCluster()
  browser = await startBrowser()
})
after(async () => {
  await browser?.close()
  await cluster?.close()
})

// open returns a page at a view. Anything that it reports as an error fails the test, but
// for answers that a test provokes.
async function open(t, view = '', options = {}) {
  const context = await browser.newContext(options)
  const page = await context.newPage()
  page.setDefaultTimeout(20000)
  const errors = []
  page.on('pageerror', (e) => errors.push(e.message))
  page.on('dialog', (d) => {
    errors.push(`dialog: ${d.message()}`)
    d.dismiss()
  })
  page.on('console', (m) => {
    if (m.type() === 'error' && !m.text().startsWith('Failed to load resource'))
      errors.push(m.text())
  })
  t.after(async () => {
    await context.close()
    assert.deepEqual(errors, [])
  })
  await page.goto(cluster.url + view)
  return page
}

const base64 = (bytes) => Buffer.from(bytes).toString('base64')

async function request(method, path, body, headers = {}) {
  const response = await fetch(cluster.url + path, { method, body, headers })
  assert.ok(response.ok, `${method} ${path}: ${response.status}`)
  return response
}

const put = (key, value) =>
  request(
    'POST',
    'v1/txn',
    JSON.stringify({
      then: [{ put: { key_base64: base64(key), value_base64: base64(value) } }],
    }),
  )

const value = async (key) => (await request('GET', `v1/kv/${encodeURIComponent(key)}`)).text()

test('a healthy cluster', async (t) => {
  const page = await open(t)
  await page.getByRole('heading', { name: 'All is well' }).waitFor()
  for (const name of ['n1', 'n2', 'n3']) {
    await page.getByRole('row', { name: new RegExp(`^${name} ready`) }).waitFor()
  }
  await page.getByRole('img', { name: /^Writes a second/ }).waitFor()
  await page.getByRole('img', { name: 'Load of shard 1 in the last 10 minutes' }).waitFor()
})

test('the heat of a shard that is read at another node', async (t) => {
  const page = await open(t)
  let reading = true
  const reader = (async () => {
    while (reading) await (await fetch(`${cluster.urls[1]}v1/kv?prefix=heat`)).arrayBuffer()
  })()
  try {
    const row = page.getByRole('row', { name: /^1 all .* [1-9][\d,]* reads?, 0 writes$/ })
    await row.locator('rect').first().waitFor({ timeout: 60000 })
  } finally {
    reading = false
    await reader
  }
})

test('find, edit, and delete a key', async (t) => {
  await put('flow/a', 'one')
  await put('flow/b', 'two')
  const page = await open(t, '#/keys')
  await page.getByLabel('Keys that begin with').fill('flow/')
  await page.getByText('2 keys').waitFor()
  await page.getByRole('button', { name: 'flow/b' }).click()
  await page.getByText('two').waitFor()
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByLabel('Value').fill('three\nlines\n')
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByText('version 2').waitFor()
  assert.equal(await value('flow/b'), 'three\nlines\n')

  await page.getByRole('button', { name: 'History' }).click()
  await page.getByText('where the key was created').waitFor()
  await page.getByRole('button', { name: /, 3 B/ }).click()
  await page.getByRole('button', { name: 'Write this value again' }).click()
  await page.getByText('version 3').waitFor()
  assert.equal(await value('flow/b'), 'two')

  // Somebody else is faster.
  await page.getByRole('button', { name: 'Edit' }).click()
  await put('flow/b', 'other')
  await page.getByLabel('Value').fill('lost')
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByText('Nothing was written').waitFor()
  assert.equal(await value('flow/b'), 'other')
  await page.getByRole('button', { name: 'Show what is there now' }).click()
  await page.getByText('other', { exact: true }).waitFor()

  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await page.getByText('1 key', { exact: true }).waitFor()
  assert.equal((await fetch(`${cluster.url}v1/kv/flow%2Fb`)).status, 404)
})

// Names that a page or an address could misread, each with a value.
const odd = [
  ['<script>alert(1)</script>', '<img src=x onerror=alert(1)>', '<script>alert(1)</script>'],
  ['"quotes" & \'more\'', 'a\r\nb\r\n', '"quotes" & \'more\''],
  ['new\nline \u202egnp', '1', 'new\\nline \\u{202e}gnp'],
  [Buffer.from([0xff, 0, 0x41]), Buffer.from([0, 1, 2, 255]), '\\xff\\x00A'],
  ['..', 'dots', '..'],
  ['%2F\\n', 'percent', '%2F\\\\n'],
  [' ', 'space', '\\x20'],
]

test('odd names and values stay what they are', async (t) => {
  for (const [key, v] of odd) await put(Buffer.concat([Buffer.from('odd'), Buffer.from(key)]), v)
  const page = await open(t, '#/keys?prefix=odd')
  await page.getByText(`${odd.length} keys`).waitFor()
  for (const [key, v, shown] of odd) {
    const name = shown === '\\x20' ? 'odd\\x20' : `odd${shown}`
    await page.getByRole('button', { name, exact: true }).click()
    await page.getByRole('heading', { name, exact: true }).waitFor()
    // Saved without a change, each byte is the same.
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByRole('button', { name: 'Save', exact: true }).click()
    await page.getByText('version 2').waitFor()
    const body = JSON.stringify({
      then: [
        { get: { key_base64: base64(Buffer.concat([Buffer.from('odd'), Buffer.from(key)])) } },
      ],
    })
    const kv = (await (await request('POST', 'v1/txn', body)).json()).results[0].get.kvs[0]
    const got =
      kv.value === undefined ? Buffer.from(kv.value_base64, 'base64') : Buffer.from(kv.value)
    assert.deepEqual(got, Buffer.from(v), shown)
  }
})

test('a large value and many keys', async (t) => {
  await put('large', 'x'.repeat(1 << 20))
  for (let i = 0; i < 3; i++) {
    await request(
      'POST',
      'v1/txn',
      JSON.stringify({
        then: Array.from({ length: 100 }, (_, j) => ({
          put: { key: `many/${String(i * 100 + j).padStart(4, '0')}`, value: '' },
        })),
      }),
    )
  }
  const page = await open(t, '#/keys?prefix=many/')
  await page.getByText('1 to 100 of 300 keys').waitFor()
  await page.getByRole('button', { name: 'Next page' }).click()
  await page.getByText('101 to 200 of 300 keys').waitFor()
  await page.getByRole('button', { name: 'many/0150' }).waitFor()
  await page.getByRole('button', { name: 'Previous page' }).click()
  await page.getByRole('button', { name: 'many/0050' }).waitFor()
  await page.getByLabel('Keys that begin with').fill('large')
  await page.getByRole('button', { name: 'large', exact: true }).click()
  await page.getByRole('button', { name: 'Show all 1.0 MiB' }).click()
  assert.equal((await page.getByLabel('Value').textContent()).length, 1 << 20)
})

test('a key at the end of a long list, by keyboard', async (t) => {
  await Promise.all(Array.from({ length: 90 }, (_, i) => put(`long/${100 + i}`, `value ${i}`)))
  const page = await open(t, '#/keys?prefix=long/')
  const last = page.getByRole('button', { name: 'long/189' })
  await last.press('Enter')
  const shown = page.getByText('value 89', { exact: true })
  await shown.waitFor()
  const { y } = await shown.boundingBox()
  assert.ok(y > 0 && y < page.viewportSize().height, `the value is at ${y}`)
  await page.keyboard.press('Tab')
  await page.keyboard.press('Tab')
  assert.equal(await page.evaluate(() => document.activeElement.textContent), 'Text')
  await page.keyboard.press('Escape')
  await shown.waitFor({ state: 'hidden' })
  assert.ok(await last.evaluate((b) => b === document.activeElement))
})

test('objects of Kubernetes', async (t) => {
  const field = (n, ...parts) => {
    const bytes = Buffer.concat(parts.map((p) => Buffer.from(p)))
    return Buffer.concat([Buffer.from([(n << 3) | 2, bytes.length]), bytes])
  }
  const integer = (n, value) => [n << 3, value]
  const object = (kind) =>
    Buffer.concat([
      Buffer.from('k8s\0'),
      field(1, field(1, 'v1'), field(2, kind)),
      field(
        2,
        field(
          1,
          field(1, 'web'),
          field(2),
          field(8, integer(1, 61)),
          field(11, field(1, 'tier'), field(2, '1')),
        ),
        field(
          2,
          field(2, field(1, 'a'), field(6, integer(3, 80))),
          field(2, field(1, 'b')),
          integer(11, 1),
        ),
        field(15, 'new'),
      ),
    ])
  await put('/registry/pods/web', object('Pod'))
  await put('/registry/others/web', object('Other'))
  const metadata = `metadata:
  name: web
  creationTimestamp: 1970-01-01T00:01:01Z
  labels:
    tier: "1"`
  const page = await open(t, '#/keys?prefix=/registry/&key=/registry/pods/web')
  assert.equal(
    await page.getByLabel('Value').textContent(),
    `apiVersion: v1
kind: Pod
${metadata}
spec:
  containers:
  - name: a
    ports:
    - containerPort: 80
  - name: b
  hostNetwork: true
15: new`,
  )
  assert.equal(await page.getByRole('button', { name: 'Edit' }).count(), 0)
  await page.getByRole('button', { name: '/registry/others/web' }).click()
  await page.getByText('kind: Other').waitFor()
  assert.ok((await page.getByLabel('Value').textContent()).includes(`${metadata}\n2:\n  2:\n`))
})

test('leases come and go while the page is open', async (t) => {
  const page = await open(t, '#/leases')
  await page.getByText('No leases').waitFor()
  const { id } = await (await request('POST', 'v1/leases', '{"ttl":600}')).json()
  await page.getByRole('rowheader', { name: String(id) }).waitFor()
  await request('DELETE', `v1/leases/${id}`)
  await page.getByText('No leases').waitFor()
})

test('a live watch', async (t) => {
  const page = await open(t, '#/keys?prefix=seen/')
  await page.getByRole('button', { name: 'Watch' }).click()
  await page.getByText('Changes appear here').waitFor()
  await put('seen/now', 'fresh')
  await page.getByText('fresh').waitFor()
  await request('DELETE', 'v1/kv/seen%2Fnow')
  await page.getByText('deleted').waitFor()
})

test('a phone', async (t) => {
  const page = await open(t, '', { viewport: { width: 360, height: 740 } })
  await page.getByRole('heading', { name: 'All is well' }).waitFor()
  for (const [view, shown] of [
    ['#/', 'Shards'],
    ['#/keys', /keys?$/],
    ['#/leases', 'No leases'],
  ]) {
    await page.goto(cluster.url + view)
    await page.getByText(shown).first().waitFor()
    const wide = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth)
    assert.ok(wide <= 0, `${view} is ${wide} pixels too wide`)
  }
})

test('users sign in, and can do what they may', async (t) => {
  const json = (path, v) => request('PUT', path, JSON.stringify(v))
  await put('app/a', 'mine')
  await put('other', 'not mine')
  await json('v1/users/root', { password: 'change me', roles: ['root'] })
  await json('v1/roles/app', { permissions: [{ prefix: 'app/', access: 'read' }] })
  await json('v1/users/ann', { password: 'sécret', roles: ['app'] })
  await json('v1/auth', { enabled: true })
  t.after(() =>
    request('PUT', 'v1/auth', '{"enabled":false}', {
      Authorization: `Basic ${base64('root:change me')}`,
    }),
  )

  const page = await open(t)
  await page.getByLabel('User').fill('ann')
  assert.ok(!(await page.getByRole('link', { name: 'Keys' }).isVisible()))
  await page.getByLabel('Password').fill('guess')
  await page.keyboard.press('Enter')
  await page.getByRole('alert').getByText('wrong').waitFor()
  await page.getByLabel('Password').fill('sécret')
  await page.keyboard.press('Enter')
  await page.getByRole('heading', { name: 'All is well' }).waitFor()
  await page.getByRole('link', { name: 'Keys' }).click()
  await page.getByText('may not read all keys').waitFor()
  await page.getByRole('button', { name: 'app/' }).click()
  await page.getByRole('button', { name: 'app/a' }).click()
  await page.getByText('mine').waitFor()
  assert.equal(await page.getByRole('button', { name: 'Delete' }).count(), 0)
  assert.ok(!page.url().includes('token'))
  await page.getByRole('button', { name: 'Sign out' }).click()
  await page.getByLabel('Password').waitFor()
})

// The last test, as it leaves the cluster damaged.
test('a node that is down', async (t) => {
  const page = await open(t)
  await page.getByRole('heading', { name: 'All is well' }).waitFor()
  await cluster.stopNode(2)
  await page.getByText('n3 is down').waitFor()
  await page.getByText('if one more node fails').waitFor()
  await cluster.stopNode(0)
  await page.getByText('does not answer').waitFor()
  await page.getByRole('link', { name: 'n2' }).first().waitFor()
})
