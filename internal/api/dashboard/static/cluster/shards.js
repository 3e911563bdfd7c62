// The table of shards, with a heat map of their requests.

import { compare, field, fromJSON, rangeText } from '../lib/bytes.js'
import { badge, element, note, svg } from '../lib/dom.js'
import { number, size } from '../lib/format.js'
import { link } from '../lib/links.js'
import { table } from '../lib/table.js'

/** @import { Cluster, Replica, Shard } from './types.js' */
/** @import { Period } from './graphs.js' */

// Of more shards than listedMax, those in trouble and the busiest are listed.
const listedMax = 30
const busiestMax = 10
const behindMin = 1000
const heatCells = 30

/** @param {Shard} shard */
const requests = ({ traffic: t }) => (t ? t.reads_per_second + t.writes_per_second : 0)

/** @param {Shard} s */
const isWell = (s) =>
  s.leader && !s.no_space && !s.replicas.some((r) => r.learner || r.silent || r.lag >= behindMin)

/**
 * @param {Cluster} cluster
 * @param {Period} period
 * @param {boolean} listAll
 */
export function shards({ shards: all }, period, listAll) {
  const busiest = all.toSorted((a, b) => requests(b) - requests(a)).slice(0, busiestMax)
  const listed = all
    .filter((s) => all.length <= listedMax || listAll || !isWell(s) || busiest.includes(s))
    .sort((a, b) => compare(field(a, 'start'), field(b, 'start')) || a.id - b.id)
    .sort((a, b) => Number('tenant' in a) - Number('tenant' in b))
  return [
    table('Shards', listed, [
      ['Shard', (s) => `Shard ${s.id}`],
      ['Keys', keys, 'wide'],
      [
        'Replicas',
        (s) => s.replicas.toSorted((a, b) => a.node - b.node).map((r) => [replica(s, r), ' ']),
        'wide',
      ],
      ['Size', ({ bytes = 0 }) => bytes > 1 && size(bytes), 'number'],
      ['Reads/s', (s) => s.id > 0 && number(s.traffic?.reads_per_second ?? 0), 'number'],
      ['Writes/s', (s) => s.id > 0 && number(s.traffic?.writes_per_second ?? 0), 'number'],
      ['Requests over time', heatMap(period), 'wide'],
    ]),
    listed.length < all.length &&
      note(
        `The other ${number(all.length - listed.length)} shards are well. `,
        link('List all', '', { shards: 'all' }),
      ),
  ]
}

/** @param {Shard} s */
function keys(s) {
  if (s.id === 0) return 'the cluster’s own data'
  if (s.tenant) return `tenant ${s.tenant}${s.no_space ? ', at its quota' : ''}`
  return element('span', { class: 'key' }, rangeText(field(s, 'start'), fromJSON(s, 'end')))
}

/**
 * @param {Shard} shard
 * @param {Replica} replica
 */
function replica(shard, { node, node_name: name, silent, learner, lag }) {
  if (silent) return badge('bad', `${name} silent`)
  if (learner) return badge('warn', `${name} joining`)
  if (shard.leader === node) return badge('good', `${name} leads`)
  return lag >= behindMin ? badge('warn', `${name} ${number(lag)} behind`) : badge('plain', name)
}

/**
 * Returns the function that draws a shard's strip. All strips have the same scale.
 * @param {Period} period
 * @returns {(shard: Shard) => SVGElement | false}
 */
function heatMap({ from, to, nodes }) {
  /** @type {Record<string, number[]>} */
  const sums = {}
  let most = 1
  for (const { time, shards = {} } of nodes.flatMap((n) => n.samples)) {
    const cell = Math.ceil((heatCells * (time - from)) / (to - from)) - 1
    for (const [id, rate] of Object.entries(shards)) {
      sums[id] ??= Array(heatCells).fill(0)
      sums[id][cell] += rate
      most = Math.max(most, sums[id][cell])
    }
  }
  return ({ id }) =>
    id > 0 &&
    svg(
      'svg',
      {
        class: 'bar heat',
        viewBox: `0 0 ${heatCells} 1`,
        preserveAspectRatio: 'none',
        role: 'img',
        'aria-label': `Requests of shard ${id} over time`,
      },
      sums[id]?.map(
        (sum, x) =>
          sum > 0 && svg('rect', { x, width: 1, height: 1, opacity: 0.1 + (0.9 * sum) / most }),
      ),
    )
}
