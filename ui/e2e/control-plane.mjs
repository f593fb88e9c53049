// Starts a real control plane with a simulated federation, for benchmarks. CARGO names the cargo
// binary that builds both.

import { spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Long enough for a clean build. */
const READY_MS = 40 * 60_000;

/** @param {number} minutes the maximum run time @param {string[]} [sizes] for the generator */
export async function startFederation(minutes, sizes = []) {
  const child = spawn(
    process.env.CARGO ?? 'cargo',
    [
      ...['bench', '--workspace', '--locked', '--bench', 'page', '--'],
      ...['--lasting', `${minutes}m`, ...sizes],
    ],
    // Use a separate process group, because cargo does not forward signals.
    { cwd: ROOT, detached: true, stdio: ['ignore', 'pipe', 'inherit'] },
  );
  const end = (/** @type {NodeJS.Signals} */ signal) => {
    if (child.pid !== undefined && child.exitCode === null && child.signalCode === null)
      process.kill(-child.pid, signal);
  };
  process.once('exit', () => end('SIGKILL'));
  const gone = new Promise((resolve) => child.once('exit', resolve));
  let output = '';
  /** @type {string} */
  const link = await new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no federation: ${output}`)), READY_MS);
    child.stdout.on('data', (data) => {
      output += data;
      const found = /http:\/\/[\d.]+:\d+\/#code=\S+/.exec(output)?.[0];
      if (!found) return;
      clearTimeout(timer);
      resolve(found);
    });
    void gone.then(() => reject(new Error(`the federation ended: ${output}`)));
  });
  const stop = () => {
    end('SIGTERM');
    return gone;
  };
  return { link, address: new URL(link).origin, stop };
}
