// Browser tests of the built web UI against a mock API: screen sizes, themes, keyboard use,
// accessibility (axe) and a lost connection. `federation.mjs` has the tests that need a federation.

import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { accessChecks } from './access.mjs';
import { launch } from './browser.mjs';
import {
  SIZES,
  TIMEOUT_MS,
  accessible,
  consoleErrors,
  expect,
  inEveryLook,
  run,
  shot,
  tabTo,
  topOf,
} from './checks.mjs';

const PAGES = {
  overview: '/',
  services: '/services',
  service: '/services/books/reviews',
  clusters: '/clusters',
  cluster: '/clusters/east',
  topology: '/topology',
  neighbours: '/topology?service=books%2Freviews',
  table: '/topology?show=table',
  changes: '/changes?open=1.58',
  shift: '/services/books/reviews?act=shift',
  join: '/clusters?act=join',
  resources: '/resources',
  access: '/access',
  teams: '/teams',
  tokens: '/tokens',
  nodes: '/control-plane',
  nothing: '/no/such/page',
};
/** The maximum cumulative layout shift. Browsers rate up to 0.1 as good. */
const JUMP_MAX = 0.05;

/** @returns {Promise<{ address: string, stop: () => Promise<unknown>, port: string }>} */
async function serve(port = '0') {
  const path = fileURLToPath(new URL('../test/fixtures/serve.mjs', import.meta.url));
  const child = spawn(process.execPath, [path], {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, RIALTO_FIXTURES_PORT: port },
  });
  const line = await new Promise((resolve, reject) => {
    child.stdout.once('data', (data) => resolve(String(data)));
    child.once('exit', () => reject(new Error('the server of fixtures ended')));
  });
  const address = /http:\/\/[\d.:]+/.exec(line)?.[0] ?? '';
  const gone = new Promise((resolve) => child.once('exit', resolve));
  const stop = () => {
    child.kill('SIGKILL');
    return gone;
  };
  return { address, stop, port: new URL(address).port };
}

let server = await serve();
const browser = await launch();
/** @type {import('playwright-core').Page | undefined} */
let page;

/** @param {number} [width] @param {number} [height] */
async function open(width = 1440, height = 900) {
  await page?.context().close();
  const context = await browser.newContext({
    viewport: { width, height },
    reducedMotion: 'reduce',
  });
  page = await context.newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  return page;
}

/**
 * Finds numbers without a unit, and panels that show rates without a time range. Runs in the
 * browser.
 */
function unexplained() {
  /** Identifiers that happen to be numbers, such as statuses in a legend, and form controls. */
  const names = 'code, kbd, .mono, .chart-legend, option, select, input, [aria-hidden="true"]';
  const isShown = (/** @type {Element} */ element) => element.getClientRects().length > 0;
  const bare = [...document.querySelectorAll('main *, [role=dialog] *')].filter((element) => {
    const text = [...element.childNodes]
      .filter(({ nodeType }) => nodeType === Node.TEXT_NODE)
      .map(({ textContent }) => textContent)
      .join('')
      .trim();
    if (!/^[<>~+-]?\d[\d.,:\u2009 /]*[kMGT]?$/.test(text) || !isShown(element)) return false;
    if (element.closest(names)) return false;
    // The number of a list item.
    if (text.endsWith('.') && element.closest('ol')) return false;
    // A number that its column header explains.
    const cell = element.closest('td');
    const column = cell && cell.closest('table')?.rows[0]?.cells[cell.cellIndex]?.textContent;
    return column !== 'Port';
  });
  const rates = /\d ?(\/s|ms|B\/s)|\d %/;
  const times = /last \d+ (s|min)|\d+ (s|min|h|d) ago|measured|share of new calls|in effect now/i;
  const parts = [...document.querySelectorAll('main .panel, main .cards, main .overview-say')];
  const timeless = parts.filter((part) => {
    const text = /** @type {HTMLElement} */ (part).innerText;
    const head = /** @type {HTMLElement | null} */ (document.querySelector('main .page-head'));
    return rates.test(text) && !times.test(text) && !times.test(head?.innerText ?? '');
  });
  return [
    ...bare.map((one) => `the bare number ${one.textContent} in <${one.tagName} ${one.className}>`),
    ...timeless.map((part) => `no time in ${part.querySelector('h2')?.textContent}`),
  ];
}

