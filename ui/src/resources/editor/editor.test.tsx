import { MantineProvider } from '@mantine/core';
import { QueryClient, QueryClientProvider } from '@tanstack/react-query';
import { cleanup, render, screen, waitFor, within } from '@testing-library/react';
import userEvent from '@testing-library/user-event';
import { afterEach, expect, test, vi } from 'vitest';
import { kindNamed } from '../../../test/kinds';
import { type Document, SERVICE_REF, template } from '../document';
import { Editor, type UnsavedEdit } from './editor';

vi.mock('../../live/live', () => ({ useNow: () => 0, useView: () => ({}) }));
afterEach(cleanup);

const route = (weight: number, resourceVersion?: string): Document => ({
  apiVersion: 'gateway.networking.k8s.io/v1',
  kind: 'HTTPRoute',
  metadata: { namespace: 'books', name: 'reviews', resourceVersion },
  spec: {
    parentRefs: [{ ...SERVICE_REF, name: 'reviews' }],
    rules: [{ backendRefs: [{ ...SERVICE_REF, name: 'v1', weight }], timeouts: { request: '2s' } }],
  },
});

const IMPACT = {
  ...{ overMs: 30_000, disruptive: true, services: 1, moves: [], loads: [], failures: [] },
  ...{ stranded: [], caveats: [], gaps: [] },
  denials: [
    {
      service: 'books/reviews',
      caller: { cluster: 'east', identity: 'spiffe://a/ns/books/sa/web', requestsPerSecond: 4 },
      extent: 'all',
    },
  ],
};

/** Shows the editor against an API that stores `stored`, and returns the writes that it gets. */
function edit(initial: Document, stored?: Document, refusal?: object, restored?: UnsavedEdit) {
  const writes: { query: string; condition: string | null; body: unknown }[] = [];
  const refuse = (status: number, more?: object) =>
    Response.json({ title: 'Refused', detail: 'refused', status, ...more }, { status });
  vi.spyOn(globalThis, 'fetch').mockImplementation(async (input) => {
    const request = input as Request;
    const { pathname, search } = new URL(request.url);
    if (pathname.endsWith('/plan')) return Response.json({ impact: IMPACT });
    if (pathname.endsWith('/convergence')) return Response.json({ acked: 1, total: 1 });
    if (request.method === 'GET')
      return Response.json(pathname.endsWith('/reviews') ? stored : { items: [] });
    if (pathname.endsWith('/namespaces/books/staged-changes')) {
      const body: unknown = await request.json();
      if (!search.includes('dryRun')) writes.push({ query: search, condition: null, body });
      return Response.json({ written: [{ outcome: 'changed', revision: '1.9' }] });
    }
    const condition = request.headers.get('If-Match') ?? request.headers.get('If-None-Match');
    if (condition !== (stored ? `"${stored.metadata.resourceVersion}"` : '*')) return refuse(412);
    if (refusal) return refuse(422, refusal);
    const body: unknown = await request.json();
    if (!search.includes('dryRun')) writes.push({ query: search, condition, body });
    const gain = { service: 'books/reviews', callers: 'every caller', requests: 'GET' };
    const gains = JSON.stringify(body).includes('everybody') ? [gain] : [];
    return Response.json({
      outcome: 'changed',
      gains,
      revision: '1.9',
      before: stored,
      after: body,
    });
  });
  render(
    <MantineProvider>
      <QueryClientProvider client={new QueryClient()}>
        <Editor
          kind={kindNamed(initial.kind)}
          initial={initial}
          isNew={!stored}
          restored={restored}
          onUnsaved={() => undefined}
          onDone={() => undefined}
        />
      </QueryClientProvider>
    </MantineProvider>,
  );
  return writes;
}

async function fill(label: string, text: string) {
  await userEvent.clear(screen.getByLabelText(label));
  await userEvent.type(screen.getByLabelText(label), text);
}

async function press(name: string | RegExp) {
  await waitFor(() =>
    expect(screen.getByRole('button', { name })).toHaveProperty('disabled', false),
  );
  await userEvent.click(screen.getByRole('button', { name }));
}

test('an edit shows its plan, diff and command, keeps other fields, and writes with If-Match', async () => {
  const writes = edit(route(1, '1.4'), route(1, '1.4'));
  await fill('Weight', '70');
  await press('Review…');
  const dialog = within(await screen.findByRole('dialog'));
  await dialog.findByText('This would disrupt traffic');
  dialog.getByText('all calls');
  dialog.getByText(/^\+ +weight: 70$/);
  await fill('Reason', 'more');
  await dialog.findByText(/^rialto apply -f - --reason 'more'/);
  expect(writes).toEqual([]);
  await press('Save');
  await dialog.findByText(/Done, as revision/);
  expect(writes).toEqual([{ query: '?reason=more', condition: '"1.4"', body: route(70) }]);
});

