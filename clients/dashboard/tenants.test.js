// Root creates, changes and deletes a tenant, whose user sees only that one.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { open, put, request, rootPassword } from './fixture.js'

const idle = { state: 'serving', revision: 1, keys: 0, users: [], nodes: [] }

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
})

test('the life of a tenant', async (t) => {
  await put('outside', '1')
  await request('PUT', 'v1/users/root', { password: rootPassword, roles: ['root'] })
  await request('PUT', 'v1/auth', { enabled: true })
  /** @param {string} credentials */
  const signIn = async (credentials) => {
    const [user, password] = credentials.split(':')
    const page = await open(t, '#/tenants')
    await page.getByLabel('User', { exact: true }).fill(user)
    await page.getByLabel('Password').fill(password)
    await page.keyboard.press('Enter')
    return page
  }
  const page = await signIn(`root:${rootPassword}`)
  /** @param {string} name */
  const click = (name) => page.getByRole('button', { name, exact: true }).click()
  await click('New tenant')
  await page.getByLabel('Name', { exact: true }).fill('a b')
  await click('Create')
  await page.getByRole('alert').getByText('letters, digits').waitFor()
  await page.getByLabel('Name', { exact: true }).fill('shop')
  await click('Create')
  const own = await signIn(await page.getByLabel('Credentials').locator('pre').innerText())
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
