import { MantineProvider } from '@mantine/core';
import { cleanup, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import type { ServiceRow } from '../../api/views';
import { ServiceTable } from './service-table';

vi.mock('../links', () => ({ ServiceLink: ({ name }: { name: string }) => <span>{name}</span> }));
afterEach(() => {
  cleanup();
  vi.unstubAllGlobals();
});

function row(number: number): ServiceRow {
  return {
    namespace: 'books',
    name: `service-${number}`,
    level: 'healthy',
    text: 'all well',
    workspace: null,
    ports: '80/http',
    rates: null,
    remoteShare: null,
    clusters: [],
  };
}

test('a long table has its first rows at once, and the others in the next frames', async () => {
  const rows = Array.from({ length: 50 }, (_, number) => row(number));
  render(
    <MantineProvider>
      <ServiceTable rows={rows} />
    </MantineProvider>,
  );
  expect(screen.getAllByRole('row')).toHaveLength(1 + 10);
  await screen.findByText('service-49');
  expect(screen.getAllByRole('row')).toHaveLength(1 + 50);
});
