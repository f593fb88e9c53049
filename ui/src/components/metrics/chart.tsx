// Charts over time, with a mark for each change. Missing samples are gaps, not interpolated.

import { Link } from '@tanstack/react-router';
import { type CSSProperties, type PointerEvent, Suspense, lazy, useState } from 'react';
import type { ChangeLine, Series } from '../../api/views';
import { age, milliseconds, perSecond, timeOfDay } from '../../format';
import { CHART_HEIGHT, CHART_LEFT, CHART_RIGHT, type Line } from './chart-line';
import { changeSearch } from '../changes';
import { lazyChunk } from '../lazy-chunk';
import { usePainted } from '../use-painted';

const Plot = lazy(lazyChunk(() => import('./plot')));
const UNREPORTED = 'No gateway reported in this time range.';
const NO_REQUESTS = 'No requests in this time range.';

/** A change, and its time on the browser's clock, which the charts use. */
export interface Mark {
  change: ChangeLine;
  time: number;
}

/** `at` is when the changes arrived. */
export function marksOf(changes: ChangeLine[], at: number): Mark[] {
  const made = changes.filter(({ refused }) => refused == null);
  return made.map((change) => ({ change, time: at - change.ageMs }));
}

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

export interface ChartProps {
  /** Gives the steps, and how long before `at` they end. */
  series: Series;
  at: number;
  marks?: Mark[];
  /** The text shown when there is no data. */
  none?: string;
}

export function Chart({
  title,
  lines,
  format,
  isStacked = false,
  series,
  at,
  marks = [],
  none = NO_REQUESTS,
}: ChartProps & {
  title: string;
  lines: Line[];
  format: (value: number) => string;
  isStacked?: boolean;
}) {
  const isPainted = usePainted();
  const [pointed, setPointed] = useState<number>();
  const length = Math.max(...lines.map(({ values }) => values.length), 0);
  const time = age(Math.max(60_000, length * series.stepMs));
  const isEmpty = lines.every(({ values }) => last(values) === undefined);
  const end = at - series.endAgeMs;
  const start = end - (length - 1) * series.stepMs;
  // A change that is newer than the last sample stays at the edge until the samples reach it.
  const left = (when: number) => 100 * Math.min(1, (when - start) / Math.max(1, end - start));
  const shown = isEmpty ? [] : marks.filter((mark) => mark.time >= start);
  const changes = shown.map((it) => ` Changed at ${timeOfDay(it.time)}: ${it.change.summary}.`);
  const point = ({ currentTarget, clientX }: PointerEvent) => {
    const { x, width } = currentTarget.getBoundingClientRect();
    setPointed(Math.max(0, Math.min(length - 1, Math.round(((clientX - x) / width) * length))));
  };
  return (
    <figure className="chart">
      <figcaption className="chart-title">
        <span className="strong">{title}</span>
        {length > 0 && <span>last {time}</span>}
      </figcaption>
      <div className="chart-plot">
        <div
          role="img"
          aria-label={`${title}. ${summary(lines, format, time)}${changes.join('')}`}
          style={{ height: CHART_HEIGHT }}
        >
          {isEmpty ? (
            <p className="dim chart-empty">{none}</p>
          ) : (
            isPainted && (
              <Suspense fallback={null}>
                <Plot {...{ lines, end, format, isStacked }} stepMs={series.stepMs} />
              </Suspense>
            )
          )}
        </div>
        {!isEmpty && (
          // For the mouse only: the text alternative and the list of changes say the same.
          <div
            className="chart-overlay"
            style={{ left: CHART_LEFT, right: CHART_RIGHT }}
            aria-hidden="true"
            onPointerMove={point}
            onPointerLeave={() => setPointed(undefined)}
          >
            {pointed !== undefined && (
              <Readout
                {...{ lines, format }}
                step={pointed}
                time={start + pointed * series.stepMs}
                left={left(start + pointed * series.stepMs)}
              />
            )}
            {shown.map(({ change, time: when }) => (
              <Link
                key={change.revision}
                to="/changes"
                search={changeSearch(change)}
                className="chart-mark"
                style={{ left: `${left(when)}%` }}
                data-flip={left(when) > 50}
                tabIndex={-1}
              >
                <span className="chart-tip">
                  <b>{change.summary}</b>
                  <span className="dim">
                    {change.actor}, {timeOfDay(when)}
                  </span>
                </span>
              </Link>
            ))}
          </div>
        )}
      </div>
      <div className="chart-legend">
        {lines.map((line) => (
          <span key={line.name} title={line.hint}>
            <Swatch line={line} isArea={isStacked} />
            {line.name}
          </span>
        ))}
        {shown.length > 0 && (
          <span>
            <i className="change-glyph" />
            change
          </span>
        )}
      </div>
    </figure>
  );
}

export function Swatch({
  line: { color, isDashed = false },
  isArea = false,
}: {
  line: Pick<Line, 'color' | 'isDashed'>;
  isArea?: boolean;
}) {
  const style = { '--series': color } as CSSProperties;
  return <i className="swatch" style={style} data-dashed={isDashed} data-area={isArea} />;
}

/** The values of one step. `left` is in percent. */
function Readout({
  lines,
  format,
  step,
  time,
  left,
}: {
  lines: Line[];
  format: (value: number) => string;
  step: number;
  time: number;
  left: number;
}) {
  return (
    <span className="chart-cursor" style={{ left: `${left}%` }} data-flip={left > 50}>
      <span className="chart-tip">
        <span className="dim">{timeOfDay(time)}</span>
        {lines.map(({ name, color, values: { [step]: value } }) => (
          <span key={name} className="chart-value">
            <Swatch line={{ color }} isArea />
            {name}
            <b>{value == null ? 'no data' : format(value)}</b>
          </span>
        ))}
      </span>
    </span>
  );
}

export function TrafficChart({ none = UNREPORTED, ...chart }: ChartProps) {
  const { requestsPerSecond, errorsPerSecond } = chart.series;
  return (
    <Chart
      {...chart}
      title="Requests"
      format={perSecond}
      none={none}
      lines={[
        { name: 'Requests per second', values: requestsPerSecond, color: 'var(--accent)' },
        {
          name: 'Errors per second',
          values: errorsPerSecond,
          color: 'var(--failing)',
          isDashed: true,
        },
      ]}
    />
  );
}

export function LatencyChart({ none = UNREPORTED, ...chart }: ChartProps) {
  const { requestsPerSecond, p95Ms } = chart.series;
  return (
    <Chart
      {...chart}
      title="Latency"
      format={milliseconds}
      none={last(requestsPerSecond) === undefined ? none : NO_REQUESTS}
      lines={[{ name: 'p95', values: p95Ms, color: 'var(--accent)' }]}
    />
  );
}
