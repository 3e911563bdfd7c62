// The frame of the dashboard: which page is shown, and who is signed in.

import { eventsPage } from './cluster/events.js'
import { clusterPage } from './cluster/page.js'
import { usersPage } from './cluster/users.js'
import { changesPage } from './keys/changes.js'
import { leasesPage } from './keys/leases.js'
import { keysPage } from './keys/page.js'
import { spacePage } from './keys/space.js'
import { undoPage } from './keys/undo.js'
import * as api from './lib/api.js'
import { button, element, fill, show } from './lib/dom.js'
import { loadPage } from './requests/load.js'
import { slowPage } from './requests/slow.js'
import { signIn } from './signin.js'
import { tenantsPage } from './tenants/page.js'

const pages = [
  { name: '', title: 'Cluster', draw: clusterPage },
  { name: 'events', title: 'Events', draw: eventsPage },
  { name: 'load', title: 'Load', draw: loadPage },
  { name: 'slow', title: 'Slow requests', draw: slowPage },
  { name: 'space', title: 'Space', draw: spacePage },
  { name: 'keys', title: 'Keys', draw: keysPage },
  { name: 'changes', title: 'Changes', draw: changesPage },
  { name: 'undo', title: 'Undo', draw: undoPage, parent: 'changes' },
  { name: 'leases', title: 'Leases', draw: leasesPage },
  { name: 'users', title: 'Users', draw: usersPage },
  { name: 'tenants', title: 'Tenants', draw: tenantsPage },
]

const main = element('main', { tabindex: -1 })
const nav = element('nav', { 'aria-label': 'Pages' })
const who = element('span', { class: 'who' })
let visit = new AbortController()
let shownTenant = ''

/** Shows the page that the address names: ?tenant=TENANT#/NAME?parameters. */
function open() {
  visit.abort()
  visit = new AbortController()
  shownTenant = api.tenant()
  const [name, ...query] = location.hash.replace(/^#\/?/, '').split('?')
  const page = pages.find((p) => p.name === name) ?? pages[0]
  const current = page.parent ?? page.name
  show(
    nav,
    pages
      .filter((p) => !p.parent)
      .map((p) =>
        element(
          'a',
          { href: `#/${p.name}`, 'aria-current': p.name === current && 'page' },
          p.title,
        ),
      ),
  )
  fill(
    who,
    api.tenant() && [button(`Leave tenant ${api.tenant()}`, () => api.chooseTenant('')), ' '],
    api.user() && [api.user(), ' ', button('Sign out', signOut)],
  )
  document.title = `${page.title} · Miruvor`
  fill(main)
  page.draw({ main, parameters: new URLSearchParams(query.join('?')), signal: visit.signal })
}

function openAndFocus() {
  open()
  main.focus({ preventScroll: true })
  scrollTo(0, 0)
}

function signOut() {
  api.forget()
  open()
}

api.onRefusal((why) => {
  if (visit.signal.aborted) return // the form is there already
  visit.abort()
  fill(nav)
  fill(who)
  signIn(main, why, openAndFocus)
})
addEventListener('hashchange', openAndFocus)
addEventListener('popstate', () => {
  if (api.tenant() !== shownTenant) openAndFocus()
})
const logo = element('img', { src: 'dashboard/icon.svg', alt: '', width: 22, height: 22 })
document.body.append(
  button('Skip to the content', () => main.focus(), { class: 'skip' }),
  element('header', {}, element('strong', {}, logo, 'Miruvor'), nav, who),
  main,
)
open()
