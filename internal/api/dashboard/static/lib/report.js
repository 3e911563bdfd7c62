// The frame of a page that answers one question: a title, filters, and the answer or an error.
// The filters are kept in the address, so that a page can be reloaded and shared.

import { problemOf } from './api.js'
import { element, fill, form, note, notice, select, show, textInput } from './dom.js'
import { poll } from './poll.js'

/** @import { Progress } from './api.js' */
/** @import { Child } from './dom.js' */

/**
 * @typedef {object} Visit what a page gets when it is opened
 * @property {HTMLElement} main
 * @property {URLSearchParams} parameters
 * @property {AbortSignal} signal ends when the page is left
 */

/**
 * @typedef {object} Filter a text field, unless it has options or a type
 * @property {string} name
 * @property {string} label
 * @property {string} [placeholder]
 * @property {Record<string, string>} [options]
 * @property {'checkbox' | 'datetime-local'} [type]
 * @property {string} [resets] a parameter that a change of the filter outdates
 */

/** @typedef {{ signal: AbortSignal, onProgress: (progress: Progress) => void }} Run */

/**
 * @typedef {object} Report
 * @property {string} title
 * @property {string} about
 * @property {Filter[]} [filters]
 * @property {number} [refreshMs] without it, the answer is loaded once
 * @property {(parameters: URLSearchParams, run: Run) => Promise<Child>} load
 */

/**
 * Returns the function that draws a report.
 * @param {Report} report
 * @returns {(visit: Visit) => void}
 */
export const reportPage =
  ({ title, about, filters = [], refreshMs, load }) =>
  ({ main, parameters, signal }) => {
    const answer = element('div', { class: 'stack' })
    const delay = element('div', { role: 'status' })
    const paused = element('input', { type: 'checkbox' })
    let current = new AbortController()

    const start = () => {
      current.abort()
      current = new AbortController()
      paused.checked = false
      const { bar, onProgress } = progressBar()
      const run = { signal: current.signal, onProgress }
      const step = async () => {
        if (paused.checked) return
        const content = await load(parameters, run).catch(failure)
        if (run.signal.aborted) return
        fill(delay)
        show(answer, content)
      }
      const late = () =>
        fill(
          delay,
          notice('warn', `${location.host} has not answered yet. This page is not current.`),
        )
      fill(delay)
      fill(answer, bar)
      if (refreshMs) poll(run.signal, refreshMs, step, late)
      else step()
    }

    const controls = filters.map((filter) => control(filter, parameters, start))
    if (refreshMs) controls.push(element('label', {}, paused, 'Pause'))
    const heading = element('div', {}, element('h1', {}, title), note(about))
    fill(
      main,
      element('div', { class: 'heading' }, heading, form(start, { class: 'toolbar' }, controls)),
      delay,
      answer,
    )
    signal.addEventListener('abort', () => current.abort())
    start()
  }

/** @param {unknown} error */
export const failure = (error) => notice('bad', problemOf(error).message)

export function progressBar() {
  const bar = element('progress', { 'aria-label': 'Progress' })
  /** @param {Progress} progress */
  const onProgress = ({ done, total }) => {
    if (total) bar.value = done / total
  }
  return { bar, onProgress }
}

/**
 * @param {Filter} filter
 * @param {URLSearchParams} parameters
 * @param {() => void} changed
 */
function control({ name, label, placeholder, options, type, resets }, parameters, changed) {
  const checkbox = type === 'checkbox'
  const given = parameters.get(name)
  const input = checkbox
    ? element('input', { type, value: 'true', checked: Boolean(given) })
    : options
      ? select(options, given)
      : textInput({ type, value: given ?? '', placeholder })
  input.onchange = () => {
    if (input.value && (!checkbox || input.matches(':checked'))) parameters.set(name, input.value)
    else parameters.delete(name)
    if (resets) parameters.delete(resets)
    history.replaceState(null, '', `${location.hash.split('?')[0]}?${parameters}`)
    changed()
  }
  return element('label', {}, checkbox ? [input, label] : [label, input])
}
