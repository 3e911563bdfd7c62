// Keys and values are bytes. This file writes them as text that shows every byte, and reads
// such text back: \n, \xff and \u{202e} for what can't be seen, \\ for a backslash.

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()

// text returns the bytes as text, undefined if they are none.
export function text(bytes) {
  try {
    return decoder.decode(bytes)
  } catch {
    return undefined
  }
}

export const bytesOf = (string) => encoder.encode(string)

// fromJSON returns the bytes of a field, which has _base64 behind its name if they are no
// text; undefined if it is missing.
export function fromJSON(object, name) {
  if (object[name] !== undefined) return encoder.encode(object[name])
  const base64 = object[`${name}_base64`]
  return base64 === undefined ? undefined : Uint8Array.from(atob(base64), (c) => c.charCodeAt(0))
}

// toJSON returns an object with that field.
export function toJSON(bytes, name) {
  const string = text(bytes)
  if (string !== undefined) return { [name]: string }
  let binary = ''
  for (let i = 0; i < bytes.length; i += 4096) {
    binary += String.fromCharCode(...bytes.subarray(i, i + 4096))
  }
  return { [`${name}_base64`]: btoa(binary) }
}

const unseen = /[\\\p{C}\p{Zl}\p{Zp}]/gu
const short = { '\n': '\\n', '\r': '\\r', '\t': '\\t', '\\': '\\\\' }

// keyText writes a key.
export function keyText(bytes) {
  const string = text(bytes)
  if (string !== undefined) {
    return string
      .replace(
        unseen,
        (c) =>
          short[c] ??
          (c < '\x80' ? `\\x${hex(c.codePointAt(0))}` : `\\u{${c.codePointAt(0).toString(16)}}`),
      )
      .replace(/^ | $/g, '\\x20')
  }
  return Array.from(bytes, (b) =>
    b === 0x5c ? '\\\\' : b >= 0x20 && b < 0x7f ? String.fromCharCode(b) : `\\x${hex(b)}`,
  ).join('')
}

const long = { n: 10, r: 13, t: 9, '\\': 92 }

// readKey reads what keyText writes. A backslash that begins nothing known is one.
export function readKey(string) {
  const bytes = []
  const parts = /\\(?:([nrt\\])|x([0-9a-f]{2})|u\{([0-9a-f]{1,6})\})|[^\\]+|\\/giu
  for (const [all, letter, byte, point] of string.matchAll(parts)) {
    if (letter) bytes.push(long[letter.toLowerCase()])
    else if (byte) bytes.push(parseInt(byte, 16))
    else if (point && parseInt(point, 16) <= 0x10ffff) {
      bytes.push(...encoder.encode(String.fromCodePoint(parseInt(point, 16))))
    } else for (const b of encoder.encode(all)) bytes.push(b)
  }
  return Uint8Array.from(bytes)
}

// percent writes bytes for a query.
export const percent = (bytes) => Array.from(bytes, (b) => `%${hex(b)}`).join('')

export const hex = (b) => b.toString(16).padStart(2, '0')

// hexDump writes bytes in lines of 16: where, the bytes, and what of them is ASCII.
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
