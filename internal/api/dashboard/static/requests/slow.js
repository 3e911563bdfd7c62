// Slow requests: who sent them, and where their time went.

import * as api from '../lib/api.js'
import { fromJSON, nameText, rangeText } from '../lib/bytes.js'
import { badge, element, notice } from '../lib/dom.js'
import { latency, moment, number, plural, size } from '../lib/format.js'
import { keyLink, tenantOfRow } from '../lib/links.js'
import { reportPage } from '../lib/report.js'
import { bar, empty, swatch, table } from '../lib/table.js'
import { coverage } from './coverage.js'

/**
 * @typedef {object} Request
 * @property {string} time
 * @property {string} node
 * @property {string} operation
 * @property {string} [user]
 * @property {string} [tenant]
 * @property {string} [address]
 * @property {string} [error]
 * @property {number} [count]
 * @property {number} request_bytes
 * @property {number} response_bytes
 * @property {number} duration_ms
 * @property {Record<string, number>} stages_ms
 * @property {{ stage: string, node?: string }} [cause]
 */

/**
 * @typedef {{ name: string, error?: string, slow_disk?: boolean } &
 *   Record<'threshold_ms' | 'slow_requests' | 'sync_mean_ms' | 'sync_max_ms', number>} Member
 */

const stages = ['admission', 'locks', 'log_sync', 'quorum', 'engine', 'network', 'sending']
// A stage is named if it took this part of a request's time.
const namedMin = 0.05

export const slowPage = reportPage({
  title: 'Slow requests',
  about: 'Where their time went, on all nodes. In a terminal: miruvor slow',
  filters: [{ name: 'limit', label: 'Show', options: { 50: 'Newest 50', 500: 'Newest 500' } }],
  refreshMs: 3000,
  async load(parameters) {
    /** @type {{ findings: string[], nodes: Member[], requests: Request[] }} */
    const slow = await api.json('v1/slow', { limit: parameters.get('limit') ?? 50 })
    return [
      slow.findings.map((text) => notice('warn', element('b', {}, text))),
      coverage(slow),
      nodes(slow.nodes.filter((n) => !n.error)),
      slow.requests.length ? requests(slow.requests) : empty('No request was slow.'),
    ]
  },
})

/** @param {Member[]} rows */
const nodes = (rows) =>
  table('Nodes', rows, [
    ['Node', (n) => [n.name, n.slow_disk && [' ', badge('bad', 'slow disk')]]],
    ['Slow requests', (n) => number(n.slow_requests), 'number'],
    ['Threshold', (n) => latency(n.threshold_ms), 'number'],
    ['Log sync, mean', (n) => n.sync_mean_ms > 0 && latency(n.sync_mean_ms), 'number'],
    ['Log sync, longest', (n) => n.sync_max_ms > 0 && latency(n.sync_max_ms), 'number'],
  ])

/** @param {string} text */
const detail = (text) => element('div', { class: 'note' }, text)

/** @param {Request[]} rows */
const requests = (rows) =>
  table('Requests', rows, [
    ['Time', (r) => [moment(r.time), detail(`at ${r.node}`)]],
    ['Request', describe, 'wide'],
    [
      'Caller',
      (r) =>
        r.user
          ? [nameText(r.user), r.tenant && ` in ${r.tenant}`, r.address && detail(r.address)]
          : r.address,
    ],
    ['Took', (r) => element('b', {}, latency(r.duration_ms)), 'number'],
    ['Where', breakdown, 'wide'],
  ])

/** @param {Request} r */
function describe(r) {
  const [key, from, to] = ['key', 'from', 'to'].map((name) => fromJSON(r, name))
  const facts = [
    r.count && plural(r.count, 'key'),
    `${size(r.request_bytes)} received`,
    `${size(r.response_bytes)} sent`,
  ]
  return [
    badge('plain', r.operation),
    ' ',
    key && keyLink(key, tenantOfRow(r)),
    (from || to) && element('span', { class: 'key' }, rangeText(from ?? new Uint8Array(), to)),
    r.tenant && (key || from || to) && element('small', {}, ` in ${r.tenant}`),
    detail(facts.filter(Boolean).join(', ')),
    r.error && element('div', { class: 'bad' }, r.error),
  ]
}

/** @param {Request} request */
function breakdown({ stages_ms: times, duration_ms: whole, cause }) {
  const labels = stages.map((stage, i) => {
    const where = cause?.stage === stage && cause.node && ` on ${cause.node}`
    return (
      times[stage] >= namedMin * whole &&
      swatch(i, stage.replace('_', ' '), where, ' ', element('b', {}, latency(times[stage])))
    )
  })
  return [
    bar(
      stages.map((stage) => times[stage] ?? 0),
      whole,
    ),
    element('div', { class: 'legend' }, labels),
  ]
}
