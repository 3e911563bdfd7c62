// How much the cluster does: samples of the last minutes, kept in this page.

import { element, number, plural, seconds } from './dom.js'
import * as api from './api.js'

const kept = 10 * 60 * 1000
const names = [
  'miruvor_http_request_duration_seconds',
  'miruvor_grpc_request_duration_seconds',
  'miruvor_watches',
]
const query = 'metrics?' + names.map((n) => 'name[]=' + n).join('&')

// What this page asks for does not count.
const own = /route="(\/metrics|\/v1\/cluster|\/v1\/auth|\/v1\/watch|\/dashboard|none)/

const samples = []

// requests is how many reads and writes a shard has a second.
export const requests = ({ traffic }) =>
  traffic ? traffic.reads_per_second + traffic.writes_per_second : 0

// take adds a sample: how far the cluster is, and the durations of this node's requests.
export async function take({ revision, shards }) {
  const response = await api.send(query, { signal: AbortSignal.timeout(5000) })
  const rates = new Map(shards.map((s) => [s.id, requests(s)]))
  const sample = { at: Date.now(), revision, rates, count: 0, buckets: new Map() }
  for (const line of (await response.text()).split('\n')) {
    if (line.startsWith('#') || own.test(line)) continue
    const value = Number(line.slice(line.lastIndexOf(' ') + 1))
    const bound = /_bucket\{.*le="([^"]+)"/.exec(line)
    if (bound) {
      const le = Number(bound[1].replace('+Inf', 'Infinity'))
      sample.buckets.set(le, (sample.buckets.get(le) ?? 0) + value)
    } else if (/_count[{ ]/.test(line)) sample.count += value
    else if (line.startsWith('miruvor_watches ')) sample.watches = value
  }
  samples.push(sample)
  while (samples[0].at < sample.at - kept) samples.shift()
}

// quantile is the duration that a part of the requests between two samples did not exceed:
// undefined if there were none.
function quantile(a, b, part) {
  const count = b.count - a.count
  if (count <= 0) return undefined
  let below = 0
  let from = 0
  for (const le of [...b.buckets.keys()].sort((x, y) => x - y)) {
    const to = b.buckets.get(le) - (a.buckets.get(le) ?? 0)
    if (to >= part * count) {
      if (le === Infinity) return from
      return from + ((le - from) * (part * count - below)) / (to - below)
    }
    below = to
    from = le
  }
  return from
}

// series are points of a measure over time, from each two samples that follow each other.
function series(measure) {
  const points = []
  for (let i = 1; i < samples.length; i++) {
    const [a, b] = [samples[i - 1], samples[i]]
    const value = b.count < a.count ? undefined : measure(a, b, (b.at - a.at) / 1000)
    points.push({ at: b.at, value })
  }
  return points
}

// charts are figures of the last minutes.
export function charts(node) {
  return [
    chart(
      'Writes a second, whole cluster',
      number,
      series((a, b, s) => Math.max(0, b.revision - a.revision) / s),
    ),
    chart(
      `Requests a second, at ${node}`,
      number,
      series((a, b, s) => (b.count - a.count) / s),
    ),
    chart(
      'Their latency, p99',
      seconds,
      series((a, b) => quantile(a, b, 0.99)),
    ),
    chart(
      `Open watches, at ${node}`,
      number,
      series((a, b) => b.watches),
    ),
  ]
}

const svg = (name, attributes, ...children) => {
  const e = document.createElementNS('http://www.w3.org/2000/svg', name)
  for (const [key, value] of Object.entries(attributes)) e.setAttribute(key, value)
  e.append(...children)
  return e
}

const [width, height] = [300, 44]

function chart(title, write, points) {
  const known = points.filter((p) => p.value !== undefined)
  const most = Math.max(0, ...known.map((p) => p.value))
  const last = points.at(-1)?.value
  const now = points.at(-1)?.at ?? 0
  const minutes = points.length ? Math.max(1, Math.round((now - points[0].at) / 60000)) : 0
  const span = Math.max(60000, now - (points[0]?.at ?? now))
  const x = (p) => (width * (1 - (now - p.at) / span)).toFixed(1)
  const y = (p) => (height - 1 - (height - 3) * (most ? p.value / most : 0)).toFixed(1)
  // A gap where there was nothing to measure.
  let path = ''
  let pen = 'M'
  for (const p of points) {
    if (p.value === undefined) pen = 'M'
    else {
      path += `${pen}${x(p)} ${y(p)}h.01`
      pen = 'L'
    }
  }
  const told = last === undefined ? '–' : write(last)
  return element(
    'figure',
    {},
    element('figcaption', {}, title),
    element('b', {}, told),
    ' ',
    element(
      'small',
      {},
      known.length ? `at most ${write(most)} in ${minutes} min` : 'nothing measured yet',
    ),
    svg(
      'svg',
      {
        viewBox: `0 0 ${width} ${height}`,
        preserveAspectRatio: 'none',
        role: 'img',
        'aria-label': `${title}: ${told} now, at most ${write(most)} in ${minutes} min`,
      },
      svg('path', { d: path || 'M0 0' }),
    ),
  )
}

const cells = 40

// heat has a strip for each of the shards: a cell for each part of the last minutes, which is
// darker the more requests the shard had then. All strips have the same scale.
export function heat(shards) {
  const now = samples.at(-1)?.at ?? 0
  const parts = Array.from({ length: cells }, () => [])
  for (const s of samples) parts[cells - 1 - Math.floor(((now - s.at) * cells) / kept)]?.push(s)
  const mean = (part, id) => part.reduce((sum, s) => sum + (s.rates.get(id) ?? 0) / part.length, 0)
  const rates = shards.map(({ id }) => parts.map((part) => mean(part, id)))
  const most = rates.flat().reduce((a, b) => Math.max(a, b), 1)
  return rates.map((list, i) => (shards[i].id ? strip(shards[i], list, most) : ''))
}

function strip({ id, traffic }, rates, most) {
  const shade = (rate) => (0.1 + (0.9 * rate) / most).toFixed(2)
  return element(
    'span',
    { class: 'heat' },
    svg(
      'svg',
      {
        viewBox: `0 0 ${cells} 1`,
        preserveAspectRatio: 'none',
        role: 'img',
        'aria-label': `Load of shard ${id} in the last 10 minutes`,
      },
      ...rates.flatMap((rate, x) =>
        rate ? [svg('rect', { x, width: 1, height: 1, opacity: shade(rate) })] : [],
      ),
    ),
    ' ',
    traffic
      ? `${plural(traffic.reads_per_second, 'read')}, ${plural(traffic.writes_per_second, 'write')}`
      : '–',
  )
}
