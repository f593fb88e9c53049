// A real OpenID provider (oidc-provider) on loopback, with accounts that a test can change.

import { execFileSync } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import Provider from 'oidc-provider';

// It has characters that HTTP Basic authentication must escape.
export const CLIENT_SECRET = 'a secret: with+signs';

function signingKey() {
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  return { ...privateKey.export({ format: 'jwk' }), kid: randomUUID() };
}

/** Creates a CA, and a key and certificate for `localhost`. */
export function issueCertificate(directory) {
  const request = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1';
  for (const options of [
    '-subj /CN=ca -keyout ca.key -out ca.pem',
    '-subj /CN=localhost -keyout tls.key -out tls.pem -CA ca.pem -CAkey ca.key ' +
      '-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE',
  ])
    execFileSync('openssl', `${request} ${options}`.split(' '), { cwd: directory, stdio: 'pipe' });
  const read = (name) => readFileSync(join(directory, name));
  return { caFile: join(directory, 'ca.pem'), key: read('tls.key'), cert: read('tls.pem') };
}

/** Storage that outlives a key rotation, which needs a new `Provider`. */
function storage(entries) {
  const findBy = (field, value) => [...entries.values()].find((it) => it[field] === value);
  return (model) => ({
    upsert: async (id, payload) => void entries.set(`${model}:${id}`, payload),
    find: async (id) => entries.get(`${model}:${id}`),
    findByUid: async (uid) => findBy('uid', uid),
    findByUserCode: async (code) => findBy('userCode', code),
    consume: async (id) => void (entries.get(`${model}:${id}`).consumed = Date.now() / 1000),
    destroy: async (id) => void entries.delete(`${model}:${id}`),
    revokeByGrantId: async (id) => {
      for (const [key, entry] of entries)
        if (key.startsWith(`${model}:`) && entry.grantId === id) entries.delete(key);
    },
  });
}

/** The library's own pages load fonts from the internet. */
const confirmPage = (context, form, id) => {
  context.body = `${form}<button form="${id}">Continue</button>`;
};
const deviceFlow = {
  enabled: true,
  userCodeInputSource: (context, form) => confirmPage(context, form, 'op.deviceInputForm'),
  userCodeConfirmSource: (context, form) => confirmPage(context, form, 'op.deviceConfirmForm'),
  successSource: (context) => void (context.body = '<h1>Confirmed</h1>'),
};

function configuration(redirectUrl, accounts, adapter) {
  const hour = 3600;
  const lifetimes = ['AccessToken', 'DeviceCode', 'Grant', 'IdToken', 'Interaction', 'Session'];
  const grants = ['authorization_code', 'refresh_token'];
  return {
    adapter,
    clients: [
      {
        client_id: 'rialto',
        client_secret: CLIENT_SECRET,
        redirect_uris: [redirectUrl],
        grant_types: [...grants, 'urn:ietf:params:oauth:grant-type:device_code'],
      },
    ],
    claims: { email: ['email', 'email_verified'], groups: ['groups'] },
    cookies: { keys: ['for this test'] },
    features: { devInteractions: { enabled: false }, deviceFlow, revocation: { enabled: true } },
    findAccount: (_, sub) =>
      accounts.has(sub)
        ? { accountId: sub, claims: () => ({ sub, ...accounts.get(sub) }) }
        : undefined,
    jwks: { keys: [signingKey()] },
    pkce: { required: () => true },
    renderError: (context, error) => void (context.body = error),
    // A refresh token that is used twice revokes the whole grant.
    rotateRefreshToken: true,
    ttl: Object.fromEntries([...lifetimes, 'RefreshToken'].map((name) => [name, hour])),
  };
}

/** Asks for an account's name, and consents to every scope. */
async function interact(provider, request, response) {
  const { params } = await provider.interactionDetails(request, response);
  if (request.method === 'GET') {
    response.setHeader('content-type', 'text/html');
    const form = '<input name="account" aria-label="Account"><button>Log in</button>';
    return response.end(`<form method="post">${form}</form>`);
  }
  const accountId = new URLSearchParams(await text(request)).get('account');
  if (!accountId)
    return provider.interactionFinished(request, response, { error: 'access_denied' });
  const grant = new provider.Grant({ accountId, clientId: params.client_id });
  grant.addOIDCScope(params.scope);
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  return provider.interactionFinished(request, response, result);
}

/** `tls` has a key and a certificate; without it, the provider serves plain HTTP. */
export async function startProvider(redirectUrl, tls, { hasDeviceFlow = true } = {}) {
  const accounts = new Map();
  const entries = new Map();
  const adapter = storage(entries);
  let provider;
  const respond = (request, response) => {
    if (control.isDown) {
      control.dropped += 1;
      return request.socket.destroy();
    }
    if (!request.headers['user-agent']) return response.writeHead(403).end();
    if (tls?.requestCert && request.url === '/token' && !request.socket.authorized)
      return response.writeHead(403).end();
    if (!hasDeviceFlow && request.url === '/device/auth')
      return response.writeHead(401).end('{"error": "invalid_client"}');
    if (control.failsRevocations && request.url.endsWith('/revocation'))
      return response.writeHead(503).end();
    if (request.url.startsWith('/interaction/')) return interact(provider, request, response);
    return provider.callback()(request, response);
  };
  const server = tls ? createTlsServer(tls, respond) : createServer(respond);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const control = {
    // For a browser, `localhost` is another site than the web UI's `127.0.0.1`.
    issuer: `${tls ? 'https' : 'http'}://localhost:${server.address().port}`,
    accounts,
    isDown: false,
    dropped: 0,
    refreshes: 0,
    failsRevocations: false,
    usableRefreshTokens(name) {
      const own = [...entries.values()].filter((it) => it.accountId === name);
      return own.filter((it) => it.kind === 'RefreshToken' && !it.consumed).length;
    },
    /** Signs with a new key, and withdraws the old one. */
    rotateKey() {
      provider = new Provider(control.issuer, configuration(redirectUrl, accounts, adapter));
      provider.on('refresh_token.consumed', () => (control.refreshes += 1));
    },
    stop() {
      server.close().closeAllConnections();
    },
  };
  control.rotateKey();
  return control;
}
