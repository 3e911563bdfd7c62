// A cluster of three processes on loopback, and a browser, for the tests.
//
// MIRUVOR names a program to take instead of one that is built here, CHROMIUM a browser
// instead of the one on the path.

import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { accessSync, constants } from 'node:fs'
import { chromium } from 'playwright-core'

const root = join(import.meta.dirname, '..', '..')

function build(dir) {
  if (process.env.MIRUVOR) return process.env.MIRUVOR
  const program = join(dir, 'miruvor')
  execFileSync('go', ['build', '-o', program, '.'], { cwd: root, stdio: 'inherit' })
  return program
}

async function freePorts(count) {
  const servers = await Promise.all(
    Array.from(
      { length: count },
      () =>
        new Promise((done) => {
          const server = createServer()
          server.listen(0, '127.0.0.1', () => done(server))
        }),
    ),
  )
  const ports = servers.map((s) => s.address().port)
  await Promise.all(servers.map((s) => new Promise((done) => s.close(done))))
  return ports
}

// startCluster starts three nodes and waits until they serve.
export async function startCluster() {
  const dir = mkdtempSync(join(tmpdir(), 'miruvor-dashboard-'))
  const program = build(dir)
  const ports = await freePorts(6)
  const members = [0, 1, 2].map((i) => `n${i + 1}=127.0.0.1:${ports[i + 3]}`).join(',')
  const nodes = [0, 1, 2].map((i) =>
    spawn(
      program,
      [
        'start',
        '--name',
        `n${i + 1}`,
        '--data',
        join(dir, `n${i + 1}`),
        '--client',
        `127.0.0.1:${ports[i]}`,
        '--peer',
        `127.0.0.1:${ports[i + 3]}`,
        '--initial-cluster',
        members,
        '--log-level',
        'error',
      ],
      { stdio: ['ignore', 'ignore', 'inherit'] },
    ),
  )
  const urls = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}/`)
  const stop = async (node) => {
    if (node.exitCode !== null || node.signalCode !== null) return
    const ended = new Promise((done) => node.once('exit', done))
    node.kill()
    await ended
  }
  for (const port of ports.slice(0, 3)) {
    const begin = Date.now()
    for (;;) {
      const ready = await fetch(`http://127.0.0.1:${port}/readyz`).catch(() => undefined)
      if (ready?.ok) break
      if (Date.now() - begin > 60000) throw new Error('the cluster does not get ready')
      await new Promise((done) => setTimeout(done, 100))
    }
  }
  return {
    url: urls[0],
    urls,
    stopNode: (i) => stop(nodes[i]),
    async close() {
      await Promise.all(nodes.map(stop))
      rmSync(dir, { recursive: true })
    },
  }
}

function findBrowser() {
  if (process.env.CHROMIUM) return process.env.CHROMIUM
  for (const dir of process.env.PATH.split(delimiter)) {
    for (const name of ['chromium', 'chromium-browser', 'google-chrome']) {
      try {
        accessSync(join(dir, name), constants.X_OK)
        return join(dir, name)
      } catch {
        // The next one.
      }
    }
  }
  throw new Error('there is no chromium on the path; name one in CHROMIUM')
}

export const startBrowser = (args = []) =>
  chromium.launch({
    executablePath: findBrowser(),
    args: [
      '--disable-gpu',
      '--disable-quic',
      '--no-first-run',
      '--disable-background-networking',
      '--disable-component-update',
      '--disable-sync',
      ...args,
    ],
  })
