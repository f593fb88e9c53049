// Browser tests against a real federation (`rialto demo`): failures show up in the web UI, and its
// actions take effect. Everything after the sign-in is done by keyboard.

import { readFileSync } from 'node:fs';
import { launch } from './browser.mjs';
import {
  SIZES,
  accessible,
  consoleErrors,
  expect,
  inEveryLook,
  run,
  shot,
  tabTo,
} from './checks.mjs';
import { joinDemo } from './demo.mjs';

/** A gateway counts as unreachable only after its lease expires, and debug builds are slow. */
const SEEN_MS = 90_000;

const demo = await joinDemo();
const browser = await launch();
const context = await browser.newContext({
  viewport: { width: 1440, height: 900 },
  reducedMotion: 'reduce',
});
const page = await context.newPage();
page.setDefaultTimeout(SEEN_MS);
const output = consoleErrors(page);
const { keyboard } = page;
/** On a busy machine the headline also says, rightly, that components are starved. */
const allHealthy = page.locator('.overview-say[data-level="healthy"]').or(
  page.locator('.overview-say', {
    has: page.getByRole('heading', { name: /^All [^;]+ healthy [^;]+; ?[^;]+ starved of CPU$/ }),
  }),
);

/** @param {string} keys */
async function press(keys) {
  for (const key of keys.split(' ')) await keyboard.press(key);
}

/** @param {string} words what to look for @param {string} name what is then the first thing found @param {string} path */
async function jump(words, name, path) {
  await press('/');
  await page.getByRole('combobox', { name: /^Jump to/ }).waitFor();
  await keyboard.type(words);
  await page.getByRole('option', { selected: true }).getByText(name, { exact: true }).waitFor();
  await press('Enter');
  await page.waitForURL(`**${path}`);
}

/** @param {string} name */
const panel = (name) => page.getByRole('region', { name, exact: true });
/** @param {string} name */
const openTab = (name) => page.getByRole('tab', { name, exact: true }).press('Enter');
const dialog = page.getByRole('dialog');

/** Calls the API as the web UI does, and returns the status. @param {string} method @param {string} path @param {unknown} [body] */
function api(method, path, body) {
  return page.evaluate(
    async ([method, path, body]) => {
      const { csrf } = await (await fetch('/api/v1/session')).json();
      const headers = { 'X-Rialto-CSRF': csrf, 'Content-Type': 'application/json' };
      return (await fetch(`/api/v1/${path}`, { method, headers, body })).status;
    },
    /** @type {const} */ ([method, path, body === undefined ? undefined : JSON.stringify(body)]),
  );
}

/** Confirms the open dialog by keyboard. @param {string} verb @param {string} reason */
async function confirm(verb, reason) {
  const button = dialog.getByRole('button', { name: verb, exact: true });
  await page.waitForFunction(
    (name) =>
      [...document.querySelectorAll('[role=dialog] button')].some(
        (one) => one.textContent?.trim() === name && !one.hasAttribute('disabled'),
      ),
    verb,
  );
  await tabTo(page, '[role=dialog] input[maxlength="500"]');
  await keyboard.type(reason);
  await dialog.getByLabel('command', { exact: true }).getByText(reason).waitFor();
  for (
    let tries = 0;
    tries < 20 && !(await button.evaluate((one) => one === document.activeElement));
    tries += 1
  )
    await press('Tab');
  await press('Enter');
  await dialog.getByText(/Done, as revision/).waitFor();
  await dialog.getByText(/^All \d+ gateways and DNS proxies serve it/).waitFor();
  await accessible(page, `the dialog "${verb}", done`);
  await press('Escape');
  await dialog.waitFor({ state: 'detached' });
}

/** The status that `books/console` gets from `books/reviews`. */
async function call() {
  const url = 'http://reviews.books.svc.clusterset.local:9080/about';
  const curl = ['curl', '-s', '-o', '/dev/null', '-w', '%{http_code}', url];
  return (await demo.command('exec', 'east', '--as', 'console', '--', ...curl)).stdout;
}

/** Checks the page at phone and desktop size in both themes, ending at the defaults. @param {string} name */
async function inAllViewports(name) {
  await inEveryLook(
    page,
    `demo-${name}`,
    SIZES.filter(([width]) => width < 2000),
  );
}

