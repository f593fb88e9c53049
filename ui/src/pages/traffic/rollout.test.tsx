import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { cleanup, render, screen } from '@testing-library/react';
import userEvent from '@testing-library/user-event';
import { afterEach, expect, test, vi } from 'vitest';
import type { Rollout } from '../../api/views';
import { RolloutPanel, RolloutSection } from './rollout';

vi.mock('../../live/live', () => ({ useNow: () => 0, useStream: () => undefined }));
vi.mock('../../api/actions', () => ({ controlRollout: () => Promise.reject(new Error('lost')) }));
afterEach(cleanup);

const ROLLOUT: Rollout = {
  service: 'books/reviews',
  to: 'reviews-v3',
  plan: { steps: [10, 50, 100], every: '5m', guards: ['errors<1%'], requests: 100 },
  phase: 'running',
  step: 2,
  percent: 50,
  began: '1.7',
  beganAt: '2026-01-01T00:00:00Z',
  since: '2026-01-01T00:05:00Z',
  before: { 'reviews-v1': 100 },
  why: 'this step lasts another 3m',
};

test.each<[Rollout['phase'], string[]]>([
  ['running', ['Pause', 'Roll back…', 'Keep current weights…']],
  ['paused', ['Resume', 'Roll back…', 'Keep current weights…']],
  ['wentBack', ['Dismiss']],
])('a rollout that is %s can be steered as far as that makes sense', async (phase, buttons) => {
  const onAction = vi.fn();
  render(
    <MantineProvider>
      <RolloutPanel rollout={{ ...ROLLOUT, phase }} onAction={onAction} />
    </MantineProvider>,
  );
  screen.getByText('this step lasts another 3m');
  expect(screen.queryAllByRole('img')).toHaveLength(phase === 'wentBack' ? 0 : 1);
  const shown = screen.getAllByRole('button');
  expect(shown.map(({ textContent }) => textContent)).toEqual(buttons);
  await userEvent.click(screen.getByRole('button', { name: buttons.at(-1) }));
  expect(onAction).toHaveBeenCalledWith(phase === 'wentBack' ? 'stop' : 'keep');
});

test('a pause that did not reach the control plane shows an error', async () => {
  render(
    <MantineProvider>
      <QueryClientProvider client={new QueryClient()}>
        <RolloutSection rollout={ROLLOUT} />
      </QueryClientProvider>
    </MantineProvider>,
  );
  await userEvent.click(screen.getByRole('button', { name: 'Pause' }));
  await screen.findByRole('alert');
});
