// Single sign-on with a real OpenID provider, two control plane nodes, a browser and the command
// line. The nodes refresh sessions every second.

import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { after, before, test } from 'node:test';
import {
  account,
  api,
  auditLog,
  bearer,
  becomes,
  beginInBrowser,
  cookies,
  eventually,
  logIn,
  plane,
  provider,
  signInInBrowser,
  signInOnCommandLine,
  start,
  statuses,
  stop,
  survivesRefreshes,
} from './fixture.mjs';

before(() => start({ settings: { refreshInterval: '1s' } }));
after(stop);

test('a browser signs in with 500 groups and returns to its page', async (context) => {
  const groups = Array.from({ length: 500 }, () => crypto.randomUUID());
  account('ada', { groups: [...groups, 'platform'] });
  const page = await beginInBrowser(context, '/clusters');
  await logIn(page, 'ada');
  await page.getByRole('heading', { level: 1, name: 'Clusters' }).waitFor();
  assert.equal(page.url(), `${plane.url}/clusters`);
  const [cookie, ...others] = await page.context().cookies(plane.url);
  assert.deepEqual([cookie.name, cookie.sameSite, others], ['rialto_session', 'Strict', []]);
  assert.ok(cookie.value.length < 300, cookie.value);
  assert.deepEqual(await statuses(await cookies(page)), [200, 200]);
  assert.match(await auditLog(), /user:ada@example.com \| signed in with OpenID Connect in a b/);
});

test('`rialto login` saves a session in a context, and `logout` ends it', async (context) => {
  account('bob');
  const rialto = (...words) => plane.rialto('bob', ...words).done;
  const session = await signInOnCommandLine(context, 'bob', { atProvider: true });
  assert.equal(statSync(plane.contextsFile('bob')).mode & 0o777, 0o600);
  assert.match((await rialto('get', 'rolebindings')).stdout, /platform/);
  assert.match((await rialto('context', 'list')).stdout, /work +\* +http\S+ +user:bob@/);
  assert.doesNotMatch((await rialto('context', 'list', '-o', 'json')).stdout, /rialto-session/);
  const elsewhere = await rialto('get', 'rolebindings', '--server', plane.nodes[0]);
  assert.equal(elsewhere.code, 4, 'the session is not sent to another server');

  const { code } = JSON.parse((await rialto('ui', '-o', 'json')).stdout);
  const joined = await api('session', {}, 'POST', { code });
  const linked = { cookie: joined.headers.getSetCookie()[0].split(';')[0] };
  assert.deepEqual(await statuses(linked), [200, 200]);
  const asBearer = bearer(linked.cookie.replace('rialto_session=', 'rialto-session.'));
  assert.deepEqual(await statuses(asBearer), [401, 401], 'a cookie is no bearer token');

  assert.match((await rialto('logout')).stdout, /signed out of context work/);
  assert.deepEqual(await statuses(session), [401, 401]);
  assert.deepEqual(await statuses(linked), [401, 401]);
  assert.equal((await rialto('get', 'rolebindings')).code, 4);
  assert.match(await auditLog(), /bob@example.com \| signed out[^]*bob@example.com \| signed in/);
});

test('a group change ends open streams and revokes the permission', async (context) => {
  const claims = account('cleo');
  const session = await signInInBrowser(context, 'cleo');
  await survivesRefreshes(session, 4);
  const watch = (node) => api('workspaces?watch=true', session, 'GET', undefined, node);
  const streams = await Promise.all(plane.nodes.map(watch));
  assert.ok(streams.every((stream) => stream.ok));
  claims.groups = [];
  await Promise.all(streams.map((stream) => stream.text()));
  assert.deepEqual(await statuses(session), [403, 403]);
  claims.groups = ['platform'];
  await becomes(200, session);
});

test('a user whom the provider rejects is signed out', async (context) => {
  account('dan');
  const session = await signInInBrowser(context, 'dan');
  provider.accounts.delete('dan');
  await becomes(401, session);
  assert.match(await auditLog(), /user:dan@example.com \| signed out \| .*`invalid_grant`/);
});

