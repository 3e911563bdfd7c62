// A line chart over time. Its legend has the latest values, or those at a cursor, which the
// pointer and the arrow keys move.

import { element, show, svg } from '../lib/dom.js'
import { clock, size } from '../lib/format.js'
import { color, swatch } from '../lib/table.js'

/** @typedef {{ name: string, points: Map<number, number> }} Series values by Unix time */
/** @typedef {{ from: number, to: number, step: number }} Times */

/**
 * @typedef {object} Options
 * @property {string} title
 * @property {(value: number) => string} format
 * @property {number} [least] the lowest end of the vertical axis
 */

export class Chart {
  #options
  #times = { from: 0, to: 1, step: 1 }
  /** @type {Series[]} */
  #series = []
  /** @type {number | undefined} */
  #cursor
  #content = svg('g', { 'aria-hidden': 'true' })
  #marker = svg('g', { class: 'cursor' })
  #plot = svg('svg', { class: 'plot', role: 'img', tabindex: 0 }, this.#content, this.#marker)
  #time = element('small')
  #legend = element('div', { class: 'legend' })

  /** @param {Options} options */
  constructor(options) {
    this.#options = options
    const caption = element('figcaption', {}, element('h3', {}, options.title), this.#time)
    this.figure = element('figure', { class: 'card' }, caption, this.#plot, this.#legend)
    this.#plot.onpointermove = this.#plot.onpointerdown = ({ clientX }) => {
      const { left, width } = this.#plot.getBoundingClientRect()
      const { from, to } = this.#times
      this.#point(from + ((to - from) * (clientX - left)) / width)
    }
    this.#plot.onkeydown = ({ key }) => {
      const steps = { ArrowLeft: -1, ArrowRight: 1 }[key]
      if (steps) this.#point((this.#cursor ?? this.#times.to) + steps * this.#times.step)
    }
    this.#plot.onmouseleave = this.#plot.onblur = () => this.#point(undefined)
  }

  /**
   * @param {Times} times
   * @param {Series[]} series
   */
  draw(times, series) {
    this.#times = times
    this.#series = series
    const { title, format, least = 1 } = this.#options
    const most = Math.max(0, ...series.map((s) => Math.max(...s.points.values())))
    const top = roundUp(Math.max(most, least), format === size ? 1024 : 1000)
    const lines = series.map((s, i) => svg('path', { class: color(i), d: path(s, times, top) }))
    this.#plot.setAttribute('aria-label', `${title}: at most ${format(most)}`)
    show(
      this.#content,
      valueAxis(top, format),
      timeAxis(times),
      svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none' }, lines.reverse()),
    )
    this.#point(this.#cursor)
  }

  /** @param {number | undefined} time */
  #point(time) {
    const { from, to, step } = this.#times
    this.#cursor = time && Math.min(to, Math.max(from + step, Math.round(time / step) * step))
    const at = this.#cursor ?? to
    const x = `${percent(at, this.#times)}%`
    show(this.#marker, time !== undefined && svg('line', { x1: x, x2: x, y2: '100%' }))
    show(this.#time, time !== undefined && clock(new Date(at * 1000)))
    show(
      this.#legend,
      this.#series.map(({ name, points }, i) => {
        const value = points.get(at)
        return swatch(
          i,
          `${name} `,
          element('b', {}, value === undefined ? '–' : this.#options.format(value)),
        )
      }),
    )
  }
}

/** @type {(time: number, times: Times) => number} */
const percent = (time, { from, to }) => (100 * (time - from)) / (to - from)

/**
 * Returns a round number at or above value, whose half is round too.
 * @param {number} value
 * @param {number} kilo the factor between two units
 */
function roundUp(value, kilo) {
  const unit = kilo ** Math.floor(Math.log(value) / Math.log(kilo))
  const round = [1, 2, 4, 6, 10, 20, 30, 40, 60, 100, 200, 300, 400, 600]
  return unit * (round.find((n) => n * unit >= value) ?? kilo)
}

/** @type {(top: number, format: Options['format']) => SVGElement[]} */
const valueAxis = (top, format) =>
  [0, 0.5, 1].flatMap((part) => {
    const y = `${100 * (1 - part)}%`
    return [
      svg('line', { x2: '100%', y1: y, y2: y }),
      svg('text', { x: -6, y, dy: 4, 'text-anchor': 'end' }, part ? format(top * part) : '0'),
    ]
  })

/** @param {Times} times */
function timeAxis(times) {
  const gap = [120, 300].find((seconds) => 4 * seconds >= times.to - times.from) ?? 900
  const ticks = []
  for (let time = Math.ceil(times.from / gap) * gap; time <= times.to; time += gap) {
    const x = `${percent(time, times)}%`
    const label = clock(new Date(time * 1000)).slice(0, 5)
    ticks.push(
      svg('line', { x1: x, x2: x, y2: '100%' }),
      svg('text', { x, y: '100%', dy: 16, 'text-anchor': 'middle' }, label),
    )
  }
  return ticks
}

/**
 * Joins the points of a series. It leaves gaps where samples are missing; a lone point is a dot.
 * @type {(series: Series, times: Times, top: number) => string}
 */
const path = ({ points }, times, top) =>
  [...points]
    .sort(([a], [b]) => a - b)
    .map(([time, value]) => {
      const at = `${percent(time, times).toFixed(2)} ${(100 * (1 - value / top)).toFixed(1)}`
      return points.has(time - times.step) ? `L${at}` : `M${at}h.01`
    })
    .join('')
