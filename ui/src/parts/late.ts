// Lazy loading of code chunks. A chunk loads on demand or soon after the first paint, so that an
// open tab keeps working while the control plane is down.

import { apiBase } from '../api/request';

const AGAIN_MS = 2_000;

export interface Surroundings {
  /** Whether the address that served the web UI responds at all. */
  answers(): Promise<boolean>;
  wait(ms: number): Promise<void>;
}

const browser: Surroundings = {
  answers: () =>
    fetch(`${apiBase()}/`, { method: 'HEAD', cache: 'no-store' }).then(
      ({ ok }) => ok,
      () => false,
    ),
  wait: (ms) => new Promise((done) => setTimeout(done, ms)),
};

/** The control plane is up but lacks the chunk, for example after an upgrade. Reload to recover. */
export class PartMissing extends Error {}

/**
 * Retries `load` for as long as the control plane is down. Rejects with `ChunkMissingError` if it
 * fails twice in a row while the control plane is up.
 */
export async function insist<T>(load: () => Promise<T>, around = browser): Promise<T> {
  for (let wasThere = false; ;) {
    try {
      return await load();
    } catch (error) {
      const isThere = await around.answers();
      if (isThere && wasThere) throw new PartMissing(String(error), { cause: error });
      wasThere = isThere;
    }
    await around.wait(AGAIN_MS);
  }
}

const parts: (() => Promise<unknown>)[] = [];

/** Registers a dynamic import for prefetching and adds retries. For `lazy` and for routes. */
export function late<T>(load: () => Promise<T>): () => Promise<T> {
  parts.push(load);
  return () => insist(load);
}

/** Prefetches every chunk, including those that other chunks register. */
export async function fetchParts(): Promise<void> {
  // Ignore failures: the chunk is requested again when it is needed.
  for (const load of parts) await load().catch(() => undefined);
}

export async function isBridgeThere(): Promise<boolean> {
  return browser.answers();
}
