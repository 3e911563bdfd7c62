// The panel of a cluster that follows another, or has done so.

import { badge, element, note, notice, toolbar } from '../lib/dom.js'
import { duration, latency, size } from '../lib/format.js'

/** @type {Record<string, [import('../lib/dom.js').Tone, string]>} */
const states = {
  copying: ['warn', 'This cluster copies the keys of its source.'],
  following: ['good', 'This cluster applies the changes of its source.'],
  promoting: ['warn', 'This cluster is taking over from its source.'],
  primary: ['good', 'This cluster was promoted, and no longer follows.'],
  fenced: ['bad', 'Another cluster has taken over. This one takes no writes.'],
}

/** @param {import('./types.js').Follow} follow */
export function following(follow) {
  const { state, lag_seconds: lag = 0, copied_bytes: copied = 0, total_bytes: total } = follow
  const [tone, meaning] = states[state] ?? ['plain', '']
  const facts = Object.entries({
    Source: follow.source?.join(', '),
    Revision: follow.revision,
    'Revision of the source': follow.source_revision,
    Lag: state === 'following' && (lag < 120 ? latency(lag * 1000) : duration(lag)),
    Copied: state === 'copying' && size(copied) + (total ? ` of ${size(total)}` : ''),
  }).filter(([, value]) => value)
  return element(
    'section',
    { class: 'card', 'aria-label': 'Following' },
    toolbar(element('h2', {}, 'Following'), badge(follow.problem ? 'bad' : tone, state)),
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
    follow.strays && notice('warn', `Not used: ${follow.strays.join('; ')}`),
    follow.problem && notice('warn', follow.problem),
    follow.started_over && note(`It last started over because: ${follow.started_over}`),
    follow.kept && note(`Earlier keys are in ${follow.kept.join(', ')}.`),
  )
}
