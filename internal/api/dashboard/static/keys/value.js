// Shows a value in the form that suits it.

import { hexDump, text } from '../lib/bytes.js'
import { button, element, fill } from '../lib/dom.js'
import { size } from '../lib/format.js'
import { describe, kubernetes } from './protobuf.js'

// More characters are shown only on request.
const shownMax = 64 * 1024

/**
 * Returns the forms that fit a value, the best first. Each may stop after limit characters.
 * @param {Uint8Array} bytes
 */
function formsOf(bytes) {
  const [object, string] = [kubernetes(bytes), text(bytes)]
  /** @type {Record<string, (limit: number) => string>} */
  const forms = {}
  if (object) forms.Kubernetes = () => describe(object)
  if (string && isJSON(string)) forms.JSON = () => indented(string)
  if (string !== undefined) forms.Text = () => string
  forms.Hex = (limit) => hexDump(bytes.subarray(0, limit))
  return forms
}

/** @param {string} string */
function isJSON(string) {
  try {
    return JSON.parse(string) instanceof Object
  } catch {
    return false
  }
}

/**
 * Puts JSON on lines, without changing its numbers as a parser would.
 * @param {string} json
 */
function indented(json) {
  let depth = 0
  const line = (deeper = 0) => {
    depth += deeper
    return `\n${'  '.repeat(Math.min(depth, 40))}`
  }
  return json.replace(
    /("(?:[^"\\]|\\.)*")|\s+|([[{])\s*([\]}])?|([\]}])|(,)|(:)/g,
    (_, string, open, empty, close, comma, colon) => {
      if (string) return string
      if (open) return open + (empty ?? line(1))
      if (close) return line(-1) + close
      return comma ? comma + line() : colon ? ': ' : ''
    },
  )
}

/**
 * Returns two values in the best form that fits both, and in which they differ.
 * @param {Uint8Array} before
 * @param {Uint8Array} after
 */
export function valueTexts(before, after) {
  const [a, b] = [formsOf(before), formsOf(after)]
  for (const name of Object.keys(a).filter((form) => form in b)) {
    const texts = [a[name](Infinity), b[name](Infinity)]
    if (texts[0] !== texts[1]) return texts
  }
  return ['', '']
}

/** @param {Uint8Array} bytes */
export function valueView(bytes) {
  const forms = formsOf(bytes)
  const pre = element('pre', { tabindex: 0, 'aria-label': 'Value' })
  const more = element('div')
  const choices = Object.keys(forms).map((name) => button(name, () => showAs(name)))
  /** @param {string} name */
  function showAs(name, limit = shownMax) {
    const shown = forms[name](limit)
    pre.classList.toggle('columns', name === 'Hex')
    fill(pre, shown.slice(0, limit))
    fill(
      more,
      shown.length > limit &&
        button(`Show all ${size(bytes.length)}`, () => showAs(name, Infinity)),
    )
    for (const b of choices) b.setAttribute('aria-pressed', `${b.textContent === name}`)
  }
  showAs(Object.keys(forms)[0])
  return [
    element('div', { class: 'toolbar', role: 'group', 'aria-label': 'Show as' }, choices),
    pre,
    more,
  ]
}