test('while the provider is down, sessions go on and sign-ins say why they fail', async (context) => {
  account('eve');
  const session = await signInInBrowser(context, 'eve');
  provider.isDown = true;
  context.after(() => (provider.isDown = false));
  const dropped = provider.dropped;
  await eventually('failed refreshes', async () => {
    assert.deepEqual(await statuses(session), [200, 200]);
    return provider.dropped >= dropped + 3;
  });
  const page = await beginInBrowser(context);
  await page.getByRole('alert').getByText('the identity provider cannot be used').waitFor();
  const login = await plane.rialto('eve', 'login', '--server', plane.url).done;
  assert.match(login.stderr, /RIA4010 the identity provider cannot be used: http:\/\/localhost/);
  provider.isDown = false;
  await survivesRefreshes(session, 2);
});

test('a new signing key works for sign-ins and for open sessions', async (context) => {
  const claims = account('fay');
  const earlier = await signInInBrowser(context, 'fay');
  provider.rotateKey();
  const later = await signInInBrowser(context, 'fay');
  claims.groups = [];
  await becomes(403, earlier);
  await becomes(403, later);
});

test('an unverified address and a cancelled sign-in are refused with the reason', async (context) => {
  account('gus', { email_verified: false });
  for (const [name, reason] of [
    ['gus', 'email_verified'],
    ['', 'access_denied'],
  ]) {
    const page = await beginInBrowser(context);
    await logIn(page, name);
    await page.getByRole('alert').getByText(reason).waitFor();
    assert.match(await auditLog(), new RegExp(`anonymous \\| sign in with .*${reason}`));
  }
});

test('a callback works once, and only in the browser that began it', async (context) => {
  account('hal');
  const page = await beginInBrowser(context);
  const intercepted = new Promise((resolve) => page.route('**/session/oidc/callback', resolve));
  await logIn(page, 'hal');
  const callback = (await intercepted).request().postDataJSON();
  const own = await cookies(page);
  const finish = (headers, body) => api('session/oidc/callback', headers, 'POST', body);
  const refuses = async (headers, body, reason) => {
    const response = await finish(headers, body);
    assert.match((await response.json()).detail, reason);
    assert.deepEqual([response.status, response.headers.getSetCookie()], [401, []]);
  };
  const begun = await api('session/oidc', {}, 'POST');
  const other = { cookie: begun.headers.getSetCookie()[0].split(';')[0] };
  const state = new URL((await begun.json()).authorizationUrl).searchParams.get('state');
  await refuses({}, callback, /began elsewhere/);
  await refuses(other, callback, /`state`/);
  await refuses(own, { ...callback, iss: 'https://other.example' }, /`iss`/);
  // PKCE: a stolen code is of no use in another sign-in.
  await refuses(other, { ...callback, state }, /`invalid_grant`/);

  const finished = await finish(own, callback);
  assert.equal(finished.status, 200);
  const session = { cookie: finished.headers.getSetCookie()[0].split(';')[0] };
  await refuses(own, callback, /finished before/);
  await survivesRefreshes(session, 1);
  const csrf = { 'x-rialto-csrf': (await finished.json()).csrf };
  assert.equal((await api('session', { ...session, ...csrf }, 'DELETE')).status, 204);
  await refuses(own, callback, /finished before/);
  assert.deepEqual(await statuses(session), [401, 401]);
});

test('token sign-ins are audited, and failed ones cannot flood the log', async () => {
  assert.equal((await api('session', {}, 'POST', { token: plane.adminToken })).status, 200);
  assert.match(await auditLog(), /^token:admin \| signed in with a token from 127.0.0.1/);
  for (let attempt = 0; attempt < 100; attempt += 1)
    await (await api('session', {}, 'POST', { token: 'wrong' })).text();
  const failures = (await auditLog()).match(/anonymous \| sign in with a token/g);
  assert.ok(failures.length > 0 && failures.length <= 20, `${failures.length} entries`);
});
