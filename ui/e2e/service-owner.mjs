// A team's work in a real federation (`rialto demo`), signed in with the service owner role alone.
// Each change is also checked by a real call.

import { launch } from './browser.mjs';
import { accessible, consoleErrors, expect, fitsScreen, run, shot } from './checks.mjs';
import { TIMEOUT_MS } from './checks.mjs';
import { joinDemo } from './demo.mjs';

const demo = await joinDemo('shop');
const browser = await launch();
const page = await browser.newPage({
  viewport: { width: 1440, height: 900 },
  reducedMotion: 'reduce',
});
page.setDefaultTimeout(TIMEOUT_MS);
const errors = consoleErrors(page);
const dialog = page.getByRole('dialog');

/** @param {string} name */
const button = (name) => page.getByRole('button', { name, exact: true });
/** @param {string} name */
const link = (name) => page.getByRole('link', { name, exact: true });
/** @param {string} name */
const field = (name) => page.getByLabel(name, { exact: true });
/** @param {string} name */
const panel = (name) => page.getByRole('region', { name, exact: true });

/** Opens a service's page from the list. @param {string} name */
async function openService(name) {
  await link('Services').first().click();
  await link(`books/${name}`).click();
  await button('Configure…').waitFor();
}

/** Confirms the open dialog, and waits until the change is served. @param {string} verb @param {string} reason */
async function confirm(verb, reason) {
  await dialog.getByRole('region', { name: 'Plan', exact: true }).waitFor();
  await field('Reason').fill(reason);
  await dialog.getByText(`--reason '${reason}'`).waitFor();
  await dialog.getByRole('button', { name: verb, exact: true }).click();
  await dialog.getByText(/^All \d+ gateways and DNS proxies serve it/).waitFor();
  await page.keyboard.press('Escape');
  await dialog.waitFor({ state: 'detached' });
}

/** Starts a rollout of `reviews` to its third version. @param {string} reason */
async function startRollout(reason) {
  await openService('reviews');
  await button('Start a rollout…').click();
  await field('Move traffic to').selectOption('reviews-v3');
  await field('Steps, in percent').fill('50, 100');
  await field('Time per step').fill('10s');
  await field('Minimum requests per step').fill('3');
  await dialog.getByText("--steps 50,100 --every 10s --guard 'errors<1%' --requests 3").waitFor();
  await shot(page, 'owner-rollout-start');
  await confirm('Start rollout', reason);
}

/** Calls a service from `east` as `books/console`. @param {string} service @param {string[]} headers */
async function call(service, ...headers) {
  const url = `http://${service}.books.svc.clusterset.local:9080/about`;
  const curl = ['curl', '-s', '-w', ' status %{http_code}', ...headers.flatMap((it) => ['-H', it])];
  return (await demo.command('exec', 'east', '--as', 'console', '--', ...curl, url)).stdout;
}

/** Checks the page in the dark on a phone, then in the light on a desktop. @param {string} name */
async function look(name) {
  for (const [width, colorScheme] of /** @type {const} */ ([
    [390, 'dark'],
    [1440, 'light'],
  ])) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    await shot(page, `owner-${name}-${colorScheme}-${width}`);
    await fitsScreen(page, `${name} at ${width}`);
    await accessible(page, `${name} in ${colorScheme} at ${width}`);
  }
}

