// Measures the web UI's input latency and heap size against a real control plane that is fed a
// simulated, seeded federation (`bench/page`). Prints a table and asserts nothing.
//
//   node e2e/bench.mjs [--minutes 10] [--clusters 50] [--services 2000] [--events 500]

import { parseArgs } from 'node:util';
import { startFederation } from './control-plane.mjs';
import { launch } from './browser.mjs';

const ROUNDS = 40;
const text = /** @type {const} */ ({ type: 'string' });
const { minutes: lasting, ...size } = parseArgs({
  options: { minutes: text, clusters: text, services: text, events: text },
}).values;
const minutes = Number(lasting ?? 10);
const sizes = Object.entries(size).flatMap(([name, value]) => [`--${name}`, String(value)]);
const { link, address, stop } = await startFederation(minutes + 20, sizes);
const browser = await launch();
const context = await browser.newContext({ viewport: { width: 1440, height: 900 } });
const page = await context.newPage();
const session = await context.newCDPSession(page);

/** From an input's time stamp to the end of the frame that follows its handlers, as the browser sees it. */
await page.addInitScript(() => {
  /** @type {[string, number][]} */
  const delays = [];
  Object.assign(window, { delays });
  for (const name of ['keydown', 'click', 'change', 'wheel', 'pointermove', 'popstate']) {
    window.addEventListener(
      name,
      (event) => {
        const channel = new MessageChannel();
        channel.port1.onmessage = () => delays.push([name, performance.now() - event.timeStamp]);
        // A task after the next frame's callbacks runs once that frame is painted.
        requestAnimationFrame(() => channel.port2.postMessage(0));
      },
      { capture: true, passive: true },
    );
  }
});

/**
 * @param {() => Promise<void>} act
 * @param {Record<string, (event: string) => boolean>} rows of the table, and whose inputs they are
 */
async function measure(act, rows) {
  await page.evaluate(() => {
    /** @type {any} */ (window).delays.length = 0;
  });
  await act();
  await page.waitForTimeout(300);
  /** @type {[string, number][]} */
  const all = await page.evaluate(() => /** @type {any} */ (window).delays.slice());
  for (const [row, isOf] of Object.entries(rows)) {
    const delays = all.filter(([event]) => isOf(event)).map(([, delay]) => delay);
    delays.sort((a, b) => a - b);
    const at = (/** @type {number} */ share) =>
      delays[Math.min(delays.length - 1, Math.floor(delays.length * share))] ?? Number.NaN;
    const figures = [at(0.5), at(0.95), at(1)].map((delay) => `${delay.toFixed(0)} ms`);
    console.log(`| ${[row, delays.length, ...figures].join(' | ')} |`);
  }
}

/** Measures each kind of input on one level of the map. @param {string} name @param {string} query */
async function measureMap(name, query, key = 'Enter') {
  await page.goto(`${address}/topology${query}`);
  const nodes = page.locator('.map-node');
  await nodes.first().waitFor();
  await page.waitForTimeout(1_500);
  const row = `map of ${name}, ${await nodes.count()} nodes`;
  await measure(
    async () => {
      for (let step = 0; step < ROUNDS * 2; step += 1) {
        await page.mouse.move(650 + 350 * Math.sin(step / 3), 550 + 250 * Math.cos(step / 5));
        if (step % 4 === 0) await page.mouse.wheel(0, step % 8 === 0 ? 200 : -200);
        await page.waitForTimeout(30);
      }
    },
    { [`${row}: point and scroll`]: () => true },
  );
  await page.mouse.move(0, 0);
  await nodes.first().focus();
  await measure(
    async () => {
      const keys = ['ArrowDown', 'ArrowRight', 'ArrowUp', 'ArrowLeft'];
      for (let step = 0; step < ROUNDS; step += 1)
        await page.keyboard.press(keys[Math.floor(step / 2) % 4] ?? '', { delay: 60 });
    },
    { [`${row}: an arrow key`]: () => true },
  );
  await measure(
    async () => {
      for (let round = 0; round < ROUNDS / 4; round += 1) {
        await page.locator('.map-node[data-neighbour=false]').first().press(key);
        await page.waitForTimeout(500);
        await page.goBack();
        await nodes.first().waitFor();
        await page.waitForTimeout(500);
      }
    },
    { [`${row}: ${key} and back`]: () => true },
  );
}

