// Elements, and how numbers are written. Text becomes text nodes only: nothing that users
// have stored is ever parsed as HTML.

// element makes an element. Properties that begin with "on" are listeners, "class" and
// those with a dash are attributes, true and false set or leave out an attribute.
export function element(name, properties = {}, ...children) {
  const e = document.createElement(name)
  for (const [key, value] of Object.entries(properties)) {
    if (key.startsWith('on')) e[key] = value
    else if (key === 'value') e.value = value
    else if (value === true) e.setAttribute(key, '')
    else if (value !== false && value !== undefined) e.setAttribute(key, value)
  }
  e.append(...children.flat(9).filter((c) => c !== null && c !== undefined && c !== false))
  return e
}

export const button = (label, onclick, properties = {}) =>
  element('button', { type: 'button', onclick, ...properties }, label)

// show makes the children of an element like new ones, and keeps those that are the same
// already: so nothing loses the focus or a selection because a number has changed.
export function show(parent, ...children) {
  const next = document.createElement('div')
  next.append(...children.flat(9).filter(Boolean))
  adopt(parent, next)
}

function adopt(old, next) {
  const before = [...old.childNodes]
  const after = [...next.childNodes]
  after.forEach((n, i) => {
    const o = before[i]
    if (!o) old.append(n)
    else if (o.nodeType !== n.nodeType || o.nodeName !== n.nodeName) o.replaceWith(n)
    else if (o.nodeType === Node.TEXT_NODE) {
      if (o.data !== n.data) o.data = n.data
    } else {
      for (const a of [...o.attributes]) if (!n.hasAttribute(a.name)) o.removeAttribute(a.name)
      for (const a of n.attributes) {
        if (o.getAttribute(a.name) !== a.value) o.setAttribute(a.name, a.value)
      }
      o.onclick = n.onclick
      adopt(o, n)
    }
  })
  before.slice(after.length).forEach((o) => o.remove())
}

// table makes a table. rows are arrays of cells: text, or an element that becomes a cell,
// or a td itself. The first cell of a row is its header.
export function table(caption, columns, rows) {
  const cell = (c, i) =>
    c instanceof HTMLTableCellElement ? c : element(i ? 'td' : 'th', i ? {} : { scope: 'row' }, c)
  return element(
    'div',
    { class: 'scroll', tabindex: '0', role: 'region', 'aria-label': caption },
    element(
      'table',
      {},
      element('caption', {}, caption),
      element(
        'thead',
        {},
        element(
          'tr',
          {},
          columns.map((c) => element('th', { scope: 'col' }, c)),
        ),
      ),
      element(
        'tbody',
        {},
        rows.map((r) => element('tr', {}, r.map(cell))),
      ),
    ),
  )
}

export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let at = 0
  while (bytes >= 1024 && at < units.length - 1) {
    bytes /= 1024
    at++
  }
  return `${at && bytes < 100 ? bytes.toFixed(1) : Math.round(bytes)} ${units[at]}`
}

export function number(n) {
  return n.toLocaleString('en', { maximumFractionDigits: n < 10 ? 1 : 0 })
}

export function seconds(s) {
  if (s < 0.01) return `${number(s * 1000)} ms`
  return s < 1 ? `${Math.round(s * 1000)} ms` : `${number(s)} s`
}

export function plural(n, noun) {
  return `${number(n)} ${noun}${n === 1 ? '' : 's'}`
}
