// Keys and leases in a real browser, clicked through as people do.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base64, cluster, html, numbered, open, put, putAll, request, value } from './fixture.js'

test('find, edit, and delete a key', async (t) => {
  await put('flow/a', 'one')
  await put('flow/b', 'two')
  const page = await open(t, '#/keys')
  await page.getByLabel('Keys that begin with').fill('flow/')
  await page.getByRole('status').getByText('2 keys').waitFor()
  await page.getByRole('button', { name: 'flow/b' }).click()
  await page.getByText('two').waitFor()
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByLabel('Value').fill('three\nlines\n')
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByText('version 2').waitFor()
  assert.equal(await value('flow/b'), 'three\nlines\n')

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
  page.once('dialog', (question) => question.accept())
  await page.getByRole('button', { name: 'Show what is there now' }).click()
  await page.getByText('other', { exact: true }).waitFor()

  await page.getByRole('button', { name: 'Delete' }).click()
  await page.getByRole('dialog').getByRole('button', { name: 'Delete' }).click()
  await page.getByText('1 key', { exact: true }).waitFor()
  assert.equal((await fetch(`${cluster.url}v1/kv/flow%2Fb`)).status, 404)

  // The deleted key has its history.
  await page.getByRole('button', { name: 'Close' }).click()
  await page.getByLabel('Keys that begin with').fill('flow/b')
  await page.getByRole('button', { name: 'History of this key' }).click()
  await page.getByLabel('History').getByText('deleted').waitFor()
  await page.getByRole('button', { name: 'changed, 5 B' }).click()
  await page.getByRole('button', { name: 'Show what changed' }).click()
  assert.match(
    (await page.getByLabel('Changes', { exact: true }).textContent()) ?? '',
    /^-.+\n\+other$/s,
  )
  await page.getByRole('button', { name: 'Write this value again' }).click()
  await page.getByText('version 1').waitFor()
  assert.equal(await value('flow/b'), 'other')
})

// Names that a page or an address could misread, each with a value.
/** @type {[string | Buffer, string | Buffer, string][]} */
const odd = [
  ['<script>alert(1)</script>', '<img src=x onerror=alert(1)>', '<script>alert(1)</script>'],
  ['"quotes" & \'more\'', 'a\r\nb\r\n', '"quotes" & \'more\''],
  ['new\nline \u202egnp', '1', 'new\\nline \\u{202e}gnp'],
  [Buffer.from([0xff, 0, 0x41]), Buffer.from([0, 1, 2, 255]), '\\xff\\x00A'],
  [Buffer.from([...Buffer.from('ключ'), 0xd0, ...Buffer.from('!я')]), '1', 'ключ\\xd0!я'],
  ['..', 'dots', '..'],
  ['%2F\\n', 'percent', '%2F\\\\n'],
  [' ', 'space', '\\x20'],
]

test('odd names and values stay what they are', async (t) => {
  for (const [key, v] of odd) await put(Buffer.concat([Buffer.from('odd'), Buffer.from(key)]), v)
  const page = await open(t, '#/keys?prefix=odd&separator=none')
  await page.getByText(`${odd.length} keys`).waitFor()
  for (const [key, v, shown] of odd) {
    const name = shown === '\\x20' ? 'odd\\x20' : `odd${shown}`
    await page.getByRole('button', { name, exact: true }).click()
    await page.getByRole('heading', { name, exact: true }).waitFor()
    // Saved without a change, each byte is the same.
    await page.getByRole('button', { name: 'Edit' }).click()
    await page.getByRole('button', { name: 'Save', exact: true }).click()
    await page.getByText('version 2').waitFor()
    const body = {
      then: [
        { get: { key_base64: base64(Buffer.concat([Buffer.from('odd'), Buffer.from(key)])) } },
      ],
    }
    const kv = (await (await request('POST', 'v1/txn', body)).json()).results[0].get.kvs[0]
    const got =
      kv.value === undefined ? Buffer.from(kv.value_base64, 'base64') : Buffer.from(kv.value)
    assert.deepEqual(got, Buffer.from(v), shown)
  }
})

test('a large value and many keys', async (t) => {
  await put('large', 'x'.repeat(1 << 20))
  for (const hundred of numbered('many/', 3)) await putAll(numbered(hundred, 100), '')
  const page = await open(t, '#/keys?prefix=many/')
  await page.getByText('300 keys, page 1').waitFor()
  await page.getByRole('button', { name: 'Next page' }).click()
  await page.getByText('300 keys, page 2').waitFor()
  await page.getByRole('button', { name: 'many/0150' }).waitFor()
  await page.getByRole('button', { name: 'Previous page' }).click()
  await page.getByRole('button', { name: 'many/0050' }).waitFor()
  await page.getByLabel('Keys that begin with').fill('large')
  await page.getByRole('button', { name: 'large', exact: true }).click()
  await page.getByRole('button', { name: 'Show all 1 MiB' }).click()
  assert.equal((await page.getByLabel('Value').textContent())?.length, 1 << 20)
})

