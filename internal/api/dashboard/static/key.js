// One key: its value, to edit and delete, and its history.

import { button, element, number, size } from './dom.js'
import { fromJSON, keyText, readKey, toJSON } from './bytes.js'
import { kubernetes } from './protobuf.js'
import { mayWrite, rights } from './rights.js'
import { editor, valueView } from './value.js'
import * as api from './api.js'

// Keys go in the body: browsers take "." and ".." out of addresses.
const txn = (body) => api.post('v1/txn', body)

async function read(key, revision) {
  const { results } = await txn({ then: [{ get: { ...toJSON(key, 'key'), revision } }] })
  const kv = results[0].get.kvs[0]
  return kv && { ...kv, bytes: fromJSON(kv, 'value') ?? new Uint8Array() }
}

// openKey shows a key in pane. actions are those of keys.js.
export async function openKey(pane, key, actions) {
  const mine = element('div')
  pane.replaceChildren(mine)
  try {
    const [kv, allowed] = await Promise.all([read(key), rights()])
    if (kv) draw(mine, { key, kv, allowed: mayWrite(allowed, key), actions })
    else mine.replaceChildren(title(key, actions), element('p', {}, 'There is no such key.'))
  } catch (e) {
    mine.replaceChildren(
      title(key, actions),
      element('p', { class: 'bad', role: 'alert' }, e.message),
    )
  }
}

const title = (key, actions) =>
  element(
    'div',
    { class: 'bar' },
    element('h2', { class: 'key' }, keyText(key)),
    button('Close', actions.close),
  )

function draw(place, { key, kv, allowed, actions }) {
  const problem = element('p', { class: 'bad', role: 'alert' })
  const value = element('div')
  const versions = element('div')
  const reopen = () => actions.show(key)
  value.append(valueView(kv.bytes))

  // write carries out an operation if nobody has changed the key since it was read.
  const write = async (operation, done) => {
    problem.textContent = ''
    try {
      const { succeeded } = await txn({
        compare: [
          { ...toJSON(key, 'key'), target: 'mod_revision', op: '=', value: kv.mod_revision },
        ],
        then: [operation],
      })
      if (succeeded) {
        await done()
        return
      }
      problem.replaceChildren(
        'Somebody has changed or deleted the key meanwhile. Nothing was written. ',
        button('Show what is there now', reopen),
      )
    } catch (e) {
      problem.textContent = e.message
    }
  }
  const put = (bytes) =>
    write(
      {
        put: { ...toJSON(key, 'key'), ...toJSON(bytes, 'value'), ignore_lease: true },
      },
      reopen,
    )

  const isObject = Boolean(kubernetes(kv.bytes))
  place.replaceChildren(
    title(key, actions),
    element(
      'p',
      { class: 'note' },
      [
        size(kv.bytes.length),
        `revision ${number(kv.mod_revision)}`,
        `version ${number(kv.version)} since revision ${number(kv.create_revision)}`,
        kv.lease && `lease ${kv.lease}`,
      ]
        .filter(Boolean)
        .join(' · '),
    ),
    value,
    problem,
    element(
      'div',
      { class: 'bar' },
      allowed &&
        !isObject &&
        button('Edit', () =>
          value.replaceChildren(
            editor(kv.bytes, put, () => value.replaceChildren(valueView(kv.bytes))),
          ),
        ),
      allowed &&
        button('Delete', () =>
          ask(['Delete ', element('code', {}, keyText(key)), '?'], 'Delete', () =>
            write({ delete: toJSON(key, 'key') }, async () => {
              actions.close()
              await actions.changed()
            }),
          ),
        ),
      button('History', () =>
        listVersions(versions, key, kv, (old) =>
          value.replaceChildren(
            element(
              'p',
              {},
              `As of revision ${number(old.mod_revision)} `,
              allowed && !isObject && button('Write this value again', () => put(old.bytes)),
            ),
            valueView(old.bytes),
          ),
        ),
      ),
      button('Save as a file', () => save(key, kv.bytes)),
    ),
    (isObject &&
      allowed &&
      element(
        'p',
        { class: 'note' },
        'Kubernetes’ API servers own this object: change it with kubectl.',
      )) ||
      '',
    versions,
  )
}

// newKey asks for a key and a value.
export function newKey(pane, prefix, actions) {
  const name = element('input', {
    class: 'key',
    id: 'new',
    value: prefix,
    required: true,
    spellcheck: 'false',
    autocapitalize: 'none',
  })
  const problem = element('p', { class: 'bad', role: 'alert' })
  const form = editor(
    new Uint8Array(),
    async (bytes) => {
      const key = readKey(name.value)
      try {
        const { succeeded } = await txn({
          compare: [{ ...toJSON(key, 'key'), target: 'version', op: '=', value: 0 }],
          then: [{ put: { ...toJSON(key, 'key'), ...toJSON(bytes, 'value') } }],
        })
        problem.textContent = succeeded ? '' : 'There is such a key already.'
        if (succeeded) await Promise.all([actions.changed(), actions.show(key)])
      } catch (e) {
        problem.textContent = e.message
      }
    },
    actions.close,
  )
  form.prepend(element('h2', {}, 'New key'), element('label', { for: 'new' }, 'Key'), name)
  form.append(problem)
  pane.replaceChildren(form)
  pane.parentElement.classList.add('open')
  setTimeout(() => name.focus())
}

// ask asks before something is done that can't be undone.
function ask(question, label, then) {
  const dialog = element(
    'dialog',
    { 'aria-label': label, onclose: () => dialog.remove() },
    element('p', {}, question),
    element(
      'div',
      { class: 'bar' },
      button(
        label,
        () => {
          dialog.close()
          then()
        },
        { class: 'danger' },
      ),
      button('Cancel', () => dialog.close()),
    ),
  )
  document.body.append(dialog)
  dialog.showModal()
}

// listVersions lists earlier versions, ten at a time, back to where the key was created.
async function listVersions(place, key, newest, show) {
  const list = element('ol', { class: 'keys' })
  const end = element('p', { class: 'note', role: 'status' })
  const more = button('Older versions', () => load())
  place.replaceChildren(element('h2', {}, 'History'), list, end, more)
  let last = newest
  const add = (kv) =>
    list.append(
      element(
        'li',
        {},
        button(`revision ${number(kv.mod_revision)}, ${size(kv.bytes.length)}`, () => show(kv)),
      ),
    )
  const load = async () => {
    more.hidden = true
    try {
      for (let i = 0; i < 10; i++) {
        if (last.version === 1) {
          end.textContent = 'The oldest is where the key was created.'
          return
        }
        last = await read(key, last.mod_revision - 1)
        add(last)
      }
      more.hidden = false
    } catch (e) {
      end.textContent = e.code === 'compacted' ? 'Older versions were compacted.' : e.message
    }
  }
  add(newest)
  await load()
}

function save(key, bytes) {
  const address = URL.createObjectURL(new Blob([bytes]))
  const name = keyText(key).split('/').at(-1) || 'value'
  element('a', { href: address, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(address), 60000)
}
