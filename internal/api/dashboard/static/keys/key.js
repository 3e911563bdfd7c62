// The pane of one key: its value, to edit and delete, and its history.

import { keyText, readKey } from '../lib/bytes.js'
import { confirmDelete } from '../lib/dialog.js'
import { button, element, fill, note, notice, textInput, toolbar } from '../lib/dom.js'
import { size } from '../lib/format.js'
import { failure } from '../lib/report.js'
import { mayWrite } from '../lib/rights.js'
import { editor } from './editor.js'
import { changesOf, keyHistory } from './history.js'
import { kubernetes } from './protobuf.js'
import { read, replace } from './store.js'
import { valueView } from './value.js'

/**
 * @typedef {object} Actions what the pane asks of its page
 * @property {(key: Uint8Array) => void} changed reloads the list, and opens the key
 * @property {() => void} close
 */

/**
 * @param {Uint8Array} key
 * @param {Actions} actions
 */
export function keyPane(key, actions) {
  const body = element('div')
  content(key, actions)
    .catch(failure)
    .then((children) => fill(body, children))
  return [
    toolbar(element('h2', { class: 'key' }, keyText(key)), button('Close', actions.close)),
    body,
  ]
}

/**
 * @param {Uint8Array} key
 * @param {Actions} actions
 */
async function content(key, actions) {
  const [current, writable] = await Promise.all([read(key), mayWrite(key)])
  const [value, problem] = [element('div'), element('div')]
  const reopen = () => actions.changed(key)

  /** @param {Uint8Array} [bytes] */
  const write = async (bytes) => {
    try {
      if (await replace(key, current, bytes)) return reopen()
      fill(
        problem,
        notice(
          'bad',
          'Somebody has changed or deleted the key meanwhile. Nothing was written. ',
          button('Show what is there now', reopen),
        ),
      )
    } catch (e) {
      fill(problem, failure(e))
    }
  }

  const showCurrent = () => {
    if (!current) return fill(value, notice('plain', 'This key does not exist now.'))
    const { bytes, mod_revision, version, create_revision, lease } = current
    const isObject = Boolean(kubernetes(bytes))
    fill(
      value,
      note(
        `${size(bytes.length)} · revision ${mod_revision}`,
        ` · version ${version} since revision ${create_revision}`,
        lease && ` · lease ${lease}`,
      ),
      valueView(bytes),
      toolbar(
        writable && !isObject && button('Edit', () => fill(value, editor(bytes, write, reopen))),
        writable &&
          button('Delete', () =>
            confirmDelete(element('b', { class: 'key' }, keyText(key)), write),
          ),
        button('Save as a file', () => download(key, bytes)),
      ),
      writable &&
        isObject &&
        note('Kubernetes’ API servers own this object: change it with kubectl.'),
    )
  }

  const history = keyHistory(key, ({ revision, version = 1 }, bytes) => {
    const changes = element('div')
    const showChanges = async () => fill(changes, await changesOf(key, revision).catch(failure))
    const back = button('Back to now', reopen)
    fill(
      value,
      notice('plain', `As of revision ${revision}`),
      valueView(bytes),
      toolbar(
        back,
        version > 1 && button('Show what changed', showChanges),
        writable && !kubernetes(bytes) && button('Write this value again', () => write(bytes)),
      ),
      changes,
    )
    back.focus()
  })
  showCurrent()
  return [value, problem, history]
}

/**
 * @param {string} prefix
 * @param {Actions} actions
 */
export function newKeyPane(prefix, actions) {
  const name = textInput({ class: 'key', value: prefix, required: true })
  const problem = element('div')
  /** @param {Uint8Array} bytes */
  const create = async (bytes) => {
    const key = readKey(name.value)
    try {
      if (await replace(key, undefined, bytes)) actions.changed(key)
      else fill(problem, notice('bad', 'There is such a key already.'))
    } catch (e) {
      fill(problem, failure(e))
    }
  }
  const form = editor(new Uint8Array(), create, actions.close)
  form.prepend(element('h2', {}, 'New key'), element('label', {}, 'Key', name))
  name.setSelectionRange(prefix.length, prefix.length)
  queueMicrotask(() => name.focus())
  return [form, problem]
}

/**
 * @param {Uint8Array} key
 * @param {Uint8Array} bytes
 */
function download(key, bytes) {
  const href = URL.createObjectURL(new Blob([bytes.slice()], { type: 'application/octet-stream' }))
  element('a', { href, download: keyText(key).split('/').at(-1) || 'value' }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60000)
}
