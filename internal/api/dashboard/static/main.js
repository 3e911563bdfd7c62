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
import { nameText } from './lib/bytes.js'
import { ask, hasDraft, mayDiscard } from './lib/dialog.js'
import { button, element, fill, show } from './lib/dom.js'
import { self } from './lib/rights.js'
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
let isSigningIn = false
/** The address at the last input. A draft belongs to it. */
let draftAddress = ''

/** Shows the page that the address names: ?tenant=TENANT#/NAME?parameters. */
function open() {
  visit.abort()
  visit = new AbortController()
  isSigningIn = false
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
  showUser(visit.signal)
  document.title = `${page.title} · Miruvor`
  fill(main)
  page.draw({ main, parameters: new URLSearchParams(query.join('?')), signal: visit.signal })
}

/** @param {AbortSignal} signal */
async function showUser(signal) {
  /** @param {{ name?: string, tenant?: string }} user */
  const draw = ({ name, tenant }) =>
    show(
      who,
      api.tenant() &&
        api.tenant() !== tenant && [
          button(`Leave tenant ${api.tenant()}`, () => api.chooseTenant('')),
          ' ',
        ],
      name && nameText(name),
      tenant && ` in ${tenant}`,
      api.user() && [' ', button('Sign out', signOut)],
    )
  draw({ name: api.user() })
  const user = await self().catch((e) => void api.problemOf(e)) // the page reports the problem
  if (user && !signal.aborted) draw(user)
  // If the answer is that the tenant does not exist, api leaves it.
  if (api.tenant() && !signal.aborted) {
    await api.json('v1/status', {}, { tenant: api.tenant() }).catch(api.problemOf)
  }
}

function openAndFocus() {
  open()
  main.focus({ preventScroll: true })
  scrollTo(0, 0)
}

/** Follows the address to another page, or takes the address back to keep a draft. */
function navigate() {
  if (mayDiscard()) openAndFocus()
  else history.pushState(null, '', draftAddress)
}

async function signOut() {
  if (!mayDiscard()) return
  const leave = () => {
    api.forget()
    open()
  }
  await api.signOut().then(leave, (e) => {
    const question = [
      `The session has not ended: ${api.problemOf(e).message}. `,
      'If only this tab forgets it, copies of the tab stay signed in.',
    ]
    ask('Forget it in this tab', question, leave)
  })
}

// A draft outlasts a token that expires, if the same user signs in again.
api.onRefusal((why) => {
  if (isSigningIn) return
  isSigningIn = true
  const [user, kept] = [api.user(), hasDraft() && [...main.childNodes]]
  if (!kept) visit.abort()
  const links = [...nav.childNodes]
  fill(nav)
  fill(who)
  signIn(main, why, () => {
    if (!kept || api.user() !== user) return openAndFocus()
    isSigningIn = false
    fill(main, kept)
    fill(nav, links)
    showUser(visit.signal)
  })
})
// Browsers send popstate for each move within the page, also for a click on a link.
addEventListener('popstate', navigate)
addEventListener('beforeunload', (event) => hasDraft() && event.preventDefault())
main.oninput = () => {
  draftAddress = location.href
}
const logo = element('img', { src: 'dashboard/icon.svg', alt: '', width: 22, height: 22 })
document.body.append(
  button('Skip to the content', () => main.focus(), { class: 'skip' }),
  element('header', {}, element('strong', {}, logo, 'Miruvor'), nav, who),
  main,
)
open()
