// Modal dialogs.

import { button, element, fill, toolbar } from './dom.js'

/**
 * Opens a dialog. Closing removes it.
 * @param {string} label
 * @param {(close: () => void) => import('./dom.js').Child} content
 */
export function openDialog(label, content) {
  const dialog = element('dialog', { class: 'card', 'aria-label': label })
  const close = () => dialog.close()
  fill(dialog, content(close))
  dialog.onclose = () => dialog.remove()
  document.querySelector('main')?.append(dialog)
  dialog.showModal()
}

/**
 * Asks before something that can't be taken back.
 * @param {string} action
 * @param {import('./dom.js').Child} question
 * @param {() => void} confirmed
 */
export const ask = (action, question, confirmed) =>
  openDialog(action, (close) => {
    const agree = () => {
      close()
      confirmed()
    }
    return [
      element('p', {}, question),
      toolbar(
        button(action, agree, { class: 'bad' }),
        button('Cancel', close, { autofocus: true }),
      ),
    ]
  })

/** Reports whether the page has text that the user has typed into an editor, and not saved. */
export const hasDraft = () => Boolean(document.querySelector('form[data-draft]'))

/** Reports whether the editor may go. If it has a draft, the user decides. */
export const mayDiscard = () => !hasDraft() || confirm('Discard the text that you have not saved?')
