// Whether the cluster serves, what is wrong, and how well it is prepared for failures.

import { element } from '../lib/dom.js'
import { duration, moment, plural, relative, size } from '../lib/format.js'
import { tile, tiles } from '../lib/table.js'
import { certificateTile } from './certificates.js'
import { nodeLink } from './nodes.js'

/** @import { Backups, Cluster } from './types.js' */

/** @param {Cluster} cluster */
function headline({ serves, troubles, warnings = [] }) {
  if (!serves) return ['bad', 'The cluster can’t serve all requests']
  if (troubles.length)
    return ['warn', `The cluster serves, with ${plural(troubles.length, 'problem')}`]
  if (warnings.length)
    return ['warn', `The cluster serves, with ${plural(warnings.length, 'warning')}`]
  return ['good', 'All is well']
}

/** @param {Cluster} cluster */
export function verdict(cluster) {
  const [tone, title] = headline(cluster)
  const advice = cluster.advice.map((text, i, all) => all.indexOf(text) === i && text)
  const items = [
    ...cluster.troubles.map((text, i) => element('li', {}, element('b', {}, text), advice[i])),
    ...(cluster.warnings ?? []).map((text) => element('li', {}, text)),
  ]
  return [
    element('h1', { class: `verdict ${tone}` }, title),
    items.length > 0 && element('ul', { class: `notice troubles ${tone}` }, items),
  ]
}

/**
 * Says that this node does not answer, and links to the others.
 * @param {Error} problem
 * @param {{ cluster: Cluster, at: number }} [last] the last answer
 */
export const unanswered = (problem, last) => [
  element('h1', { class: 'verdict bad' }, problem.message),
  element(
    'p',
    {},
    'Trying again. ',
    last && [
      `What follows is as of ${moment(last.at)}. Every node has this page:`,
      last.cluster.nodes.map((n) => [' ', nodeLink(n)]),
    ],
  ),
]

/** @param {Cluster} cluster */
export function summary(cluster) {
  const { nodes, failures_survived: survived } = cluster
  const ready = nodes.filter((n) => n.condition === 'ready').length
  const shards = cluster.shards.filter((s) => s.id !== 0 && !s.tenant).length
  const tenants = cluster.tenants ? `, ${plural(cluster.tenants, 'tenant')}` : ''
  return tiles(
    tile(
      'Nodes',
      `${ready} of ${nodes.length} ready`,
      `${plural(shards, 'shard')} of keys${tenants}`,
      ready < nodes.length ? 'warn' : undefined,
    ),
    tile(
      'Survives',
      plural(survived, 'node failure'),
      'as the cluster is now',
      survived === 0 && nodes.length > 1 ? 'warn' : undefined,
    ),
    backupTile(cluster.backups),
    certificateTile(cluster),
  )
}

/** @param {Backups} [backups] */
function backupTile(backups) {
  if (!backups) return tile('Last backup', 'None scheduled', 'see the setting backup-to')
  const { time, bytes, late, problem, encrypted } = backups
  const facts = [
    bytes && size(bytes),
    encrypted && 'encrypted',
    `every ${duration(backups.every_seconds).replace(/^1 /, '')}`,
  ]
  return tile(
    'Last backup',
    time ? relative(time) : 'None yet',
    problem ? 'the last attempt has failed' : facts.filter(Boolean).join(', '),
    late || problem ? 'warn' : undefined,
  )
}
