import { MantineProvider } from '@mantine/core';
import { cleanup, fireEvent, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import { InstanceList } from './service-instances';

vi.mock('../../components/links', () => ({ ClusterLink: ({ name }: { name: string }) => name }));
afterEach(cleanup);

test('of many instances the unhealthy one comes first, and a label finds the others', () => {
  const items = Array.from({ length: 200 }, (_, at) => ({
    cluster: 'east',
    service: 'books/db',
    address: `10.0.0.${at}`,
    ports: ['5432'],
    status: at === 150 ? ('Unhealthy' as const) : ('Healthy' as const),
    labels: { version: at === 199 ? 'v2' : 'v1' },
  }));
  const list = <InstanceList list={{ items, warnings: ['west did not respond'] }} />;
  const { container } = render(list, { wrapper: MantineProvider });
  const addresses = () => [...container.querySelectorAll('.copyable')].map((it) => it.textContent);
  expect(addresses()).toHaveLength(25);
  expect(addresses()[0]).toContain('10.0.0.150');
  screen.getByText('west did not respond');
  fireEvent.change(screen.getByLabelText('Search instances'), { target: { value: 'east =V2' } });
  expect(addresses()).toEqual([expect.stringContaining('10.0.0.199')]);
});