test('a key at the end of a long list, by keyboard', async (t) => {
  await Promise.all(Array.from({ length: 90 }, (_, i) => put(`long/${100 + i}`, `value ${i}`)))
  const page = await open(t, '#/keys?prefix=long/')
  const last = page.getByRole('button', { name: 'long/189' })
  await last.press('Enter')
  const shown = page.getByText('value 89', { exact: true })
  await shown.waitFor()
  const y = await shown.evaluate((e) => e.getBoundingClientRect().y / innerHeight)
  assert.ok(y > 0 && y < 1, `the value is at ${y} of the window's height`)
  await page.keyboard.press('Tab')
  await page.keyboard.press('Tab')
  assert.equal(await page.evaluate(() => document.activeElement?.textContent), 'Text')
  await page.keyboard.press('Escape')
  await shown.waitFor({ state: 'hidden' })
  assert.ok(await last.evaluate((b) => b === document.activeElement))
})

test('objects of Kubernetes', async (t) => {
  /** @type {(n: number, ...parts: (string | Buffer | number[])[]) => Buffer} */
  const field = (n, ...parts) => {
    const bytes = Buffer.concat(parts.map((p) => Buffer.from(p)))
    return Buffer.concat([Buffer.from([(n << 3) | 2, bytes.length]), bytes])
  }
  /** @type {(n: number, value: number) => number[]} */
  const integer = (n, value) => [n << 3, value]
  /** @param {string} kind */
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
  const page = await open(t, '#/keys?prefix=/registry/others/&key=/registry/pods/web')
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
  assert.ok((await page.getByLabel('Value').textContent())?.includes(`${metadata}\n2:\n  2:\n`))
})

test('leases come and go while the page is open', async (t) => {
  const page = await open(t, '#/leases')
  await page.getByText('No leases').waitFor()
  const { id } = await (await request('POST', 'v1/leases', { ttl: 600 })).json()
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

test('folders, by keyboard', async (t) => {
  await putAll([...numbered('tree/0/', 120), `tree/${html}/leaf`, 'tree/z'], 'green')
  const page = await open(t, '#/keys?prefix=tree/')
  await page.getByRole('button', { name: '0/ 120 keys' }).press('ArrowDown')
  await page.keyboard.press('Enter')
  await page.locator('button:focus', { hasText: 'leaf' }).press('Enter')
  await page.getByText('green').waitFor()
  await page.getByLabel('Folders', { exact: true }).getByRole('link', { name: html }).waitFor()
  await page.goBack()
  await page.getByText('122 keys').waitFor()
  await page.getByRole('button', { name: 'New key' }).press('Enter')
  await page.keyboard.type('new')
  await page.keyboard.press('Enter')
  await page.getByText('123 keys').waitFor()
  assert.equal(await value('tree/new'), '')
})

test('a draft is discarded only if the user agrees', async (t) => {
  await putAll(['draft/a', 'draft/b'], 'old')
  const page = await open(t, '#/keys?prefix=draft/&key=draft/a')
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByLabel('Value').fill('typed')
  for (const away of [
    page.getByRole('button', { name: 'draft/b' }),
    page.getByRole('button', { name: 'created' }),
    page.getByRole('button', { name: 'New key' }),
    page.getByRole('button', { name: 'Close' }),
    page.getByRole('link', { name: 'Leases' }),
  ]) {
    await Promise.all([page.waitForEvent('dialog').then((d) => d.dismiss()), away.click()])
    assert.equal(await page.getByLabel('Value').inputValue(), 'typed')
  }
  await page.waitForURL(/key=draft/)
  page.once('dialog', (question) => question.accept())
  await page.getByRole('button', { name: 'draft/b' }).click()
  await page.getByRole('heading', { name: 'draft/b' }).waitFor()
})

test('a save whose answer is lost can be repeated', async (t) => {
  await put('again', 'old')
  const page = await open(t, '#/keys?key=again')
  await page.getByRole('button', { name: 'Edit' }).click()
  await page.getByLabel('Value').fill('new')
  await page.route('**/v1/txn', (route) => route.fetch().then(() => route.abort()), { times: 1 })
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByText('does not answer').waitFor()
  await page.getByRole('button', { name: 'Save', exact: true }).click()
  await page.getByText('version 2').waitFor()
})

test('a new key has the name that was typed', async (t) => {
  const page = await open(t, '#/keys')
  await page.getByRole('button', { name: 'New key' }).click()
  await page.getByRole('textbox', { name: 'Key', exact: true }).fill('CORP\\Tom\\new')
  await page.keyboard.press('Enter')
  await page.getByText('version 1').waitFor()
  assert.equal(await value('CORP\\Tom\\new'), '')
  await page.getByLabel('Keys that begin with').fill('CORP\\Tom')
  await page.getByText('1 key', { exact: true }).waitFor()
})

test('a change of spacing, and one whose version before is compacted', async (t) => {
  await put('spaced', '{"a":1}')
  const { revision } = await (await put('spaced', '{"a": 1}')).json()
  const page = await open(t, '#/keys?key=spaced')
  await page.getByRole('button', { name: 'changed' }).click()
  await page.getByRole('button', { name: 'Show what changed' }).click()
  await page.getByText('-{"a":1} +{"a": 1}').waitFor()
  const later = await (await put('spaced', '2')).json()
  for (const to of [revision, later.revision]) {
    await request('POST', 'v1/compact', { revision: to })
    await page.getByRole('button', { name: 'changed, ' }).click()
    await page.getByRole('button', { name: 'Show what changed' }).click()
    await page.getByText('The value before was compacted').waitFor()
  }
})

test('hex keeps its columns on a phone', async (t) => {
  await put('binary', Buffer.alloc(16, 255))
  const page = await open(t, '#/keys?key=binary', { viewport: { width: 375, height: 740 } })
  assert.ok(await page.getByLabel('Value').evaluate((e) => e.scrollWidth > e.clientWidth))
})
