import { expect, test } from 'vitest';
import { parseSpan, viewPath, views } from './paths';

test('equal parameters give equal paths, in any order', () => {
  expect(
    viewPath('services', { search: 'a b', cluster: 'east', health: undefined, sort: '' }),
  ).toBe('services?cluster=east&search=a+b');
  expect(viewPath('services', { cluster: 'east', search: 'a b' })).toBe(
    viewPath('services', { search: 'a b', cluster: 'east' }),
  );
});

test('names are escaped in paths', () => {
  expect(views.service('a/b', 'c?d')).toBe('namespaces/a%2Fb/services/c%3Fd');
});

test('any time is written as the API reads it, and only minutes are asked of views', () => {
  expect(['90 min', '36h', ' 14 d'].map(parseSpan)).toEqual(['90m', '36h', '336h']);
  for (const wrong of ['', '0h', '3', '-1h', '1 week', undefined])
    expect(parseSpan(wrong)).toBeUndefined();
  expect([views.overview('3m'), views.overview('15m')]).toEqual(['overview?over=3m', 'overview']);
});
