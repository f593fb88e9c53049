import { expect, test } from 'vitest';
import { stack } from './chart-line';

test('stacked lines add up, and keep their gaps', () => {
  const line = (...values: (number | null)[]) => ({ name: '', color: '', values });
  const stacked = stack([line(1, null, 0), line(2, null, 5), line(4, null, 0)]);
  expect(stacked).toEqual([line(1, null, 0), line(3, null, 5), line(7, null, 5)]);
});
