import { expect, test } from 'vitest';
import { ChunkMissingError, prefetchChunks, loadWithRetry, lazyChunk } from './lazy-chunk';

/** A fake control plane whose reachability follows the list, then keeps the last value. */
function environment(...there: boolean[]) {
  const waits: number[] = [];
  return {
    waits,
    isReachable: () => Promise.resolve((there.length > 1 ? there.shift() : there[0]) ?? false),
    wait: (ms: number) => {
      waits.push(ms);
      return Promise.resolve();
    },
  };
}

function failing(times: number) {
  let calls = 0;
  return () => {
    calls += 1;
    return calls > times ? Promise.resolve('part') : Promise.reject(new Error(`failure ${calls}`));
  };
}

test('a chunk is retried until the control plane is back', async () => {
  const bridge = environment(false);
  expect(await loadWithRetry(failing(20), bridge)).toBe('part');
  expect(bridge.waits).toHaveLength(20);
});

test('a chunk is retried if the control plane returns just after the load failed', async () => {
  expect(await loadWithRetry(failing(2), environment(false, true))).toBe('part');
});

test('a chunk that fails twice while the control plane is up is missing', async () => {
  await expect(loadWithRetry(failing(9), environment(true))).rejects.toThrow(ChunkMissingError);
});

test('nested chunks are prefetched too, and a failure does not stop the rest', async () => {
  const fetched: string[] = [];
  lazyChunk(() => Promise.reject(new Error('away')));
  lazyChunk(() => {
    lazyChunk(() => Promise.resolve(fetched.push('inner')));
    return Promise.resolve(fetched.push('outer'));
  });
  await prefetchChunks();
  expect(fetched).toEqual(['outer', 'inner']);
});
