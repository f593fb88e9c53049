// A service's or the federation's charts. The last five minutes come from the view. Longer ranges
// come from the Prometheus server configured in the control plane.

import { useQuery } from '@tanstack/react-query';
import { type Span, recentSpan } from '../../api/paths';
import { api, problemFromError, unwrap } from '../../api/request';
import type { Series, StatusLine } from '../../api/views';
import { LatencyChart, type Mark, TrafficChart } from './chart';
import { StatusChart } from './statuses';
import { Note } from '../panel';
import { Prose } from '../prose';

const REFRESH_MS = 60_000;

export function TrafficCharts({
  series,
  at,
  over,
  service,
  statuses = [],
  marks,
}: {
  series: Series;
  at: number;
  over: Span | undefined;
  /** If set, the charts are for this service and include its latency. */
  service?: string;
  /** Prometheus has no statuses, so longer ranges show only requests and errors. */
  statuses?: StatusLine[];
  marks?: Mark[];
}) {
  const past = recentSpan(over) === undefined ? over : undefined;
  const { data, error, dataUpdatedAt } = useQuery({
    queryKey: ['past', service, past],
    enabled: past !== undefined,
    refetchInterval: REFRESH_MS,
    retry: false,
    queryFn: () =>
      unwrap(api.GET('/api/v1/traffic/past', { params: { query: { service, over: past ?? '' } } })),
  });
  if (past !== undefined && error) {
    const problem = problemFromError(error);
    return (
      <Note level="unknown" title={problem.detail}>
        {problem.expected != null && (
          <p>
            Expected: <Prose text={problem.expected} />
          </p>
        )}
        {problem.hint != null && (
          <p>
            <Prose text={problem.hint} />
          </p>
        )}
      </Note>
    );
  }
  const recent = { series, at, none: undefined };
  // Render empty charts while loading, to avoid a layout shift.
  const empty = { ...series, requestsPerSecond: [], errorsPerSecond: [], p95Ms: [] };
  const loading = { series: empty, at, none: 'Querying Prometheus…' };
  const known = data && {
    series: data.series,
    at: dataUpdatedAt,
    none: 'Prometheus has no data for this time range.',
  };
  const shown = { ...(past === undefined ? recent : (known ?? loading)), marks };
  return (
    <div className="charts">
      {past === undefined && statuses.length > 0 ? (
        <StatusChart {...shown} statuses={statuses} />
      ) : (
        <TrafficChart {...shown} />
      )}
      {service !== undefined && <LatencyChart {...shown} />}
    </div>
  );
}
