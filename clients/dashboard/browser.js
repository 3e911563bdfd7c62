// Starts Chromium. CHROMIUM names a browser to use instead of the one on the path.

import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { chromium } from 'playwright-core'

function findBrowser() {
  const names = ['chromium', 'chromium-browser', 'google-chrome']
  const found = process.env.PATH?.split(delimiter)
    .flatMap((dir) => names.map((name) => join(dir, name)))
    .find(existsSync)
  if (!found) throw new Error('there is no chromium on the path; name one in CHROMIUM')
  return found
}

/** @param {string[]} args */
export const startBrowser = (args = []) =>
  chromium.launch({
    executablePath: process.env.CHROMIUM ?? findBrowser(),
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

/**
 * @param {import('playwright-core').Page} page
 * @param {string} user
 * @param {string} password
 */
export async function signIn(page, user, password) {
  await page.getByLabel('User', { exact: true }).fill(user)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
}
