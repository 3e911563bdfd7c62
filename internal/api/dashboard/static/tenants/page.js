// Tenants: their sizes and users. Root also creates, changes and deletes them here.

import * as api from '../lib/api.js'
import { field, keyText, nameText } from '../lib/bytes.js'
import { badge, button, element, note, notice, toolbar } from '../lib/dom.js'
import { number, size } from '../lib/format.js'
import { reportPage } from '../lib/report.js'
import { ownTenant } from '../lib/rights.js'
import { bar, empty, table } from '../lib/table.js'
import { edit, remove } from './forms.js'

/**
 * @typedef {Record<'revision' | 'keys' | 'bytes' | 'quota_bytes', number> & {
 *   name: string, state: string, users: string[], nodes: string[], leader?: string,
 *   alarms?: string[], share: Record<string, number> }} Tenant
 */

const rowsMax = 200

export const tenantsPage = reportPage({
  title: 'Tenants',
  about: 'Each has its own keys, revisions, leases and quota. In a terminal: miruvor tenant',
  filters: [{ name: 'name', label: 'Name contains' }],
  refreshMs: 2000,
  async load(parameters) {
    const own = await ownTenant()
    if (own) return table('Your tenant', [own], columns)
    /** @type {{ tenants: Tenant[] }} */
    const { tenants } = await api.json('v1/tenants')
    /** @param {string} name */
    const isGone = (name) =>
      !['', 'default'].includes(name) &&
      !tenants.some((t) => t.name === name && t.state !== 'deleting')
    if (isGone(api.tenant())) api.leaveTenant()
    const gone = parameters.get('gone') ?? ''
    const found = tenants.filter((t) => t.name.includes(parameters.get('name') ?? ''))
    found.sort((a, b) => fullness(b) - fullness(a))
    return [
      isGone(gone) && notice('warn', `There is no tenant ${gone}.`),
      toolbar(
        button('New tenant', () => edit(), { class: 'primary' }),
        tenants.length > 0 && button('Keys outside all tenants', () => api.chooseTenant('default')),
      ),
      found.length
        ? table('Tenants', found.slice(0, rowsMax), [...columns, ['Actions', actions]])
        : empty('No tenants.'),
      found.length > rowsMax &&
        note(`These are the fullest ${rowsMax} of ${number(found.length)}.`),
    ]
  },
})

/** @param {Tenant} tenant */
const fullness = ({ bytes, quota_bytes }) => (quota_bytes ? bytes / quota_bytes : 0)

/** @type {import('../lib/table.js').Column<Tenant>[]} */
const columns = [
  ['Tenant', (t) => [t.name, bar([t.bytes], t.quota_bytes)]],
  [
    'State',
    (t) => [
      badge(t.state === 'serving' ? 'good' : 'warn', t.state),
      t.alarms?.map((alarm) => [' ', badge('bad', alarm)]),
    ],
  ],
  ['Prefix', (t) => element('span', { class: 'key' }, keyText(field(t, 'prefix')))],
  ['Users', (t) => t.users.map(nameText).join(', ')],
  ['Revision', (t) => `${t.revision}`, 'number'],
  ['Keys', (t) => number(t.keys), 'number'],
  ['Size', (t) => `${size(t.bytes)} of ${size(t.quota_bytes)}`, 'number'],
  ['Nodes', (t) => t.nodes.map((n) => (n === t.leader ? `${n} (leader)` : n)).join(', ')],
]

/** @param {Tenant} tenant */
function actions(tenant) {
  return toolbar(
    tenant.state === 'serving' && [
      button('Keys', () => api.chooseTenant(tenant.name)),
      button('Change', () => edit(tenant)),
    ],
    button('Delete', () => remove(tenant.name)),
  )
}
