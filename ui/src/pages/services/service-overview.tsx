// The first tab of a service's page: its status, its traffic and its latest changes.

import { Link, getRouteApi } from '@tanstack/react-router';
import type { ServicePage } from '../../api/views';
import { ChangeList } from '../../components/changes';
import { marksOf } from '../../components/metrics/chart';
import { RateMetrics } from '../../components/metrics/metrics';
import { SpanPicker } from '../../components/metrics/time-range';
import { TrafficCharts } from '../../components/metrics/traffic';
import { MissingReports, Note, Panel } from '../../components/panel';
import { usePaints } from '../../components/use-painted';
import { age } from '../../format';
import { Faults } from '../traffic/faults';
import { RolloutSection, useRollout } from '../traffic/rollout';
import { StagedChanges } from '../traffic/staged';
import { Backends } from './service-backends';
import { RequestFlow } from './service-flow';
import { ServiceStatus } from './service-status';

const route = getRouteApi('/services/$namespace/$name');
const CHANGES_SHOWN = 4;

export function ServiceOverview({ page, at }: { page: ServicePage; at: number }) {
  const { over } = route.useSearch();
  const navigate = route.useNavigate();
  const { row, traffic } = page;
  const service = `${row.namespace}/${row.name}`;
  const { rollout } = useRollout(service);
  // Below the charts, and a frame after them.
  const isPainted = usePaints(2) === 2;
  return (
    <>
      <ServiceStatus page={page} at={at} />
      <MissingReports gaps={page.gaps} />
      {page.conflicts.map((conflict) => (
        <Note key={conflict} level="degraded" title={conflict} />
      ))}
      {page.notCarried?.map((port) => (
        <Note key={port} level="idle" title={port} />
      ))}
      <div className="service-columns">
        <Panel
          title="Traffic"
          note={`from all clusters, last ${age(traffic.overMs)}`}
          actions={
            <SpanPicker
              value={over}
              onChange={(chosen) => void navigate({ search: { over: chosen }, replace: true })}
            />
          }
        >
          <div className="stack" style={{ gap: 14 }}>
            <RateMetrics rates={traffic.now} remoteShare={row.remoteShare ?? null} />
            <TrafficCharts
              {...{ at, over, service }}
              series={traffic.series}
              statuses={traffic.statuses}
              marks={marksOf(page.changes, at)}
            />
          </div>
        </Panel>
        <div className="column">
          {page.faults && (
            <Faults
              namespace={row.namespace}
              faults={page.faults}
              at={at}
              onStop={() => void navigate({ search: { act: 'stop-faults', over }, replace: true })}
            />
          )}
          <Panel
            title="Latest changes"
            isFlush
            actions={
              <Link to="." search={{ over, tab: 'changes' }} className="small">
                Show all
              </Link>
            }
          >
            <ChangeList changes={page.changes.slice(0, CHANGES_SHOWN)} at={at} />
          </Panel>
          {rollout && <RolloutSection rollout={rollout} />}
          <StagedChanges filter={({ services }) => services.includes(service)} />
        </div>
        {isPainted && (
          <div className="column">
            <Backends page={page} at={at} target={rollout?.to} />
            <RequestFlow page={page} />
          </div>
        )}
      </div>
    </>
  );
}

export function ServiceChanges({ page: { row, changes }, at }: { page: ServicePage; at: number }) {
  const subject = `Service/${row.namespace}/${row.name}`;
  return (
    <Panel
      title="Changes"
      note="to this service and its backends, and drains of their clusters"
      isFlush
      actions={
        <Link to="/changes" search={{ subject, by: 'all' }} className="small">
          Search the history
        </Link>
      }
    >
      <ChangeList changes={changes} at={at} />
    </Panel>
  );
}
