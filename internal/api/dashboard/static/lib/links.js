// Addresses of the dashboard's own pages, and links to them.

import { keyText, parents } from './bytes.js'
import { element } from './dom.js'

/** @typedef {Record<string, string | number | null | undefined>} Parameters */

/**
 * @param {string} page
 * @param {Parameters} parameters empty ones are left out
 */
export function address(page, parameters) {
  const given = Object.entries(parameters).flatMap(([name, v]) => (v ? [[name, `${v}`]] : []))
  return given.length ? `#/${page}?${new URLSearchParams(given)}` : `#/${page}`
}

/** @type {(label: string, page: string, parameters: Parameters, kind?: string) => HTMLElement} */
export const link = (label, page, parameters, kind) =>
  element('a', { href: address(page, parameters), class: kind }, label)

/**
 * Links to a key, in its folder.
 * @param {Uint8Array} key
 */
export function keyLink(key) {
  const folder = parents(key, '/').at(-1)
  return link(keyText(key), 'keys', { prefix: folder && keyText(folder), key: keyText(key) }, 'key')
}

/** The characters that can end the name of a folder, with their labels. */
export const separators = { '/': 'Slash', ':': 'Colon', '.': 'Dot', '-': 'Dash', _: 'Underscore' }

/**
 * Links to the folders above a prefix.
 * @param {string} page
 * @param {Uint8Array} prefix
 * @param {string} separator
 */
export function breadcrumbs(page, prefix, separator) {
  const links = parents(prefix, separator).map((folder, i, all) =>
    link(
      keyText(folder.subarray(all[i - 1]?.length)),
      page,
      { prefix: keyText(folder), separator },
      'key',
    ),
  )
  return element(
    'nav',
    { class: 'breadcrumbs', 'aria-label': 'Folders' },
    link('All keys', page, { separator }),
    links,
  )
}
