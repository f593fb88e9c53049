// The table of services, with health, endpoints per cluster and traffic metrics.
import { memo, useDeferredValue } from 'react';
import type { ServiceRow } from '../../api/views';
import { age, share } from '../../format';
import { NoValue, ErrorShare, LatencyText, RateText } from '../metrics/metrics';
import { HealthIcon, HealthBadge } from '../health-indicators';
import { ServiceLink } from '../links';
import { usePaints } from '../use-painted';
import { ScrollableTable } from '../panel';

/** Rows are added frame by frame, because input waits for a frame's layout. */
const ROWS_PER_FRAME = 10;

export function ClusterChips({ clusters }: { clusters: ServiceRow['clusters'] }) {
  return (
    <span className="chips">
      {clusters.map(({ name, level, text, exported, healthy, total, ageMs }) => {
        const counts =
          healthy == null || total == null
            ? 'endpoints unknown'
            : `${healthy} of ${total} endpoints healthy`;
        const description = `${name}: ${level}, ${text ?? counts}${ageMs == null ? '' : `, reported ${age(ageMs)} ago`}${exported ? '' : ', not exported'}`;
        return (
          <span
            key={name}
            className={exported ? 'chip' : 'chip chip-muted'}
            role="img"
            aria-label={description}
            title={description}
          >
            <HealthIcon level={level} />
            <span aria-hidden="true">
              {name}{' '}
              {healthy != null && total != null && (
                <span className="dim">
                  {healthy}/{total}
                </span>
              )}
            </span>
          </span>
        );
      })}
    </span>
  );
}

const Row = memo(function Row({ row }: { row: ServiceRow }) {
  const { rates, level, text } = row;
  return (
    <tr>
      <td className="whole">
        <ServiceLink namespace={row.namespace} name={row.name} />
        {row.workspace != null && (
          <>
            {' '}
            <span className="tag">{row.workspace}</span>
          </>
        )}
      </td>
      <td className="whole">
        <HealthBadge level={level} text={text} />
      </td>
      <td className="whole">
        <ClusterChips clusters={row.clusters} />
      </td>
      <td className="dim nowrap" data-name="Ports">
        {row.ports}
      </td>
      <td className="number" data-name="Requests">
        <RateText rates={rates} />
      </td>
      <td className="number" data-name="Errors">
        <ErrorShare rates={rates} />
      </td>
      <td className="number" data-name="p95">
        <LatencyText rates={rates} />
      </td>
      <td className="number" data-name="Cross-cluster">
        {row.remoteShare == null ? <NoValue why="no traffic to measure" /> : share(row.remoteShare)}
      </td>
    </tr>
  );
});

export function ServiceTable({ rows }: { rows: ServiceRow[] }) {
  const current = useDeferredValue(rows);
  const paints = usePaints(Math.ceil(current.length / ROWS_PER_FRAME) - 1);
  const shown = current.slice(0, (paints + 1) * ROWS_PER_FRAME);
  return (
    <ScrollableTable label="Services">
      <table className="cards-on-phone">
        <thead>
          <tr>
            <th scope="col">Service</th>
            <th scope="col">Health</th>
            <th scope="col">Healthy endpoints by cluster</th>
            <th scope="col">Ports</th>
            <th scope="col" className="number">
              Requests
            </th>
            <th scope="col" className="number">
              Errors
            </th>
            <th scope="col" className="number">
              p95
            </th>
            <th
              scope="col"
              className="number"
              title="Share of the traffic that leaves the caller's cluster"
            >
              Cross-cluster
            </th>
          </tr>
        </thead>
        <tbody>
          {shown.map((row) => (
            <Row key={`${row.namespace}/${row.name}`} row={row} />
          ))}
        </tbody>
      </table>
    </ScrollableTable>
  );
}
