// The first page: the cluster's health, its last hour, its nodes and its shards.

import * as api from '../lib/api.js'
import { element, fill, note, show } from '../lib/dom.js'
import { poll } from '../lib/poll.js'
import { certificates } from './certificates.js'
import { following, standbys } from './following.js'
import { Graphs } from './graphs.js'
import { summary, unanswered, verdict } from './health.js'
import { nodes } from './nodes.js'
import { shards } from './shards.js'

/** @param {import('../lib/report.js').Visit} visit */
export function clusterPage({ main, parameters, signal }) {
  const health = element('section', { 'aria-label': 'Health', role: 'status' })
  const [above, below] = [element('div', { class: 'stack' }), element('div', { class: 'stack' })]
  const graphs = new Graphs()
  const details = element('div', { class: 'stack', hidden: true }, above, graphs.section, below)
  fill(main, health, details)
  /** @type {{ cluster: import('./types.js').Cluster, at: number } | undefined} */
  let last

  const draw = () => {
    if (!last) return
    const { cluster } = last
    const id = BigInt(cluster.cluster_id).toString(16).padStart(16, '0')
    details.hidden = false
    show(
      above,
      summary(cluster),
      cluster.follow && following(cluster.follow),
      cluster.standbys && standbys(cluster.standbys),
      nodes(cluster),
    )
    show(
      below,
      shards(cluster, graphs.visible(), parameters.has('shards')),
      certificates(cluster),
      note(`Cluster ${id}, revision ${cluster.revision}`),
    )
  }

  /** @param {Error} problem */
  const showUnanswered = (problem) => {
    show(health, unanswered(problem, last))
    details.classList.add('old')
    if (!signal.aborted) document.title = '! Miruvor'
  }

  const refresh = async () => {
    try {
      last = { cluster: await api.json('v1/cluster', { brief: '1' }), at: Date.now() }
    } catch (e) {
      return showUnanswered(api.problemOf(e))
    }
    const { serves, troubles } = last.cluster
    const mark = serves ? (troubles.length ? `(${troubles.length}) ` : '') : '! '
    if (!signal.aborted) document.title = `${mark}Miruvor`
    show(health, verdict(last.cluster))
    details.classList.remove('old')
    draw()
  }

  poll(signal, 2000, refresh, () => showUnanswered(api.silence()))
  // If the node does not answer, the graphs stay as they are. A tenant may not see them.
  poll(signal, 5000, () =>
    graphs
      .refresh()
      .catch((e) => api.problemOf(e).status === 403 && graphs.section.remove())
      .then(draw),
  )
}
