// Users and roles: who may read and write which keys.

import * as api from '../lib/api.js'
import { keyText, nameText, rangeText } from '../lib/bytes.js'
import { badge, element, notice } from '../lib/dom.js'
import { reportPage } from '../lib/report.js'
import { permission, permissions, self } from '../lib/rights.js'
import { table } from '../lib/table.js'

/** @import { Permission, Role, User } from '../lib/rights.js' */

export const usersPage = reportPage({
  title: 'Users',
  about: 'Who may read and write which keys. Change it with miruvor user and miruvor role.',
  load: () =>
    everybody().catch(async (e) => {
      const user = api.problemOf(e).status === 403 && (await self())?.name
      if (!user) throw e
      const own = await permissions()
      return table(
        'Your permissions',
        [user],
        [
          ['User', nameText],
          ['May', () => own.map(describe), 'wide'],
        ],
      )
    }),
})

async function everybody() {
  /** @type {{ enabled: boolean }} */
  const { enabled } = await api.json('v1/auth')
  /** @type {{ users: User[] }} */
  const { users } = await api.json('v1/users')
  /** @type {{ roles: Role[] }} */
  const { roles } = await api.json('v1/roles')
  return [
    !enabled && notice('warn', 'Authentication is off: whoever reaches a node may do everything.'),
    users.length > 0 &&
      table('Users', users, [
        ['User', (u) => [nameText(u.name), u.tenant && element('small', {}, ` in ${u.tenant}`)]],
        ['Roles', (u) => u.roles?.map((role) => [badge('plain', nameText(role)), ' ']), 'wide'],
      ]),
    roles.length > 0 &&
      table('Roles', roles, [
        ['Role', (r) => nameText(r.name)],
        [
          'May',
          (r) =>
            r.name === 'root' ? 'do everything' : r.permissions?.map(permission).map(describe),
          'wide',
        ],
      ]),
  ]
}

/** @param {Permission} p */
const describe = (p) =>
  element(
    'div',
    {},
    p.read && p.write ? 'read and write ' : p.read ? 'read ' : 'write ',
    element('span', { class: 'key' }, p.isKey ? keyText(p.start) : rangeText(p.start, p.end)),
  )