/** @type {[string, () => Promise<void>][]} */
const checks = [
  [
    'is_offered_only_what_the_role_allows',
    async () => {
      await page.goto(demo.link);
      await link('Resources').first().click();
      await link('HTTPRoute').waitFor();
      await page.getByRole('link', { name: /^Route requests/ }).waitFor();
      const offered = page.getByRole('link', { name: /^(Grant a role|RoleBinding|ApiToken)/ });
      expect((await offered.count()) === 0, 'a service owner is offered role bindings or tokens');
      await look('resources');
    },
  ],
  [
    'exports_a_service',
    async () => {
      await openService('ledger');
      await button('Export…').click();
      await dialog.getByText('+kind: ServiceExport').waitFor();
      await confirm('Export', 'east needs the ledger');
      await button('Export…').waitFor({ state: 'detached' });
      const response = await call('ledger');
      expect(response.includes('"cluster":"vms"'), `the ledger responds with ${response}`);
    },
  ],
  [
    'edits_a_route',
    async () => {
      await openService('reviews');
      await button('Configure…').click();
      await link('Edit HTTPRoute reviews').click();
      await button('Add rule').click();
      const rule = page.getByRole('group', { name: 'rule 2', exact: true });
      await rule.getByRole('button', { name: 'Add match' }).click();
      await field('Header').fill('x-canary');
      await field('Value').fill('yes');
      await rule.getByLabel('Backend', { exact: true }).fill('reviews-v2');
      await look('route-form');
      await button('Review…').click();
      await confirm('Save', 'testers try v2');
      await panel('Configuration').getByText('x-canary').waitFor();
      const response = await call('reviews', 'x-canary: yes');
      expect(response.includes('reviews-v2'), `a call with the header gets ${response}`);
    },
  ],
  [
    'writes_a_policy_in_yaml',
    async () => {
      await openService('details');
      await button('Configure…').click();
      await link('New AccessPolicy').click();
      await field('Identities').fill('spiffe://*/ns/books/sa/nobody');
      await button('Review…').click();
      const denied = dialog.getByRole('group', { name: 'Callers that would be denied' });
      await denied.getByText('productpage').first().waitFor();
      await look('plan');
      await page.keyboard.press('Escape');
      await field('Identities').fill('spiffe://*/ns/books/sa/productpage');

      await page.getByRole('radiogroup').getByText('YAML').click();
      await page.getByRole('textbox', { name: 'YAML' }).focus();
      await page.keyboard.press('Control+End');
      await page.keyboard.insertText('      to:\n        - ');
      await page.keyboard.type('pa');
      await page.getByRole('option', { name: /^paths/ }).click();
      await page.keyboard.insertText('no-slash');
      await button('Review…').click();
      await page.locator('.cm-lintRange-error', { hasText: 'no-slash' }).waitFor();
      await look('yaml');
      await page.getByRole('textbox', { name: 'YAML' }).focus();
      await page.keyboard.press('Control+End');
      for (const _ of 'no-slash') await page.keyboard.press('Backspace');
      await page.keyboard.insertText('/*');
      await button('Review…').click();
      await confirm('Create', 'only the product page');
      const response = await call('details');
      expect(response.endsWith('status 403'), `the console still gets ${response}`);
    },
  ],
  [
    'explains_a_call',
    async () => {
      await openService('details');
      await page.getByRole('tab', { name: 'Routing' }).click();
      await button('Explain').click();
      await panel('Explain a request').locator('.level[data-level="failing"]').waitFor();
      await panel('Explain a request')
        .getByText(/books\/details/)
        .first()
        .waitFor();
    },
  ],
  [
    'a_link_opens_the_policy_which_can_be_deleted',
    async () => {
      await page.getByRole('tab', { name: 'Policies' }).click();
      await link('AccessPolicy books/details').first().click();
      await panel('Configuration').getByText('action: ALLOW').waitFor();
      await button('Delete…').click();
      await confirm('Delete', 'open again');
      await page.getByRole('heading', { name: 'No AccessPolicy' }).waitFor();
    },
  ],
  [
    'a_failing_canary_rolls_back_by_itself',
    async () => {
      // Only the newer versions of `reviews` call `ratings`.
      await demo.command('kill', 'vms.ratings-1');
      await startRollout('release v3 too early');
      await panel('Rollout').getByText('rolled back', { exact: true }).waitFor();
      await panel('Rollout').getByText('errors<1%').waitFor();
      await demo.command('start', 'vms.ratings-1');
      await panel('Rollout').getByRole('button', { name: 'Dismiss' }).click();
      await panel('Rollout').waitFor({ state: 'detached' });
      const response = await call('reviews');
      expect(response.includes('"version":"v1"'), `after the rollback a call gets ${response}`);
    },
  ],
  [
    'a_good_canary_gets_all_calls',
    async () => {
      await openService('ratings');
      await page.locator('h1 .level[data-level="healthy"]').waitFor();
      await startRollout('release v3');
      await panel('Rollout').getByText('✓ 50 %').waitFor();
      await shot(page, 'owner-rollout');
      await panel('Rollout').getByText('done', { exact: true }).waitFor();
      const response = await call('reviews');
      expect(response.includes('"version":"v3"'), `after the rollout a call gets ${response}`);
    },
  ],
  [
    'stages_a_rate_limit_that_reverts_itself',
    async () => {
      await openService('details');
      await button('Configure…').click();
      await link('New TrafficPolicy').click();
      await button('Add rate limit').click();
      await field('Requests').fill('1');
      await button('Review…').click();
      await dialog.getByRole('switch', { name: /Apply cluster by cluster/ }).check();
      await field('Minimum requests per stage').fill('10');
      await dialog.getByText(/--stages 'east,rest' .* --requests 10/).waitFor();
      await look('staged-dialog');
      await confirm('Create', 'a limit with a typo');
      await openService('details');
      await panel('Staged change').getByText('reverted', { exact: true }).waitFor();
      await look('staged');
    },
  ],
  [
    'the_only_error_in_the_console_is_the_refused_path',
    async () => {
      const others = errors.filter((error) => !error.includes('status of 422'));
      expect(others.length === 0, `the console says: ${others.join('; ')}`);
    },
  ],
];

try {
  await run('service_owner', checks, async () => page);
} finally {
  await browser.close();
}
