// Opens a tap, and keeps the newest of its calls. Leaving the page ends it.

import { useEffect, useRef, useState } from 'react';
import type { components } from '../../../api.gen';
import { api, problemFromError, unwrap } from '../../../api/request';
import type { Problem } from '../../../api/views';
import { eventReader } from '../../../live/events';

type Schemas = components['schemas'];
export type TapRequest = Partial<Schemas['TapRequest']>;
export type TapUpdate = Schemas['TapUpdate'];
export type TappedCall = Schemas['TappedCall'];
export type TapEnd = NonNullable<TapUpdate['end']> | 'stopped' | 'lost';

/** The table is drawn again twice a second. */
export const CALLS_MAX = 100;
/** A tap sends an update twice a second, also without calls. */
const SILENCE_MS = 15_000;

export interface TapState {
  isRunning: boolean;
  /** Newest first. */
  calls: (TappedCall & { number: number })[];
  received: number;
  dropped: number;
  coverage?: Pick<TapUpdate, 'covered' | 'uncovered' | 'warnings'>;
  end?: TapEnd;
  problem?: Problem;
}

const IDLE: TapState = { isRunning: false, calls: [], received: 0, dropped: 0 };

function withUpdate(state: TapState, update: TapUpdate): TapState {
  const { calls, dropped, end, ...coverage } = update;
  const added = calls.map((call, index) => ({ ...call, number: state.received + index }));
  return {
    isRunning: end == null,
    calls:
      added.length === 0 ? state.calls : [...added.reverse(), ...state.calls].slice(0, CALLS_MAX),
    received: state.received + added.length,
    dropped: state.dropped + dropped,
    coverage: end == null || end === 'expired' ? coverage : state.coverage,
    end: end ?? undefined,
  };
}

function open(service: string, request: TapRequest, signal: AbortSignal) {
  const [namespace = '', name = ''] = service.split('/');
  const response = api.POST('/api/v1/namespaces/{namespace}/services/{name}/tap', {
    params: { path: { namespace, name } },
    body: { at: 'source', ...request },
    parseAs: 'stream',
    signal,
  });
  // The generated type is that of one event.
  return unwrap<unknown>(response) as Promise<ReadableStream<Uint8Array> | null>;
}

/** Resolves when the stream ends, breaks or falls silent. */
async function follow(body: ReadableStream<Uint8Array>, onUpdate: (update: TapUpdate) => void) {
  const reader = body.getReader();
  const [decoder, read] = [new TextDecoder(), eventReader()];
  for (;;) {
    const timer = setTimeout(() => void reader.cancel(), SILENCE_MS);
    const chunk = await reader.read().catch(() => undefined);
    clearTimeout(timer);
    if (!chunk || chunk.done) return;
    for (const { data } of read(decoder.decode(chunk.value, { stream: true })).events)
      onUpdate(JSON.parse(data) as TapUpdate);
  }
}

export function useTap(service: string) {
  const [state, setState] = useState(IDLE);
  const current = useRef<AbortController>(undefined);
  useEffect(() => () => current.current?.abort(), []);

  const finish = (change: Partial<TapState>) =>
    setState((before) => (before.isRunning ? { ...before, ...change, isRunning: false } : before));

  const start = async (request: TapRequest) => {
    current.current?.abort();
    const abort = (current.current = new AbortController());
    setState({ ...IDLE, isRunning: true });
    try {
      const body = await open(service, request, abort.signal);
      if (body)
        await follow(body, (update) => {
          if (!abort.signal.aborted) setState((before) => withUpdate(before, update));
        });
      if (!abort.signal.aborted) finish({ end: 'lost' });
    } catch (error) {
      if (!abort.signal.aborted) finish({ problem: problemFromError(error) });
    } finally {
      abort.abort();
    }
  };

  const stop = () => {
    current.current?.abort();
    finish({ end: 'stopped' });
  };

  return { state, start, stop };
}
