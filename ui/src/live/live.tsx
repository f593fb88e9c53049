// React hooks for live views. Each is fetched once, then updated by the tab's single event stream.

import { useQuery, useQueryClient, keepPreviousData } from '@tanstack/react-query';
import {
  type ReactNode,
  createContext,
  useContext,
  useEffect,
  useMemo,
  useSyncExternalStore,
} from 'react';
import {
  ApiError,
  apiPath,
  call,
  isProblem,
  problemFromResponse,
  unreachable,
} from '../api/request';
import type { Problem } from '../api/views';
import { type ConnectionStatus, connectionStatus } from './connection';
import { Stream } from './stream';

export interface CachedView<T> {
  data?: T;
  problem?: Problem;
  at: number;
}

const Context = createContext<Stream | undefined>(undefined);

async function open(views: string[], signal: AbortSignal): Promise<ReadableStream<Uint8Array>> {
  const query = views.map((view) => `view=${encodeURIComponent(view)}`).join('&');
  const response = await fetch(apiPath(`live?${query}`), {
    signal,
    credentials: 'same-origin',
    cache: 'no-store',
    headers: { Accept: 'text/event-stream' },
  });
  if (!response.ok || !response.body)
    throw Object.assign(new Error('refused'), {
      status: response.status,
      problem: await problemFromResponse(response),
    });
  return response.body;
}

export function LiveProvider({
  children,
  onUnauthorized,
}: {
  children: ReactNode;
  onUnauthorized: () => void;
}) {
  const client = useQueryClient();
  const stream = useMemo(
    () =>
      new Stream({
        open,
        onUnauthorized,
        now: () => Date.now(),
        random: () => Math.random(),
        onEvent({ name, data }, at) {
          const event = JSON.parse(data) as { view: string; data?: unknown; problem?: unknown };
          client.setQueryData<CachedView<unknown>>(['view', event.view], (before) =>
            name === 'problem' && isProblem(event.problem)
              ? { ...before, problem: event.problem, at: before?.at ?? at }
              : { data: event.data, at },
          );
        },
      }),
    [client, onUnauthorized],
  );
  useEffect(() => {
    const follow = () => stream.pause(document.hidden);
    follow();
    document.addEventListener('visibilitychange', follow);
    return () => {
      document.removeEventListener('visibilitychange', follow);
      stream.close();
    };
  }, [stream]);
  return <Context value={stream}>{children}</Context>;
}

export function useStream(): Stream {
  const stream = useContext(Context);
  if (!stream) throw new Error('outside of LiveProvider');
  return stream;
}

export interface View<T> {
  data?: T;
  problem?: Problem;
  at: number;
  isPrevious: boolean;
}

/**
 * Subscribes to a view. When the path changes, the previous data stays until the new data loads.
 */
export function useView<T>(path: string | undefined): View<T> {
  const stream = useStream();
  useEffect(() => (path === undefined ? undefined : stream.addView(path)), [stream, path]);
  const query = useQuery({
    queryKey: ['view', path],
    enabled: path !== undefined,
    placeholderData: keepPreviousData,
    queryFn: async ({ signal }): Promise<CachedView<T>> => {
      const data = await call<T>('GET', `views/${path}`, undefined, signal);
      return { data, at: Date.now() };
    },
  });
  const failure =
    query.error instanceof ApiError ? query.error.problem : query.error ? unreachable() : undefined;
  return {
    data: query.data?.data,
    problem: query.data?.problem ?? failure,
    at: query.data?.at ?? 0,
    isPrevious: query.isPlaceholderData,
  };
}

const SECOND = 1_000;
let seconds = 0;
const tickers = new Set<() => void>();
let timer: ReturnType<typeof setInterval> | undefined;

function onTick(listener: () => void): () => void {
  tickers.add(listener);
  timer ??= setInterval(() => {
    if (document.hidden) return;
    seconds += 1;
    for (const ticker of tickers) ticker();
  }, SECOND);
  return () => {
    tickers.delete(listener);
    if (tickers.size === 0) {
      clearInterval(timer);
      timer = undefined;
    }
  };
}

/** The current time. Re-renders once a second, for texts that show an age. */
export function useNow(): number {
  useSyncExternalStore(onTick, () => seconds);
  return Date.now();
}

export function useConnectionStatus(): ConnectionStatus {
  const stream = useStream();
  const connection = useSyncExternalStore(
    (listener) => stream.subscribe(listener),
    () => stream.connection,
  );
  return connectionStatus(connection, useNow());
}
