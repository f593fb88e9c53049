import { cleanup, render, screen } from '@testing-library/react';
import type { ReactNode } from 'react';
import { afterEach, expect, test, vi } from 'vitest';
import type { ChangeLine, ServiceRow } from '../../api/views';
import { ServiceStatus } from './service-status';

vi.mock('../../live/live', () => ({ useNow: () => 0 }));
vi.mock('../../components/links', () => ({ RefLink: () => null }));
vi.mock('@tanstack/react-router', () => ({
  Link: ({ children }: { children: ReactNode }) => <a href="/">{children}</a>,
}));
afterEach(cleanup);

const row: ServiceRow = {
  namespace: 'books',
  name: 'ratings',
  level: 'failing',
  text: 'no endpoint can serve',
  ports: '80/http',
  clusters: [],
};
const change = (revision: string, summary: string): ChangeLine => ({
  revision,
  summary,
  time: '2030-01-01T00:00:00Z',
  ageMs: 130_000,
  actor: 'token:admin',
  automatic: false,
  subjects: [],
});
const changes = [change('1.9', 'a later change'), change('1.8', 'apply HTTPRoute books/ratings')];
const rest = { sinceMs: 125_000, changes, traffic: { overMs: 30_000 } };

test('a failing service says since when, why, and what changed just before', () => {
  const cause = { text: '0 of 1 endpoints in vms are healthy', detail: '<b>refused</b>' };
  const causes = [{ ...cause, level: 'failing' as const, topic: 'endpoints' as const }];
  render(<ServiceStatus page={{ ...rest, row, causes, suspectChange: '1.8' }} at={0} />);
  expect(screen.getByText(/^no endpoint can serve/).textContent).toBe(
    'no endpoint can serve, for 2 min',
  );
  expect(screen.getByRole('listitem').textContent).toContain('in vms are healthy<b>refused</b>');
  screen.getByRole('link', { name: 'Endpoints' });
  screen.getByText('apply HTTPRoute books/ratings');
  expect(screen.queryByText('a later change')).toBeNull();
});

test('a healthy service blames no change', () => {
  const healthy = { ...row, level: 'healthy' as const, text: '2 endpoints in 2 clusters' };
  render(<ServiceStatus page={{ ...rest, row: healthy, causes: [] }} at={0} />);
  expect(screen.getByRole('region').textContent).toBe('✓Healthy2 endpoints in 2 clusters');
});
