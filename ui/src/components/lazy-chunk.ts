// Lazy loading of code chunks. A chunk loads on demand or soon after the first paint, so that an
// open tab keeps working while the control plane is down.

import { apiBase } from '../api/request';

const RETRY_MS = 2_000;

export interface Environment {
  /** Whether the address that served the web UI responds at all. */
  isReachable(): Promise<boolean>;
  wait(ms: number): Promise<void>;
}

const browser: Environment = {
  isReachable: () =>
    fetch(`${apiBase()}/`, { method: 'HEAD', cache: 'no-store' }).then(
      ({ ok }) => ok,
      () => false,
    ),
  wait: (ms) => new Promise((done) => setTimeout(done, ms)),
};

/** The control plane is up but lacks the chunk, for example after an upgrade. Reload to recover. */
export class ChunkMissingError extends Error {}

/**
 * Retries `load` for as long as the control plane is down. Rejects with `ChunkMissingError` if it
 * fails twice in a row while the control plane is up.
 */
export async function loadWithRetry<T>(load: () => Promise<T>, environment = browser): Promise<T> {
  for (let wasUp = false; ;) {
    try {
      return await load();
    } catch (error) {
      const isUp = await environment.isReachable();
      if (isUp && wasUp) throw new ChunkMissingError(String(error), { cause: error });
      wasUp = isUp;
    }
    await environment.wait(RETRY_MS);
  }
}

const chunks: (() => Promise<unknown>)[] = [];

/** Registers a dynamic import for prefetching and adds retries. For `lazy` and for routes. */
export function lazyChunk<T>(load: () => Promise<T>): () => Promise<T> {
  chunks.push(load);
  return () => loadWithRetry(load);
}

/** Prefetches every chunk, including those that other chunks register. */
export async function prefetchChunks(): Promise<void> {
  // Ignore failures: the chunk is requested again when it is needed.
  for (const load of chunks) await load().catch(() => undefined);
}

export async function isControlPlaneUp(): Promise<boolean> {
  return browser.isReachable();
}
