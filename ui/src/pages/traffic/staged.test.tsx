import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { cleanup, render, screen } from '@testing-library/react';
import type { ReactNode } from 'react';
import { afterEach, expect, test, vi } from 'vitest';
import type { StagedChange } from '../../api/views';
import { StagedSection } from './staged';

vi.mock('../../live/live', () => ({ useNow: () => 0, useStream: () => undefined }));
vi.mock('@tanstack/react-router', () => ({
  Link: ({ children }: { children: ReactNode }) => <span>{children}</span>,
  linkOptions: (options: object) => options,
}));
afterEach(cleanup);

const CHANGE: StagedChange = {
  services: ['books/reviews'],
  objects: [{ kind: 'AccessPolicy', namespace: 'books', name: 'callers' }],
  plan: { stages: ['east', 'west', 'rest'], every: '5m', guards: ['denied<1%'], requests: 100 },
  phase: 'running',
  halted: false,
  step: 2,
  began: '1.7',
  beganAt: '2026-01-01T00:00:00Z',
  since: '2026-01-01T00:05:00Z',
  why: 'this step lasts another 3m',
};

test.each<[Partial<StagedChange>, string, string[]]>([
  [{}, 'running', ['Pause', 'Revert…', 'Apply everywhere…']],
  [{ phase: 'paused', halted: true }, 'halted', ['Resume', 'Revert…', 'Apply everywhere…']],
  [{ phase: 'wentBack' }, 'reverted', []],
])('a staged change with %o is shown as %s', (fields, state, buttons) => {
  render(
    <MantineProvider>
      <QueryClientProvider client={new QueryClient()}>
        <StagedSection change={{ ...CHANGE, ...fields }} />
      </QueryClientProvider>
    </MantineProvider>,
  );
  screen.getByText(state);
  screen.getByText('✓ east');
  expect(screen.getByText('west').getAttribute('aria-current')).toBe('step');
  expect(screen.queryAllByRole('button').map(({ textContent }) => textContent)).toEqual(buttons);
});
