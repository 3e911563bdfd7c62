// The table of nodes.

import { badge, element } from '../lib/dom.js'
import { moment, plural, relative, size } from '../lib/format.js'
import { table } from '../lib/table.js'

/** @import { Cluster, Member, Storage } from './types.js' */

/** @param {Cluster} cluster */
export const nodes = (cluster) =>
  table('Nodes', cluster.nodes, [
    ['Node', (n) => [nodeLink(n), n.zone && element('small', {}, ` in ${n.zone}`)]],
    ['State', state],
    ['Leads', (n) => plural(n.leads, 'shard'), 'number'],
    ['Behind', (n) => n.behind > 0 && plural(n.behind, 'entry', 'entries'), 'number'],
    ['Stored', (n) => n.storage && stored(n.storage), 'number'],
    ['Disk free', (n) => n.storage && free(n.storage), 'number'],
    ['Version', (n) => n.version, 'number'],
  ])

/** @param {Member} node */
function state({ condition, drained, learner, down_since: since, down_earlier: earlier }) {
  const tone = condition === 'ready' ? 'good' : condition === 'down' ? 'bad' : 'warn'
  return [
    badge(tone, condition, drained && ', drained', learner && ', learner'),
    since && ` since ${moment(since)} ${earlier ? 'or earlier' : `(${relative(since)})`}`,
  ]
}

/** @param {Storage} storage */
const stored = ({ bytes, quota_bytes: quota }) => size(bytes) + (quota ? ` of ${size(quota)}` : '')

/** @param {Storage} storage */
function free({ free_bytes: bytes = 0, reserve_bytes: reserve }) {
  if (!reserve) return undefined
  return bytes < 2 * reserve ? badge('bad', size(bytes), ', nearly full') : size(bytes)
}

/**
 * Links to the dashboard of another node, if a browser can open its address.
 * @param {Member} node
 */
export function nodeLink({ name, client }) {
  const text = client.includes('://') ? client : `${location.protocol}//${client}`
  if (!URL.canParse(text)) return name
  const { protocol, hostname, origin } = new URL(text)
  const opens = /^https?:$/.test(protocol) && !['0.0.0.0', '[::]'].includes(hostname)
  return opens && origin !== location.origin ? element('a', { href: `${origin}/` }, name) : name
}
