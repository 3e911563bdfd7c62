// Who loads the cluster: requests and watches by prefix, user, address and operation.

import * as api from '../lib/api.js'
import { bytesOf, field, keyText } from '../lib/bytes.js'
import { badge, element } from '../lib/dom.js'
import { latency, number, plural, size } from '../lib/format.js'
import { link, tenantOfRow } from '../lib/links.js'
import { reportPage } from '../lib/report.js'
import { bar, empty, table, tile, tiles } from '../lib/table.js'
import { coverage } from './coverage.js'

/**
 * @typedef {'requests' | 'reads' | 'writes' | 'errors' | 'events' | 'request_bytes' |
 *   'response_bytes'} Rate
 * @typedef {Record<`${Rate}_per_second` | 'latency_mean_ms' | 'latency_max_ms' | 'watches' |
 *   'watch_lag_revisions', number> & { user?: string, address?: string, tenant?: string }} Row
 * @typedef {Record<(typeof groups)[number]['name'], Row[]> & { total: Row }} Top
 */

const groups = /** @type {const} */ ([
  { name: 'tenants', title: 'Tenant', unnamed: 'default' },
  { name: 'users', title: 'User', unnamed: 'no user' },
  { name: 'addresses', title: 'Address', unnamed: 'no address' },
  { name: 'prefixes', title: 'Prefix', unnamed: 'no common prefix' },
  { name: 'callers', title: 'Caller and prefix', unnamed: 'no common prefix' },
  { name: 'operations', title: 'Operation', unnamed: 'other' },
  { name: 'connections', title: 'Connection', unnamed: 'no address' },
])

export const loadPage = reportPage({
  title: 'Load',
  about: 'Who loads the cluster, on all nodes. In a terminal: miruvor top',
  filters: [
    {
      name: 'sort',
      label: 'Sort by',
      options: {
        '': 'Load',
        requests: 'Requests',
        bytes: 'Bytes',
        latency: 'Latency',
        lag: 'Watch lag',
      },
    },
    { name: 'window', label: 'Over', options: { '': '10 seconds', '1m': '1 minute' } },
  ],
  refreshMs: 2000,
  async load(parameters) {
    /** @type {Top & import('./coverage.js').Coverage} */
    const top = await api.json('v1/top', {
      sort: parameters.get('sort'),
      window: parameters.get('window') ?? '10s',
    })
    const tables = groups.filter((g) => top[g.name]?.length).map((g) => ranking(g, top))
    return [
      coverage(top),
      totals(top.total),
      tables.length
        ? element('div', { class: 'stack aligned' }, tables)
        : empty('No requests in this time, and no watches.'),
    ]
  },
})

/** @param {Row} all */
const totals = (all) =>
  tiles(
    tile(
      'Requests a second',
      number(all.requests_per_second),
      `${plural(all.reads_per_second, 'read')}, ${plural(all.writes_per_second, 'write')}`,
    ),
    tile(
      'Sent a second',
      size(all.response_bytes_per_second),
      `${size(all.request_bytes_per_second)} received`,
    ),
    tile('Mean latency', latency(all.latency_mean_ms), `at most ${latency(all.latency_max_ms)}`),
    tile('Watches', number(all.watches), `${plural(all.events_per_second, 'event')} a second`),
  )

/** @param {Row} row */
function caller({ user, address }) {
  const text = keyText(bytesOf([user, address].filter(Boolean).join('@')))
  return text && element('span', { class: 'key' }, `${text} on `)
}

/**
 * @param {(typeof groups)[number]} group
 * @param {Top} top
 */
function ranking({ name, title, unnamed }, top) {
  /** @param {Row} row */
  const label = (row) => {
    const text = keyText(field(row, 'name'))
    if (!text) return element('small', {}, unnamed)
    return name === 'prefixes' || name === 'callers'
      ? link(text, 'keys', { tenant: tenantOfRow(row), prefix: text }, 'key')
      : element('span', { class: 'key' }, text)
  }
  return table(`By ${title.toLowerCase()}`, top[name], [
    [
      title,
      (r) => [
        caller(r),
        label(r),
        r.tenant && element('small', {}, ` in ${r.tenant}`),
        bar([r.requests_per_second], top.total.requests_per_second),
      ],
    ],
    ['Requests/s', (r) => number(r.requests_per_second), 'number'],
    ['Writes/s', (r) => r.writes_per_second > 0 && number(r.writes_per_second), 'number'],
    [
      'Errors/s',
      (r) => r.errors_per_second > 0 && badge('bad', number(r.errors_per_second)),
      'number',
    ],
    ['Received/s', (r) => size(r.request_bytes_per_second), 'number'],
    ['Sent/s', (r) => size(r.response_bytes_per_second), 'number'],
    ['Mean latency', (r) => r.latency_mean_ms > 0 && latency(r.latency_mean_ms), 'number'],
    ['Watches', (r) => r.watches > 0 && number(r.watches), 'number'],
    [
      'Watch lag',
      ({ watch_lag_revisions: lag }) => lag > 0 && badge('warn', plural(lag, 'revision')),
      'number',
    ],
  ])
}
