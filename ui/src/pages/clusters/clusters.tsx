// The Clusters page: one summary card per cluster.
import { Button } from '@mantine/core';
import { getRouteApi } from '@tanstack/react-router';
import { Suspense, lazy } from 'react';
import { RANGES, views } from '../../api/paths';
import { Allowed, usePermissions } from '../../api/permissions';
import type { Clusters, Topology } from '../../api/views';
import { age } from '../../format';
import { useView } from '../../live/live';
import { ClusterDetails } from '../../components/cluster-card';
import { lazyChunk } from '../../components/lazy-chunk';
import { LinkTable } from '../../components/tables/link-table';
import { Empty, MissingReports, Loading, Panel, ProblemNote } from '../../components/panel';
import { RangePicker } from '../../components/metrics/time-range';
import { PageHeader } from '../../components/shell/shell';
import '../pages.css';

const JoinDialog = lazy(lazyChunk(() => import('./join')));
/** With more clusters, the links are too many for one table. Each cluster's page lists its own. */
const LINKED_CLUSTERS_MAX = 6;
const route = getRouteApi('/clusters');

export function ClustersPage() {
  const { act, over } = route.useSearch();
  const navigate = route.useNavigate();
  const { data, problem, at } = useView<Clusters>(views.clusters(over));
  const clusters = data?.items.length ?? 0;
  const hasLinks = clusters > 1 && clusters <= LINKED_CLUSTERS_MAX;
  const links = useView<Topology>(
    hasLinks ? views.topology({ group: 'workspace', over }) : undefined,
  );
  const { can } = usePermissions();
  const setAct = (next: 'join' | undefined) =>
    void navigate({ search: { act: next, over }, replace: true });
  return (
    <>
      <PageHeader title="Clusters" name="Clusters" at={at}>
        <div className="row tools">
          <span className="dim">{data ? `rates over the last ${age(data.overMs)}` : ' '}</span>
          <RangePicker
            options={RANGES}
            value={over}
            onChange={(chosen) => void navigate({ search: { act, over: chosen }, replace: true })}
          />
          <Allowed verb="write" kind="JoinToken" action="join a cluster">
            <Button onClick={() => setAct('join')}>Join a cluster…</Button>
          </Allowed>
        </div>
      </PageHeader>
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {data && <MissingReports gaps={data.gaps} />}
      {!data && !problem && <Loading label="clusters" rows={8} />}
      {data?.items.length === 0 && (
        <Empty title="No cluster yet">
          <p>Select “Join a cluster” to get a command to run on one of its machines.</p>
        </Empty>
      )}
      {data && (
        <ul className="cards">
          {data.items.map((card) => (
            <li key={card.name} className="card">
              <ClusterDetails card={card} at={at} />
            </li>
          ))}
        </ul>
      )}
      {hasLinks && links.data && (
        <Panel title="Links between clusters" isFlush>
          <LinkTable links={links.data.links} at={links.at} />
        </Panel>
      )}
      {act === 'join' && can('write', 'JoinToken') && (
        <Suspense fallback={null}>
          <JoinDialog onClose={() => setAct(undefined)} />
        </Suspense>
      )}
    </>
  );
}
