// Tables, tiles and bars. On a narrow screen each row of a table is a block with its own labels.

import { element, svg } from './dom.js'

/** @import { Child, Tone } from './dom.js' */

/**
 * A title, the content for a row, and whether that is a number or may be long.
 * @template Row
 * @typedef {[string, (row: Row) => Child, ('number' | 'wide')?]} Column
 */

/**
 * @template Row
 * @param {string} caption
 * @param {Row[]} rows
 * @param {Column<Row>[]} columns the first is the header of its row
 */
export function table(caption, rows, columns) {
  const head = columns.map(([title, , kind]) => element('th', { scope: 'col', class: kind }, title))
  const body = rows.map((row) =>
    element(
      'tr',
      {},
      columns.map(([title, content, kind], i) =>
        element(
          i ? 'td' : 'th',
          { scope: !i && 'row', class: kind, 'data-label': title },
          content(row),
        ),
      ),
    ),
  )
  for (const row of body) row.dataset.id = row.firstChild?.textContent ?? ''
  return element(
    'section',
    { class: 'card table', 'aria-label': caption },
    element(
      'table',
      {},
      element('caption', {}, caption),
      element('thead', {}, element('tr', {}, head)),
      element('tbody', {}, body),
    ),
  )
}

/** @type {(title: string, value: string, detail?: Child, tone?: Tone) => HTMLElement} */
export const tile = (title, value, detail, tone) =>
  element(
    'div',
    { class: 'card', role: 'group', 'aria-label': title },
    element('h3', {}, title),
    element('b', { class: tone }, value),
    element('small', {}, detail),
  )

/** @param {Child[]} children */
export const tiles = (...children) => element('div', { class: 'tiles' }, children)

/** @param {Child[]} children */
export const empty = (...children) => element('p', { class: 'card empty' }, children)

/**
 * Returns the class with the color of the i-th series.
 * @param {number} i
 */
export const color = (i) => `color${i % 7}`

/** @type {(i: number, ...label: Child[]) => HTMLElement} */
export const swatch = (i, ...label) => element('span', { class: `swatch ${color(i)}` }, label)

/**
 * Draws parts of a whole side by side. It only illustrates numbers that stand beside it.
 * @param {number[]} parts
 * @param {number} whole
 */
export function bar(parts, whole) {
  let end = 0
  const rects = parts.map((part, i) => {
    const width = part / (whole || 1)
    end += width
    return svg('rect', { x: end - width, width, height: 1, class: color(i) })
  })
  return svg(
    'svg',
    { class: 'bar', viewBox: '0 0 1 1', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    rects,
  )
}
