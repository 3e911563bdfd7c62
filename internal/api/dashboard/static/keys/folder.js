// The list of the keys and folders directly below a prefix, in pages.

import * as api from '../lib/api.js'
import { compare, field, fromJSON, keyText, parents } from '../lib/bytes.js'
import { button, element, note, show, toolbar } from '../lib/dom.js'
import { plural } from '../lib/format.js'
import { breadcrumbs, link } from '../lib/links.js'
import { failure } from '../lib/report.js'
import { permissions } from '../lib/rights.js'

/** @typedef {{ name: Uint8Array, isKey: boolean, count?: number }} Entry */

export class Folder {
  element = element('div')
  #choose
  /** @type {{ prefix: Uint8Array, separator: string }} */
  #query = { prefix: new Uint8Array(), separator: '/' }
  /**
   * The start of each page after the first, up to the one that is shown.
   * @type {Uint8Array[]}
   */
  #starts = []
  #loads = 0
  #marked = ''

  /** @param {(entry: Entry) => void} choose */
  constructor(choose) {
    this.#choose = choose
    this.element.onkeydown = (e) => {
      const step = { ArrowDown: 1, ArrowUp: -1 }[e.key]
      if (!step) return
      e.preventDefault()
      const all = this.#buttons()
      all[all.findIndex((b) => b.matches(':focus')) + step]?.focus()
    }
  }

  /**
   * @param {Uint8Array} prefix
   * @param {string} separator "" lists all keys, without folders
   */
  open(prefix, separator) {
    this.#query = { prefix, separator }
    this.#starts = []
    return this.reload()
  }

  async reload() {
    const mine = ++this.#loads
    const content = await this.#page()
      .catch((e) => this.#outsideTenants(e))
      .catch((e) => this.#readable(e))
      .catch(failure)
    if (mine !== this.#loads) return
    show(this.element, breadcrumbs('keys', this.#query.prefix, this.#query.separator), content)
    this.mark(this.#marked)
  }

  /** @param {string} key the text of the key that is open, or "" */
  mark(key) {
    this.#marked = key
    for (const b of this.#buttons()) b.setAttribute('aria-current', `${b.dataset.key === key}`)
  }

  /** Moves the focus to the marked key, or else to the first entry. */
  focus() {
    const all = this.#buttons()
    const target = all.find((b) => b.dataset.key === this.#marked) ?? all.at(0)
    target?.focus()
  }

  #buttons() {
    return [...(this.element.querySelector('ul')?.querySelectorAll('button') ?? [])]
  }

  /** @param {string} [tenant] */
  async #page(tenant) {
    const { prefix, separator } = this.#query
    const starts = this.#starts
    /** @type {{ count: number, entries: { count?: number }[] }} */
    const page = await api.json(
      'v1/folders',
      { prefix, separator, start: starts.at(-1) },
      { tenant },
    )
    const next = fromJSON(page, 'next')
    const entries = page.entries.map((e) => ({
      name: field(e, e.count ? 'prefix' : 'key'),
      isKey: !e.count,
      count: e.count,
    }))
    const folderBytes = parents(prefix, separator).at(-1)?.length ?? 0
    const mayBeKey = prefix.length > folderBytes
    const here = { prefix: keyText(prefix) }
    return [
      note(
        element(
          'span',
          { role: 'status' },
          plural(page.count, 'key'),
          (next || starts.length > 0) && `, page ${starts.length + 1}`,
        ),
        ' · ',
        link('their size', 'space', { ...here, separator }),
        ' · ',
        link('recent deletes', 'changes', { ...here, deletes: 'true' }),
      ),
      this.#list(entries, folderBytes),
      toolbar(
        mayBeKey &&
          button('History of this key', () => this.#choose({ name: prefix, isKey: true })),
        starts.length > 0 && button('Previous page', () => this.#turn(starts.slice(0, -1))),
        next && button('Next page', () => this.#turn([...starts, next])),
      ),
    ]
  }

  /** @param {Uint8Array[]} starts */
  async #turn(starts) {
    this.#starts = starts
    await this.reload()
    this.focus()
  }

  /**
   * Lists the default tenant and the prefixes of the others, if the error may be that the folder has
   * keys of both. Each tenant has its own revisions, so no request lists them together.
   * @param {unknown} error
   */
  async #outsideTenants(error) {
    if (api.problemOf(error).code !== 'invalid' || api.tenant()) throw error
    const { prefix } = this.#query
    const outside = await this.#page('default')
    /** @type {{ tenants?: { name: string }[] }} */
    const { tenants = [] } = await api.json('v1/tenants').catch(api.problemOf) // it needs root
    const links = tenants.flatMap((tenant) => {
      const own = fromJSON(tenant, 'prefix')
      if (!own || compare(own.subarray(0, prefix.length), prefix) !== 0) return []
      const parameters = { tenant: tenant.name, prefix: keyText(own) }
      return [[' ', link(keyText(own), 'keys', parameters, 'key folder'), ` (${tenant.name})`]]
    })
    return [outside, note('The keys of tenants are listed apart.', links)]
  }

  /**
   * Lists what the user may read, if the error is that they may not read all of this folder.
   * @param {unknown} error
   */
  async #readable(error) {
    if (api.problemOf(error).status !== 403) throw error
    const entries = (await permissions())
      .filter((p) => p.read)
      .map((p) => ({ name: p.start, isKey: p.isKey }))
    return [
      note('You may not read all keys here.', entries.length > 0 && ' You may read these:'),
      this.#list(entries),
    ]
  }

  /**
   * @param {Entry[]} entries
   * @param {number} skipped how many bytes of the names the breadcrumbs show
   */
  #list(entries, skipped = 0) {
    const items = entries.map((entry) => {
      const { name, isKey, count } = entry
      const full = keyText(name)
      const label = [
        element(
          'span',
          { class: isKey ? 'key' : 'key folder' },
          keyText(name.subarray(skipped)) || full,
        ),
        count !== undefined && element('small', {}, plural(count, 'key')),
      ]
      return element(
        'li',
        { 'data-id': full },
        button(
          label,
          () => this.#choose(entry),
          isKey ? { 'aria-label': full, 'data-key': full } : {},
        ),
      )
    })
    return element('ul', { class: 'entries', 'aria-label': 'Entries' }, items)
  }
}
