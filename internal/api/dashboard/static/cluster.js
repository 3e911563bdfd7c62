// The cluster: is it healthy, what is wrong, what to do; then nodes, load and shards.

import { element, number, plural, show, size, table } from './dom.js'
import * as api from './api.js'
import * as load from './load.js'
import { keyText, fromJSON } from './bytes.js'

// The page looks every two seconds, less often if the answer takes long, and in the
// background, where its title tells of problems.
const pause = 2000
const pauseMax = 10000
const hiddenPause = 30000
// Of more shards than shardsMax, those in trouble and the busiest are listed.
const shardsMax = 30
const busiestMax = 10

let latest
let allShards = false

export function cluster(main) {
  const health = element('section', { 'aria-label': 'Health', role: 'status' })
  const rest = element('div')
  main.append(health, rest)
  let timer
  let ended = false
  const draw = () =>
    show(
      rest,
      view(latest, () => {
        allShards = !allShards
        draw()
      }),
    )
  const look = async () => {
    clearTimeout(timer)
    const begin = Date.now()
    try {
      const { node_id: self } = latest ?? (await api.get('v1/status'))
      latest = { ...(await api.get('v1/cluster')), node_id: self }
      // Without samples there are only no charts.
      await load.take(latest).catch(() => {})
      if (ended) return
      latest.at = new Date()
      show(health, verdict(latest))
      draw()
    } catch (e) {
      if (ended) return
      if (e.status !== 401) show(health, silent(e))
    }
    rest.classList.toggle('old', health.querySelector('.silent') !== null)
    const took = Math.min(Date.now() - begin, pauseMax)
    timer = setTimeout(look, document.hidden ? hiddenPause : Math.max(pause, took))
  }
  if (latest) {
    show(health, verdict(latest))
    draw()
  }
  look()
  return () => {
    ended = true
    clearTimeout(timer)
  }
}

// verdict says first whether the cluster serves, then what is wrong and what to do.
function verdict(c) {
  const troubles = c.troubles.length
  const warnings = c.warnings ?? []
  const [state, title] = !c.serves
    ? ['bad', 'The cluster can’t serve all requests']
    : troubles
      ? ['warn', `The cluster serves, with ${plural(troubles, 'problem')}`]
      : warnings.length
        ? ['warn', `The cluster serves, with ${plural(warnings.length, 'warning')}`]
        : ['good', 'All is well']
  document.title = (c.serves ? (troubles ? `(${troubles}) ` : '') : '! ') + 'Miruvor'
  return [
    element('h1', { class: state }, title),
    element('p', {}, `It survives ${plural(c.failures_survived, 'node failure')} now.`),
    troubles + warnings.length > 0 &&
      element(
        'ul',
        { class: 'troubles' },
        c.troubles.map((text, i) =>
          element(
            'li',
            {},
            element('b', {}, text),
            c.advice[i] && element('span', {}, c.advice[i]),
          ),
        ),
        warnings.map((text) => element('li', {}, text)),
      ),
  ]
}

// silent is shown when this node does not answer: others may.
function silent(problem) {
  document.title = '! Miruvor'
  const others = latest?.nodes.filter((n) => n.id !== latest.node_id && address(n)) ?? []
  return [
    element('h1', { class: 'bad silent' }, problem.message),
    element(
      'p',
      {},
      'Trying again. ',
      others.length > 0 && 'The other nodes have this page, too: ',
      others.map((n) => [link(n), ' ']),
    ),
    latest?.at && element('p', {}, `What follows is as of ${latest.at.toLocaleTimeString()}.`),
  ]
}

function view(c, toggle) {
  const self = c.nodes.find((n) => n.id === c.node_id)
  return [
    nodes(c),
    element('section', { class: 'charts', 'aria-label': 'Load' }, load.charts(self?.name)),
    shards(c, toggle),
    element(
      'p',
      { class: 'note' },
      `Cluster ${BigInt(c.cluster_id).toString(16).padStart(16, '0')}`,
      `, revision ${number(c.revision)}, asked at ${self?.name}`,
    ),
  ]
}

const conditions = {
  ready: 'good',
  waiting: 'warn',
  joining: 'warn',
  leaving: 'warn',
  unreachable: 'warn',
  'not started': 'warn',
  down: 'bad',
}

