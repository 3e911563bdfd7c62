// The graphs of the last hour, from the samples that the nodes keep.

import * as api from '../lib/api.js'
import { element, select, toolbar } from '../lib/dom.js'
import { latency, number, size } from '../lib/format.js'
import { Chart } from './chart.js'

/** @import { Series } from './chart.js' */
/** @import { Measure, Samples } from './types.js' */
/** @typedef {Samples['nodes']} Nodes */
/** @typedef {{ from: number, to: number, step: number, nodes: Nodes }} Period in Unix time */

const hour = 3600
const spans = { 300: 'Last 5 minutes', 900: 'Last 15 minutes', [hour]: 'Last hour' }
// A refresh asks again for the last seconds, since the samples of some nodes may have been late.
const overlap = 120

/**
 * Makes a series for each node. A latency is missing if there were no requests, all else is 0.
 * @type {(measure: Measure) => (nodes: Nodes) => Series[]}
 */
const byNode = (measure) => (nodes) =>
  nodes.map(({ name, samples }) => {
    const known = samples.filter((s) => measure in s || !measure.endsWith('_ms'))
    return { name, points: new Map(known.map((s) => [s.time, s[measure] ?? 0])) }
  })

/** @type {(nodes: Nodes) => Series[]} */
const requests = (nodes) =>
  /** @type {const} */ (['reads', 'writes', 'errors']).map((name) => {
    /** @type {Series['points']} */
    const points = new Map()
    for (const s of nodes.flatMap((n) => n.samples)) {
      points.set(s.time, (points.get(s.time) ?? 0) + (s[`${name}_per_second`] ?? 0))
    }
    return { name, points }
  })

const graphs = [
  { title: 'Requests a second', format: number, series: requests },
  { title: 'Read latency, p99', format: latency, series: byNode('read_p99_ms') },
  { title: 'Write latency, p99', format: latency, series: byNode('write_p99_ms') },
  { title: 'Open watches', format: number, series: byNode('watches'), least: 2 },
  { title: 'CPU, in cores', format: number, series: byNode('cpu_cores'), least: 0.1 },
  { title: 'Memory', format: size, series: byNode('memory_bytes'), least: 2 },
  { title: 'Stored', format: size, series: byNode('stored_bytes'), least: 2 },
  { title: 'Disk free', format: size, series: byNode('free_bytes'), least: 2 },
]

export class Graphs {
  /** @type {Samples} */
  #known = { time: 0, interval_seconds: 1, nodes: [] }
  #charts = graphs.map((graph) => new Chart(graph))
  #span = select(spans, `${hour}`, { 'aria-label': 'Period' })
  #isSpanChosen = false
  section = element(
    'section',
    { 'aria-label': 'Graphs' },
    toolbar(element('h2', {}, 'Load and resources'), this.#span),
    element(
      'div',
      { class: 'charts' },
      this.#charts.map((c) => c.figure),
    ),
  )

  constructor() {
    this.#span.onchange = () => {
      this.#isSpanChosen = true
      this.#draw()
    }
  }

  async refresh() {
    const after = Math.max(0, this.#known.time - overlap)
    /** @type {Samples} */
    const next = await api.json('v1/samples', { after })
    for (const node of next.nodes) {
      const old = this.#known.nodes.find((n) => n.id === node.id)?.samples ?? []
      node.samples.unshift(...old.filter((s) => s.time <= after && s.time > next.time - hour))
    }
    this.#known = next
    if (!this.#isSpanChosen) {
      const age = next.time - Math.min(...next.nodes.map((n) => n.samples[0]?.time ?? next.time))
      this.#span.value = Object.keys(spans).find((span) => age < Number(span)) ?? `${hour}`
    }
    this.#draw()
  }

  /** @returns {Period} */
  visible() {
    const { time, interval_seconds: step, nodes } = this.#known
    // The nodes get a second to take the last sample.
    const to = Math.floor((time - 1) / step) * step
    const from = to - Number(this.#span.value)
    const within = nodes.map((n) => ({
      ...n,
      samples: n.samples.filter((s) => s.time > from && s.time <= to),
    }))
    return { from, to, step, nodes: within }
  }

  #draw() {
    const period = this.visible()
    for (const [i, chart] of this.#charts.entries())
      chart.draw(period, graphs[i].series(period.nodes))
  }
}
