// Addresses of the dashboard's own pages, and links to them.

import * as api from './api.js'
import { keyText, parents } from './bytes.js'
import { element } from './dom.js'

/** @typedef {Record<string, string | number | null | undefined>} Parameters */

/**
 * @param {string} page
 * @param {Parameters} parameters empty ones are left out; without a tenant, that of this page stays
 */
export function address(page, { tenant, ...parameters }) {
  const given = Object.entries(parameters).flatMap(([name, v]) => (v ? [[name, `${v}`]] : []))
  const path = `${tenant ? `?tenant=${encodeURIComponent(tenant)}` : ''}#/${page}`
  return given.length ? `${path}?${new URLSearchParams(given)}` : path
}

/**
 * Returns the tenant to link to from a report on all tenants, whose rows omit the default one.
 * @param {{ tenant?: string }} row
 */
export const tenantOfRow = ({ tenant }) => tenant || (api.tenant() && 'default')

/** @type {(label: string, page: string, parameters: Parameters, kind?: string) => HTMLElement} */
export const link = (label, page, parameters, kind) =>
  element('a', { href: address(page, parameters), class: kind }, label)

/**
 * Links to a key, in its folder.
 * @param {Uint8Array} key
 * @param {string} [tenant]
 */
export function keyLink(key, tenant) {
  const folder = parents(key, '/').at(-1)
  const parameters = { tenant, prefix: folder && keyText(folder), key: keyText(key) }
  return link(keyText(key), 'keys', parameters, 'key')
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
