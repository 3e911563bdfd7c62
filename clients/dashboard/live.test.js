// What a page shows as live is live.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cluster, numbered, open, put, putAll, request } from './fixture.js'

const live = 'Changes appear here'

/** @type {(t: import('node:test').TestContext, hash: string) => ReturnType<typeof open>} */
async function watch(t, hash) {
  const page = await open(t, hash)
  await page.getByRole('button', { name: 'Watch' }).click()
  await page.getByText(live).waitFor()
  return page
}

test('a watch counts what it leaves out, and updates the open key', async (t) => {
  await put('load/open', 'before')
  const page = await watch(t, '#/keys?prefix=load/&key=load/open')
  await page.getByLabel('Value').getByText('before').waitFor()
  for (const hundred of numbered('load/', 3)) await putAll(numbered(hundred, 100), '')
  await page.getByText('the newest of 300 changes').waitFor()
  await put('load/open', 'after')
  await page.getByLabel('Value').getByText('after').waitFor()
})

test('a watch goes on after a compaction, and names the gap', async (t) => {
  const page = await open(t, '#/keys?prefix=gap/')
  const { revision } = await (await put('gap/a', 'seen')).json()
  for (const value of ['missed', 'missed too']) await put('gap/a', value)
  await request('POST', 'v1/compact', { revision: revision + 2 })
  // The first connection breaks at a revision that is compacted by the time of the second.
  const body = `${JSON.stringify({ revision })}\n`
  await page.route('**/v1/watch?*', (route) => route.fulfill({ body }), { times: 1 })
  await page.getByRole('button', { name: 'Watch' }).click()
  await page.getByText(`Changes from revision ${revision + 1} on are missing`).waitFor()
  await put('gap/b', 'fresh')
  await page.getByText('fresh').waitFor()
})

test('Changes follows the writes', async (t) => {
  const page = await open(t, '#/changes?prefix=later/')
  await page.getByText('No such changes').waitFor()
  await put('later/a', '1')
  await page.getByRole('link', { name: 'later/a' }).waitFor()
})

test('a frozen node', async (t) => {
  const [keys, home] = [await watch(t, '#/keys?prefix=frozen/'), await open(t)]
  const events = await open(t, '#/events')
  await Promise.all([home, events].map((page) => page.getByRole('table').first().waitFor()))
  let timeouts = 0
  home.on('requestfailed', () => timeouts++)
  cluster.signal(0, 'SIGSTOP')
  t.after(() => cluster.signal(0, 'SIGCONT'))
  await home.getByRole('heading', { name: 'does not answer' }).waitFor()
  assert.equal(timeouts, 0, 'the page has waited for a request to time out')
  await keys.getByText('Changes do not appear now').waitFor()
  await events.getByText('This page is not current').waitFor()
  cluster.signal(0, 'SIGCONT')
  await keys.getByText(live).waitFor()
  await events.getByText('This page is not current').waitFor({ state: 'detached' })
})

test('a watch at a node without a quorum is not live', async (t) => {
  const page = await watch(t, '#/keys?prefix=alone/')
  await Promise.all([1, 2].map(cluster.stopNode))
  await page.getByText('Changes do not appear now').waitFor()
})
