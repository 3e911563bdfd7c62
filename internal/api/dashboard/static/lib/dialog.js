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
 * @param {import('./dom.js').Child} what
 * @param {() => void} confirmed
 */
export const confirmDelete = (what, confirmed) =>
  openDialog('Delete', (close) => {
    const agree = () => {
      close()
      confirmed()
    }
    return [
      element('p', {}, 'Delete ', what, '?'),
      toolbar(
        button('Delete', agree, { class: 'bad' }),
        button('Cancel', close, { autofocus: true }),
      ),
    ]
  })