/** @param {import('playwright-core').Page} on */
async function signIn(on) {
  await on.goto(`${server.address}/#code=any`);
  await on.getByRole('heading', { level: 1, name: /services failing/ }).waitFor();
}

/** @type {[string, () => Promise<void>][]} */
const checks = [
  [
    'sign_in_by_token_after_a_wrong_one',
    async () => {
      const on = await open();
      await on.goto(`${server.address}/clusters`);
      await on.getByLabel('Token', { exact: true }).fill('wrong');
      await on.keyboard.press('Enter');
      await on.getByRole('alert').getByText('The token is not known').waitFor();
      await accessible(on, 'sign-in');
      await on.getByLabel('Token', { exact: true }).fill('right');
      await on.keyboard.press('Enter');
      await on.getByRole('heading', { level: 1, name: 'Clusters' }).waitFor();
    },
  ],
  [
    'a_sign_in_link_leaves_no_code_in_the_address',
    async () => {
      const on = await open();
      await signIn(on);
      expect(!on.url().includes('code'), `the code is still in ${on.url()}`);
    },
  ],
  [
    'every_page_at_three_sizes_in_both_themes_with_units_and_time_ranges',
    async () => {
      const on = await open();
      const output = consoleErrors(on);
      await signIn(on);
      for (const [name, path] of Object.entries(PAGES)) {
        await on.goto(server.address + path);
        await on.locator('[role=status][aria-label^="Connection: Live"]').waitFor();
        await on.locator('[aria-label^="Loading"]').waitFor({ state: 'detached' });
        if (name !== 'nothing' && name !== 'resources')
          await on.locator('time.as-of').first().waitFor();
        if (name === 'topology') await on.locator('.map-node').first().waitFor();
        if (name === 'shift') await on.locator('.weights output').first().waitFor();
        if (name === 'join') await on.getByRole('button', { name: 'Create token' }).waitFor();
        await inEveryLook(on, name, SIZES, async (width) => {
          // Its numbers count the objects of the kind beside them.
          if (name === 'resources') return;
          const found = await on.evaluate(unexplained);
          expect(found.length === 0, `${name} at ${width}: ${found.join('; ')}`);
        });
      }
      expect(output.length === 0, `the console says: ${output.join('; ')}`);
    },
  ],
  ...accessChecks(async (code, path, width) => {
    const on = await open(width);
    await on.goto(`${server.address}${path}#code=${code}`);
    return on;
  }),
  [
    'jump_to_a_service_by_keyboard',
    async () => {
      const on = await open();
      await signIn(on);
      await on.keyboard.press('/');
      await on.getByRole('combobox').waitFor();
      await on.keyboard.type('review v3');
      await on.getByRole('option', { name: /books\/reviews-v3/ }).waitFor();
      await on.waitForFunction(() => document.querySelectorAll('[role=option]').length === 1);
      await on.keyboard.press('Enter');
      await on.waitForURL('**/services/books/reviews-v3');
    },
  ],
  [
    'a_service_shows_cause_and_change_on_its_first_screen_and_the_rest_in_tabs',
    async () => {
      const on = await open();
      await on.goto(`${server.address}${PAGES.service}#code=any`);
      await on.getByRole('list', { name: 'Probable causes' }).getByText('timeout 500ms').waitFor();
      for (const first of ['.service-findings:last-child', '.chart-mark', '.change']) {
        const y = await topOf(on, first);
        expect(y < 750, `${first} is ${y} pixels down`);
      }
      await on.getByRole('img', { name: /504 RIA2004: now .* Changed at .*: shift/ }).waitFor();
      await tabTo(on, '[role=tab]');
      await on.keyboard.press('End');
      const panels = {
        changes: 'Changes',
        api: 'API',
        policies: 'WebAssembly filters',
        routing: 'Subsets',
        calls: 'Live calls',
        callers: 'Responses',
        endpoints: 'Instances',
      };
      for (const [tab, name] of Object.entries(panels)) {
        await on.waitForURL(`**?tab=${tab}`);
        await on.getByRole('tabpanel').getByRole('region', { name, exact: true }).waitFor();
        const sizes = SIZES.filter(([width]) => width < 2000);
        await inEveryLook(on, `service-${tab}`, sizes, async (width) => {
          const found = await on.evaluate(unexplained);
          expect(found.length === 0, `${tab} at ${width}: ${found.join('; ')}`);
        });
        await on.keyboard.press('ArrowLeft');
      }
      await on.goto(`${server.address}${PAGES.service}?tab=nonsense`);
      await on
        .getByRole('region', { name: 'Status' })
        .getByRole('link', { name: 'Routing' })
        .click();
      await on.getByRole('tabpanel', { name: 'Routing' }).getByText('timeout 500ms').waitFor();
      await on.goBack();
      await on.locator('.chart-mark').first().click();
      await on.waitForURL('**/changes?open=1.58');
    },
  ],
  [
    'the_api_panel_is_searched_and_opened_without_a_mouse',
    async () => {
      const on = await open();
      await on.goto(`${server.address}${PAGES.service}?tab=api#code=any`);
      const panel = on.getByRole('region', { name: 'API' });
      await tabTo(on, '[aria-label="Search operations"]');
      await on.keyboard.type('{id}');
      await panel.getByText('Lists the reviews').waitFor({ state: 'detached' });
      await panel.getByText('as <b>HTML</b> if asked').waitFor();
      await tabTo(on, '[aria-label="Operations"] summary');
      await on.keyboard.press('Enter');
      await panel.getByText('Denied: all others.').waitFor();
      await accessible(on, 'service-api');
    },
  ],
  [
    'the_map_is_one_tab_stop_and_arrows_walk_it',
    async () => {
      const on = await open();
      await signIn(on);
      await on.keyboard.press('g');
      await on.keyboard.press('t');
      await on.waitForURL('**/topology');
      await on.locator('.map-node').first().waitFor();
      expect(
        (await on.locator('.map [tabindex="0"]').count()) === 1,
        'the map has more than one tab stop',
      );
      await tabTo(on, '.map [data-item]');
      const focusIs = (/** @type {string} */ id) =>
        on.locator(`[data-item="${id}"]:focus`).waitFor();
      // What is failing has the focus first.
      await focusIs('vms/books/ratings');
      await on.keyboard.press('Enter');
      await on.waitForURL(/service=books%2Fratings/);
      await on.locator('[data-item="west/tools/mailer"]').waitFor({ state: 'detached' });
      await on.keyboard.press('ArrowLeft');
      await focusIs('east/books/reviews');
      await on.locator('.map-lines[data-kind=strong] path[data-remote=true]').waitFor();
      await on.keyboard.press('Escape');
      await on.waitForURL(/\?namespace=books$/);
      await on.locator('[data-item="west/books/storefront"]').waitFor();
      await on.keyboard.press('Escape');
      await on.waitForURL('**/topology');
      await on.keyboard.press('v');
      await on.getByRole('region', { name: 'Calls' }).waitFor();
      expect(on.url().includes('show=table'), 'the table is not in the address');
    },
  ],
  [
    'the_map_goes_down_from_clusters_and_the_focus_follows',
    async () => {
      const on = await open();
      await on.goto(`${server.address}/topology?detail=clusters#code=any`);
      await tabTo(on, '[data-item="vms"]');
      await accessible(on, 'the map of clusters');
      await on.keyboard.press('Enter');
      await on.waitForURL(/\?cluster=vms$/);
      await on.locator('[data-item="vms/books/ratings"]:focus').waitFor();
      await on.goto(`${server.address}/topology?cluster=vms&detail=namespaces`);
      await on.getByRole('link', { name: /^Namespace books in vms/ }).click();
      await on.waitForURL(/cluster=vms&namespace=books$/);
      await on.getByRole('link', { name: /^Service ratings in vms, Failing/ }).click();
      await on.getByRole('link', { name: 'Open the service' }).click();
      await on.waitForURL('**/services/books/ratings');
    },
  ],
  [
    'changes_are_searched_filtered_by_date_and_exported',
    async () => {
      const on = await open();
      await on.goto(`${server.address}/changes#code=any`);
      await on.getByRole('searchbox').fill('AccessPolicy');
      await on.getByText('shift books/reviews').waitFor({ state: 'detached' });
      expect((await on.title()).endsWith('Changes · Bookstore · Rialto'), await on.title());
      const saved = on.waitForEvent('download');
      await on.getByRole('button', { name: 'Export CSV' }).click();
      const text = readFileSync(await (await saved).path(), 'utf8');
      expect(text === '\ufeffrevision\n1.55\n', `the export is ${text}`);
      await on.getByLabel('To', { exact: true }).fill('2020-01-31');
      await on.waitForURL(/search=AccessPolicy&to=2020-01-31/);
      await on.reload();
      await on.getByRole('button', { name: 'Clear the filter' }).click();
      await on.getByText('shift books/reviews').waitFor();
      expect((await on.getByLabel('To', { exact: true }).inputValue()) === '', 'the date is kept');
    },
  ],
  [
    'filters_are_in_the_address_and_come_back_from_it',
    async () => {
      const on = await open();
      await signIn(on);
      await on.goto(`${server.address}/services?health=failing`);
      await on.getByText('1 of 8 services', { exact: true }).waitFor();
      await on.keyboard.press('f');
      await on.keyboard.type('nothing like it');
      await on.getByText('No matching services').waitFor();
      // The address follows once typing pauses.
      await on.waitForURL(/search=nothing/);
      await on.getByRole('button', { name: 'Clear the filter' }).click();
      await on.getByText('8 services', { exact: true }).waitFor();
    },
  ],
  [
    'on_a_phone_the_filters_open_by_a_button_and_leave_room_for_what_they_filter',
    async () => {
      const on = await open(390, 844);
      await signIn(on);
      for (const [path, what] of /** @type {const} */ ([
        ['/services?health=failing', '.cards-on-phone tbody tr'],
        ['/topology?level=failing', '.map'],
      ])) {
        await on.goto(server.address + path);
        const y = await topOf(on, what);
        expect(y < 844 / 2, `on ${path} the first thing is ${y} pixels down`);
        expect(!(await on.getByLabel('Workspace').isVisible()), 'the choices are open');
        await on.getByRole('button', { name: 'Filters: 1 set' }).click();
        await on.getByLabel('Workspace').waitFor();
      }
    },
  ],
  [
    'nothing_jumps_while_a_page_loads',
    async () => {
      for (const [width, height] of SIZES) {
        const on = await open(width, height);
        await on.addInitScript(() => {
          Object.assign(window, { shifted: 0, jumps: [] });
          new PerformanceObserver((list) => {
            for (const entry of /** @type {any[]} */ (list.getEntries())) {
              if (entry.hadRecentInput) continue;
              /** @type {any} */ (window).shifted += entry.value;
              const names = entry.sources.map((/** @type {any} */ { node }) => node?.className);
              /** @type {any} */ (window).jumps.push(`${entry.value.toFixed(3)} ${names}`);
            }
          }).observe({ type: 'layout-shift', buffered: true });
        });
        await signIn(on);
        // Delay responses until after the first paint, however fast the machine is.
        await on.route(/\/api\/v1\/(views|live)/, async (route) => {
          const drawn = () =>
            new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
          // The page may be navigating away.
          await on.evaluate(drawn).catch(() => undefined);
          await route.continue().catch(() => undefined);
        });
        for (const [name, path] of Object.entries(PAGES)) {
          await on.goto(server.address + path);
          await on.locator('[role=status][aria-label^="Connection: Live"]').waitFor();
          await on.locator('[aria-label^="Loading"]').waitFor({ state: 'detached' });
          // Lazy chunks have loaded and rendered once the browser is idle.
          await on.evaluate(() => new Promise((done) => requestIdleCallback(done)));
          /** @type {{ shifted: number, jumps: string[] }} */
          const { shifted, jumps } = await on.evaluate(() => {
            const { shifted, jumps } = /** @type {any} */ (window);
            return { shifted, jumps };
          });
          expect(
            shifted <= JUMP_MAX,
            `${name} at ${width} jumps by ${shifted}: ${jumps.join('; ')}`,
          );
        }
      }
    },
  ],
  [
    'the_time_is_in_the_address_and_comes_back_from_it',
    async () => {
      const on = await open();
      await signIn(on);
      const withRates = ['overview', 'services', 'service', 'clusters', 'cluster'];
      for (const name of /** @type {(keyof typeof PAGES)[]} */ ([
        ...withRates,
        'topology',
        'table',
      ])) {
        await on.goto(server.address + PAGES[name]);
        await on.getByText('last 30 s').first().waitFor();
        // The default is labelled "Now", because the charts cover a longer range than the rates.
        await on.getByRole('radio', { name: 'Now', checked: true }).waitFor({ state: 'attached' });
        await on.getByText('5 min', { exact: true }).first().click();
        await on.waitForURL('**over=5m');
        await on.reload();
        await on
          .getByRole('radio', { name: '5 min', checked: true })
          .waitFor({ state: 'attached' });
        await on.getByText('last 5 min').first().waitFor();
        expect(
          (await on.getByText('last 30 s').count()) === 0,
          `${name} says 30 s of what was asked over 5 min`,
        );
      }
    },
  ],
  [
    'a_lost_connection_is_reported_keeps_the_data_and_recovers',
    async () => {
      const on = await open();
      const last = on.waitForResponse(/assets\/revert-/);
      await signIn(on);
      await last;
      await on.locator('[aria-label="Connection: Live"]').waitFor();
      const { port } = server;
      await server.stop();
      await on.getByRole('alert').getByText('The control plane is unreachable.').waitFor();
      expect((await on.locator('.content.stale').count()) === 1, 'old data is not greyed');
      await on.getByRole('heading', { level: 1, name: /services failing/ }).waitFor();
      await shot(on, 'lost');
      server = await serve(port);
      await on.locator('[aria-label="Connection: Live"]').waitFor();
      await on.locator('.content.stale').waitFor({ state: 'detached' });
    },
  ],
  [
    'a_chunk_that_fails_to_load_is_retried_while_the_rest_works',
    async () => {
      const on = await open();
      let isAway = true;
      await on.route(/assets\/plot-/, (route) => (isAway ? route.abort() : route.continue()));
      const refused = on.waitForEvent('requestfailed');
      await signIn(on);
      await refused;
      await on.evaluate(() => document.body.setAttribute('data-same', ''));
      await on.getByRole('heading', { level: 1, name: /services failing/ }).waitFor();
      isAway = false;
      await on.locator('[data-same] .chart canvas').first().waitFor();
    },
  ],
  [
    'every_page_opens_while_the_control_plane_is_down',
    async () => {
      const on = await open();
      const last = on.waitForResponse(/assets\/revert-/);
      await signIn(on);
      await last;
      const { port } = server;
      await server.stop();
      for (const name of ['Topology', 'Services', 'Clusters', 'Changes']) {
        await on.getByRole('navigation', { name: 'Pages' }).getByRole('link', { name }).click();
        await on.getByRole('heading', { level: 1, name }).waitFor();
      }
      await on.getByText('The control plane is unreachable').first().waitFor();
      server = await serve(port);
      await on.getByText('apply AccessPolicy books/ratings-callers').first().waitFor();
    },
  ],
  [
    'a_hidden_tab_holds_no_stream',
    async () => {
      const on = await open();
      /** @type {string[]} */
      const streams = [];
      on.on('request', (request) => {
        if (request.url().includes('/live?')) streams.push(request.url());
      });
      await signIn(on);
      await on.locator('[aria-label="Connection: Live"]').waitFor();
      await on.evaluate(() => {
        Object.defineProperty(document, 'hidden', { value: true, configurable: true });
        document.dispatchEvent(new Event('visibilitychange'));
      });
      await on.locator('[aria-label="Connection: Paused"]').waitFor();
      const before = streams.length;
      await on.evaluate(() => {
        Object.defineProperty(document, 'hidden', { value: false, configurable: true });
        document.dispatchEvent(new Event('visibilitychange'));
      });
      await on.locator('[aria-label="Connection: Live"]').waitFor();
      expect(streams.length === before + 1, `${streams.length - before} streams were opened`);
    },
  ],
];

const only = process.argv[2];
await run('page', only ? checks.filter(([name]) => name.includes(only)) : checks, async () => page);
await browser.close();
await server.stop();
