// The pane of one key: its value, to edit and delete, and its history.

import * as api from '../lib/api.js'
import { bytesOf, keyText, readKey } from '../lib/bytes.js'
import { ask, mayDiscard } from '../lib/dialog.js'
import { button, element, fill, note, notice, textInput, toolbar } from '../lib/dom.js'
import { size } from '../lib/format.js'
import { failure } from '../lib/report.js'
import { mayWrite, permissions } from '../lib/rights.js'
import { editor } from './editor.js'
import { changesOf, keyHistory } from './history.js'
import { kubernetes } from './protobuf.js'
import { read, replace, tenantOf } from './store.js'
import { valueView } from './value.js'

/**
 * @typedef {object} Actions what the pane asks of its page
 * @property {(key: Uint8Array) => void} changed reloads the list, and opens the key
 * @property {() => void} close asks first, if that would discard a draft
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
  const [current, rights, tenant] = await Promise.all([read(key), permissions(), tenantOf(key)])
  const writable = mayWrite(rights, key)
  const [value, problem] = [element('div'), element('div')]
  const reopen = () => mayDiscard() && actions.changed(key)
  const where = tenant && ` in the tenant ${tenant}`

  /** @param {Uint8Array} [bytes] */
  const write = async (bytes) => {
    try {
      if (await replace(key, current, bytes)) return actions.changed(key)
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
        tenant && ` · tenant ${tenant}`,
      ),
      valueView(bytes),
      toolbar(
        writable && !isObject && button('Edit', () => fill(value, editor(bytes, write, reopen))),
        writable &&
          button('Delete', () =>
            ask(
              'Delete',
              ['Delete ', element('b', { class: 'key' }, keyText(key)), where, '?'],
              write,
            ),
          ),
        button('Save as a file', () => download(key, bytes)),
      ),
      writable &&
        isObject &&
        note('Kubernetes’ API servers own this object: change it with kubectl.'),
    )
  }

  const history = keyHistory(key, writable, ({ revision, version = 1 }, bytes) => {
    if (!mayDiscard()) return
    const changes = element('div')
    const showChanges = async () => fill(changes, await changesOf(key, revision).catch(failure))
    const back = button('Back to now', reopen, { 'data-earlier': true })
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
  const escapes = element('input', { type: 'checkbox', checked: prefix.includes('\\') })
  const problem = element('div')
  /** @param {Uint8Array} bytes */
  const create = async (bytes) => {
    const key = escapes.checked ? readKey(name.value) : bytesOf(name.value)
    try {
      if (await replace(key, undefined, bytes)) actions.changed(key)
      else fill(problem, notice('bad', 'There is such a key already.'))
    } catch (e) {
      fill(problem, failure(e))
    }
  }
  const form = editor(new Uint8Array(), create, actions.close)
  form.prepend(
    element('h2', {}, 'New key', api.tenant() && ` in the tenant ${api.tenant()}`),
    element('label', {}, 'Key', name),
    toolbar(element('label', {}, escapes, 'The name has escapes, such as \\n or \\xff')),
  )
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
