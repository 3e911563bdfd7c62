// Writes numbers and times for people.

const digits = [0, 1, 2].map(
  (maximumFractionDigits) => new Intl.NumberFormat('en', { maximumFractionDigits }),
)

/** @param {number} n */
export const number = (n) => digits[n < 1 ? 2 : n < 10 ? 1 : 0].format(n)

/** @type {(n: number, one: string, many?: string) => string} */
export const plural = (n, one, many = `${one}s`) => `${number(n)} ${number(n) === '1' ? one : many}`

/** @param {number} bytes */
export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = Math.max(
    0,
    units.findLastIndex((_, i) => bytes >= 1024 ** i),
  )
  const n = bytes / 1024 ** power
  return `${digits[power && n < 100 ? 1 : 0].format(n)} ${units[power]}`
}

/** @param {number} ms */
export const latency = (ms) => (ms < 1000 ? `${number(ms)} ms` : `${number(ms / 1000)} s`)

/** @param {number} seconds */
export function duration(seconds) {
  const [unit, length] = Object.entries({ day: 86400, hour: 3600, minute: 60 }).find(
    ([, n]) => seconds >= 2 * n || seconds === n,
  ) ?? ['second', 1]
  return plural(Math.floor(seconds / length), unit)
}

/**
 * Writes how far a time is from now: "3 minutes ago", "in 20 days".
 * @param {string} time
 */
export function relative(time) {
  const seconds = (Date.parse(time) - Date.now()) / 1000
  return seconds > 1 ? `in ${duration(seconds)}` : `${duration(Math.abs(seconds))} ago`
}

/** @param {Date} date */
export const clock = (date) => date.toTimeString().slice(0, 8)

/**
 * Writes a time in the browser's zone, with its date unless that is today.
 * @param {string | number} time
 */
export function moment(time) {
  const date = new Date(time)
  if (date.toDateString() === new Date().toDateString()) return clock(date)
  return `${date.toLocaleDateString('en', { dateStyle: 'medium' })}, ${clock(date)}`
}
