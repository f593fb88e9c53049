import { expect, test } from 'vitest';
import type { Rates } from '../../api/views';
import { callerBoxes, clusterBoxes } from './service-flow';

const rates = (requests: number) => ({ requests, errors: 0, requestsPerSecond: 1 }) as Rates;
const caller = (account: string, destination: string, requests: number) => ({
  identity: `spiffe://east.rialto/ns/books/sa/${account}`,
  cluster: 'east',
  destination,
  rates: rates(requests),
  text: '',
});

test('a caller has one box wherever it was served, and the least busy callers share one', () => {
  const boxes = callerBoxes([
    caller('e', 'east', 50),
    caller('a', 'east', 3),
    caller('a', 'west', 4),
    caller('b', 'east', 1),
    caller('c', 'east', 2),
    caller('d', 'east', 6),
  ]);
  expect(boxes.map(({ name, requests }) => `${name} ${requests}`)).toEqual([
    'books/a 7',
    'books/d 6',
    'books/e 50',
    '2 more 3',
  ]);
});

test('idle exporters are drawn, and so are calls that no cluster served', () => {
  const boxes = clusterBoxes(
    [
      { name: 'west', level: 'healthy', exported: true },
      { name: 'vms', level: 'idle', exported: false },
    ],
    [
      { from: 'east', to: 'east', rates: rates(5) },
      { from: 'vms', to: 'east', rates: rates(2) },
      { from: 'vms', rates: rates(1) },
    ],
  );
  expect(boxes.map(({ name, requests }) => `${name} ${requests}`)).toEqual([
    'east 7',
    'west 0',
    'not served 1',
  ]);
});
