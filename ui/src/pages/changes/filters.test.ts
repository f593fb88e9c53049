import { expect, test } from 'vitest';
import { exportPath, filterParams } from './filters';

test('both days are included, in the time zone of the browser', () => {
  const { since, until } = filterParams({ from: '2026-02-28', to: '2026-02-28' });
  expect(new Date(since!)).toEqual(new Date(2026, 1, 28));
  expect(new Date(until!)).toEqual(new Date(2026, 2, 1));
});

test.each([undefined, 'yesterday', '0002-01-01', '2026-13-01'])('%s is no limit', (from) => {
  expect(filterParams({ from }).since).toBeUndefined();
});

test('an export has the filters of the page, but not its position', () => {
  expect(exportPath({ subject: 'Service/books/web', search: 'a&b', before: '1.9' }, 'csv')).toBe(
    'history.csv?by=people&kind=Service&limit=1000000&name=web&namespace=books&search=a%26b',
  );
  expect(exportPath({ subject: 'Cluster/east', by: 'all' }, 'json')).toBe(
    'history?by=all&kind=Cluster&limit=1000000&name=east',
  );
});
