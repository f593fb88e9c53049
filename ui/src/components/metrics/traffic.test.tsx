import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { cleanup, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import type { Span } from '../../api/paths';
import { ApiError, unreachable } from '../../api/request';
import { TrafficCharts } from './traffic';

const asked = vi.hoisted(() => vi.fn());
vi.mock('../../api/request', async (original) => ({
  ...(await original<object>()),
  api: { GET: asked },
  unwrap: (answer: Promise<unknown>) => answer,
}));
vi.mock('./plot', () => ({ default: () => null }));
afterEach(cleanup);

const SERIES = {
  stepMs: 2000,
  endAgeMs: 0,
  requestsPerSecond: [7, 7],
  errorsPerSecond: [0, 0],
  p95Ms: [3, 3],
};

function show(over?: Span) {
  render(
    <MantineProvider>
      <QueryClientProvider client={new QueryClient()}>
        <TrafficCharts series={SERIES} at={Date.now()} over={over} service="books/reviews" />
      </QueryClientProvider>
    </MantineProvider>,
  );
}

test('the last minutes need no Prometheus', () => {
  show('5m');
  screen.getByRole('img', { name: /Requests per second: now 7\/s/ });
  expect(asked).not.toHaveBeenCalled();
});

test('a range of a day is read from Prometheus', async () => {
  const series = { ...SERIES, stepMs: 720_000, requestsPerSecond: Array<number>(120).fill(5) };
  asked.mockResolvedValueOnce({ overMs: 86_400_000, series });
  show('24h');
  await screen.findByRole('img', { name: /Last 1 d. Requests per second: now 5\/s/ });
  const [path, { params }] = asked.mock.lastCall as [string, { params: object }];
  expect(path).toBe('/api/v1/traffic/past');
  expect(params).toEqual({ query: { service: 'books/reviews', over: '24h' } });
});

test('without Prometheus, a hint explains how to configure it', async () => {
  const hint = 'name one by `prometheus.url`';
  asked.mockRejectedValueOnce(new ApiError({ ...unreachable(), hint }));
  show('1h');
  expect((await screen.findByText('prometheus.url')).tagName).toBe('CODE');
});
