// The form that asks for a user name and a password.

import * as api from './lib/api.js'
import { element, fill, form, note, textInput } from './lib/dom.js'

/**
 * @param {HTMLElement} main
 * @param {string} why the last session ended
 * @param {() => void} done is called once somebody has signed in
 */
export function signIn(main, why, done) {
  const problem = element('p', { role: 'alert', class: 'bad' }, why)
  const name = textInput({ name: 'user', autocomplete: 'username', required: true })
  const password = element('input', {
    name: 'password',
    type: 'password',
    autocomplete: 'current-password',
    required: true,
  })
  const button = element('button', { class: 'primary' }, 'Sign in')
  const submit = async () => {
    button.disabled = true
    fill(problem)
    try {
      await api.signIn(name.value, password.value)
      done()
    } catch (e) {
      fill(problem, api.problemOf(e).message)
      password.select()
    }
    button.disabled = false
  }
  fill(
    main,
    form(
      submit,
      { class: 'card signin' },
      element('h1', {}, 'Sign in'),
      element('label', {}, 'User', name),
      element('label', {}, 'Password', password),
      problem,
      button,
      !isSecureContext &&
        note('This connection is not encrypted: others on the way can read the password.'),
    ),
  )
  name.focus()
}
