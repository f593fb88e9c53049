// The Topology page: filters, the map or its tables, and the side panel.
import { Button, NativeSelect, SegmentedControl } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { Suspense, lazy, useCallback } from 'react';
import { RANGES, views } from '../../api/paths';
import type { Level, Services, Topology } from '../../api/views';
import { age } from '../../format';
import { useShortcuts } from '../../shortcuts';
import { useView } from '../../live/live';
import { Filters, NO_WORKSPACE } from '../../components/tables/filters';
import { RateMetrics, RateText } from '../../components/metrics/metrics';
import { lazyChunk } from '../../components/lazy-chunk';
import { HealthBadge, HealthBar } from '../../components/health-indicators';
import { ClusterLink, ServiceLink } from '../../components/links';
import { Empty, MissingReports, Loading, ProblemNote } from '../../components/panel';
import { RangePicker } from '../../components/metrics/time-range';
import { PageHeader } from '../../components/shell/shell';
import { Tables } from './tables';
import './topology.css';
import '../pages.css';

const Graph = lazy(lazyChunk(() => import('./graph')));
const route = getRouteApi('/topology');
const FLOWS_SHOWN = 8;
const BAD_SHOWN = 10;

export function TopologyPage() {
  const filters = route.useSearch();
  const navigate = route.useNavigate();
  const { data, problem, at } = useView<Topology>(
    views.topology({
      search: filters.search,
      cluster: filters.cluster,
      workspace: filters.workspace,
      level: filters.level,
      group: filters.group,
      over: filters.over,
    }),
  );
  const facets = useView<Services>(views.services({ limit: 1 })).data?.facets;
  const set = useCallback(
    (change: Partial<typeof filters>) =>
      void navigate({ search: (before) => ({ ...before, ...change }), replace: true }),
    [navigate],
  );
  const isTable = filters.show === 'table';
  useShortcuts({ v: () => set({ show: isTable ? undefined : 'table' }) });

  const onSelect = useCallback((node: string | undefined) => set({ node }), [set]);
  const onOpen = useCallback(
    (id: string) => {
      if (id.startsWith('@'))
        return void navigate({ to: '/clusters/$name', params: { name: id.slice(1) } });
      const node = data?.clusters.flatMap(({ nodes }) => nodes).find((one) => one.id === id);
      const cluster = data?.clusters.find(({ nodes }) => node && nodes.includes(node));
      if (node?.gateway != null && cluster)
        void navigate({ to: '/clusters/$name', params: { name: cluster.name } });
      else if (node?.kind === 'service' && node.namespace && node.name)
        void navigate({
          to: '/services/$namespace/$name',
          params: { namespace: node.namespace, name: node.name },
          search: {},
        });
      else if (node)
        set({
          workspace: node.workspace ?? NO_WORKSPACE,
          cluster: id.split('/')[0],
          group: 'none',
          node: undefined,
        });
    },
    [data, navigate, set],
  );

  return (
    <>
      <PageHeader title="Topology" name="Topology" at={at}>
        <div className="row tools">
          <p className="dim" role="status">
            {data?.sentence ?? ' '}
          </p>
          <RangePicker options={RANGES} value={filters.over} onChange={(over) => set({ over })} />
          <SegmentedControl
            aria-label="Show as"
            value={isTable ? 'table' : 'graph'}
            onChange={(show) => set({ show: show === 'table' ? 'table' : undefined })}
            data={[
              { value: 'graph', label: 'Graph' },
              { value: 'table', label: 'Table' },
            ]}
          />
        </div>
      </PageHeader>
      <Filters label="Map filters" filters={filters} facets={facets} onChange={set}>
        <NativeSelect
          label="Show"
          value={filters.group ?? ''}
          onChange={(event) =>
            set({ group: (event.currentTarget.value || undefined) as typeof filters.group })
          }
          data={[
            { value: '', label: 'Automatic' },
            { value: 'none', label: 'Services' },
            { value: 'workspace', label: 'Workspaces' },
          ]}
        />
      </Filters>
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {data && <MissingReports gaps={data.gaps} />}
      {!data && !problem && <Loading label="the map" rows={18} />}
      {data && data.clusters.length === 0 && (
        <Empty title="Nothing to show">
          <p>
            No cluster{' '}
            {filters.search || filters.cluster || filters.workspace || filters.level
              ? 'has a service that matches the filter.'
              : 'has joined yet.'}
          </p>
          <div>
            <Button
              variant="default"
              onClick={() => void navigate({ search: { over: filters.over }, replace: true })}
            >
              Clear the filter
            </Button>
          </div>
        </Empty>
      )}
      {data &&
        data.clusters.length > 0 &&
        (isTable ? (
          <Tables topology={data} at={at} />
        ) : (
          <div className="map-frame">
            <Suspense fallback={<div className="map" role="status" aria-label="Loading the map" />}>
              <Graph topology={data} selected={filters.node} onSelect={onSelect} onOpen={onOpen} />
            </Suspense>
            {filters.node === undefined ? (
              <Legend topology={data} onSelect={onSelect} />
            ) : (
              <SelectionPanel
                topology={data}
                id={filters.node}
                onOpen={onOpen}
                onClose={() => onSelect(undefined)}
              />
            )}
          </div>
        ))}
    </>
  );
}

const LINES: [Level, string][] = [
  ['healthy', 'healthy traffic'],
  ['degraded', 'errors or packet loss'],
  ['failing', 'failing'],
  ['unknown', 'no data reported'],
];

