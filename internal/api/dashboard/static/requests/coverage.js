// Says what a report on requests leaves out.

import { nameText } from '../lib/bytes.js'
import { notice } from '../lib/dom.js'

/** @typedef {{ nodes: { name: string, error?: string }[], only_user?: string }} Coverage */

/** @param {Coverage} report */
export const coverage = ({ nodes, only_user: user }) => [
  user &&
    notice('plain', `These are only the requests of ${nameText(user)}. The role root sees all.`),
  nodes.map((n) => n.error && notice('warn', `The requests at ${n.name} are missing: ${n.error}`)),
]
