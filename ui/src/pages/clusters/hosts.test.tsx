import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { cleanup, fireEvent, render, screen, waitFor } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import { PermissionsContext, permissionsOf } from '../../api/permissions';
import type { Verb, WhoAmI } from '../../api/views';
import FleetHosts from './hosts';

afterEach(cleanup);

function host(name: string, state = 'Connected', cluster = 'vms') {
  const grant = name.startsWith('web') ? { identities: ['books/web'], services: [] } : undefined;
  return {
    metadata: { name, resourceVersion: '1.5' },
    spec: { cluster, grant },
    status: { state },
  };
}

/** Shows the fleet `vms` to a user with these verbs on its join tokens. */
async function show(hosts: ReturnType<typeof host>[], ...verbs: Verb[]) {
  const deleted: string[] = [];
  const fetch = vi.spyOn(globalThis, 'fetch').mockImplementation(async (input) => {
    const { method, url } = input as Request;
    const { pathname, searchParams } = new URL(url);
    if (method === 'DELETE') {
      if (!searchParams.has('dryRun')) deleted.push(pathname);
      return Response.json({
        revision: `1.${8 + deleted.length}`,
        warnings: ['its token is valid'],
      });
    }
    const from = Number(searchParams.get('continue'));
    const to = from + Number(searchParams.get('limit'));
    return Response.json({
      items: hosts.slice(from, to),
      continue: to < hosts.length ? `${to}` : null,
    });
  });
  const permissions = verbs.map((verb) => ({ verb, kind: 'JoinToken' }));
  const user = { grants: [{ scope: 'cluster:vms', permissions }] } as WhoAmI;
  const client = new QueryClient({ defaultOptions: { queries: { retry: false } } });
  render(
    <MantineProvider>
      <QueryClientProvider client={client}>
        <PermissionsContext value={permissionsOf(user)}>
          <FleetHosts cluster="vms" />
        </PermissionsContext>
      </QueryClientProvider>
    </MantineProvider>,
  );
  await screen.findByText('Hosts');
  return { deleted, fetch, client };
}

const names = () => [...document.querySelectorAll('td:first-child')].map((it) => it.textContent);

test('of 2,000 machines, the important ones come first and the search finds any', async () => {
  const many = Array.from({ length: 1_998 }, (_, index) => host(`web-${index}`));
  await show(
    [...many, host('web-lost', 'Unreachable'), host('zeta'), host('other', 'Stopped', 'east')],
    'read',
  );
  screen.getByText(/^1 unreachable, 1.999 connected$/);
  expect(names().slice(0, 3)).toEqual(['zeta', 'web-lost', 'web-0']);
  fireEvent.click(screen.getByText('Next'));
  screen.getByText('Page 2 of 100');
  expect([names()[0], names().length]).toEqual(['web-18', 20]);
  fireEvent.change(screen.getByLabelText('Search hosts'), { target: { value: 'WEB-1997' } });
  expect(names()).toEqual(['web-1997']);
  expect(screen.queryByText('Revoke…')).toBeNull();
});

test('a host is revoked only after confirmation, and without an undo', async () => {
  const { deleted } = await show([host('web-1')], 'read', 'delete');
  fireEvent.click(screen.getByLabelText('Revoke web-1…'));
  await screen.findByText('its token is valid');
  expect(deleted).toEqual([]);
  fireEvent.click(screen.getByText('Revoke'));
  await screen.findByText(/Done, as revision/);
  expect(deleted).toEqual(['/api/v1/hosts/web-1']);
  expect(screen.queryByText('Undo')).toBeNull();
});

test('no host is shown as connected once the list cannot be read', async () => {
  const { fetch, client } = await show([host('web-1')], 'read');
  screen.getByText('1 connected');
  fetch.mockRejectedValue(new TypeError('offline'));
  await client.invalidateQueries();
  await waitFor(() => screen.getByText('1 unknown'));
  screen.getByText('The control plane is unreachable');
});
