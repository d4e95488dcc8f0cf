// Headless Chromium. Any script error, dialog, policy violation or request to another site fails the test.
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { delimiter, join } from 'node:path';
import { chromium } from 'playwright-core';
import { LIMIT_MILLIS, eventually } from './wait.js';

/** @typedef {import('playwright-core').Page} Page */

export function launch() {
  const candidates = (process.env.PATH ?? '').split(delimiter).map((dir) => join(dir, 'chromium'));
  const executablePath = process.env.E2E_CHROMIUM ?? candidates.find((path) => existsSync(path));
  assert(executablePath, 'install Chromium, or set E2E_CHROMIUM to the path of a compatible browser');
  const args = [
    '--disable-gpu',
    '--disable-quic',
    '--disable-background-networking',
    '--disable-component-update',
    '--disable-sync',
    '--no-proxy-server',
    '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 127.0.0.2',
  ];
  return chromium.launch({ executablePath, args, timeout: 2 * LIMIT_MILLIS });
}

/**
 * Runs `body` with a page that is not logged in.
 * @param {import('playwright-core').Browser} browser
 * @param {string} baseURL
 * @param {(page: Page) => Promise<void>} body
 * @param {string[]} others Further sites that it may load.
 */
export async function visit(browser, baseURL, body, others = []) {
  // Not UTC, so that a time in the wrong zone shows.
  const context = await browser.newContext({ baseURL, locale: 'en-US', timezoneId: 'Asia/Shanghai' });
  // Without this cookie the first page reloads itself, at a moment that a test cannot foresee.
  await context.addCookies([{ name: 'rmq_zone', value: '480', url: baseURL }]);
  context.setDefaultTimeout(LIMIT_MILLIS);
  const page = await context.newPage();
  /** @type {string[]} */
  const problems = [];
  page.on('pageerror', (error) => problems.push(String(error)));
  page.on('dialog', (dialog) => {
    problems.push(`dialog: ${dialog.message()}`);
    return dialog.dismiss();
  });
  page.on('console', (message) => {
    if (message.text().includes('Content Security Policy')) problems.push(message.text());
  });
  page.on('request', (request) => {
    const url = request.url();
    if (url.startsWith('http') && ![baseURL, ...others].some((it) => url.startsWith(it))) problems.push(`request to ${url}`);
  });
  try {
    await body(page);
    assert.deepEqual(problems, []);
  } catch (error) {
    console.error(page.url(), (await page.innerText('body').catch(String)).slice(0, 2000));
    throw error;
  } finally {
    await context.close();
  }
}

/**
 * The text of every matching element, with runs of white space reduced to one space.
 * @param {Page} page
 * @param {string} selector
 */
export async function texts(page, selector) {
  const all = await page.locator(selector).allTextContents();
  return all.map((text) => text.replace(/\s+/g, ' ').trim());
}

/**
 * Waits until a matching element contains the text.
 * @param {Page} page
 * @param {string} selector
 * @param {string | RegExp} hasText
 */
export function shows(page, selector, hasText) {
  return page.locator(selector, { hasText }).first().waitFor();
}

/**
 * Loads a page again and again until it has a matching element.
 * @param {Page} page
 * @param {string} path
 * @param {string} selector
 */
export function openWith(page, path, selector) {
  return eventually(async () => {
    await page.goto(path);
    assert(await page.locator(selector).count(), `${path} has no ${selector}`);
  });
}

/**
 * Clicks a link or submit button and waits for the next page, including its script.
 * @param {Page} page
 * @param {string} selector
 */
export async function follow(page, selector) {
  await Promise.all([page.waitForEvent('load'), page.click(selector)]);
}

/**
 * Clicks a link and returns the file that it downloads.
 * @param {Page} page
 * @param {string} selector
 */
export async function download(page, selector) {
  const [file] = await Promise.all([page.waitForEvent('download'), page.click(selector)]);
  return readFile(await file.path());
}
