import { expect, test } from 'vitest';
import { rolloutCommand } from '../../resources/commands';
import { toRolloutRequest } from './rollout-start';

const FORM = { to: 'v3', steps: '10%, 50 100', every: '1m', errors: '0.5 %', latency: '200ms' };

test('the form becomes a request with guards, and the command that does the same', () => {
  const request = toRolloutRequest({ ...FORM, requests: '20' });
  expect(rolloutCommand('books/reviews', request, 'release')).toBe(
    "rialto shift books/reviews v3 --steps 10,50,100 --every 1m --guard 'errors<0.5%' " +
      "--guard 'p99<200ms' --requests 20 --reason 'release'",
  );
});

test('an empty minimum is an error rather than no minimum', () => {
  expect(() => toRolloutRequest({ ...FORM, requests: '' })).toThrow('Minimum requests');
});