test('a route can be saved as a staged change, if nobody has changed it meanwhile', async () => {
  const writes = edit(route(1, '1.4'), route(1, '1.4'));
  await press('Review…');
  await userEvent.click(await screen.findByLabelText('Apply cluster by cluster'));
  await fill('Clusters, in order', 'a, b');
  await screen.findByText(/--stages 'a,b' --every '5m' --guard 'errors<1%'/);
  await press('Save');
  await screen.findByText(/Done, as revision/);
  const guards = ['errors<1%', 'denied<1%'];
  const plan = { stages: ['a', 'b'], every: '5m', guards, requests: 100 };
  const body = { objects: [route(1, '1.4')], plan, ifUnchanged: true };
  expect(writes.map((write) => write.body)).toEqual([body]);
});

test('a refusal of the control plane is shown at its field, until the field changes', async () => {
  const refusal = { field: 'spec.rules[0].backendRefs[0].weight', detail: 'is too large' };
  edit(route(1, '1.4'), route(1, '1.4'), refusal);
  await press('Review…');
  const weight = screen.getByLabelText('Weight');
  await waitFor(() => expect(weight.getAttribute('aria-invalid')).toBe('true'));
  expect(screen.queryByRole('dialog')).toBeNull();
  await fill('Weight', '2');
  expect(weight.getAttribute('aria-invalid')).not.toBe('true');
});

test('a concurrent change is shown, and is replaced only on request', async () => {
  const writes = edit(route(1, '1.4'), route(5, '1.6'));
  await fill('Weight', '70');
  await press('Review…');
  await screen.findByText(/^\+ +weight: 5$/);
  expect(screen.queryByRole('dialog')).toBeNull();
  await press(/^Replace it/);
  await press('Save');
  await waitFor(() => expect(writes).toEqual([{ query: '', condition: '"1.6"', body: route(70) }]));
});

test('a concurrent change to another field can be kept', async () => {
  const labelled = (document: Document) => ({
    ...document,
    metadata: { ...document.metadata, labels: { team: 'shop' } },
  });
  const writes = edit(route(1, '1.4'), labelled(route(1, '1.6')));
  await fill('Weight', '70');
  await press('Review…');
  await press('Keep both changes');
  await press('Review…');
  await press('Save');
  await waitFor(() =>
    expect(writes).toEqual([{ query: '', condition: '"1.6"', body: labelled(route(70)) }]),
  );
});

test('a restored edit still notices what changed since it began', async () => {
  const restored = { text: JSON.stringify(route(55)), before: route(1, '1.4') };
  edit(route(5, '1.6'), route(5, '1.6'), undefined, restored);
  expect(screen.getByLabelText('Weight')).toHaveProperty('value', '55');
  await press('Review…');
  await screen.findByText(/^\+ +weight: 5$/);
});

test('a new object needs a name, and never replaces an existing one', async () => {
  const writes = edit(template(kindNamed('Workspace')));
  await press('Review…');
  expect(screen.getByLabelText('Name').getAttribute('aria-invalid')).toBe('true');
  await fill('Name', 'shop');
  await fill('Namespaces', 'books, maps');
  await press('Review…');
  await press('Create');
  const body = { metadata: { name: 'shop' }, spec: { namespaces: ['books', 'maps'] } };
  await waitFor(() => expect(writes).toMatchObject([{ condition: '*', body }]));
});

test('the failover order follows the buttons', async () => {
  const writes = edit(template(kindNamed('FailoverPolicy'), 'books', 'details'));
  for (const [index, cluster] of ['east', 'west', 'vms'].entries()) {
    await press('Add cluster');
    await fill(`Choice ${index + 1}`, cluster);
  }
  await press('Move cluster 3 up');
  await press('Remove cluster 1');
  await press('Review…');
  await press('Create');
  const body = { spec: { order: ['vms', 'west'] } };
  await waitFor(() => expect(writes).toMatchObject([{ body }]));
});

const policy = (kind: string, spec: object, resourceVersion?: string): Document => ({
  apiVersion: 'rialto.dev/v1alpha1',
  kind,
  metadata: { namespace: 'books', name: 'reviews', resourceVersion },
  spec: { targetRefs: [{ ...SERVICE_REF, name: 'reviews' }], ...spec },
});

