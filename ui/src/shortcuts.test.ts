import { expect, test } from 'vitest';
import { type KeyPress, matchShortcut } from './shortcuts';

const BOUND = ['/', '?', 'g o', 'g s', 't'];

function check(
  press: Partial<KeyPress> & { key: string },
  before: string | undefined,
  expected: string | undefined,
) {
  expect(
    matchShortcut(
      { isTyping: false, isModified: false, isInDialog: false, ...press },
      before,
      BOUND,
    ),
  ).toBe(expected);
}

test('single keys and pairs', () => {
  check({ key: '/' }, undefined, '/');
  check({ key: 'o' }, 'g', 'g o');
  check({ key: 'o' }, undefined, undefined);
  check({ key: 'o' }, 'x', undefined);
  check({ key: 't' }, 'g', 't');
});

test('shortcuts are ignored in text fields, with modifiers and behind dialogs', () => {
  check({ key: '/', isTyping: true }, undefined, undefined);
  check({ key: '/', isModified: true }, undefined, undefined);
  check({ key: '/', isInDialog: true }, undefined, undefined);
});
