// Starts and stops a real `rialto demo` for a test. RIALTO_BIN names the binary.

import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const execute = promisify(execFile);
const READY_MS = 180_000;
const END_MS = 30_000;

export async function startDemo() {
  const binary = process.env.RIALTO_BIN;
  if (!binary) throw new Error('RIALTO_BIN does not name the binary of rialto');
  const directory = join(mkdtempSync(join(tmpdir(), 'rialto-page-')), 'demo');
  const child = spawn(binary, ['demo', '--rest', '127.0.0.1:0', '--folder', directory], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  let output = '';
  const gone = new Promise((resolve) => child.once('exit', resolve));
  /** @type {string} */
  const link = await new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      child.kill('SIGTERM');
      reject(new Error(`no sign-in link within ${READY_MS} ms: ${output}`));
    }, READY_MS);
    const onData = (/** @type {Buffer} */ data) => {
      output += data;
      const found = /http:\/\/[\d.]+:\d+\/#code=\S+/.exec(output)?.[0];
      if (!found) return;
      clearTimeout(timer);
      resolve(found);
    };
    child.stdout.on('data', onData);
    child.stderr.on('data', onData);
    void gone.then(() => reject(new Error(`the demo ended: ${output}`)));
  });
  /** Runs a subcommand such as `rialto demo kill`. @param {string} verb @param {string[]} words */
  const command = (verb, ...words) =>
    execute(binary, ['demo', verb, '--folder', directory, ...words]);
  const stop = async () => {
    child.kill('SIGTERM');
    const timer = setTimeout(() => child.kill('SIGKILL'), END_MS);
    await gone;
    clearTimeout(timer);
    rmSync(join(directory, '..'), { recursive: true, force: true });
  };
  return { link, address: new URL(link).origin, command, stop };
}
