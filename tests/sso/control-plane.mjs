// Two real control plane nodes behind a load balancer. RIALTO names the binary.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as forward } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';

const BINARY = process.env.RIALTO;
if (!BINARY) throw new Error('RIALTO does not name the binary of rialto');

export class ControlPlane {
  directory = mkdtempSync(join(tmpdir(), 'rialto-sso-'));
  /** The nodes' own URLs. */
  nodes = [];
  #children = [];
  #path = '';
  /** Added to the nodes' environment. */
  env = {};
  // The last step of each sign-in reaches another node than the first.
  #balancer = createServer((request, response) => {
    const node = this.nodes[/(callback|device\/token)$/.test(request.url) ? 1 : 0];
    const { method, headers, url } = request;
    if (!url.startsWith(this.#path)) return response.writeHead(404).end();
    if (this.#path) delete headers.host;
    const upstream = forward(node + url.slice(this.#path.length), { method, headers }, (reply) => {
      reply.pipe(response.writeHead(reply.statusCode, reply.headers));
    });
    upstream.on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
    request.pipe(upstream);
  });

  /** With a path, the balancer removes it and replaces `Host`, as nginx does. */
  async listen(path = '') {
    this.#path = path;
    await once(this.#balancer.listen(0, '127.0.0.1'), 'listening');
    this.url = `http://127.0.0.1:${this.#balancer.address().port}${path}`;
  }

  async start(oidc) {
    const options = ['--nodes', '2', '--settings', JSON.stringify({ oidc }), this.directory];
    const launcher = spawn('python3', ['-B', '-m', 'harness.control_plane', ...options], {
      env: { ...process.env, ...this.env, PYTHONPATH: join(import.meta.dirname, '..') },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    this.#children.push(launcher);
    for await (const urls of createInterface(launcher.stdout)) {
      this.nodes = urls.split(' ');
      this.adminToken = readFileSync(join(this.directory, 'admin.token'), 'utf8');
      return;
    }
    throw new Error('the control plane did not start');
  }

  file(name, content) {
    const path = join(this.directory, name);
    writeFileSync(path, content, { mode: 0o600 });
    return path;
  }

  contextsFile(user) {
    return join(this.directory, user, '.config/rialto/contexts.yaml');
  }

  /** Runs a command in the user's own home directory. */
  rialto(user, ...words) {
    const { promise: done, resolve } = deferred();
    const env = { HOME: join(this.directory, user) };
    const child = execFile(BINARY, words, { env }, (error, stdout, stderr) =>
      resolve({ code: error?.code ?? 0, stdout, stderr }),
    );
    this.#children.push(child);
    return { child, done };
  }

  async stop() {
    this.#balancer.close().closeAllConnections();
    const running = this.#children.filter((it) => it.exitCode === null && it.signalCode === null);
    await Promise.all(running.map((child) => child.kill() && once(child, 'exit')));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

function deferred() {
  let resolve;
  const promise = new Promise((settle) => (resolve = settle));
  return { promise, resolve };
}