/** The side panel while nothing is selected: current problems and the legend. */
function Legend({ topology, onSelect }: { topology: Topology; onSelect: (id: string) => void }) {
  const all = [
    ...topology.links.map(({ from, to, level, text }) => ({
      id: `@${from}`,
      level,
      name: `${from} → ${to}: ${text}`,
    })),
    ...topology.clusters.flatMap((cluster) => [
      { id: `@${cluster.name}`, level: cluster.level, name: `${cluster.name}: ${cluster.text}` },
      ...cluster.nodes.map(({ id, level, label }) => ({
        id,
        level,
        name: `${label} @${cluster.name}`,
      })),
    ]),
  ];
  const bad = [
    ...all.filter(({ level }) => level === 'failing'),
    ...all.filter(({ level }) => level === 'degraded'),
  ];
  return (
    <aside className="panel map-panel" aria-label="Problems">
      <div className="panel-head">
        <h2>Problems</h2>
      </div>
      <div className="panel-body stack" style={{ gap: 12 }}>
        {bad.length === 0 && <p className="dim">Nothing here is failing or degraded.</p>}
        <ul className="stack" style={{ gap: 4 }}>
          {bad.slice(0, BAD_SHOWN).map(({ id, level, name }) => (
            <li key={name}>
              <button type="button" className="pick" onClick={() => onSelect(id)}>
                <HealthBadge level={level} text={name} />
              </button>
            </li>
          ))}
        </ul>
        {bad.length > BAD_SHOWN && (
          <p className="dim">and {bad.length - BAD_SHOWN} more: filter by health</p>
        )}
        <h3>Legend</h3>
        <ul className="map-legend small">
          <li>
            <svg width="34" height="8" className="map-lines-sample" aria-hidden="true">
              <path className="trunk" data-level="healthy" d="M1,4L33,4" />
            </svg>
            between clusters: rate, round trip, loss
          </li>
          {LINES.map(([level, text]) => (
            <li key={level}>
              <svg width="34" height="8" className="map-lines-sample" aria-hidden="true">
                <path data-level={level} d="M1,4L33,4" />
              </svg>
              {text}
            </li>
          ))}
        </ul>
        <p className="small dim">
          Rates cover the last {age(topology.overMs)}; services with traffic are tinted. Select a
          node to see its individual cross-cluster calls. Double-click or press Enter to open it.
        </p>
      </div>
    </aside>
  );
}

function SelectionPanel({
  topology,
  id,
  onOpen,
  onClose,
}: {
  topology: Topology;
  id: string;
  onOpen: (id: string) => void;
  onClose: () => void;
}) {
  const cluster = topology.clusters.find(
    ({ name, nodes }) => id === `@${name}` || nodes.some((node) => node.id === id),
  );
  if (!cluster) return null;
  const node = cluster.nodes.find((one) => one.id === id);
  const name = (other: string) => {
    const found = topology.clusters.flatMap(({ name: of, nodes }) =>
      nodes.filter((one) => one.id === other).map((one) => `${one.label} @${of}`),
    )[0];
    return found ?? `other callers @${other}`;
  };
  const flows = (edges: Topology['edges'], end: 'from' | 'to') => (
    <ul className="map-flows">
      {edges.slice(0, FLOWS_SHOWN).map((edge) => (
        <li key={edge[end]}>
          <span className="wrap">{name(edge[end])}</span>
          <span className="number">
            <RateText rates={edge.rates} />
          </span>
        </li>
      ))}
      {edges.length > FLOWS_SHOWN && <li className="dim">and {edges.length - FLOWS_SHOWN} more</li>}
      {edges.length === 0 && <li className="dim">none in the last {age(topology.overMs)}</li>}
    </ul>
  );
  return (
    <aside className="panel map-panel" aria-label="Selection">
      <div className="panel-head">
        <h2 className="panel-title">
          {node ? (
            node.namespace != null && node.name != null ? (
              <ServiceLink namespace={node.namespace} name={node.name} cluster={cluster.name} />
            ) : (
              <span className="strong">
                {node.label} @{cluster.name}
              </span>
            )
          ) : (
            <ClusterLink name={cluster.name} />
          )}
        </h2>
        <Button variant="subtle" size="compact-xs" onClick={onClose}>
          Deselect
        </Button>
      </div>
      <div className="panel-body stack" style={{ gap: 12 }}>
        <HealthBadge level={node?.level ?? cluster.level} text={node ? undefined : cluster.text} />
        {(!node || node.kind === 'workspace') && (
          <HealthBar of={node?.services ?? cluster.services} />
        )}
        {node && (
          <>
            <p className="small dim">rates over the last {age(topology.overMs)}</p>
            <RateMetrics rates={node.rates} />
            <h3>Called by</h3>
            {flows(
              topology.edges.filter((edge) => edge.to === id),
              'from',
            )}
            <h3>Calls</h3>
            {flows(
              topology.edges.filter((edge) => edge.from === id),
              'to',
            )}
          </>
        )}
        {!node && (
          <>
            <h3>Links</h3>
            <ul className="map-flows">
              {topology.links
                .filter((link) => link.from === cluster.name || link.to === cluster.name)
                .slice(0, 12)
                .map((link) => (
                  <li key={`${link.from}/${link.to}`}>
                    <span>
                      {link.from} → {link.to}
                    </span>
                    <span className="dim">{link.text}</span>
                  </li>
                ))}
            </ul>
          </>
        )}
        <div className="row">
          <Button variant="default" onClick={() => onOpen(id)}>
            {node?.kind === 'workspace' ? 'Show its services' : 'Open'}
          </Button>
          {!node && (
            <Button
              variant="default"
              renderRoot={(props) => (
                <Link
                  to="/topology"
                  search={(before) => ({ ...before, cluster: cluster.name, node: undefined })}
                  {...props}
                />
              )}
            >
              Only this cluster
            </Button>
          )}
        </div>
      </div>
    </aside>
  );
}
