// Keys and values are bytes. This file writes them as text that shows every byte, and reads
// such text back: \n, \xff and \u{202e} for what can't be seen, \\ for a backslash.

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()

/**
 * Returns the bytes as text, undefined if they are none.
 * @param {Uint8Array} bytes
 */
export function text(bytes) {
  try {
    return decoder.decode(bytes)
  } catch {
    return undefined
  }
}

/** @param {string} string */
export const bytesOf = (string) => encoder.encode(string)

/**
 * Returns the bytes of a field, which has _base64 behind its name if they are no
 * text; undefined if it is missing.
 * @param {object} object
 * @param {string} name
 */
export function fromJSON(object, name) {
  const { [name]: string, [`${name}_base64`]: encoded } = /** @type {Record<string, string>} */ (
    object
  )
  if (string !== undefined) return bytesOf(string)
  return encoded === undefined ? undefined : Uint8Array.from(atob(encoded), (c) => c.charCodeAt(0))
}

/**
 * Is like fromJSON, but a missing field is empty.
 * @type {(object: object, name: string) => Uint8Array}
 */
export const field = (object, name) => fromJSON(object, name) ?? new Uint8Array()

/**
 * Returns an object with that field.
 * @param {Uint8Array} bytes
 * @param {string} name
 */
export function toJSON(bytes, name) {
  const string = text(bytes)
  return string === undefined ? { [`${name}_base64`]: base64(bytes) } : { [name]: string }
}

/** @param {Uint8Array} bytes */
export const base64 = (bytes) => btoa(Array.from(bytes, (b) => String.fromCharCode(b)).join(''))

/**
 * @param {Uint8Array} a
 * @param {Uint8Array} b
 */
export function compare(a, b) {
  for (let i = 0; i < Math.min(a.length, b.length); i++) if (a[i] !== b[i]) return a[i] - b[i]
  return a.length - b.length
}

/**
 * Returns the prefixes of a key that end with an ASCII separator, the shortest first.
 * @type {(key: Uint8Array, separator: string) => Uint8Array[]}
 */
export const parents = (key, separator) =>
  [...key].flatMap((b, i) =>
    i > 0 && b === separator.charCodeAt(0) ? [key.subarray(0, i + 1)] : [],
  )

const unseen = /[\\\p{C}\p{Zl}\p{Zp}]/gu
/** @type {Record<string, string>} */
const short = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\' }

/**
 * Writes a key.
 * @param {Uint8Array} bytes
 */
export const keyText = (bytes) =>
  (escaped(bytes) ?? escapedByCharacter(bytes)).replace(/^ | $/g, '\\x20')

/**
 * Returns undefined if the bytes are no text.
 * @param {Uint8Array} bytes
 */
const escaped = (bytes) =>
  text(bytes)?.replace(
    unseen,
    (c) =>
      short[c] ??
      (c < '\x80' ? `\\x${hex(c.charCodeAt(0))}` : `\\u{${c.codePointAt(0)?.toString(16)}}`),
  )

/**
 * Keeps the characters around bytes that are none.
 * @param {Uint8Array} bytes
 */
function escapedByCharacter(bytes) {
  let string = ''
  for (let at = 0; at < bytes.length; ) {
    const length = 1 + [0xc0, 0xe0, 0xf0].filter((first) => bytes[at] >= first).length
    const character = escaped(bytes.subarray(at, at + length))
    string += character ?? `\\x${hex(bytes[at])}`
    at += character ? length : 1
  }
  return string
}

/**
 * Writes the name of a user or role like a key.
 * @param {string} name
 */
export const nameText = (name) => keyText(bytesOf(name))

/**
 * Writes a range of keys, a prefix as "app/…".
 * @param {Uint8Array} start
 * @param {Uint8Array} [end]
 */
export function rangeText(start, end) {
  if (!end) return start.length ? `from ${keyText(start)}` : 'all keys'
  if (!start.length) return `before ${keyText(end)}`
  const isPrefix = compare(start.with(-1, start[start.length - 1] + 1), end) === 0
  return isPrefix ? `${keyText(start)}…` : `from ${keyText(start)} to before ${keyText(end)}`
}

/** @type {Record<string, number>} */
const long = { n: 10, r: 13, t: 9, '\\': 92 }

/**
 * Reads what keyText writes. A backslash that begins nothing known is one.
 * @param {string} string
 */
export function readKey(string) {
  const bytes = []
  const parts = /\\(?:([nrt\\])|x([0-9a-fA-F]{2})|u\{([0-9a-fA-F]{1,6})\})|[^\\]+|\\/gu
  for (const [all, letter, byte, point] of string.matchAll(parts)) {
    if (letter) bytes.push(long[letter])
    else if (byte) bytes.push(parseInt(byte, 16))
    else if (point && parseInt(point, 16) <= 0x10ffff) {
      bytes.push(...encoder.encode(String.fromCodePoint(parseInt(point, 16))))
    } else for (const b of encoder.encode(all)) bytes.push(b)
  }
  return Uint8Array.from(bytes)
}

/**
 * Writes bytes for a query.
 * @param {Uint8Array} bytes
 */
export const percent = (bytes) => Array.from(bytes, (b) => `%${hex(b)}`).join('')

/** @param {number} b */
export const hex = (b) => b.toString(16).padStart(2, '0')

/**
 * Writes bytes in lines of 16: where, the bytes, and what of them is ASCII.
 * @param {Uint8Array} bytes
 */
export function hexDump(bytes) {
  const lines = []
  for (let at = 0; at < bytes.length; at += 16) {
    const line = bytes.subarray(at, at + 16)
    const shown = Array.from(line, (b) => (b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : '.'))
    lines.push(
      `${at.toString(16).padStart(6, '0')}  ` +
        `${Array.from(line, hex).join(' ').padEnd(49)} ${shown.join('')}`,
    )
  }
  return lines.join('\n')
}
