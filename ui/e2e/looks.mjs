// Every page of a real federation (`rialto demo`), in both themes at three sizes.

import { launch } from './browser.mjs';
import { SIZES, TIMEOUT_MS, consoleErrors, expect, inEveryLook, run } from './checks.mjs';
import { joinDemo } from './demo.mjs';

const PAGES = {
  overview: '/',
  services: '/services',
  service: '/services/books/reviews',
  clusters: '/clusters',
  cluster: '/clusters/west',
  topology: '/topology',
  table: '/topology?show=table',
  changes: '/changes',
  access: '/access',
  teams: '/teams',
  tokens: '/tokens',
  nodes: '/control-plane',
  explain: '/services/books/details?tab=routing',
};

const demo = await joinDemo();
const browser = await launch();
const page = await browser.newPage({ reducedMotion: 'reduce' });
page.setDefaultTimeout(TIMEOUT_MS);
const errors = consoleErrors(page);

/** @type {[string, () => Promise<void>][]} */
const checks = Object.entries(PAGES).map(([name, path]) => [
  name,
  async () => {
    await page.goto(demo.address + path);
    await page.locator('h1').waitFor();
    await page.locator('[aria-label^="Loading"]').waitFor({ state: 'detached' });
    if (name === 'topology') await page.locator('.map-node').first().waitFor();
    if (name === 'explain') {
      await page.getByRole('button', { name: 'Explain' }).click();
      await page.locator('.explain-steps li').first().waitFor();
    }
    await inEveryLook(page, `demo-${name}`, SIZES);
    expect(errors.length === 0, `the console says: ${errors.join('; ')}`);
  },
]);

try {
  await page.goto(demo.link);
  await page.locator('.overview-say').waitFor();
  await run('looks', checks, async () => page);
} finally {
  await browser.close();
}
