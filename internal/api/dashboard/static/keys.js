// The keys: by prefix, in pages, with the one that is open beside them.

import { element, number, plural } from './dom.js'
import { fromJSON, keyText, percent, readKey } from './bytes.js'
import { rights } from './rights.js'
import { watch } from './changes.js'
import { newKey, openKey } from './key.js'
import * as api from './api.js'

const pageKeys = 100

export function keys(main, parameters) {
  const input = element('input', {
    id: 'prefix',
    class: 'key',
    value: parameters.get('prefix') ?? '',
    spellcheck: 'false',
    autocapitalize: 'none',
    autocomplete: 'off',
    placeholder: 'all keys',
  })
  const told = element('span', { class: 'note', role: 'status' })
  const list = element('ul', { class: 'keys', 'aria-label': 'Keys' })
  const before = element('button', { type: 'button', onclick: () => turn(-1) }, 'Previous page')
  const after = element('button', { type: 'button', onclick: () => turn(1) }, 'Next page')
  const changes = element('div')
  const watching = element(
    'button',
    {
      type: 'button',
      'aria-pressed': 'false',
      onclick: () => setWatching(!endWatch),
    },
    'Watch',
  )
  const pane = element('section', {
    'aria-label': 'Key',
    tabindex: '-1',
    onkeydown: (e) => {
      if (e.key === 'Escape' && !e.target.closest('input, textarea')) actions.close()
    },
  })
  const browser = element(
    'div',
    { class: 'browser' },
    element(
      'section',
      { 'aria-label': 'Keys' },
      element(
        'form',
        {
          class: 'bar',
          role: 'search',
          onsubmit: (e) => {
            e.preventDefault()
            search()
          },
        },
        element('label', { for: 'prefix' }, 'Keys that begin with'),
        input,
        watching,
        element(
          'button',
          { type: 'button', onclick: () => newKey(pane, input.value, actions) },
          'New key',
        ),
      ),
      changes,
      told,
      list,
      element('div', { class: 'bar' }, before, after),
    ),
    pane,
  )
  main.append(element('h1', { class: 'unseen' }, 'Keys'), browser)

  // cursors has one for each page that was seen, and the next.
  let cursors = ['']
  let page = 0
  let total = 0
  let open = parameters.get('key') || undefined
  let endWatch
  let loads = 0

  const remember = () => {
    const q = new URLSearchParams()
    if (input.value) q.set('prefix', input.value)
    if (open) q.set('key', open)
    history.replaceState(null, '', `#/keys${q.size ? `?${q}` : ''}`)
  }

  const load = async () => {
    const mine = ++loads
    const query = cursors[page]
      ? `cursor=${cursors[page]}`
      : `prefix=${percent(readKey(input.value))}&limit=${pageKeys}&keys_only&count`
    before.disabled = after.disabled = true
    try {
      const answer = await api.get(`v1/kv?${query}`)
      if (mine !== loads) return
      if (page === 0) total = answer.count
      if (answer.more) cursors[page + 1] = answer.cursor
      list.replaceChildren(...answer.kvs.map(item))
      const first = page * pageKeys
      told.textContent = !total
        ? 'No keys'
        : total <= pageKeys && !page
          ? plural(total, 'key')
          : `${number(first + 1)} to ${number(first + answer.kvs.length)} of ${number(total)} keys`
      before.disabled = page === 0
      after.disabled = !answer.more
    } catch (e) {
      if (mine !== loads || e.status === 401) return
      list.replaceChildren()
      told.textContent =
        e.code === 'compacted' && page > 0
          ? 'This list is too old: its revision was compacted. Search again.'
          : e.message
      if (e.status === 403) offer()
    }
  }

  // offer lists the ranges that the user may read, after one that they may not.
  const offer = async () => {
    const { permissions } = await rights()
    list.replaceChildren(
      ...permissions
        .filter((p) => p.read)
        .map((p) =>
          element(
            'li',
            {},
            element(
              'button',
              {
                type: 'button',
                class: 'key',
                onclick: () => {
                  input.value = keyText(p.start)
                  if (p.key) show(p.start)
                  else search()
                },
              },
              keyText(p.start) || 'all keys',
            ),
          ),
        ),
    )
  }

  const item = (kv) => {
    const key = fromJSON(kv, 'key')
    const name = keyText(key)
    return element(
      'li',
      {},
      element(
        'button',
        {
          type: 'button',
          class: 'key',
          'aria-current': name === open && 'true',
          onclick: async () => {
            await show(key)
            if (open === name) pane.focus()
          },
        },
        name,
      ),
    )
  }

  const mark = () => {
    for (const li of list.children) {
      const button = li.firstChild
      if (button.textContent === open) button.setAttribute('aria-current', 'true')
      else button.removeAttribute('aria-current')
    }
  }

  const show = (key) => {
    open = keyText(key)
    remember()
    mark()
    browser.classList.add('open')
    return openKey(pane, key, actions)
  }

  // actions are what the pane of a key can have happen to the list.
  const actions = {
    show,
    changed: () => load(),
    close: () => {
      const last = list.querySelector('[aria-current]')
      open = undefined
      remember()
      mark()
      browser.classList.remove('open')
      pane.replaceChildren()
      last?.focus()
    },
  }

  const search = () => {
    cursors = ['']
    page = 0
    remember()
    if (endWatch) setWatching(true)
    return load()
  }

  const turn = async (by) => {
    page += by
    await load()
    list.querySelector('button')?.focus()
  }

  // While the user watches, the list follows, once a second at most.
  let reloading
  const reloadSoon = () => {
    reloading ??= setTimeout(() => {
      reloading = undefined
      load()
    }, 1000)
  }

  const setWatching = (on) => {
    endWatch?.()
    endWatch = on ? watch(changes, readKey(input.value), reloadSoon) : undefined
    watching.setAttribute('aria-pressed', String(on))
  }

  let typing
  input.oninput = () => {
    clearTimeout(typing)
    typing = setTimeout(search, 250)
  }
  list.onkeydown = (e) => {
    const to = { ArrowDown: 'nextElementSibling', ArrowUp: 'previousElementSibling' }[e.key]
    if (!to) return
    e.preventDefault()
    e.target.closest('li')?.[to]?.firstChild.focus()
  }

  load()
  if (open) show(readKey(open))
  return () => {
    loads++
    clearTimeout(typing)
    clearTimeout(reloading)
    endWatch?.()
  }
}
