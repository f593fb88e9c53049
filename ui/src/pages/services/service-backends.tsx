// Compares the backends of a service, such as the old and the new version during a rollout.

import type { ServicePage } from '../../api/views';
import { Chart, Swatch, marksOf } from '../../components/metrics/chart';
import { NoValue, ShareBar } from '../../components/metrics/metrics';
import { Panel } from '../../components/panel';
import { type Column, DataTable, rateColumns } from '../../components/tables/data-table';
import { age, milliseconds, perSecond } from '../../format';

type Backend = ServicePage['traffic']['backends'][number];

const COLORS = ['--chart-blue', '--chart-orange', '--chart-teal', '--chart-lilac'];
const CHARTS = [
  ['Requests', 'requestsPerSecond', perSecond],
  ['Errors', 'errorsPerSecond', perSecond],
  ['Latency p95', 'p95Ms', milliseconds],
] as const;

export function Backends({
  page: { traffic, changes },
  at,
  target,
}: {
  page: Pick<ServicePage, 'traffic' | 'changes'>;
  at: number;
  /** The backend to which a rollout moves the traffic. */
  target: string | undefined;
}) {
  const { backends } = traffic;
  if (backends.length === 0) return null;
  const colorOf = (backend: Backend) => `var(${COLORS[backends.indexOf(backend) % COLORS.length]})`;
  const all = traffic.now?.requests ?? 0;
  const columns: Column<Backend>[] = [
    {
      name: 'Backend',
      cell: (backend) => (
        <span className="row">
          <Swatch line={{ color: colorOf(backend) }} />
          <span className="strong wrap">{backend.name}</span>
          {backend.name === target && <span className="tag tag-accent">rollout target</span>}
        </span>
      ),
    },
    {
      name: 'Share of calls',
      className: 'share-cell',
      cell: ({ name, rates }) =>
        rates && all > 0 ? (
          <ShareBar value={rates.requests / all} label={name} />
        ) : (
          <NoValue why="no requests to measure" />
        ),
    },
    ...rateColumns<Backend>(),
  ];
  return (
    <Panel title="Backends compared" note={`last ${age(traffic.overMs)}`} isFlush>
      <DataTable label="Backends" columns={columns} rows={backends} keyOf={({ name }) => name} />
      <div className="panel-body charts charts-below">
        {CHARTS.map(([title, field, format]) => (
          <Chart
            key={title}
            {...{ title, format, at }}
            series={traffic.series}
            marks={marksOf(changes, at)}
            lines={backends.map((backend) => ({
              name: backend.name,
              values: backend.series[field],
              color: colorOf(backend),
            }))}
          />
        ))}
      </div>
    </Panel>
  );
}
