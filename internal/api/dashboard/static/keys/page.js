// The keys as folders, with the key that is open beside them.

import { problemOf } from '../lib/api.js'
import { keyText, readKey } from '../lib/bytes.js'
import { mayDiscard } from '../lib/dialog.js'
import { button, element, fill, form, select, textInput } from '../lib/dom.js'
import { address, separators } from '../lib/links.js'
import { poll } from '../lib/poll.js'
import { mayWrite, permissions } from '../lib/rights.js'
import { Folder } from './folder.js'
import { keyPane, newKeyPane } from './key.js'
import { watch } from './watch.js'

/** @import { Visit } from '../lib/report.js' */

const typingPause = 250

/** @param {Visit} visit */
export const keysPage = (visit) => new Browser(visit)

class Browser {
  #prefix = textInput({ class: 'key', placeholder: 'all keys' })
  #separator
  #folder = new Folder((entry) =>
    entry.isKey ? mayDiscard() && this.#open(entry.name) : this.#enter(entry.name),
  )
  #pane = element('section', { class: 'card pane', 'aria-label': 'Key', tabindex: -1 })
  #events = element('div')
  #watchButton = button('Watch', () => this.#setWatching(!this.#watching), {
    'aria-pressed': 'false',
  })
  /** @type {AbortController | undefined} */
  #watching
  #key = ''
  #signal

  /** @type {import('./key.js').Actions} */
  #actions = {
    changed: (key) => {
      this.#folder.reload()
      this.#open(key)
    },
    close: () => {
      if (!mayDiscard()) return
      fill(this.#pane)
      this.#folder.focus()
      this.#setKey('')
    },
  }

  /** @param {Visit} visit */
  constructor({ main, parameters, signal }) {
    this.#signal = signal
    this.#separator = select({ ...separators, none: 'No folders' }, parameters.get('separator'))
    this.#separator.onchange = () => this.#search()
    this.#prefix.value = parameters.get('prefix') ?? ''
    let typing = 0
    this.#prefix.oninput = () => {
      clearTimeout(typing)
      typing = window.setTimeout(() => this.#search(), typingPause)
    }
    this.#pane.onkeydown = ({ key }) => {
      if (key === 'Escape' && !this.#pane.querySelector('form')) this.#actions.close()
    }
    signal.addEventListener('abort', () => {
      clearTimeout(typing)
      this.#watching?.abort()
    })
    fill(main, this.#layout())
    this.#search()
    const key = parameters.get('key')
    if (key) this.#open(readKey(key))
  }

  #layout() {
    const create = button('New key', () => this.#create(), { hidden: true })
    permissions()
      .then((rights) => mayWrite(rights), problemOf) // in doubt, the node decides
      .then((offered) => create.toggleAttribute('hidden', !offered))
    const controls = form(
      () => this.#search(),
      { class: 'toolbar', role: 'search' },
      element('label', {}, 'Keys that begin with', this.#prefix),
      element('label', {}, 'Folders by', this.#separator),
      this.#watchButton,
      create,
    )
    const list = element(
      'section',
      { class: 'card', 'aria-label': 'Folder' },
      this.#events,
      this.#folder.element,
    )
    return [
      element('div', { class: 'heading' }, element('h1', {}, 'Keys'), controls),
      element('div', { class: 'browser' }, list, this.#pane),
    ]
  }

  #create() {
    if (mayDiscard()) fill(this.#pane, newKeyPane(this.#prefix.value, this.#actions))
  }

  #remember() {
    const state = {
      prefix: this.#prefix.value,
      separator: this.#separator.value.replace('/', ''),
      key: this.#key,
    }
    if (!this.#signal.aborted) history.replaceState(null, '', address('keys', state))
  }

  #search() {
    this.#remember()
    if (this.#watching) this.#setWatching(true)
    return this.#folder.open(readKey(this.#prefix.value), this.#separator.value.replace('none', ''))
  }

  /** @param {Uint8Array} prefix */
  async #enter(prefix) {
    history.pushState(null, '') // so that Back leaves the folder
    this.#prefix.value = keyText(prefix)
    await this.#search()
    this.#folder.focus()
  }

  /** @param {Uint8Array} key */
  #open(key) {
    this.#setKey(keyText(key))
    fill(this.#pane, keyPane(key, this.#actions))
    this.#pane.focus()
  }

  /** @param {string} key */
  #setKey(key) {
    this.#key = key
    this.#folder.mark(key)
    this.#remember()
  }

  /**
   * While the user watches, the list and the open key follow the changes, at most once a second.
   * @param {boolean} on
   */
  #setWatching(on) {
    this.#watching?.abort()
    this.#watching = on ? new AbortController() : undefined
    this.#watchButton.setAttribute('aria-pressed', `${on}`)
    if (!this.#watching) return fill(this.#events)
    let [isListStale, isKeyStale] = [false, false]
    watch(this.#events, readKey(this.#prefix.value), this.#watching.signal, (keys) => {
      isListStale = true
      isKeyStale ||= !keys || keys.includes(this.#key)
    })
    poll(this.#watching.signal, 1000, async () => {
      if (isKeyStale && this.#key && !this.#pane.querySelector('form, [data-earlier]')) {
        isKeyStale = false
        if (this.#pane.matches(':focus-within')) this.#pane.focus()
        fill(this.#pane, keyPane(readKey(this.#key), this.#actions))
      }
      if (!isListStale) return
      isListStale = false
      await this.#folder.reload()
    })
  }
}
