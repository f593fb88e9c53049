// The single event stream of a browser tab. It carries every view on screen, pauses while the tab
// is hidden, and reconnects automatically.

import { type Connection, DEAD_MS, retryDelay } from './connection';
import { eventReader, type StreamEvent } from './events';

/** The API takes at most this many views in one stream. */
export const VIEWS_MAX = 8;
/** Debounce: a page changes its views in several steps, and the stream should reopen only once. */
const DEBOUNCE_MS = 120;
const WATCH_MS = 1_000;

export interface StreamOptions {
  /** Opens the stream for these views. Rejects with a `status` on an HTTP error. */
  open(views: string[], signal: AbortSignal): Promise<ReadableStream<Uint8Array>>;
  onEvent(event: StreamEvent, at: number): void;
  onUnauthorized(): void;
  now(): number;
  random(): number;
}

export class Stream {
  #options: StreamOptions;
  #viewCounts = new Map<string, number>();
  #opened = '';
  #abort: AbortController | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #watch: ReturnType<typeof setInterval> | undefined;
  #listeners = new Set<() => void>();
  #connection: Connection = { phase: 'opening', attempt: 0 };
  #isPaused = false;
  #isClosed = false;

  constructor(options: StreamOptions) {
    this.#options = options;
  }

  get connection(): Connection {
    return this.#connection;
  }

  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Subscribes to a view until the returned function is called. */
  addView(view: string): () => void {
    this.#viewCounts.set(view, (this.#viewCounts.get(view) ?? 0) + 1);
    this.#schedule(DEBOUNCE_MS);
    return () => {
      const left = (this.#viewCounts.get(view) ?? 1) - 1;
      if (left > 0) this.#viewCounts.set(view, left);
      else this.#viewCounts.delete(view);
      this.#schedule(DEBOUNCE_MS);
    };
  }

  pause(isPaused: boolean): void {
    if (this.#isPaused === isPaused) return;
    this.#isPaused = isPaused;
    if (isPaused) {
      this.#drop();
      this.#set({ phase: 'paused' });
    } else {
      this.#set({ phase: 'opening', attempt: 0 });
      this.#schedule(0);
    }
  }

  /** Reconnects now instead of waiting for the backoff. */
  retry(): void {
    if (this.#connection.phase === 'waiting') this.#schedule(0);
  }

  close(): void {
    this.#isClosed = true;
    this.#drop();
  }

  #set(change: Partial<Connection>): void {
    this.#connection = { ...this.#connection, ...change };
    for (const listener of this.#listeners) listener();
  }

  #drop(): void {
    clearTimeout(this.#timer);
    clearInterval(this.#watch);
    this.#timer = undefined;
    this.#abort?.abort();
    this.#abort = undefined;
    this.#opened = '';
  }

  #schedule(delay: number): void {
    if (this.#isPaused || this.#isClosed) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#run(), delay);
  }

  async #run(): Promise<void> {
    const views = [...this.#viewCounts.keys()].sort().slice(0, VIEWS_MAX);
    const key = views.join('\n');
    if (key === this.#opened && this.#abort) return;
    this.#drop();
    if (views.length === 0) return;
    this.#opened = key;
    const abort = new AbortController();
    this.#abort = abort;
    this.#set({ phase: 'opening', retryAt: undefined });
    this.#watch = setInterval(() => {
      const { lastSeenAt, phase } = this.#connection;
      if (
        phase === 'open' &&
        lastSeenAt !== undefined &&
        this.#options.now() - lastSeenAt > DEAD_MS
      )
        abort.abort('silent');
    }, WATCH_MS);
    try {
      await this.#read(views, abort);
    } catch (error) {
      if ((error as { status?: number }).status === 401) {
        this.#options.onUnauthorized();
        return;
      }
    }
    if (this.#abort === abort) this.#wait();
  }

  async #read(views: string[], abort: AbortController): Promise<void> {
    const body = await this.#options.open(views, abort.signal);
    const reader = body
      .pipeThrough(new TextDecoderStream() as ReadableWritablePair<string, Uint8Array>)
      .getReader();
    const read = eventReader();
    this.#set({ phase: 'open', attempt: 0, lastSeenAt: this.#options.now() });
    for (;;) {
      const { done, value } = await reader.read();
      if (done || abort.signal.aborted) return;
      const at = this.#options.now();
      const { events } = read(value);
      this.#set({ lastSeenAt: at });
      for (const event of events) this.#options.onEvent(event, at);
    }
  }

  #wait(): void {
    const { attempt } = this.#connection;
    const delay = retryDelay(attempt, this.#options.random());
    this.#drop();
    this.#set({ phase: 'waiting', attempt: attempt + 1, retryAt: this.#options.now() + delay });
    this.#schedule(delay);
  }
}
