// What differs between two texts, by lines.

import { element } from '../lib/dom.js'

// Longer changes are shown as one block: the table of common lines grows with the square.
const cellsMax = 4_000_000
const context = 3

/**
 * Returns all lines, each after a space, - or +.
 * @param {string[]} a
 * @param {string[]} b
 */
function marked(a, b) {
  let [i, end] = [0, 0]
  while (i < Math.min(a.length, b.length) && a[i] === b[i]) i++
  while (i + end < Math.min(a.length, b.length) && a.at(-1 - end) === b.at(-1 - end)) end++
  /** @param {string} line */
  const same = (line) => ` ${line}`
  return [
    ...a.slice(0, i).map(same),
    ...between(a.slice(i, a.length - end), b.slice(i, b.length - end)),
    ...a.slice(a.length - end).map(same),
  ]
}

/**
 * Is marked, by the longest common subsequence.
 * @param {string[]} a
 * @param {string[]} b
 */
function between(a, b) {
  if ((a.length + 1) * (b.length + 1) > cellsMax) {
    return [...a.map((line) => `-${line}`), ...b.map((line) => `+${line}`)]
  }
  const common = Array.from({ length: a.length + 1 }, () => new Uint32Array(b.length + 1))
  for (let i = a.length - 1; i >= 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      common[i][j] =
        a[i] === b[j] ? common[i + 1][j + 1] + 1 : Math.max(common[i + 1][j], common[i][j + 1])
    }
  }
  const lines = []
  for (let [i, j] = [0, 0]; i < a.length || j < b.length; ) {
    if (a[i] === b[j]) {
      lines.push(` ${a[i++]}`)
      j++
    } else if (j === b.length || (i < a.length && common[i + 1][j] >= common[i][j + 1])) {
      lines.push(`-${a[i++]}`)
    } else lines.push(`+${b[j++]}`)
  }
  return lines
}

/**
 * Shows the changed lines with a few around them.
 * @param {string} before
 * @param {string} after
 */
export function diffView(before, after) {
  const lines = marked(before.split('\n'), after.split('\n'))
  const isShown = lines.map((_, i) =>
    lines.slice(Math.max(i - context, 0), i + context + 1).some((line) => line[0] !== ' '),
  )
  const shown = lines.flatMap((line, i) => (isShown[i] ? [line] : isShown[i - 1] ? ['…'] : []))
  return element('pre', { tabindex: 0, 'aria-label': 'Changes' }, shown.join('\n') || 'No changes')
}
