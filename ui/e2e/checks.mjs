// Helpers for the browser tests: the runner, screenshots, accessibility and layout assertions.

import { mkdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const SHOTS = fileURLToPath(new URL('../dist-shots/', import.meta.url));
const SEVERE = new Set(['serious', 'critical']);
const COLOUR_RULES = ['color-contrast', 'link-in-text-block'];

export const TIMEOUT_MS = 60_000;
/** A phone, a wall display and a laptop. @type {[number, number][]} */
export const SIZES = [
  [390, 844],
  [2560, 1300],
  [1440, 900],
];

/**
 * Runs the checks in order. The first failure takes a screenshot and ends the run.
 * @param {string} suite
 * @param {[string, () => Promise<void>][]} checks
 * @param {() => Promise<import('playwright-core').Page | undefined>} page
 */
export async function run(suite, checks, page) {
  let passed = 0;
  for (const [name, check] of checks) {
    const start = performance.now();
    try {
      await check();
    } catch (error) {
      console.log(`test ${suite}::${name} ... FAILED`);
      console.error(error);
      const shown = await page();
      if (shown) await saveScreenshot(shown, `${suite}-failed`).catch(() => undefined);
      console.log(`test result: FAILED. ${passed} passed; 1 failed; ${SHOTS}${suite}-failed.png`);
      process.exitCode = 1;
      return;
    }
    passed += 1;
    console.log(`test ${suite}::${name} ... ok (${Math.round(performance.now() - start)} ms)`);
  }
  console.log(`test result: ok. ${passed} passed; 0 failed`);
}

/** @param {boolean} holds @param {string} text */
export function expect(holds, text) {
  if (!holds) throw new Error(text);
}

/**
 * Waits until the page is drawn, and saves a screenshot of it if `SCREENSHOTS` is set.
 * @param {import('playwright-core').Page} page @param {string} name
 */
export async function shot(page, name) {
  // A new size or theme takes effect in one frame, and the components' reaction in the next.
  await page.evaluate(
    () => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))),
  );
  // Charts render after the first paint.
  await page.waitForFunction(() =>
    [...document.querySelectorAll('.chart [role=img]')].every((one) => one.childElementCount > 0),
  );
  if (process.env.SCREENSHOTS) await saveScreenshot(page, name);
}

/** @param {import('playwright-core').Page} page @param {string} name */
async function saveScreenshot(page, name) {
  mkdirSync(SHOTS, { recursive: true });
  await page.screenshot({ path: `${SHOTS}${name}.png` });
}

/**
 * Fails if axe finds a serious or critical violation.
 * @param {import('playwright-core').Page} page @param {string} where
 * @param {string[]} [runOnly] the rules to check; all by default
 */
export async function accessible(page, where, runOnly) {
  // `evaluate` is not subject to the Content Security Policy, which would block a script tag.
  if (!(await page.evaluate(() => 'axe' in window))) await page.evaluate(AXE);
  /** @type {{ id: string, impact: string | null, nodes: { html: string, failureSummary: string }[] }[]} */
  const found = await page.evaluate(async (runOnly) => {
    // @ts-expect-error The script above has put it there.
    const { violations } = await window.axe.run(document, { resultTypes: ['violations'], runOnly });
    return violations;
  }, runOnly);
  const severe = found.filter(({ impact }) => impact !== null && SEVERE.has(impact));
  const lines = severe.flatMap(({ id, nodes }) =>
    nodes
      .slice(0, 4)
      .map((node) => `${id}: ${node.html.slice(0, 200)}\n    ${node.failureSummary}`),
  );
  expect(severe.length === 0, `axe on ${where}:\n  ${lines.join('\n  ')}`);
}

/**
 * Checks the open page at each size in both themes, without loading it again. A theme changes only
 * colours, so the dark one gets only axe's rules about colour. Ends in the light theme.
 * @param {import('playwright-core').Page} page @param {string} name
 * @param {[number, number][]} sizes @param {(width: number) => Promise<void>} [check]
 */
export async function inEveryLook(page, name, sizes, check) {
  for (const [width, height] of sizes) {
    await page.setViewportSize({ width, height });
    for (const colorScheme of /** @type {const} */ (['dark', 'light'])) {
      await page.emulateMedia({ colorScheme });
      await shot(page, `${name}-${colorScheme}-${width}`);
      const rules = colorScheme === 'dark' ? COLOUR_RULES : undefined;
      if (width < 2000) await accessible(page, `${name} in ${colorScheme} at ${width}`, rules);
    }
    await fitsScreen(page, `${name} at ${width}`);
    await check?.(width);
  }
}

/** Fails if the page needs horizontal scrolling. @param {import('playwright-core').Page} page @param {string} where */
export async function fitsScreen(page, where) {
  const over = await page.evaluate(() => document.documentElement.scrollWidth - window.innerWidth);
  expect(over <= 0, `${where} is ${over} pixels wider than the screen`);
}

/**
 * The top offset of the first matching element, once rendered. Finds and measures it in one step,
 * because the page may re-render in between.
 * @param {import('playwright-core').Page} page @param {string} selector @returns {Promise<number>}
 */
export async function topOf(page, selector) {
  const found = await page.waitForFunction((wanted) => {
    const { top, height } = document.querySelector(wanted)?.getBoundingClientRect() ?? {};
    return height ? { top } : undefined;
  }, selector);
  const { top } = /** @type {{ top: number }} */ (await found.jsonValue());
  return top;
}

/** Collects console errors, including CSP violations. @param {import('playwright-core').Page} page */
export function consoleErrors(page) {
  /** @type {string[]} */
  const found = [];
  page.on('console', (message) => {
    if (message.type() === 'error') found.push(message.text());
  });
  page.on('pageerror', (error) => found.push(String(error)));
  return found;
}

/**
 * Presses Tab until a matching element has focus, as a keyboard user would.
 * @param {import('playwright-core').Page} page @param {string} selector @param {number} [most]
 */
export async function tabTo(page, selector, most = 120) {
  await page.locator(selector).first().waitFor({ state: 'attached' });
  for (let press = 0; press < most; press += 1) {
    const isThere = await page.evaluate(
      (wanted) => document.activeElement?.matches(wanted) ?? false,
      selector,
    );
    if (isThere) return;
    await page.keyboard.press('Tab');
  }
  throw new Error(`Tab does not reach ${selector} within ${most} presses`);
}
