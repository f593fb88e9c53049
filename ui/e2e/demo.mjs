// The running `rialto demo` that a test uses. `tests/harness/demo.py` starts it, and sets RIALTO
// and the variables of the demo's `export` line.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const execute = promisify(execFile);

/** @param {string} user whom the link signs in, once */
export async function joinDemo(user = 'admin') {
  const binary = process.env.RIALTO;
  if (!binary || !process.env.RIALTO_DEMO_FOLDER)
    throw new Error("set RIALTO to the binary, and paste the running demo's `export` line");
  /** Runs a subcommand such as `rialto demo kill`. @param {string[]} words */
  const command = (...words) => execute(binary, ['demo', ...words]);
  const { stdout } = await command('sign-in', user);
  const link = /http:\S+/.exec(stdout)?.[0];
  if (!link) throw new Error(`no sign-in link: ${stdout}`);
  return { link, address: new URL(link).origin, command };
}
