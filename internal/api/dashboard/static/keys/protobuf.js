// Kubernetes stores objects as protocol buffers, behind an envelope that names their kind.
//
// kinds.js has a line for each message of the common kinds, the first for metadata. Its words
// are the fields from number 1 on: a name alone for text, or NAME:TYPE. A type is the index of
// another line, or a letter of scalars below. * in front makes it a list, and % a map.
// Fields that it does not have are shown by their numbers.

import { hex, text } from '../lib/bytes.js'
import { kinds, messages } from './kinds.js'

/** @typedef {{ number: number, value?: bigint, bytes?: Uint8Array, fixed?: boolean }} Field */

const kindLines = new Map(Object.entries(kinds))
const magic = [0x6b, 0x38, 0x73, 0] // "k8s\0"

/**
 * Returns what a value is, if it is an object of Kubernetes.
 * @param {Uint8Array} bytes
 */
export function kubernetes(bytes) {
  if (!magic.every((b, i) => bytes[i] === b)) return undefined
  const envelope = fields(bytes.subarray(4)) ?? []
  const type = fields(find(envelope, 1)) ?? []
  const raw = find(envelope, 2) ?? new Uint8Array()
  /** @param {number} number */
  const string = (number) => text(find(type, number) ?? new Uint8Array()) ?? ''
  return { apiVersion: string(1), kind: string(2), raw }
}

/**
 * Writes an object much as kubectl get -o yaml does.
 * @param {{ apiVersion: string, kind: string, raw: Uint8Array }} object
 */
export function describe({ apiVersion, kind, raw }) {
  const words = messages[kindLines.get(`${apiVersion} ${kind}`) ?? -1] ?? 'metadata:0'
  return [`apiVersion: ${apiVersion}`, `kind: ${kind}`, ...lines(raw, words, 0)].join('\n')
}

/** @type {(list: Field[], number: number) => Uint8Array | undefined} */
const find = (list, number) => list.find((f) => f.number === number && f.bytes)?.bytes

/**
 * Takes a message apart, undefined if it is none.
 * @param {Uint8Array} [bytes]
 */
function fields(bytes) {
  if (!bytes) return undefined
  const list = []
  let at = 0
  const varint = () => {
    let value = 0n
    for (let shift = 0n; shift < 70n && at < bytes.length; shift += 7n) {
      const b = bytes[at++]
      value |= BigInt(b & 127) << shift
      if (b < 128) return value
    }
    at = Infinity
    return 0n
  }
  while (at < bytes.length) {
    const tag = Number(varint())
    /** @type {Field} */
    const field = { number: tag >>> 3 }
    const kind = tag & 7
    if (kind === 0) field.value = varint()
    else {
      const size = { 1: 8, 5: 4 }[kind] ?? (kind === 2 ? Number(varint()) : Infinity)
      field.bytes = bytes.subarray(at, at + size)
      field.fixed = kind !== 2
      at += size
    }
    if (at > bytes.length || !field.number) return undefined
    list.push(field)
  }
  return list
}

const printable = /^[^\p{C}]*$/u
const plain = /^(?!true$|false$|null$)[a-z/][\w./-]*$/i
const depthMax = 24

/**
 * Returns bytes as text, undefined if they are none.
 * @param {Uint8Array} bytes
 */
function readable(bytes = new Uint8Array()) {
  const string = text(bytes)
  return printable.test(string?.replace(/[\n\r\t]/g, '') ?? '') ? string : undefined
}

/** @param {Uint8Array} bytes */
function quoted(bytes = new Uint8Array()) {
  const string = readable(bytes)
  if (string === undefined) return `0x${Array.from(bytes, hex).join('')}`
  return plain.test(string) ? string : JSON.stringify(string)
}

/** @type {(f: Field, number: number) => Field} */
const inner = (f, number) => fields(f.bytes)?.find((x) => x.number === number) ?? { number }
/** @param {Field} f */
const integer = (f) => String(BigInt.asIntN(64, f.value ?? 0n))

/**
 * Writers of the fields that are one value: text, a truth value, an integer, a time, text
 * that is wrapped in a message, either an integer or text.
 * @type {Record<string, (f: Field) => string>}
 */
const scalars = {
  s: (f) => quoted(f.bytes),
  b: (f) => String(Boolean(f.value)),
  i: integer,
  t: (f) => {
    const time = new Date(1000 * Number(integer(inner(f, 1))) + Number(integer(inner(f, 2))) / 1e6)
    return time.toJSON()?.replace('.000', '') ?? quoted(f.bytes)
  },
  w: (f) => {
    const { bytes } = inner(f, 1)
    return (bytes && readable(bytes)) ?? quoted(bytes)
  },
  e: (f) => (inner(f, 1).value ? quoted(inner(f, 3).bytes) : integer(inner(f, 2))),
}

/**
 * Returns a field as one value, or as the lines of a message. Without a type, or if
 * the field does not fit it, the bytes decide.
 * @param {Field} f
 * @param {string} type
 * @param {number} depth
 * @returns {string | string[]}
 */
function content(f, type, depth) {
  const isNumber = f.value !== undefined
  if (scalars[type] && isNumber === 'bi'.includes(type)) return scalars[type](f)
  if (isNumber) return integer(f)
  const words = messages[Number.parseInt(type, 10)]
  const isText = words === undefined && readable(f.bytes) !== undefined
  if (isText || f.fixed || depth >= depthMax || !fields(f.bytes)) return quoted(f.bytes)
  const list = lines(f.bytes, words ?? '', depth + 1)
  return list.length ? list : '{}'
}

const word = /^(\w+)(?::([*%])?(\w+))?$/
/** @param {string} line */
const indent = (line) => `  ${line}`
/** @type {(name: string | number, value: string | string[]) => string[]} */
const named = (name, value) =>
  Array.isArray(value) ? [`${name}:`, ...value.map(indent)] : [`${name}: ${value}`]

/**
 * Writes a message. Kubernetes stores empty text and times too: they are left out.
 * @param {Uint8Array | undefined} bytes
 * @param {string} words
 * @param {number} depth
 * @returns {string[]}
 */
function lines(bytes, words, depth) {
  const known = words.split(' ')
  return (fields(bytes) ?? []).flatMap((f, i, all) => {
    const [, name, shape, type = 's'] = word.exec(known[f.number - 1] ?? '') ?? []
    if (!name) return named(f.number, content(f, '', depth))
    if (!shape) {
      return f.bytes?.length === 0 && scalars[type] ? [] : named(name, content(f, type, depth))
    }
    const title = all[i - 1]?.number === f.number ? [] : [`${name}:`]
    if (shape === '%') {
      const entry = { bytes: new Uint8Array(), ...inner(f, 2) }
      const key = quoted(inner(f, 1).bytes)
      return [...title, ...named(key, content(entry, type, depth)).map(indent)]
    }
    const item = [content(f, type, depth)].flat()
    return [...title, ...item.map((line, j) => (j ? '  ' : '- ') + line)]
  })
}