function nodes(c) {
  return table(
    'Nodes',
    ['Node', 'State', 'Leads', 'Behind', 'Stored', 'Disk free', 'Version'],
    c.nodes.map((n) => {
      const s = n.storage
      return [
        n.id === c.node_id ? n.name : link(n),
        element(
          'span',
          { class: conditions[n.condition] },
          n.condition,
          n.drained && ', drained',
          n.learner && ', learner',
        ),
        plural(n.leads, 'shard'),
        n.behind ? plural(n.behind, 'entry').replace('entrys', 'entries') : '–',
        s ? size(s.bytes) + (s.quota_bytes ? ` of ${size(s.quota_bytes)}` : '') : '–',
        s?.reserve_bytes ? room(s) : '–',
        n.version ?? '–',
      ]
    }),
  )
}

// room is the free space of a disk, and how full it is as far as the node has filled it.
function room(s) {
  const low = s.free_bytes < 2 * s.reserve_bytes
  return element('span', { class: low ? 'bad' : '' }, size(s.free_bytes), low && ' (nearly full)')
}

// address is where clients reach a node, undefined if it has told none that can be opened.
function address(n) {
  const text = n.client.includes('://') ? n.client : `${location.protocol}//${n.client}`
  const url = URL.canParse(text) ? new URL(text) : {}
  return /^https?:$/.test(url.protocol) && url.hostname !== '0.0.0.0' ? url.origin + '/' : undefined
}

function link(n) {
  const href = address(n)
  return href ? element('a', { href, rel: 'noreferrer' }, n.name) : n.name
}

function shards(c, toggle) {
  const isWell = (s) => s.leader && !s.replicas.some((r) => r.learner || r.silent || r.lag >= 1000)
  const many = c.shards.length > shardsMax
  const busiest = c.shards
    .filter(load.requests)
    .sort((a, b) => load.requests(b) - load.requests(a))
    .slice(0, busiestMax)
  const listed = c.shards
    .filter((s) => !many || allShards || !isWell(s) || busiest.includes(s))
    .sort((a, b) => (place(a) < place(b) ? -1 : 1))
  const well = c.shards.filter(isWell).length
  const heat = load.heat(listed)
  return [
    (listed.length > 0 || !many) &&
      table(
        'Shards',
        ['Shard', 'Keys', 'Size', ...c.nodes.map((n) => n.name), 'Requests a second'],
        listed.map((s, i) => [
          String(s.id),
          element('td', { class: 'span' }, span(s)),
          s.bytes > 1 ? size(s.bytes) : '–',
          ...c.nodes.map((n) => replica(s, n)),
          heat[i],
        ]),
      ),
    many &&
      element(
        'p',
        {},
        `${number(well)} of ${number(c.shards.length)} shards are well. `,
        element(
          'button',
          { type: 'button', onclick: toggle },
          allShards ? 'List only the others and the busiest' : 'List all',
        ),
      ),
  ]
}

// place is a text by which shards are in the order of their keys. The cluster's own comes first.
const place = (s) =>
  (s.id ? '1' : '0') +
  Array.from(fromJSON(s, 'start') ?? [], (b) => String.fromCharCode(b)).join('')

// span names the keys of a shard.
function span(s) {
  if (s.id === 0) return 'none: the cluster’s own data'
  const [start, end] = [fromJSON(s, 'start'), fromJSON(s, 'end')]
  if (!start.length && !end) return 'all'
  return element(
    'code',
    {},
    start.length ? `from ${keyText(start)}` : 'from the first',
    end ? ` to before ${keyText(end)}` : ' to the last',
  )
}

// replica says what a node has of a shard.
function replica(s, n) {
  const r = s.replicas.find((x) => x.node === n.id)
  if (!r) return element('td', { class: 'none' }, '')
  if (r.silent) return element('span', { class: 'bad' }, 'silent')
  if (r.learner) return element('span', { class: 'warn' }, 'joining')
  if (s.leader === n.id) return element('b', {}, 'leads')
  return r.lag >= 1000 ? element('span', { class: 'warn' }, `${number(r.lag)} behind`) : 'follower'
}
