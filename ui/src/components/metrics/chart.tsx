// Traffic and latency charts. Missing samples are drawn as gaps, not interpolated.

import { Suspense, lazy } from 'react';
import type { Series } from '../../api/views';
import { age, milliseconds, perSecond } from '../../format';
import { CHART_HEIGHT, type Line } from './chart-line';
import { lazyChunk } from '../lazy-chunk';
import { usePainted } from '../use-painted';

const Plot = lazy(lazyChunk(() => import('./plot')));
const UNREPORTED = 'No gateway reported in this time range.';

function last(values: (number | null)[]): number | undefined {
  return values.findLast((value) => value !== null) ?? undefined;
}

/** The chart's text alternative. */
export function summary(lines: Line[], format: (value: number) => string, time: string): string {
  const parts = lines.map(({ name, values }) => {
    const known = values.filter((value) => value !== null);
    const now = last(values);
    if (now === undefined) return `${name}: no data`;
    return `${name}: now ${format(now)}, between ${format(Math.min(...known))} and ${format(Math.max(...known))}`;
  });
  return `Last ${time}. ${parts.join('. ')}.`;
}

function Chart({
  lines,
  series,
  at,
  format,
  none,
}: {
  lines: Line[];
  series: Series;
  at: number;
  format: (value: number) => string;
  /** The text shown when there is no data. */
  none: string;
}) {
  const isPainted = usePainted();
  const length = Math.max(...lines.map(({ values }) => values.length), 0);
  const time = age(Math.max(60_000, length * series.stepMs));
  const isEmpty = lines.every(({ values }) => last(values) === undefined);
  return (
    <figure className="chart">
      <figcaption className="chart-legend">
        {lines.map((line) => (
          <span key={line.name}>
            <i
              style={{ '--series': line.color } as React.CSSProperties}
              data-dashed={line.isDashed ?? false}
            />
            {line.name}
          </span>
        ))}
        {length > 0 && <span>last {time}</span>}
      </figcaption>
      <div role="img" aria-label={summary(lines, format, time)} style={{ height: CHART_HEIGHT }}>
        {isEmpty ? (
          <p className="dim" style={{ paddingTop: 56, textAlign: 'center' }}>
            {none}
          </p>
        ) : (
          isPainted && (
            <Suspense fallback={null}>
              <Plot
                lines={lines}
                stepMs={series.stepMs}
                end={at - series.endAgeMs}
                format={format}
              />
            </Suspense>
          )
        )}
      </div>
    </figure>
  );
}

interface ChartProps {
  series: Series;
  at: number;
  /** The text shown when there is no data. */
  none?: string;
}

export function TrafficChart({ series, at, none = UNREPORTED }: ChartProps) {
  return (
    <Chart
      series={series}
      at={at}
      format={perSecond}
      none={none}
      lines={[
        { name: 'Requests per second', values: series.requestsPerSecond, color: 'var(--accent)' },
        {
          name: 'Errors per second',
          values: series.errorsPerSecond,
          color: 'var(--failing)',
          isDashed: true,
        },
      ]}
    />
  );
}

export function LatencyChart({ series, at, none = UNREPORTED }: ChartProps) {
  return (
    <Chart
      series={series}
      at={at}
      format={milliseconds}
      none={last(series.requestsPerSecond) === undefined ? none : 'No requests in this time range.'}
      lines={[{ name: 'Latency p95', values: series.p95Ms, color: 'var(--unknown)' }]}
    />
  );
}
