// Repeats requests while a page is open.

const hiddenPause = 30000
/** After so many milliseconds without an answer, a page stops showing its content as current. */
export const patienceMs = 3000

/**
 * Waits for some time, or until the tab is shown or hidden.
 * @param {number} ms
 * @returns {Promise<void>}
 */
export const pause = (ms) =>
  new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', done)
      resolve()
    }
    const timer = setTimeout(done, ms)
    document.addEventListener('visibilitychange', done)
  })

/**
 * Calls step until signal ends: less often if it takes long, or if the tab is hidden.
 * @param {AbortSignal} signal
 * @param {number} ms the shortest pause
 * @param {() => Promise<void>} step
 * @param {() => void} [late] is called if a step takes longer than patienceMs
 */
export async function poll(signal, ms, step, late) {
  while (!signal.aborted) {
    const begin = performance.now()
    const timer = setTimeout(() => signal.aborted || late?.(), patienceMs)
    await step()
    clearTimeout(timer)
    await pause(document.hidden ? hiddenPause : Math.max(ms, performance.now() - begin))
  }
}