async function heap() {
  await session.send('HeapProfiler.collectGarbage');
  const { usedSize } = await session.send('Runtime.getHeapUsage');
  return usedSize / 1e6;
}

await page.goto(link);
await page.locator('.overview-say').waitFor();
/** @type {{ clusters: number, services: number }} */
const { clusters, services } = await page.evaluate(async () => {
  const view = async (/** @type {string} */ path) => (await fetch(`api/v1/views/${path}`)).json();
  const [{ items }, { total }] = [await view('clusters'), await view('services?limit=1')];
  return { clusters: items.length, services: total };
});
console.log(`${clusters} clusters, ${services} services\n`);
console.log('| input | inputs | median | p95 | most |\n|---|---|---|---|---|');

await page.goto(`${address}/services`);
await page.locator('tbody tr').first().waitFor();
const search = page.getByRole('searchbox');
await measure(
  async () => {
    for (let round = 0; round < ROUNDS / 4; round += 1) {
      await search.focus();
      await page.keyboard.type(`team service-0${round % 10}`, { delay: 60 });
      await search.fill('');
    }
  },
  { 'search: a letter typed': () => true },
);
await measure(
  async () => {
    for (let round = 0; round < ROUNDS; round += 1) {
      const select = page.getByLabel(round % 2 ? 'Cluster' : 'Health', { exact: true });
      await select.focus();
      await page.keyboard.press('ArrowDown');
      await page.waitForTimeout(150);
    }
  },
  { 'filter: another cluster, another health': () => true },
);
await page.goto(`${address}/services`);
await page.locator('tbody tr').first().waitFor();
await measure(
  async () => {
    for (let round = 0; round < ROUNDS / 2; round += 1) {
      await page
        .locator('tbody tr a')
        .nth(round % 20)
        .click();
      await page.getByRole('heading', { name: 'Traffic', exact: true }).waitFor();
      await page.waitForTimeout(120);
      await page.goBack();
      await page.locator('tbody tr').first().waitFor();
    }
  },
  {
    'open a service': (event) => event !== 'popstate',
    'go back to all services': (event) => event === 'popstate',
  },
);
await page.locator('tbody tr a').first().click();
await page.getByRole('tab').first().focus();
await measure(
  async () => {
    for (let round = 0; round < ROUNDS; round += 1) {
      await page.keyboard.press('ArrowRight');
      await page.waitForTimeout(150);
    }
  },
  { 'another tab of a service': (event) => event === 'keydown' },
);
await measureMap('all clusters', '');
await measureMap('one cluster', '?cluster=cluster-01');
await measureMap('one namespace', '?namespace=team-001');
await measureMap('one service', '?service=team-001/service-0001', 'Escape');
await measureMap('all services', '?detail=services');
await page.goto(`${address}/changes?by=all`);
await page.locator('.change-row').first().waitFor();
await measure(
  async () => {
    for (let round = 0; round < ROUNDS / 4; round += 1) {
      await search.focus();
      await page.keyboard.type(`cluster-0${round % 10}`, { delay: 60 });
      await page.waitForTimeout(300);
      await search.fill('');
    }
  },
  { 'search the changes: a letter typed': () => true },
);

await page.goto(`${address}/services`);
await page.locator('tbody tr').first().waitFor();
const first = await heap();
const end = Date.now() + minutes * 60_000;
for (let round = 0; Date.now() < end; round += 1) {
  await page
    .locator('.nav a')
    .nth(round % 5)
    .click();
  await page.waitForTimeout(Math.min(6_000, Math.max(0, end - Date.now())));
}
console.log(
  `\nheap after a collection: ${first.toFixed(0)} MB at first, ${(await heap()).toFixed(0)} MB after ${minutes} min of going through all pages`,
);
await browser.close();
await stop();
