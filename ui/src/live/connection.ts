// Connection status and reconnect backoff of the event stream. Pure: time is an argument.

export type Phase = 'opening' | 'open' | 'waiting' | 'paused';

export interface Connection {
  phase: Phase;
  /** When data last arrived, including heartbeats. */
  lastSeenAt?: number;
  /** When the next attempt is due, while waiting. */
  retryAt?: number;
  attempt: number;
}

/** Heartbeats come every 5 s; one may be late. */
export const LATE_MS = 8_000;
/** After two missed heartbeats plus some slack, the stream is considered dead and reopened. */
export const DEAD_MS = 16_000;
const RETRY_MS_FIRST = 500;
const RETRY_MS_MAX = 10_000;

/**
 * Capped exponential backoff. `random` (0 to 1) adds jitter, so that tabs do not retry together.
 */
export function retryDelay(attempt: number, random: number): number {
  const full = Math.min(RETRY_MS_MAX, RETRY_MS_FIRST * 2 ** Math.min(attempt, 10));
  return full / 2 + (full / 2) * random;
}

export interface ConnectionStatus {
  state: 'live' | 'late' | 'offline' | 'paused' | 'opening';
  text: string;
  stale: boolean;
}

export function connectionStatus(connection: Connection, now: number): ConnectionStatus {
  const { phase, lastSeenAt } = connection;
  const silence = lastSeenAt === undefined ? undefined : Math.max(0, now - lastSeenAt);
  if (phase === 'paused') return { state: 'paused', text: 'Paused', stale: false };
  if (silence === undefined) {
    return phase === 'waiting'
      ? { state: 'offline', text: 'Offline', stale: true }
      : { state: 'opening', text: 'Connecting', stale: false };
  }
  const seconds = Math.round(silence / 1000);
  // Reconnecting after a failed attempt does not count as connected.
  const isConnected = phase === 'open' || (phase === 'opening' && connection.attempt === 0);
  if (isConnected && silence < DEAD_MS) {
    return silence < LATE_MS
      ? { state: 'live', text: 'Live', stale: false }
      : { state: 'late', text: `${seconds} s behind`, stale: true };
  }
  // Do not report a reconnect that succeeds immediately.
  if (silence < 3_000) return { state: 'live', text: 'Live', stale: false };
  return { state: 'offline', text: `Offline, ${seconds} s old`, stale: true };
}
