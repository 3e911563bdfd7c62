// Makes and updates elements. Text becomes text nodes only: nothing is ever parsed as HTML.

/** @typedef {Node | string | false | undefined | Child[]} Child */
/** @typedef {Record<string, string | number | boolean | undefined>} Attributes */

/** @type {(child: Child) => (Node | string)[]} */
const flatten = (child) => (Array.isArray(child) ? child.flatMap(flatten) : child ? [child] : [])

/**
 * Replaces the children of an element.
 * @type {(parent: Element, ...children: Child[]) => void}
 */
export const fill = (parent, ...children) => parent.replaceChildren(...flatten(children))

/**
 * @template {Element} E
 * @param {E} e
 * @param {Attributes} attributes false and undefined are left out
 * @param {Child[]} children
 */
function build(e, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== false && value !== undefined)
      e.setAttribute(name, value === true ? '' : `${value}`)
  }
  fill(e, children)
  return e
}

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export const element = (name, attributes = {}, ...children) =>
  build(document.createElement(name), attributes, children)

/** @type {(name: string, attributes: Attributes, ...children: Child[]) => SVGElement} */
export const svg = (name, attributes, ...children) =>
  build(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children)

/** @type {(label: Child, onclick: () => unknown, more?: Attributes) => HTMLButtonElement} */
export const button = (label, onclick, more) =>
  Object.assign(element('button', { type: 'button', ...more }, label), { onclick })

/**
 * @param {() => unknown} submit
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
export function form(submit, attributes, ...children) {
  const e = element('form', attributes, children)
  e.onsubmit = (event) => {
    event.preventDefault()
    submit()
  }
  return e
}

/** @param {Attributes} attributes */
export const textInput = (attributes) =>
  element('input', {
    spellcheck: 'false',
    autocapitalize: 'none',
    autocomplete: 'off',
    ...attributes,
  })

/**
 * @param {Record<string, string>} options the label of each value
 * @param {string | null} chosen
 * @param {Attributes} [attributes]
 */
export const select = (options, chosen, attributes) =>
  element(
    'select',
    attributes,
    Object.entries(options).map(([value, label]) =>
      element('option', { value, selected: value === chosen }, label),
    ),
  )

/** @param {Child[]} children */
export const note = (...children) => element('p', { class: 'note' }, children)

/** @param {Child[]} children */
export const toolbar = (...children) => element('div', { class: 'toolbar' }, children)

/** @typedef {'good' | 'warn' | 'bad' | 'plain'} Tone */

/** @type {(tone: Tone, ...children: Child[]) => HTMLElement} */
export const badge = (tone, ...children) => element('span', { class: `badge ${tone}` }, children)

/** @type {(tone: Tone, ...children: Child[]) => HTMLElement} */
export const notice = (tone, ...children) =>
  element('p', { class: `notice ${tone}`, role: tone === 'bad' && 'alert' }, children)

/**
 * Is like fill, but keeps the elements that are there, so that nothing loses the focus or a
 * selection because a number has changed. Of listeners it updates only onclick. An element with
 * data-id stays that of its ID, so the focus follows a row that moves.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function show(parent, ...children) {
  const focused = document.activeElement
  adopt(parent, element('div', {}, children))
  if (focused instanceof HTMLElement) focused.focus({ preventScroll: true }) // moving has blurred it
}

/** @type {(node: Node, place: number) => string} */
const identity = (node, place) =>
  `${node.nodeName} ${(node instanceof HTMLElement && node.dataset.id) || place}`

/**
 * @param {Element} old
 * @param {Element} next
 */
function adopt(old, next) {
  const unused = Map.groupBy([...old.childNodes], identity)
  const wanted = [...next.childNodes].map((n, i) => {
    const o = unused.get(identity(n, i))?.shift()
    if (o instanceof Element && n instanceof Element) update(o, n)
    else if (o && o.nodeValue !== n.nodeValue) o.nodeValue = n.nodeValue
    return o ?? n
  })
  for (const o of [...unused.values()].flat()) o.remove()
  for (const [i, n] of wanted.entries()) {
    if (old.childNodes[i] !== n) old.insertBefore(n, old.childNodes[i] ?? null)
  }
}

/**
 * @param {Element} old
 * @param {Element} next
 */
function update(old, next) {
  for (const name of old.getAttributeNames()) {
    if (!next.hasAttribute(name)) old.removeAttribute(name)
  }
  for (const { name, value } of next.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value)
  }
  if (old instanceof HTMLElement && next instanceof HTMLElement) old.onclick = next.onclick
  adopt(old, next)
}
