// The panels of a cluster that follows another, has done so, or is followed.

import { badge, element, note, notice, toolbar } from '../lib/dom.js'
import { duration, latency, size } from '../lib/format.js'
import { table } from '../lib/table.js'

/** @type {Record<string, [import('../lib/dom.js').Tone, string]>} */
const states = {
  copying: ['warn', 'This cluster copies the keys of its source.'],
  following: ['good', 'This cluster applies the changes of its source.'],
  promoting: ['warn', 'This cluster is taking over from its source.'],
  primary: ['good', 'This cluster was promoted, and no longer follows.'],
  fenced: ['bad', 'Another cluster has taken over. This one takes no writes.'],
}

/** @type {Record<string, string>} */
const fences = {
  fenced: 'fenced',
  was_fenced: 'fenced when it last answered',
  unknown: 'may be fenced, or take writes',
  denied: 'refuses the credentials, and may take writes',
  writable: 'takes writes again',
  follows: 'a standby',
  gone: 'gone',
}

/** @param {number} seconds */
const lagText = (seconds) => (seconds < 120 ? latency(seconds * 1000) : duration(seconds))

/** @param {import('./types.js').Follow['verdict']} verdict */
function forcedLoss(verdict) {
  if (!verdict?.forceable) return ''
  return verdict.loss ? `at most the last ${duration(Math.ceil(verdict.loss.seconds))}` : 'unknown'
}

/** @param {import('./types.js').Follow} follow */
export function following(follow) {
  const { state, lag_seconds: lag = 0, copied_bytes: copied = 0, total_bytes: total } = follow
  const [tone, meaning] = states[state] ?? ['plain', '']
  const { verdict, source_fence: fence = '', source_renewals: renewals } = follow
  const problems = verdict?.obstacles ?? (follow.problem ? [follow.problem] : [])
  const isStuck = state === 'following' && problems.length > 0
  const isBad = follow.problem || isStuck || ['writable', 'denied'].includes(fence) || renewals
  const facts = Object.entries({
    Source: follow.source?.join(', '),
    Revision: follow.revision,
    'Revision of the source': follow.source_revision,
    Lag: state === 'following' && lagText(lag),
    Copied: state === 'copying' && size(copied) + (total ? ` of ${size(total)}` : ''),
    'Could be promoted now': verdict && (verdict.promotable ? 'yes' : 'no'),
    'Loss if forced': forcedLoss(verdict),
    'State of the source': fences[fence],
    'Leases renewed at the source': renewals,
  }).filter(([, value]) => value)
  return element(
    'section',
    { class: 'card', 'aria-label': 'Following' },
    toolbar(element('h2', {}, 'Following'), badge(isBad ? 'bad' : tone, state)),
    note(meaning),
    element(
      'dl',
      {},
      facts.map(([name, value]) =>
        element('div', {}, element('dt', {}, name), element('dd', {}, `${value}`)),
      ),
    ),
    state === 'copying' &&
      element('progress', { 'aria-label': 'Copied', max: total, value: total && copied }),
    problems.map((problem) => notice('warn', problem)),
    follow.started_over && note(`It last started over because: ${follow.started_over}`),
    follow.kept && note(`Earlier keys are in ${follow.kept.join(', ')}.`),
  )
}

/** @param {import('./types.js').Standby[]} rows */
export function standbys(rows) {
  return table('Standbys', rows, [
    ['Cluster', (s) => BigInt(s.cluster_id).toString(16).padStart(16, '0')],
    ['Address', (s) => s.address],
    ['State', (s) => (s.silent ? `silent for ${duration(Math.ceil(s.age_seconds))}` : s.state)],
    ['Lag', (s) => (s.silent || s.state === 'copying' ? 'unknown' : lagText(s.lag_seconds))],
    ['Could be promoted', (s) => (s.promotable ? badge('good', 'yes') : badge('bad', 'no'))],
  ])
}
