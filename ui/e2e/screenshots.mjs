// Takes the screenshots in `docs/` from a demo that has run for a while.

import { fileURLToPath } from 'node:url';
import { launch } from './browser.mjs';
import { joinDemo } from './demo.mjs';

/** Long enough for charts to have something to show. */
const RUN_MS = 150_000;
const FAILING_MS = 45_000;

const demo = await joinDemo();
const browser = await launch();
try {
  const context = await browser.newContext({
    viewport: { width: 1440, height: 900 },
    colorScheme: 'light',
  });
  const page = await context.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(demo.link);
  await page.locator('.overview-say').waitFor();
  await page.waitForTimeout(RUN_MS);
  const docs = (/** @type {string} */ name) =>
    fileURLToPath(new URL(`../../docs/${name}.png`, import.meta.url));
  await page.screenshot({ path: docs('page-overview') });
  await page.goto(`${demo.address}/topology`);
  await page.locator('.map-node').first().waitFor();
  await page.waitForTimeout(2_000);
  await page.screenshot({ path: docs('page-topology') });
  // A canary fails: only the new version of `reviews` calls `ratings`.
  await demo.command('kill', 'vms.ratings-1');
  await page.evaluate(async () => {
    const { csrf } = await (await fetch('/api/v1/session')).json();
    await fetch('/api/v1/namespaces/books/services/reviews:shift?reason=try+the+new+version', {
      method: 'POST',
      headers: { 'X-Rialto-CSRF': csrf, 'Content-Type': 'application/json' },
      body: JSON.stringify({ weights: { 'reviews-v1': 70, 'reviews-v3': 30 } }),
    });
  });
  await page.goto(`${demo.address}/services/books/reviews`);
  await page.waitForTimeout(FAILING_MS);
  await page.screenshot({ path: docs('page-service') });
} finally {
  await browser.close();
}
