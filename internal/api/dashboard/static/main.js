// The page: which view is shown, who is signed in.

import { element, show } from './dom.js'
import * as api from './api.js'
import { cluster } from './cluster.js'
import { keys } from './keys.js'
import { leases } from './leases.js'
import { signIn } from './signin.js'

const views = { '': cluster, keys, leases }
const main = document.getElementById('main')
const nav = document.getElementById('nav')

// leave ends what the view does in the background.
let leave = () => {}

// open shows the view that the address names: #/NAME?parameters.
function open() {
  leave()
  const [name, query] = location.hash.replace(/^#\/?/, '').split('?')
  const view = views[name] ?? cluster
  for (const link of nav.children) {
    const here = link.hash.replace(/^#\/?/, '') === (views[name] ? name : '')
    if (here) link.setAttribute('aria-current', 'page')
    else link.removeAttribute('aria-current')
  }
  nav.hidden = false
  document.title = 'Miruvor'
  main.replaceChildren()
  leave = view(main, new URLSearchParams(query)) ?? (() => {})
  showUser()
}

function showUser() {
  show(
    document.getElementById('who'),
    api.user() && [
      element('span', {}, api.user()),
      ' ',
      element(
        'button',
        {
          type: 'button',
          onclick: () => {
            api.forget()
            open()
          },
        },
        'Sign out',
      ),
    ],
  )
}

addEventListener('hashchange', () => {
  open()
  main.focus()
})
addEventListener('signin', (e) => {
  leave()
  leave = () => {}
  nav.hidden = true
  showUser()
  signIn(main, e.detail, () => {
    open()
    main.focus()
  })
})
open()
