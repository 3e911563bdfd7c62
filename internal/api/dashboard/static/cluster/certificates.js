// When the nodes' certificates expire.

import { badge, element } from '../lib/dom.js'
import { moment, relative } from '../lib/format.js'
import { table, tile } from '../lib/table.js'

/** @import { Certificate, Cluster } from './types.js' */

/** @param {Certificate} c */
const tone = (c) => (c.expired ? 'bad' : c.due ? 'warn' : 'plain')

/**
 * Lists each certificate once, with the nodes and ports that use it; the first to expire first.
 * @param {Cluster} cluster
 */
function distinct({ nodes }) {
  const all = nodes.flatMap((n) => (n.certificates ?? []).map((c) => ({ ...c, node: n.name })))
  return [...Map.groupBy(all, (c) => `${c.kind} ${c.expires} ${c.name}`).values()]
    .map((uses) => ({
      ...uses[0],
      nodes: [...new Set(uses.map((c) => c.node))].join(', '),
      ports: [...new Set(uses.map((c) => c.port))].join(', '),
    }))
    .sort((a, b) => Date.parse(a.expires) - Date.parse(b.expires))
}

/** @param {Cluster} cluster */
export function certificateTile(cluster) {
  const [first] = distinct(cluster)
  if (!first) return tile('Certificates', 'None', 'clients connect without TLS')
  return tile(
    first.expired ? 'A certificate expired' : 'First certificate expires',
    relative(first.expires),
    `${first.kind} certificate of ${first.nodes}`,
    tone(first),
  )
}

/** @param {Cluster} cluster */
export function certificates(cluster) {
  const rows = distinct(cluster)
  return (
    rows.length > 0 &&
    table('Certificates', rows, [
      ['Name', (c) => element('bdi', {}, c.name || 'no name')],
      ['Kind', (c) => c.kind],
      ['Nodes', (c) => c.nodes],
      ['Ports', (c) => c.ports],
      ['Expires', (c) => [moment(c.expires), ' ', badge(tone(c), relative(c.expires))], 'wide'],
    ])
  )
}
