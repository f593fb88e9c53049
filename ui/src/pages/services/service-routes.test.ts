import { expect, test } from 'vitest';
import { sharedBackends } from './service-routes';

/** Each rule is a list of `SERVICE[@CLUSTER]=WEIGHT`. */
function shared(...rules: string[][]) {
  const backend = (text: string) => {
    const [, service = '', cluster, weight] = /^(\w+)(?:@(\w+))?=(\d+)$/.exec(text) ?? [];
    return { service, cluster, weight: Number(weight), share: 0, level: 'healthy' as const };
  };
  const found = sharedBackends(
    rules.map((rule) => ({ matches: [], settings: [], backends: rule.map(backend) })),
  );
  return found.map(({ service, cluster }) => (cluster ? `${service}@${cluster}` : service));
}

test('a backend that two rules send to has no rate of its own in either', () => {
  expect(shared(['v3=1'], ['v1=70', 'v3=30'])).toEqual(['v3']);
  expect(shared(['v3=1'], ['v1=100', 'v3=0'])).toEqual([]);
  expect(shared(['v1@east=1', 'v1@west=9'])).toEqual([]);
  expect(shared(['v1@east=1'], ['v1=1'])).toEqual(['v1@east', 'v1']);
});
