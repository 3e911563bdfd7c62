// Edits a value without changing any other byte: as text, or as hex if a text field would change
// its line ends.

import { bytesOf, hex, text } from '../lib/bytes.js'
import { button, element, fill, form, toolbar } from '../lib/dom.js'

/**
 * @param {Uint8Array} bytes
 * @param {(bytes: Uint8Array) => Promise<void>} save
 * @param {() => void} cancel
 */
export function editor(bytes, save, cancel) {
  const string = text(bytes)
  const hasCR = string?.includes('\r')
  const asHex =
    string === undefined || string.includes('\0') || (hasCR && /(^|[^\r])\n|\r(?!\n)/.test(string))
  const area = element('textarea', { rows: 16, spellcheck: 'false' })
  area.value = asHex ? Array.from(bytes, hex).join(' ') : string
  const problem = element('p', { class: 'bad', role: 'alert' })
  const saveButton = element('button', { class: 'primary' }, 'Save')
  const submit = async () => {
    const next = asHex
      ? readHex(area.value)
      : bytesOf(hasCR ? area.value.replaceAll('\n', '\r\n') : area.value)
    if (!next) return fill(problem, 'Write each byte as two digits from 0 to f.')
    saveButton.disabled = true
    await save(next)
    saveButton.disabled = false
  }
  queueMicrotask(() => area.focus())
  const editing = form(
    submit,
    {},
    element('label', {}, asHex ? 'Value, in hex as it is no plain text' : 'Value', area),
    problem,
    toolbar(saveButton, button('Cancel', cancel)),
  )
  area.oninput = () => editing.toggleAttribute('data-draft', true)
  return editing
}

/** @param {string} string */
function readHex(string) {
  const digits = string.replace(/\s+/g, '')
  if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) return undefined
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16))
}
