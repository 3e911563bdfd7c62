// A value: shown in the form that suits it, and edited without a change of any other byte.

import { button, element, size } from './dom.js'
import { hex, hexDump, text } from './bytes.js'
import { describe, kubernetes } from './protobuf.js'

// More of a value is shown only when somebody asks for it.
const shownMax = 64 * 1024

// forms are ways to show a value, the best first. Each returns undefined if it does not fit.
const forms = {
  Kubernetes: (bytes) => {
    const object = kubernetes(bytes)
    return object && describe(object)
  },
  JSON: (bytes) => {
    const string = text(bytes)
    if (!/^\s*[[{]/.test(string ?? '')) return undefined
    try {
      JSON.parse(string)
      return indented(string)
    } catch {
      return undefined
    }
  },
  Text: (bytes) => text(bytes),
  Hex: hexDump,
}

// indented puts JSON on lines, without changing its numbers as a parser would.
function indented(json) {
  let depth = 0
  const line = () => '\n' + '  '.repeat(Math.min(depth, 40))
  return json.replace(
    /("(?:[^"\\]|\\.)*")|\s+|([[{])\s*([\]}])?|([\]}])|(,)|(:)/g,
    (all, string, open, empty, close, comma, colon) => {
      if (string) return string
      if (open) return empty ? open + empty : (depth++, open + line())
      if (close) return (depth--, line() + close)
      return comma ? comma + line() : colon ? ': ' : ''
    },
  )
}

// valueView shows a value, and offers the forms that fit it.
export function valueView(bytes) {
  const part = bytes.length > shownMax
  const pre = element('pre', { tabindex: '0', 'aria-label': 'Value' })
  const bar = element('div', { class: 'bar', role: 'group', 'aria-label': 'Show as' })
  let whole = !part
  const show = (name) => {
    const hidden = !whole && name !== 'JSON' && name !== 'Kubernetes'
    let shown = forms[name](hidden && name === 'Hex' ? bytes.subarray(0, shownMax) : bytes)
    if (!whole) shown = shown.slice(0, shownMax)
    pre.textContent = shown
    for (const b of bar.children) b.setAttribute('aria-pressed', String(b.textContent === name))
    more.hidden = whole
    more.onclick = () => {
      whole = true
      show(name)
    }
  }
  const more = button(`Show all ${size(bytes.length)}`, () => {})
  const fitting = Object.keys(forms).filter((name) => forms[name](bytes) !== undefined)
  bar.append(...fitting.map((name) => button(name, () => show(name))))
  show(fitting[0])
  return element('div', {}, bar, pre, more)
}

// editor edits a value as text, or as hex if a text field would not keep every byte: it
// changes line ends.
export function editor(bytes, save, cancel) {
  const string = text(bytes)
  const windows =
    string !== undefined && !/(^|[^\r])\n|\r(?!\n)/.test(string) && string.includes('\r')
  const asHex = string === undefined || string.includes('\0') || (string.includes('\r') && !windows)
  const area = element('textarea', {
    id: 'value',
    rows: '16',
    spellcheck: 'false',
    value: asHex ? Array.from(bytes, hex).join(' ') : string,
  })
  const problem = element('p', { class: 'bad', role: 'alert' })
  const bar = element(
    'div',
    { class: 'bar' },
    element('button', {}, 'Save'),
    button('Cancel', cancel),
  )
  const form = element(
    'form',
    {
      onsubmit: async (e) => {
        e.preventDefault()
        let next = new TextEncoder().encode(
          windows ? area.value.replaceAll('\n', '\r\n') : area.value,
        )
        if (asHex) {
          const digits = area.value.replace(/\s+/g, '')
          if (digits.length % 2 || /[^0-9a-f]/i.test(digits)) {
            problem.textContent = 'Write each byte as two digits from 0 to f.'
            return
          }
          next = Uint8Array.from(digits.match(/../g) ?? [], (d) => parseInt(d, 16))
        }
        bar.firstChild.disabled = true
        await save(next)
        bar.firstChild.disabled = false
      },
    },
    element('label', { for: 'value' }, asHex ? 'Value, in hex as it is no plain text' : 'Value'),
    area,
    problem,
    bar,
  )
  setTimeout(() => area.focus())
  return form
}
