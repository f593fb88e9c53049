import { cleanup, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import type { ChangeLine } from '../../api/views';
import { RevertedChanges } from './revert';

vi.mock('../../live/live', () => ({ useNow: () => 0, useView: () => ({ at: 0 }) }));
afterEach(cleanup);

function change(revision: string, summary: string, canUndo = true): ChangeLine {
  return {
    revision,
    summary,
    time: '2026-01-01T00:00:00Z',
    ageMs: 60_000,
    actor: 'token:admin',
    automatic: false,
    subjects: [],
    undo: canUndo ? { to: '1.1', command: 'rialto revert 1.1' } : null,
  };
}

test('a revert lists every later change that it undoes, and no other', () => {
  const changes = [
    change('1.9', 'drained Cluster west'),
    change('1.8', 'created JoinToken north', false),
    change('1.7', 'shifted books/reviews'),
  ];
  render(<RevertedChanges changes={changes} isMore={false} at={0} />);
  screen.getByText('This reverts 2 changes, everything since then:');
  expect(screen.getAllByRole('listitem').map(({ textContent }) => textContent)).toEqual([
    'drained Cluster west by token:admin, 1 min ago',
    'shifted books/reviews by token:admin, 1 min ago',
  ]);
});
