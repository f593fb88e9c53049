import { cleanup, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import type { ServiceRow } from '../../api/views';
import { HealthReasons } from './reasons';

vi.mock('../../live/live', () => ({ useNow: () => 0 }));
vi.mock('../../components/links', () => ({ ClusterLink: ({ name }: { name: string }) => name }));
afterEach(cleanup);

test('a failing service says since when, which endpoint and why', () => {
  const row: ServiceRow = {
    namespace: 'books',
    name: 'ratings',
    level: 'failing',
    text: 'no endpoint can serve',
    ports: '80/http',
    clusters: [],
  };
  const reasons = [
    {
      cluster: 'vms',
      level: 'failing' as const,
      text: '0 of 1 endpoints',
      sinceMs: 65_000,
      why: 'connecting to 10.0.0.1:80: refused',
    },
    { cluster: 'west', level: 'degraded' as const, text: '3 of 6 requests fail' },
  ];
  render(<HealthReasons page={{ row, sinceMs: 125_000, reasons }} at={0} />);
  expect(screen.getAllByRole('listitem').map(({ textContent }) => textContent)).toEqual([
    'vms: 0 of 1 endpoints, for 1 min: connecting to 10.0.0.1:80: refused',
    'west: 3 of 6 requests fail',
  ]);
  expect(screen.getByText(/^no endpoint can serve/).textContent).toBe(
    'no endpoint can serve, for 2 min',
  );
});
