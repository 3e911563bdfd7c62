// A cluster of three processes on loopback. MIRUVOR names a program to use instead of building one.

import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'

/** @param {string} dir */
function build(dir) {
  const program = join(dir, 'miruvor')
  const root = join(import.meta.dirname, '..', '..')
  execFileSync('go', ['build', '-o', program, '.'], { cwd: root, stdio: 'inherit' })
  return program
}

/**
 * Binds a server to a free port, and returns its address.
 * @param {import('node:net').Server} server
 */
export async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${/** @type {import('node:net').AddressInfo} */ (server.address()).port}`
}

/** @param {number} count */
async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer())
  const addresses = await Promise.all(servers.map(listen))
  await Promise.all(servers.map((s) => once(s.close(), 'close')))
  return addresses
}

/** @param {() => Promise<unknown>} condition */
export async function until(condition) {
  const deadline = Date.now() + 60000
  while (!(await condition())) {
    if (Date.now() > deadline) throw new Error(`still false after a minute: ${condition}`)
    await setTimeout(200)
  }
}

/** @param {import('node:child_process').ChildProcess} node */
async function kill(node) {
  if (node.kill('SIGKILL')) await once(node, 'exit')
}

/**
 * Starts three nodes, and waits until they serve.
 * @param {string[]} flags paths in them are relative to a temporary directory
 * @param {(program: string, dir: string) => void} [prepare] makes the files that the flags name
 */
export async function startCluster(flags = [], prepare) {
  const dir = mkdtempSync(join(tmpdir(), 'miruvor-dashboard-'))
  const program = process.env.MIRUVOR ?? build(dir)
  prepare?.(program, dir)
  const clients = await freeAddresses(6)
  const peers = clients.splice(3)
  const members = peers.map((peer, i) => `n${i + 1}=${peer}`).join(',')
  const common = ['start', `--initial-cluster=${members}`, '--log-level=error', ...flags]
  const nodes = peers.map((peer, i) => {
    const own = [`--name=n${i + 1}`, `--data=n${i + 1}`, `--client=${clients[i]}`, `--peer=${peer}`]
    return spawn(program, [...common, ...own], { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] })
  })
  process.on('exit', () => nodes.map(kill))
  const urls = clients.map((client) => `http://${client}/`)
  for (const url of urls)
    await until(async () => (await fetch(`${url}readyz`).catch(() => undefined))?.ok)
  return {
    url: urls[0],
    urls,
    program,
    dir,
    /** @param {number} i */
    stopNode: (i) => kill(nodes[i]),
    /** @type {(i: number, signal: 'SIGSTOP' | 'SIGCONT') => void} */
    signal: (i, signal) => void nodes[i].kill(signal),
    async close() {
      await Promise.all(nodes.map(kill))
      rmSync(dir, { recursive: true })
    },
  }
}
