// The form that asks for a user name and a password.

import { element } from './dom.js'
import * as api from './api.js'

// signIn shows the form, with why it is there, and calls done once somebody has signed in.
export function signIn(main, why, done) {
  const problem = element('p', { role: 'alert', class: 'bad' }, why)
  const name = element('input', {
    name: 'user',
    autocomplete: 'username',
    autocapitalize: 'none',
    spellcheck: 'false',
    required: true,
  })
  const password = element('input', {
    name: 'password',
    type: 'password',
    autocomplete: 'current-password',
    required: true,
  })
  const button = element('button', {}, 'Sign in')
  const local = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname)
  const form = element(
    'form',
    {
      class: 'signin',
      onsubmit: async (e) => {
        e.preventDefault()
        button.disabled = true
        problem.textContent = ''
        try {
          await api.signIn(name.value, password.value)
          done()
        } catch (err) {
          problem.textContent =
            err instanceof api.Problem ? err.message : `${location.host} does not answer`
          password.select()
        } finally {
          button.disabled = false
        }
      },
    },
    element('h1', {}, 'Sign in'),
    element('label', {}, 'User', name),
    element('label', {}, 'Password', password),
    problem,
    button,
    location.protocol === 'http:' &&
      !local &&
      element(
        'p',
        { class: 'note' },
        'This connection is not encrypted: others on the way can read the password.',
      ),
  )
  main.replaceChildren(form)
  name.focus()
}
