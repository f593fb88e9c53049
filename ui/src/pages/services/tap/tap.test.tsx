import { MantineProvider } from '@mantine/core';
import { cleanup, fireEvent, render, screen } from '@testing-library/react';
import { afterEach, expect, test, vi } from 'vitest';
import Tap from './tap';
import { CALLS_MAX, type TapUpdate, type TappedCall } from './use-tap';

afterEach(() => {
  cleanup();
  vi.unstubAllGlobals();
});

function call(path: string): TappedCall {
  return {
    time: '2026-11-24T16:00:00.000Z',
    flow: '1',
    reportedBy: 'east/gw-1',
    callerCluster: 'east',
    service: 'books/reviews',
    port: 80,
    protocol: 'http',
    method: 'GET',
    path,
    attempts: 1,
    failedAttempts: [],
    durationUs: 2000,
    bytesFromClient: 0,
    bytesToClient: 0,
    outcome: 'served',
  };
}

/** Starts a tap on a stream that the test writes. */
function start() {
  let stream!: ReadableStreamDefaultController<Uint8Array>;
  const body = new ReadableStream<Uint8Array>({ start: (it) => void (stream = it) });
  const requests: Request[] = [];
  vi.stubGlobal('fetch', (request: Request) => {
    requests.push(request);
    return Promise.resolve({ ok: true, status: 200, headers: new Headers(), body });
  });
  const view = render(<Tap namespace="books" name="reviews" />, { wrapper: MantineProvider });
  fireEvent.change(screen.getByLabelText('Status'), { target: { value: 'error' } });
  fireEvent.click(screen.getByRole('button', { name: 'Start' }));
  const send = (change: Partial<TapUpdate>) => {
    const update = { calls: [], dropped: 0, covered: 2, uncovered: 0, warnings: [], ...change };
    stream.enqueue(new TextEncoder().encode(`event: update\ndata: ${JSON.stringify(update)}\n\n`));
  };
  return { view, requests, send, close: () => stream.close() };
}

test('the list keeps the newest calls as text, and says what is missing', async () => {
  const { view, requests, send } = start();
  const warning = 'not covered, because it runs an older release: gateway west/gw-1';
  send({ calls: Array.from({ length: CALLS_MAX }, (_, index) => call(`/${index}`)), dropped: 3 });
  send({ calls: [call('/<img src=x>')], dropped: 4, uncovered: 1, warnings: [warning] });
  await screen.findByText(warning);
  const paths = [...view.container.querySelectorAll('tbody code')].map((it) => it.textContent);
  expect([paths.length, paths[0], paths.at(-1)]).toEqual([CALLS_MAX, 'GET /<img src=x>', 'GET /1']);
  expect(screen.getByRole('status').textContent).toBe('Watching at 2 of 3 gateways');
  expect(view.container.textContent).toContain('7 more were dropped');
  expect(await requests[0]?.json()).toEqual({ status: ['error'], at: 'source' });
});

test('leaving the page ends the tap', async () => {
  const { view, requests, send } = start();
  send({});
  await screen.findByText('No call has matched yet.');
  expect(requests[0]?.signal.aborted).toBe(false);
  view.unmount();
  expect(requests[0]?.signal.aborted).toBe(true);
});

test('a stream that breaks does not look like a quiet service', async () => {
  const { send, close } = start();
  send({ calls: [call('/last')] });
  close();
  await screen.findByText('Ended, because the connection was lost');
  screen.getByText('GET /last');
  screen.getByRole('button', { name: 'Start' });
});