/** @type {[string, () => Promise<void>][]} */
const checks = [
  [
    'the_link_of_the_demo_signs_in',
    async () => {
      const log = process.env.RIALTO_DEMO_LOG;
      const printed = log && readFileSync(log, 'utf8').match(/http:\S+#code=\S+/)?.[0];
      expect(!log || Boolean(printed), 'the demo printed no link');
      await page.goto(printed || demo.link);
      await page.getByRole('heading', { level: 1 }).waitFor();
      expect(!page.url().includes('code'), `the code is still in ${page.url()}`);
      await allHealthy.waitFor();
      await page.locator('[aria-label="Connection: Live"]').waitFor();
    },
  ],
  [
    'traffic_is_seen',
    async () => {
      await panel('Traffic')
        .getByText(/^[1-9][\d.]*k?\/s$/)
        .first()
        .waitFor();
      await shot(page, 'demo-overview');
    },
  ],
  [
    'a_killed_gateway_turns_red_and_back',
    async () => {
      const west = page.locator('.overview-clusters li', {
        has: page.getByRole('link', { name: 'west', exact: true }),
      });
      await demo.command('kill', 'west.gateway-1');
      await west.locator('.level[data-level="degraded"], .level[data-level="failing"]').waitFor();
      await panel('Needs attention').getByText('gateway-1').first().waitFor();
      await shot(page, 'demo-gateway-killed');
      await accessible(page, 'the overview with a killed gateway');
      await demo.command('start', 'west.gateway-1');
      await west.locator('.level[data-level="healthy"]').waitFor();
      await allHealthy.waitFor();
    },
  ],
  [
    'a_killed_endpoint_is_named_with_its_health_check_result',
    async () => {
      await demo.command('kill', 'vms.ratings-1');
      await jump('books ratings', 'books/ratings', '/services/books/ratings');
      await page.locator('h1 .level[data-level="failing"]').waitFor();
      await page.getByText(/^no endpoint can serve.*, for \d+ (s|min)$/).waitFor();
      await page
        .getByRole('listitem')
        .filter({ hasText: /0 of 1 endpoints in vms are healthy\s*connecting to [\d.]+:9080: / })
        .waitFor();
      await shot(page, 'demo-endpoint-killed');
      await accessible(page, 'a service whose endpoint was killed');
      await panel('Status').getByRole('link', { name: 'Endpoints' }).press('Enter');
      await panel('Instances')
        .getByRole('row', { name: /unhealthy vms/ })
        .waitFor();
      await demo.command('start', 'vms.ratings-1');
      await page.locator('h1 .level[data-level="healthy"]').waitFor();
    },
  ],
  [
    'calls_fail_over_when_a_cluster_loses_its_last_endpoint',
    async () => {
      const url = 'http://details.books.svc.clusterset.local:9080/about';
      const untilServedBy = (/** @type {string} */ cluster) => {
        const script = `until curl -s ${url} | grep -q '"cluster":"${cluster}"'; do sleep 0.2; done`;
        return demo.command('exec', 'east', '--', 'timeout', '90', 'sh', '-c', script);
      };
      await demo.command('kill', 'east.details-1');
      await jump('books details', 'books/details', '/services/books/details');
      await page
        .getByText(/0 of 1 endpoints in east are healthy/)
        .first()
        .waitFor();
      await untilServedBy('west');
      await demo.command('start', 'east.details-1');
      await page.locator('h1 .level[data-level="healthy"]').waitFor();
      await untilServedBy('east');
    },
  ],
  [
    'clusters_that_are_cut_off_are_named_and_the_map_shows_the_link',
    async () => {
      await demo.command('link', 'east', 'vms', '--loss', '100%');
      await page.goto(demo.address);
      const item = panel('Needs attention').getByText(/east and vms: no gateway of one/);
      await item.waitFor();
      await panel('Needs attention')
        .getByText(/^What to do: allow UDP or TCP/)
        .waitFor();
      await page.goto(`${demo.address}/topology`);
      const problems = page.getByRole('complementary', { name: 'Problems' });
      await problems
        .getByRole('listitem')
        .filter({ hasText: /east → vms.*Failing: no connection/ })
        .waitFor();
      await page.locator('.map-lane-link', { hasText: 'link to vms' }).first().waitFor();
      await page.goto(`${demo.address}/topology?detail=clusters`);
      const [drawn, legend] = await Promise.all(
        ['.map-lines', '.map-lines-sample'].map((lines) =>
          page
            .locator(`${lines} path[data-level='failing']`)
            .first()
            .evaluate((line) => getComputedStyle(line).stroke),
        ),
      );
      expect(drawn === legend, `a failing link is ${drawn}, and ${legend} in the legend`);
      await shot(page, 'demo-cut-off');
      await demo.command('link', 'east', 'vms', '--loss', '0%');
      await page.goto(demo.address);
      await page.locator('.overview-say').waitFor();
      await item.waitFor({ state: 'detached' });
    },
  ],
  [
    'a_shift_by_keyboard_and_the_rates_follow',
    async () => {
      await jump('books reviews', 'books/reviews', '/services/books/reviews');
      await tabTo(page, 'main button');
      await press('Enter');
      await dialog.getByText('What will happen').waitFor();
      // The options load asynchronously.
      await dialog.locator('option[value="reviews-v3"]').waitFor({ state: 'attached' });
      await tabTo(page, '[role=dialog] select');
      await keyboard.type('reviews-v3');
      await press('Tab Enter');
      await dialog.locator('#weight-reviews-v3').waitFor();
      await tabTo(page, '[role=dialog] [role=slider][aria-labelledby="weight-reviews-v3"]');
      await press('End');
      await dialog.locator('.diff').waitFor();
      await accessible(page, 'the dialog of a shift');
      await shot(page, 'demo-shift');
      await confirm('Shift traffic', 'test of the page');
      await panel('Backends compared')
        .getByRole('row', { name: /reviews-v3/ })
        .waitFor();
      await panel('Traffic')
        .getByRole('img', { name: /Changed at [\d:]+: shifted / })
        .first()
        .waitFor();
      await openTab('Routing');
      const third = panel('Routes')
        .locator('.backends li', { has: page.getByRole('link', { name: 'books/reviews-v3' }) })
        .first();
      await third.getByText('100 %').waitFor();
      await panel('Routes')
        .locator('.backends li', { has: page.getByRole('link', { name: 'books/reviews-v3' }) })
        .getByText(/^(?!0\/s)[\d.]+\/s$/)
        .waitFor();
      await shot(page, 'demo-service');
    },
  ],
  [
    'the_change_is_listed_and_reverted',
    async () => {
      await press('g h');
      await page.waitForURL('**/changes*');
      const first = page.locator('.change-row').first();
      await first.getByText('test of the page').waitFor();
      await tabTo(page, '.change-row summary');
      await press('Enter');
      await first.locator('.diff').waitFor();
      await shot(page, 'demo-changes');
      await tabTo(page, '.change-body button:not(.copy)');
      await press('Enter');
      await confirm('Revert', 'took the test back');
      await page.locator('.change-row').first().getByText('took the test back').waitFor();
    },
  ],
  [
    'a_rollout_is_paused_and_rolled_back',
    async () => {
      const begun = await api('PUT', 'namespaces/books/rollouts/reviews', {
        to: 'reviews-v3',
        plan: { steps: [10, 100], every: '1h' },
      });
      expect(begun < 300, `the rollout returned ${begun}`);
      await jump('books reviews', 'books/reviews', '/services/books/reviews');
      const rollout = panel('Rollout');
      await rollout.locator('[aria-current="step"]', { hasText: '10 %' }).waitFor();
      await rollout.locator('.number', { hasText: '10 %' }).waitFor();
      await rollout.getByRole('button', { name: 'Pause' }).click();
      await rollout.getByText('paused', { exact: true }).waitFor();
      await shot(page, 'demo-rollout');
      await rollout.getByRole('button', { name: 'Roll back…' }).click();
      await dialog.getByText(/The previous weights are restored/).waitFor();
      await accessible(page, 'the end of a rollout');
      await confirm('Roll back', 'it was a test');
      await rollout.getByRole('button', { name: 'Dismiss' }).click();
      await rollout.waitFor({ state: 'detached' });
    },
  ],
  [
    'a_tap_shows_a_failing_call_with_its_cause',
    async () => {
      const fault = {
        for: '5m',
        abort: 418,
        percent: 100,
        from: ['spiffe://*/ns/books/sa/console'],
      };
      await page.goto(`${demo.address}/services/books/reviews?tab=calls`);
      const tap = panel('Live calls');
      await tap.getByRole('button', { name: 'Start' }).press('Enter');
      await tap.getByText('HTTPRoute books/reviews rule').first().waitFor();
      await tap.getByLabel('Status').selectOption('error');
      await tap.getByLabel('Caller').fill('books/console');
      await press('Enter');
      await tap.getByText('No call has matched yet.').waitFor();
      expect((await api('PUT', 'namespaces/books/faults/reviews', fault)) === 200, 'no fault');
      const untilStatus = async (/** @type {string} */ status) => {
        for (let tries = 0; (await call()) !== status; tries += 1)
          expect(tries < 100, `no ${status}`);
      };
      await untilStatus('418');
      await api('DELETE', 'namespaces/books/faults/reviews');
      await tap.getByRole('row', { name: /HTTP 418.*books\/console.*RIA2016 fault/ }).waitFor();
      await tap.getByRole('button', { name: 'Stop' }).press('Enter');
      await tap.getByText('Stopped').waitFor();
      await inAllViewports('tap');
      await untilStatus('200');
    },
  ],
  [
    'a_fault_is_injected_hits_a_call_and_is_stopped',
    async () => {
      await page.goto(`${demo.address}/services/books/reviews`);
      await page.getByRole('button', { name: 'Inject a fault…' }).press('Enter');
      await dialog.getByLabel('Duration').fill('2h');
      await dialog.getByText(/cannot last for 2h/).waitFor();
      // The browser logs every HTTP error to the console.
      output.splice(0, output.length, ...output.filter((line) => !line.includes('422')));
      await dialog.getByLabel('Duration').fill('10m');
      await dialog.getByLabel('Status').fill('418');
      await dialog.getByLabel('Percentage of calls').fill('100');
      await dialog.getByLabel('Caller').fill('spiffe://*/ns/books/sa/console');
      await dialog.getByText(/--abort 418 --from \S+console' --percent 100 --for 10m/).waitFor();
      await inAllViewports('fault-start');
      await confirm('Inject fault', 'to see it borne');
      const faults = panel('Fault injection');
      await faults.getByText(/^100 % of the calls from \S+console get 418$/).waitFor();
      await faults.getByText(/^in \d+ min, at /).waitFor();
      expect((await call()) === '418', 'the caller meets no fault');
      await panel('Traffic').getByText('418 RIA2016').first().waitFor();
      await inAllViewports('fault');
      await faults.getByRole('button', { name: 'Stop…' }).press('Enter');
      await confirm('Stop faults', 'it was borne');
      await faults.waitFor({ state: 'detached' });
      expect((await call()) === '200', 'the caller still meets the fault');
    },
  ],
  [
    'a_refused_caller_is_seen_with_the_reason',
    async () => {
      const policy = 'namespaces/books/accesspolicies/reviews-callers';
      const target = { group: 'multicluster.x-k8s.io', kind: 'ServiceImport', name: 'reviews' };
      const written = await api('PUT', policy, {
        apiVersion: 'rialto.dev/v1alpha1',
        kind: 'AccessPolicy',
        metadata: { namespace: 'books', name: 'reviews-callers' },
        spec: {
          targetRefs: [target],
          action: 'ALLOW',
          rules: [{ from: [{ identities: ['spiffe://*/ns/books/sa/productpage'] }] }],
        },
      });
      expect(written === 201, `the policy returned ${written}`);
      let status = '';
      for (let calls = 0; calls < 100 && status !== '403'; calls += 1) status = await call();
      expect(status === '403', `a caller that is not allowed still gets ${status}`);
      for (let calls = 0; calls < 5; calls += 1) await call();
      await jump('books reviews', 'books/reviews', '/services/books/reviews');
      await openTab('Policies');
      await panel('Access control').getByText('reviews-callers').waitFor();
      await openTab('Callers');
      await panel('Responses').getByText('403 RIA2002').waitFor();
      const refused = panel('Refused calls')
        .getByRole('row', { name: /books\/console/ })
        .first();
      await refused.getByText('RIA2002').waitFor();
      await refused.getByText(/[1-9]\d* calls/).waitFor();
      await panel('Refused calls').scrollIntoViewIfNeeded();
      await shot(page, 'demo-refused');
      await accessible(page, 'a service with a refused caller');
      const deleted = await api('DELETE', policy);
      expect(deleted === 200, `deleting the policy returned ${deleted}`);
    },
  ],
  [
    'west_is_drained_and_comes_back',
    async () => {
      await jump('west', 'west', '/clusters/west');
      /** @type {[string, string][]} */
      const verbs = [
        ['Drain', 'Drain…'],
        ['Undrain', 'Undrain…'],
      ];
      for (const [verb, name] of verbs) {
        const button = page.getByRole('button', { name, exact: true });
        await button.waitFor();
        for (
          let tries = 0;
          tries < 60 && !(await button.evaluate((one) => one === document.activeElement));
          tries += 1
        )
          await press('Tab');
        await press('Enter');
        await dialog.getByText('What will happen').waitFor();
        await confirm(verb, `${verb.toLowerCase()} for a test`);
        if (verb === 'Drain') {
          await page.locator('h1').getByText('drained', { exact: true }).waitFor();
          await shot(page, 'demo-drained');
        }
      }
      await page.locator('h1').getByText('drained', { exact: true }).waitFor({ state: 'detached' });
    },
  ],
  [
    'a_cluster_that_joins_is_waited_for',
    async () => {
      await page.goto(`${demo.address}/clusters?act=join`);
      await dialog.getByLabel('Cluster name').fill('north');
      await press('Enter');
      await dialog.getByLabel('join command', { exact: true }).waitFor();
      await dialog.getByText(/Waiting for the agent of north/).waitFor();
      await accessible(page, 'a cluster that joins');
      await shot(page, 'demo-join');
    },
  ],
  [
    'the_console_is_silent',
    async () => {
      expect(output.length === 0, `the console says: ${output.join('; ')}`);
    },
  ],
  [
    'charts_are_asked_for_any_time',
    async () => {
      await page.goto(`${demo.address}/services/books/reviews`);
      await page.getByLabel('Custom time range').fill('14 d');
      await Promise.all([page.waitForRequest(/traffic\/past\?.*over=336h/), press('Enter')]);
      await panel('Traffic')
        .getByText(/prometheus\.url/)
        .waitFor();
      await shot(page, 'demo-any-time');
    },
  ],
  [
    'a_fleet_lists_its_machines_and_a_revoked_host_cannot_call',
    async () => {
      const url = 'http://details.books.svc.clusterset.local:9080/about';
      const onHost = (/** @type {string} */ script) =>
        demo.command('exec', 'vms', '--as', 'host-1', '--', 'timeout', '60', 'sh', '-c', script);
      await onHost(`until curl -sf ${url}; do :; done`);
      await page.goto(`${demo.address}/clusters/vms`);
      await panel('Hosts').getByText('3 connected').waitFor();
      await panel('Hosts').scrollIntoViewIfNeeded();
      await inAllViewports('fleet');
      await panel('Hosts')
        .getByRole('button', { name: /^Revoke host-1-/ })
        .press('Enter');
      await dialog.getByLabel('command', { exact: true }).getByText('host-1-').waitFor();
      await shot(page, 'demo-revoke-host');
      await dialog.getByRole('button', { name: 'Revoke', exact: true }).press('Enter');
      await dialog.getByText(/Done, as revision/).waitFor();
      await press('Escape');
      await panel('Hosts').getByText('2 connected', { exact: true }).waitFor();
      await onHost(`while curl -sf -o /dev/null ${url}; do :; done`);
    },
  ],
  [
    'signing_out_invalidates_a_saved_cookie',
    async () => {
      const kept = await context.cookies();
      await page.goto(demo.address);
      await page.locator('.overview-say').waitFor();
      await page.getByRole('button', { name: 'Sign out' }).click();
      await page.getByRole('heading', { name: 'Sign in to Rialto' }).waitFor();
      expect((await page.getByRole('alert').count()) === 0, 'signing out met a problem');
      await context.addCookies(kept);
      const response = await page.request.get(`${demo.address}/api/v1/session`);
      expect(response.status() === 401, `the kept cookie is answered ${response.status()}`);
    },
  ],
];

try {
  await run('federation', checks, async () => page);
} finally {
  await browser.close();
}
