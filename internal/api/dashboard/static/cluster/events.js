// What has happened in the cluster: faults, elections, repairs and commands.

import * as api from '../lib/api.js'
import { fromJSON, keyText, nameText, rangeText } from '../lib/bytes.js'
import { badge, element, notice } from '../lib/dom.js'
import { moment } from '../lib/format.js'
import { reportPage } from '../lib/report.js'
import { empty, table } from '../lib/table.js'

/**
 * @typedef {object} Event
 * @property {string} time
 * @property {string} kind
 * @property {string} node
 * @property {string} message
 * @property {boolean} [warning]
 * @property {string} [user]
 * @property {Record<string, string>} [details]
 * @property {string[]} seen_by
 */

/**
 * @typedef {object} Report
 * @property {Event[]} events the oldest first
 * @property {{ name: string, error: string }[]} unanswered
 * @property {boolean} [restricted]
 */

const kinds = {
  '': 'All',
  'node,finding,alarm': 'Nodes and faults',
  command: 'Commands',
  election: 'Elections',
  'move,split,merge': 'Shards',
  backup: 'Backups',
  repair: 'Repairs',
  promotion: 'Promotions',
}

export const eventsPage = reportPage({
  title: 'Events',
  about: 'What has happened, the newest first. In a terminal: miruvor events',
  filters: [
    { name: 'kind', label: 'Kind', options: kinds },
    { name: 'node', label: 'Node' },
    { name: 'limit', label: 'Show', options: { 100: 'Newest 100', 1000: 'Newest 1,000' } },
  ],
  refreshMs: 3000,
  async load(parameters) {
    /** @type {Report} */
    const { events, unanswered, restricted } = await api.json('v1/events', {
      kind: parameters.get('kind') ?? '',
      node: parameters.get('node') ?? '',
      limit: parameters.get('limit') ?? 100,
    })
    return [
      restricted && notice('plain', 'This is only the health of nodes. The role root sees all.'),
      unanswered.map((n) =>
        notice('warn', `The latest events of ${n.name} may be missing: ${n.error}`),
      ),
      events.length ? list(events.reverse()) : empty('There are no such events.'),
    ]
  },
})

/** @param {Event[]} rows */
const list = (rows) =>
  table('Events', rows, [
    ['Time', (e) => moment(e.time)],
    ['Kind', (e) => badge(e.warning ? 'warn' : 'plain', e.kind)],
    ['Node', (e) => e.node],
    ['Event', describe, 'wide'],
    ['User', (e) => e.user && nameText(e.user)],
  ])

/** @param {Event} event */
function describe({ message, details = {}, node, seen_by: witnesses }) {
  const { cause, remedy, finding: _, ...others } = details
  const facts = Object.entries(others).map(
    ([name, text]) => `${name.replaceAll('_', ' ')}: ${detailText(name, text)}`,
  )
  if (!witnesses.includes(node)) facts.push(`seen by ${witnesses.join(', ')}`)
  return [
    element('b', {}, message),
    cause && `: ${cause}`,
    [remedy, facts.join(' · ')].map((text) => text && element('div', { class: 'note' }, text)),
  ]
}

/**
 * Writes a detail. A command has its keys and its grants as lists in JSON.
 * @param {string} name
 * @param {string} text
 */
function detailText(name, text) {
  if (!['keys', 'granted', 'revoked'].includes(name) || !/^\[.*\]$/s.test(text)) {
    return nameText(text) // also a list that the node has cut short
  }
  /** @type {Record<string, string>[]} */
  const items = JSON.parse(text)
  /** @param {Record<string, string>} item */
  const itemText = (item) => {
    const [key, from] = [fromJSON(item, 'key'), fromJSON(item, 'from')]
    const keys = key ? keyText(key) : from && rangeText(from, fromJSON(item, 'to'))
    const words = ['user', 'role'].map((f) => item[f] && `${f} ${nameText(item[f])}`)
    return [...words, name !== 'keys' && item.access, keys].filter(Boolean).join(' ')
  }
  return items.map(itemText).join(', ')
}
