import { expect, test } from 'vitest';
import { PartMissing, fetchParts, insist, late } from './late';

/** A fake control plane whose reachability follows the list, then keeps the last value. */
function around(...there: boolean[]) {
  const waits: number[] = [];
  return {
    waits,
    answers: () => Promise.resolve((there.length > 1 ? there.shift() : there[0]) ?? false),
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
  const bridge = around(false);
  expect(await insist(failing(20), bridge)).toBe('part');
  expect(bridge.waits).toHaveLength(20);
});

test('a chunk is retried if the control plane returns just after the load failed', async () => {
  expect(await insist(failing(2), around(false, true))).toBe('part');
});

test('a chunk that fails twice while the control plane is up is missing', async () => {
  await expect(insist(failing(9), around(true))).rejects.toThrow(PartMissing);
});

test('nested chunks are prefetched too, and a failure does not stop the rest', async () => {
  const fetched: string[] = [];
  late(() => Promise.reject(new Error('away')));
  late(() => {
    late(() => Promise.resolve(fetched.push('inner')));
    return Promise.resolve(fetched.push('outer'));
  });
  await fetchParts();
  expect(fetched).toEqual(['outer', 'inner']);
});
