// A web UI under a path of a reverse proxy. The provider has no device flow, and demands a client
// certificate.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { ControlPlane } from './control-plane.mjs';
import {
  account,
  api,
  beginInBrowser,
  logIn,
  newPage,
  plane,
  signInOnCommandLine,
  start,
  statuses,
  stop,
} from './fixture.mjs';
import { issueCertificate } from './provider.mjs';

before(() => {
  const { caFile, ...pair } = issueCertificate(plane.directory);
  const tls = { ...pair, ca: readFileSync(caFile), requestCert: true, rejectUnauthorized: false };
  const [certificateFile, keyFile] = ['tls.pem', 'tls.key'].map((it) => join(plane.directory, it));
  const settings = { caFile, connection: { clientCertificate: { certificateFile, keyFile } } };
  return start({ tls, settings, path: '/tools/rialto', hasDeviceFlow: false });
});
after(stop);

test('a browser signs in under the path, and its cookie stays there', async (context) => {
  account('ann');
  const page = await beginInBrowser(context);
  await logIn(page, 'ann');
  await page.getByRole('heading', { level: 1, name: 'Clusters' }).waitFor();
  assert.equal(page.url(), `${plane.url}/clusters`);
  assert.deepEqual(await page.context().cookies(new URL('/other/', plane.url).href), []);
  const foreign = await api('session/oidc', { origin: 'https://other.example' }, 'POST');
  assert.equal(foreign.status, 403);
});

test('a node still serves the web UI at its own address', async (context) => {
  const page = await newPage(context);
  await page.goto(`${plane.nodes[0]}/clusters`);
  await page.getByLabel('Token', { exact: true }).fill(plane.adminToken);
  await page.getByRole('button', { name: 'Sign in', exact: true }).click();
  await page.getByRole('heading', { level: 1, name: 'Clusters' }).waitFor();
});

test('`rialto login` needs no device flow, and its lack is no warning', async (context) => {
  account('ben');
  assert.deepEqual(await statuses(await signInOnCommandLine(context, 'ben')), [200, 200]);
  await api('session/login', {}, 'POST');
  const { stdout } = await plane.rialto('ben', 'check').done;
  assert.match(stdout, /control plane/i);
  assert.doesNotMatch(stdout, /single sign-on/);
});

test('cookies are secure if the reverse proxy has TLS', async () => {
  const response = await api('session/oidc', { 'x-forwarded-proto': 'https' }, 'POST');
  assert.match(response.headers.get('set-cookie'), /; Secure/);
});

test('a link neither confirms without its code nor fetches the session', async () => {
  const post = (path, body) => api(`session/${path}`, {}, 'POST', body);
  const { web } = await (await post('login')).json();
  const request = new URL(web.verificationUrl).searchParams.get('request');
  for (const userCode of ['', 'AAAA-AAAA'])
    assert.equal((await post('login/confirm', { request, userCode })).status, 401);
  assert.equal((await post('device/token', { deviceCode: request })).status, 401);
  assert.equal((await post('login/confirm', { request, userCode: web.userCode })).status, 200);
  assert.deepEqual(await (await post('device/token', web.poll)).json(), { status: 'pending' });
});

test('nodes use RIALTO_PROXY for the provider, and not for each other', async (context) => {
  const targets = new Set();
  const proxy = createServer().on('connect', (request, socket) => {
    targets.add(request.url);
    socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const other = new ControlPlane();
  context.after(() => proxy.close() && other.stop());
  other.env = { RIALTO_PROXY: `http://127.0.0.1:${proxy.address().port}` };
  await other.listen();
  await other.start({ issuer: 'https://id.invalid', clientId: 'rialto', externalUrl: other.url });
  const { stderr } = await other.rialto('cy', 'login', '--server', other.url).done;
  assert.match(stderr, /CONNECT id.invalid:443 got status 403/);
  assert.deepEqual([...targets], ['id.invalid:443']);
});