/** Edits a stored policy in its form, and expects exactly the spec `after` to be written. */
async function expectEdit(kind: string, before: object, act: () => Promise<void>, after: object) {
  const writes = edit(policy(kind, before, '1.4'), policy(kind, before, '1.4'));
  await act();
  await press('Review…');
  await press('Save');
  await waitFor(() => expect(writes.map(({ body }) => body)).toEqual([policy(kind, after)]));
}

test('an edit of a rule keeps the token issuer and the claims', async () => {
  const jwt = { issuer: 'https://id.example', audiences: ['a b', '7'], jwks: '{\n"keys": []}\n' };
  const claims = [{ name: 'groups', values: ['Sales, Europe', 'true'] }];
  const spec = (method: string) => ({
    action: 'ALLOW',
    jwt,
    rules: [{ to: [{ methods: [method] }], claims }],
  });
  await expectEdit('AccessPolicy', spec('GET'), () => fill('Methods', 'PUT'), spec('PUT'));
});

test('the form adds a token issuer and a claim', async () => {
  const act = async () => {
    await userEvent.click(screen.getByLabelText('Check a JSON Web Token'));
    await fill('Issuer', 'id');
    await fill('Key set URL', 'https://id/k');
    await fill('Audience 1', 'web');
    await press('Add claim');
    await fill('Claim', 'role');
    await fill('Value 1', 'a b');
  };
  await expectEdit('AccessPolicy', { action: 'ALLOW', rules: [{}] }, act, {
    action: 'ALLOW',
    jwt: { issuer: 'id', audiences: ['web'], jwksUri: 'https://id/k' },
    rules: [{ claims: [{ name: 'role', values: ['a b'] }] }],
  });
});

test('an edit of one weight and the order keeps the other weights, also one of 0', async () => {
  const act = async () => {
    await fill('Choice 1', 'west');
    await fill('Weight of east', '30');
  };
  const before = { order: ['vms'], weights: { east: 9, vms: 0, west: 1 } };
  const after = { order: ['west'], weights: { east: 30, vms: 0, west: 1 } };
  await expectEdit('FailoverPolicy', before, act, after);
});

test('clearing the last weight removes the weights', async () => {
  const act = () => userEvent.clear(screen.getByLabelText('Weight of east'));
  await expectEdit('FailoverPolicy', { weights: { east: 9 } }, act, {});
});

const allow = (from: object, resourceVersion?: string) =>
  policy(
    'AccessPolicy',
    { action: 'ALLOW', rules: [{ from: [from], to: [{ methods: ['GET'] }] }] },
    resourceVersion,
  );
const CLOSED = allow({ identities: ['spiffe://*/ns/books/sa/web'] }, '1.4');

test.each([
  ['the last caller', () => press('Remove caller 1')],
  ['the last operation', () => press('Remove operation 1')],
  ['the last identity', () => userEvent.clear(screen.getByLabelText('Identities'))],
  ['the last method', () => userEvent.clear(screen.getByLabelText('Methods'))],
  ['a value in a new caller', () => press('Add caller')],
])('a rule without %s cannot be saved', async (_, change) => {
  edit(CLOSED, CLOSED);
  await change();
  await press('Review…');
  within(await screen.findByLabelText('Problems')).getByText(/is empty|Name a caller/);
  expect(screen.queryByRole('dialog')).toBeNull();
});

test('everybody is an explicit choice, and the review says who gains access', async () => {
  const writes = edit(CLOSED, CLOSED);
  await press('Remove caller 1');
  await press('Match everybody');
  await press('Review…');
  await within(await screen.findByRole('dialog')).findByText('every caller');
  await press('Save');
  await waitFor(() => expect(writes[0]?.body).toEqual(allow({ everybody: true })));
});

test('the failover form keeps an order by price and a boundary', async () => {
  const policy = (only: string[], resourceVersion?: string): Document => ({
    apiVersion: 'rialto.dev/v1alpha1',
    kind: 'FailoverPolicy',
    metadata: { namespace: 'books', name: 'reviews', resourceVersion },
    spec: {
      targetRefs: [{ ...SERVICE_REF, name: 'reviews' }],
      order: 'Cheapest',
      sameRegion: true,
      only,
    },
  });
  const writes = edit(policy(['east'], '1.4'), policy(['east'], '1.4'));
  await fill('Only these clusters', 'east, west');
  await press('Review…');
  await press('Save');
  await screen.findByText(/Done, as revision/);
  expect(writes.map((it) => it.body)).toEqual([policy(['east', 'west'])]);
});
