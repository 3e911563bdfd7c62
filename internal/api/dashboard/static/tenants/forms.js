// The dialogs that create, change and delete a tenant.

import * as api from '../lib/api.js'
import { ask, openDialog } from '../lib/dialog.js'
import { button, element, fill, form, note, textInput, toolbar } from '../lib/dom.js'
import { plural } from '../lib/format.js'
import { failure } from '../lib/report.js'

/** @import { Child } from '../lib/dom.js' */
/** @import { Tenant } from './page.js' */

const mebibyte = 2 ** 20
const shareLabels = {
  weight: 'Weight',
  requests_per_second: 'Requests a second',
  bytes_per_second: 'Bytes a second',
  watches: 'Watches',
  connections: 'Connections',
}

/** @type {(label: string, ...content: Child[]) => void} */
const tell = (label, ...content) =>
  openDialog(label, (close) => [content, toolbar(button('Close', close))])

/** @param {HTMLInputElement} input */
const isEdited = (input) => input.value !== input.defaultValue

/** @param {Tenant} [tenant] is missing for a new one */
export function edit(tenant) {
  const title = tenant ? `Change ${tenant.name}` : 'New tenant'
  const name = textInput({ required: true })
  const user = textInput({ placeholder: tenant ? 'none' : 'none: add a new one' })
  const value = tenant ? tenant.quota_bytes / mebibyte : 2048
  const quota = element('input', { type: 'number', min: 0, step: 'any', required: true, value })
  const share = Object.entries(shareLabels).map(([key, label]) => ({
    key,
    label,
    input: element('input', { type: 'number', min: 0, value: tenant?.share[key] }),
  }))
  const problem = element('div')
  const save = element('button', { class: 'primary' }, tenant ? 'Save' : 'Create')

  quota.oninput = () =>
    quota.setCustomValidity(Number(quota.value) * mebibyte < 1 ? 'A quota must be above 0.' : '')

  // Only what the user has changed is sent: others may have changed the rest meanwhile.
  const changes = async () => {
    const limits = share.filter(({ input }) => isEdited(input))
    /** @type {Tenant | undefined | false} */
    const now = limits.length > 0 && tenant && (await api.json(`v1/tenants/${tenant.name}`))
    const edited = Object.fromEntries(limits.map(({ key, input }) => [key, Number(input.value)]))
    return {
      name: tenant ? undefined : name.value.trim(),
      users: user.value ? [user.value] : [],
      quota_bytes:
        !tenant || isEdited(quota) ? Math.round(Number(quota.value) * mebibyte) : undefined,
      share: limits.length ? { ...(now ? now.share : {}), ...edited } : undefined,
    }
  }

  /** @param {() => void} close */
  const submit = async (close) => {
    const [method, path] = tenant ? ['PATCH', `v1/tenants/${tenant.name}`] : ['POST', 'v1/tenants']
    save.disabled = true
    try {
      const body = JSON.stringify(await changes())
      /** @type {{ user?: string, password?: string }} */
      const result = await api.json(path, {}, { method, body })
      close()
      if (result.password) showCredentials(`${result.user}:${result.password}`)
    } catch (e) {
      fill(problem, failure(e))
    }
    save.disabled = false
  }
  openDialog(title, (close) =>
    form(
      () => submit(close),
      { class: 'fields' },
      element('h2', {}, title),
      !tenant && element('label', {}, 'Name', name),
      element('label', {}, 'Existing user to add', user),
      element('label', {}, 'Quota in MiB', quota),
      share.map(({ label, input }) => element('label', {}, label, input)),
      note('Limits count on each node. Empty is no limit.'),
      problem,
      toolbar(save, button('Cancel', close)),
    ),
  )
}

/** @param {string} credentials */
const showCredentials = (credentials) =>
  tell('Credentials', note('The password is shown only now.'), element('pre', {}, credentials))

/** @param {string} name */
export async function remove(name) {
  /** @param {unknown} e */
  const fail = (e) => tell('Error', failure(e))
  const path = `v1/tenants/${name}`
  try {
    /** @type {Tenant} */
    const { revision, keys } = await api.json(path) // the row may be another shard of that name
    const what = `the tenant ${name} with ${revision ? plural(keys, 'key') : 'all its keys'}`
    ask('Delete', `Delete ${what}?`, () => api.json(path, {}, { method: 'DELETE' }).catch(fail))
  } catch (e) {
    fail(e)
  }
}
