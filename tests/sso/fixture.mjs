// A provider, a control plane and a browser, shared by the tests of one file.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { launch } from '../../ui/e2e/browser.mjs';
import { ControlPlane } from './control-plane.mjs';
import { CLIENT_SECRET, startProvider } from './provider.mjs';

const TIMEOUT_MS = 60_000;
const BUTTON = 'Sign in with single sign-on';
export const plane = new ControlPlane();
export let provider;
let browser;

/** Starts everything; `settings` is added to the nodes' `oidc`. */
export async function start({ tls, settings, path, ...options }) {
  await plane.listen(path);
  provider = await startProvider(`${plane.url}/oidc/callback`, tls, options);
  await plane.start({
    issuer: provider.issuer,
    clientId: 'rialto',
    clientSecretFile: plane.file('client.secret', `${CLIENT_SECRET}\n`),
    externalUrl: plane.url,
    scopes: ['email', 'groups', 'offline_access'],
    ...settings,
  });
  const binding = {
    apiVersion: 'rialto.dev/v1alpha1',
    kind: 'RoleBinding',
    metadata: { name: 'platform' },
    spec: { role: 'administrator', scope: 'federation', subjects: ['group:platform'] },
  };
  const written = await api('rolebindings/platform', bearer(plane.adminToken), 'PUT', binding);
  assert.equal(written.status, 201, await written.text());
  browser = await launch();
}

export async function stop() {
  await browser?.close();
  provider?.stop();
  await plane.stop();
}

export const bearer = (token) => ({ authorization: `Bearer ${token}` });

export function api(path, headers, method = 'GET', body = undefined, node = plane.url) {
  return fetch(`${node}/api/v1/${path}`, {
    method,
    headers: { 'content-type': 'application/json', ...headers },
    body: body && JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
}

/** The status of a read at each node. */
export function statuses(headers) {
  const read = async (node) => (await api('workspaces', headers, 'GET', undefined, node)).status;
  return Promise.all(plane.nodes.map(read));
}

export async function eventually(what, isTrue) {
  const deadline = Date.now() + TIMEOUT_MS;
  while (!(await isTrue())) {
    assert.ok(Date.now() < deadline, `timed out: ${what}`);
    await delay(50);
  }
}

export const becomes = (status, headers) =>
  eventually(`status ${status}`, async () =>
    (await statuses(headers)).every((it) => it === status),
  );

/** Uses a session at both nodes at once until the provider has rotated its token `count` times. */
export async function survivesRefreshes(headers, count) {
  const wanted = provider.refreshes + count;
  await eventually('refreshes', async () => {
    assert.deepEqual(await statuses(headers), [200, 200]);
    return provider.refreshes >= wanted;
  });
}

export async function auditLog() {
  const { items } = await (await api('history?limit=500', bearer(plane.adminToken))).json();
  return items.map((it) => [it.actor, it.summary, it.reason, it.refused].join(' | ')).join('\n');
}

export function account(name, more = {}) {
  const claims = { email: `${name}@example.com`, email_verified: true, groups: ['platform'] };
  provider.accounts.set(name, { ...claims, ...more });
  return provider.accounts.get(name);
}

export async function newPage(context) {
  const page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
  page.setDefaultTimeout(TIMEOUT_MS);
  context.after(() => page.context().close());
  return page;
}

export async function logIn(page, name) {
  await page.getByLabel('Account').fill(name);
  await page.getByRole('button', { name: 'Log in' }).click();
}

export async function beginInBrowser(context, path = '/clusters') {
  const page = await newPage(context);
  await page.goto(plane.url + path);
  await page.getByRole('button', { name: BUTTON }).click();
  return page;
}

export async function cookies(page) {
  const all = await page.context().cookies(`${plane.url}/`);
  return { cookie: all.map(({ name, value }) => `${name}=${value}`).join('; ') };
}

/** Returns the session's cookie, and closes the page so that only the test uses the session. */
export async function signInInBrowser(context, name) {
  const page = await beginInBrowser(context);
  await logIn(page, name);
  await page.getByRole('heading', { level: 1, name: 'Clusters' }).waitFor();
  const headers = await cookies(page);
  await page.close();
  return headers;
}

/** Confirms `rialto login` in the web UI, or with `atProvider` by the device flow. */
export async function signInOnCommandLine(context, name, { atProvider = false } = {}) {
  const login = plane.rialto(name, 'login', '--server', plane.url, '--context', 'work');
  const way = new RegExp(`${atProvider ? 'Or open' : 'Open'} (\\S+)\nand confirm the code (\\S+)`);
  let prompt = '';
  while (!way.test(prompt) && !prompt.includes('error'))
    prompt += await once(login.child.stderr, 'data');
  const [, url, userCode] = way.exec(prompt) ?? assert.fail(prompt);
  const page = await newPage(context);
  await page.goto(url);
  if (!atProvider) await page.getByLabel('Code').fill(userCode.toLowerCase());
  await page.getByRole('button', { name: atProvider ? 'Continue' : 'Confirm' }).click();
  await logIn(page, name);
  if (!atProvider) await page.getByText(`You are signed in as user:${name}@`).waitFor();
  const { code, stdout, stderr } = await login.done;
  assert.equal(code, 0, stderr);
  assert.match(stdout, new RegExp(`signed in as user:${name}@example.com .* context work`));
  return bearer(/rialto-session\.[\w-]+/.exec(readFileSync(plane.contextsFile(name), 'utf8'))[0]);
}
