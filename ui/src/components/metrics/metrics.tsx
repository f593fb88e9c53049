// Displays metrics and times with their units, and a placeholder where a value is missing.

import type { ReactNode } from 'react';
import type { Contact, Maybe, Rates } from '../../api/views';
import {
  age,
  bytesPerSecond,
  clock,
  errorText,
  milliseconds,
  perSecond,
  share,
  timeOfDay,
} from '../../format';
import { useNow } from '../../live/live';

export function NoValue({ why = 'unknown' }: { why?: string }) {
  return (
    <span className="dim" title={why}>
      <span aria-hidden="true">—</span>
      <span className="visually-hidden">{why}</span>
    </span>
  );
}

/** An age that keeps counting up. `ms` is the age in the response, and `at` is when it arrived. */
export function Age({
  ms,
  at,
  suffix = ' ago',
}: {
  ms: Maybe<number>;
  at: number;
  suffix?: string;
}) {
  const now = useNow();
  if (ms == null) return <span className="dim">never seen</span>;
  return (
    <span className="nowrap">
      {age(ms + Math.max(0, now - at))}
      {suffix}
    </span>
  );
}

/**
 * Counts down from the time left that the control plane reported, so clock skew does not matter.
 */
export function Until({ time, ms, at }: { time: string; ms: number; at: number }) {
  const now = useNow();
  return (
    <time dateTime={time} title={clock(time)} className="nowrap">
      in {age(ms - Math.max(0, now - at))}, at {timeOfDay(Date.parse(time))}
    </time>
  );
}

export function Since({ time }: { time: Maybe<string> }) {
  const now = useNow();
  if (!time) return null;
  return (
    <time dateTime={time} title={clock(time)} className="nowrap">
      for {age(Math.max(0, now - Date.parse(time)))}
    </time>
  );
}

/** Shows when the page's data arrived. Reserves its space until then. */
export function AsOf({ at }: { at: number }) {
  if (at === 0)
    return (
      <span className="as-of" style={{ visibility: 'hidden' }} aria-hidden="true">
        as of {timeOfDay(0)}
      </span>
    );
  return (
    <time
      className="as-of"
      dateTime={new Date(at).toISOString()}
      title={clock(new Date(at).toISOString())}
    >
      as of {timeOfDay(at)}
    </time>
  );
}

export function ContactText({ contact, at }: { contact: Contact; at: number }) {
  if (contact.ageMs == null)
    return (
      <span className="dim">{contact.state === 'Unknown' ? 'not connected' : 'never seen'}</span>
    );
  return (
    <span className="dim">
      last seen <Age ms={contact.ageMs} at={at} />
    </span>
  );
}

export function Metric({
  name,
  children,
  isBad = false,
}: {
  name: string;
  children: ReactNode;
  isBad?: boolean;
}) {
  return (
    <div className="figure">
      <dt>{name}</dt>
      <dd data-bad={isBad}>{children}</dd>
    </div>
  );
}

export function RateMetrics({
  rates,
  remoteShare,
}: {
  rates: Maybe<Rates>;
  remoteShare?: Maybe<number>;
}) {
  const latency = (value: Maybe<number>) =>
    value == null ? <NoValue why="no requests to measure" /> : milliseconds(value);
  return (
    <dl className="figures">
      <Metric name="Requests">
        {rates ? perSecond(rates.requestsPerSecond) : <NoValue why="no gateway reported" />}
      </Metric>
      <Metric name="Errors" isBad={(rates?.errorsPerSecond ?? 0) > 0}>
        {rates && rates.requests > 0 ? (
          share(rates.errorShare)
        ) : (
          <NoValue why={rates ? 'no requests to measure' : 'no gateway reported'} />
        )}
      </Metric>
      <Metric name="Latency p50">{latency(rates?.p50Ms)}</Metric>
      <Metric name="Latency p95">{latency(rates?.p95Ms)}</Metric>
      <Metric name="Latency p99">{latency(rates?.p99Ms)}</Metric>
      <Metric name="Throughput">
        {rates ? bytesPerSecond(rates.bytesPerSecond) : <NoValue why="no gateway reported" />}
      </Metric>
      {remoteShare !== undefined && (
        <Metric name="Cross-cluster">
          {remoteShare == null ? <NoValue why="no traffic to measure" /> : share(remoteShare)}
        </Metric>
      )}
    </dl>
  );
}

export function ErrorShare({ rates }: { rates: Maybe<Rates> }) {
  if (!rates) return <NoValue why="no gateway reported" />;
  if (rates.requests === 0) return <NoValue why="no requests to measure" />;
  if (rates.errorShare === 0) return <span className="dim">0 %</span>;
  return (
    <span className="strong" style={{ color: 'var(--failing)' }}>
      {errorText(rates)}
    </span>
  );
}

export function ShareBar({ value, label }: { value: number; label: string }) {
  return (
    <div className="share">
      <div className="share-track" role="img" aria-label={`${label}: ${share(value)}`}>
        <span style={{ width: `${Math.min(100, value * 100)}%` }} />
      </div>
      <span className="number">{share(value)}</span>
    </div>
  );
}

export function RateText({ rates }: { rates: Maybe<Rates> }) {
  return rates ? perSecond(rates.requestsPerSecond) : <NoValue why="no gateway reported" />;
}

export function LatencyText({ rates }: { rates: Maybe<Rates> }) {
  return rates?.p95Ms == null ? (
    <NoValue why="no requests to measure" />
  ) : (
    milliseconds(rates.p95Ms)
  );
}
