// The detail page of one service: traffic, endpoints, routes, failover, callers and access control.
import { Button } from '@mantine/core';
import { getRouteApi } from '@tanstack/react-router';
import { Suspense, lazy } from 'react';
import { views } from '../api/paths';
import type { ServicePage } from '../api/views';
import { age, callerName, count, perSecond } from '../format';
import { PROBLEM_LEVELS } from '../health';
import { useView } from '../live/live';
import { ChangeList } from '../components/changes';
import { Copyable } from '../components/command';
import { type Column, DataTable, rateColumns } from '../components/data-table';
import { NoValue, Age, RateMetrics, RateText, ShareBar } from '../components/metrics';
import { lazyChunk } from '../components/lazy-chunk';
import { HealthIcon, HealthBadge } from '../components/health-indicators';
import { ClusterLink, RefLink, ServiceLink } from '../components/links';
import { Empty, MissingReports, Loading, Note, Panel, ProblemNote } from '../components/panel';
import { SpanPicker } from '../components/time-range';
import { PageHeader } from '../components/shell';
import { TrafficCharts } from '../components/traffic';
import { Explain } from './explain';
import { Faults } from './faults';
import { HealthReasons } from './reasons';
import { RolloutSection, useRollout } from './rollout';
import './pages.css';

const ShiftDialog = lazy(lazyChunk(() => import('./shift')));
const StartFaultDialog = lazy(lazyChunk(() => import('./fault-start')));
const StopFaultsDialog = lazy(lazyChunk(() => import('./fault-stop')));
const route = getRouteApi('/services/$namespace/$name');

export function ServicePageView() {
  const { namespace, name } = route.useParams();
  const { act, over } = route.useSearch();
  const navigate = route.useNavigate();
  const { data, problem, at, isPrevious } = useView<ServicePage>(
    views.service(namespace, name, over),
  );
  const title = `${namespace}/${name}`;
  const { rollout, isPending } = useRollout(title);
  const isOther = isPrevious && (data?.row.name !== name || data.row.namespace !== namespace);
  // Wait for both the view and the rollout, to avoid a layout shift.
  const page = isOther || isPending ? undefined : data;
  const level = page?.row.level ?? 'unknown';
  const isHealthy = !PROBLEM_LEVELS.has(level);
  const setAct = (next: typeof act) =>
    void navigate({ search: { act: next, over }, replace: true });
  const close = () => setAct(undefined);

  return (
    <>
      <PageHeader
        name={title}
        at={at}
        title={
          <>
            <span>
              <span className="dim">{namespace}/</span>
              {name}
            </span>
            {page?.row.workspace != null && <span className="tag">{page.row.workspace}</span>}
            {page && <HealthBadge level={level} text={isHealthy ? page.row.text : undefined} />}
          </>
        }
      >
        {page && (
          <div className="row">
            {page.shift && <Button onClick={() => setAct('shift')}>Shift traffic…</Button>}
            <Button variant="default" onClick={() => setAct('start-fault')}>
              Inject a fault…
            </Button>
          </div>
        )}
      </PageHeader>
      {problem && <ProblemNote problem={problem} hasRetry={!page} />}
      {!page && !problem && <Loading label={title} rows={16} />}
      {page && (
        <>
          {!isHealthy && <HealthReasons page={page} at={at} />}
          <MissingReports gaps={page.gaps} />
          {page.conflicts.map((conflict) => (
            <Note key={conflict} level="degraded" title={conflict} />
          ))}
          {page.notCarried?.map((port) => (
            <Note key={port} level="idle" title={port} />
          ))}
          {page.faults && (
            <Faults faults={page.faults} at={at} onStop={() => setAct('stop-faults')} />
          )}
          {rollout && <RolloutSection rollout={rollout} />}
          <div className="two">
            <div className="column">
              <Panel
                title="Traffic"
                note={`from all clusters, metrics over the last ${age(page.traffic.overMs)}`}
                actions={
                  <SpanPicker
                    value={over}
                    onChange={(chosen) =>
                      void navigate({ search: { act, over: chosen }, replace: true })
                    }
                  />
                }
              >
                <div className="stack" style={{ gap: 14 }}>
                  <RateMetrics
                    rates={page.traffic.now}
                    remoteShare={page.row.remoteShare ?? null}
                  />
                  <TrafficCharts series={page.traffic.series} at={at} over={over} service={title} />
                </div>
              </Panel>
              <Callers page={page} />
              <Refusals page={page} />
            </div>
            <div className="column">
              <Addresses page={page} />
              <Endpoints page={page} at={at} />
              <Routes page={page} />
              <Failover page={page} />
            </div>
            <div className="column">
              <Access page={page} />
              <Explain page={page} />
              <Panel title="Changes" isFlush note="that affect this service">
                <ChangeList changes={page.changes} at={at} />
              </Panel>
            </div>
          </div>
          <Suspense fallback={null}>
            {act === 'shift' && page.shift && <ShiftDialog page={page} onClose={close} />}
            {act === 'start-fault' && <StartFaultDialog page={page} onClose={close} />}
            {act === 'stop-faults' && <StopFaultsDialog page={page} onClose={close} />}
          </Suspense>
        </>
      )}
    </>
  );
}

function Addresses({ page }: { page: ServicePage }) {
  return (
    <Panel title="Name and address">
      <dl className="facts">
        <dt>Name</dt>
        <dd>
          <Copyable text={page.dnsName} what="the DNS name" />
        </dd>
        <dt>Ports</dt>
        <dd>{page.row.ports}</dd>
        {page.virtualIps.map(({ cluster, addresses }) => (
          <VirtualIp key={cluster} cluster={cluster} addresses={addresses} />
        ))}
      </dl>
    </Panel>
  );
}

function VirtualIp({ cluster, addresses }: { cluster: string; addresses: string[] }) {
  return (
    <>
      <dt>Virtual IP in {cluster}</dt>
      <dd className="row">
        {addresses.length === 0 ? (
          <span className="dim">none</span>
        ) : (
          addresses.map((address) => (
            <Copyable key={address} text={address} what={`the address in ${cluster}`} />
          ))
        )}
      </dd>
    </>
  );
}

type EndpointsLine = ServicePage['endpoints'][number];

function endpointColumns(at: number): Column<EndpointsLine>[] {
  return [
    { name: 'Cluster', cell: ({ cluster }) => <ClusterLink name={cluster} /> },
    { name: 'Port', isNumber: true, cell: ({ port }) => port },
    {
      name: 'Healthy endpoints',
      cell: ({ level, healthy, total }) => (
        <HealthBadge
          level={level}
          text={healthy == null || total == null ? 'unknown' : `${healthy} of ${total}`}
        />
      ),
    },
    {
      name: 'Exported',
      cell: ({ exported, exportedBy }) =>
        exported ? (
          <>yes{exportedBy != null && <span className="dim">, by {exportedBy}</span>}</>
        ) : (
          <span className="dim">no</span>
        ),
    },
    {
      name: 'Reported',
      isNumber: true,
      cell: ({ ageMs }) =>
        ageMs == null ? <NoValue why="report time unknown" /> : <Age ms={ageMs} at={at} />,
    },
  ];
}

function Endpoints({ page, at }: { page: ServicePage; at: number }) {
  return (
    <Panel title="Endpoints" isFlush>
      {page.endpoints.length === 0 ? (
        <Empty title="No endpoints">
          <p>No agent currently reports endpoints for this service.</p>
        </Empty>
      ) : (
        <DataTable
          label="Endpoints"
          columns={endpointColumns(at)}
          rows={page.endpoints}
          keyOf={({ cluster, port }) => `${cluster}/${port}`}
        />
      )}
    </Panel>
  );
}

function Routes({ page }: { page: ServicePage }) {
  return (
    <Panel
      title="Routes"
      note={`rules in evaluation order; rates over the last ${age(page.traffic.overMs)}`}
    >
      <ol className="stack" style={{ gap: 14 }}>
        {page.routes.map((rule, index) => (
          <li key={index} className="stack" style={{ gap: 6 }}>
            <h3>{rule.source ?? 'No route: traffic goes to the service’s own endpoints'}</h3>
            <p className="matches dim">
              {rule.matches.length === 0 ? 'every request' : rule.matches.join(' or ')}
              {rule.port != null && ` on port ${rule.port}`}
            </p>
            <ul className="backends">
              {rule.backends.map((backend) => (
                <Backend key={`${backend.service} ${backend.cluster}`} backend={backend} />
              ))}
            </ul>
          </li>
        ))}
      </ol>
    </Panel>
  );
}

function Backend({ backend }: { backend: ServicePage['routes'][number]['backends'][number] }) {
  const [namespace = '', name = ''] = backend.service.split('/');
  return (
    <li>
      <span className="row">
        <HealthIcon level={backend.level} />
        <ServiceLink namespace={namespace} name={name} />
        {backend.cluster && <span className="dim">in {backend.cluster}</span>}
      </span>
      <ShareBar value={backend.share} label={backend.service} />
      <span className="number dim small" style={{ minWidth: '9ch' }}>
        <RateText rates={backend.rates} />
      </span>
    </li>
  );
}

function Failover({ page }: { page: ServicePage }) {
  return (
    <Panel
      title="Failover"
      note={
        page.failover.policy ? (
          <>
            set by <RefLink of={page.failover.policy} />, current share of new calls
          </>
        ) : (
          'no policy: default order, current share of new calls'
        )
      }
    >
      <div className="ladder">
        {page.failover.perCluster.length === 0 && <p className="dim">No cluster calls it yet.</p>}
        {page.failover.perCluster.map(({ from, order }) => (
          <div key={from}>
            <h3>
              Callers in <ClusterLink name={from} />
            </h3>
            <ol>
              {order.map((one, index) => (
                <li key={one.cluster}>
                  <HealthIcon level={one.level} />
                  <span className="wrap">
                    <span className="dim">{index + 1}. </span>
                    {one.cluster}
                  </span>
                  <ShareBar value={one.share} label={`${from} to ${one.cluster}`} />
                  <span className="dim small wrap">{one.why}</span>
                </li>
              ))}
            </ol>
          </div>
        ))}
      </div>
    </Panel>
  );
}

const CALLERS: Column<ServicePage['callers'][number]>[] = [
  {
    name: 'Caller',
    className: 'wrap',
    cell: ({ identity, text }) => (
      <span title={identity == null ? text : `${identity}: ${text}`}>{callerName(identity)}</span>
    ),
  },
  { name: 'From', cell: ({ cluster }) => cluster },
  {
    name: 'Served by',
    cell: ({ cluster, destination }) => (
      <>
        {destination ?? <NoValue why="not served" />}
        {destination != null && destination !== cluster && <span className="dim"> ⇄</span>}
      </>
    ),
  },
  ...rateColumns<ServicePage['callers'][number]>(),
];

function Callers({ page }: { page: ServicePage }) {
  return (
    <Panel title="Callers" note={`last ${age(page.traffic.overMs)}`} isFlush>
      {page.callers.length === 0 ? (
        <Empty title={`No calls in the last ${age(page.traffic.overMs)}`}>
          <p>
            Callers appear here with their identity once they call the service by DNS name or
            virtual IP.
          </p>
        </Empty>
      ) : (
        <DataTable
          label="Callers"
          columns={CALLERS}
          rows={page.callers}
          keyOf={({ identity, cluster, destination }) => `${identity}/${cluster}/${destination}`}
        />
      )}
    </Panel>
  );
}

const REFUSALS: Column<ServicePage['refusals'][number]>[] = [
  {
    name: 'Caller',
    className: 'wrap',
    cell: ({ identity, text }) => <span title={identity ?? undefined}>{text}</span>,
  },
  {
    name: 'Reason',
    className: 'wrap',
    cell: ({ reason, code }) => (
      <>
        {reason} <span className="dim">{code}</span>
      </>
    ),
  },
  { name: 'Refused', isNumber: true, cell: (refusal) => perSecond(refusal.perSecond) },
  { name: 'Total', isNumber: true, cell: (refusal) => `${count(refusal.count)} calls` },
];

function Refusals({ page }: { page: ServicePage }) {
  return (
    <Panel title="Refused calls" note={`last ${age(page.traffic.overMs)}`} isFlush>
      {page.refusals.length === 0 ? (
        <Empty title="No calls were refused">
          <p>
            Calls that a policy denies, or that the gateways refuse for another reason, are counted
            here.
          </p>
        </Empty>
      ) : (
        <DataTable
          label="Refused calls"
          columns={REFUSALS}
          rows={page.refusals}
          keyOf={({ identity, cluster, code }) => `${identity}/${cluster}/${code}`}
        />
      )}
    </Panel>
  );
}

function Access({ page }: { page: ServicePage }) {
  const { access } = page;
  return (
    <Panel title="Access control" note={access.open ? 'open' : 'restricted'}>
      <div className="stack" style={{ gap: 10 }}>
        <p>{access.text}</p>
        {access.policies.map((policy) => (
          <div key={policy.ref.name} className="stack" style={{ gap: 4 }}>
            <h3>
              <span className="tag">{policy.action}</span> <RefLink of={policy.ref} />
            </h3>
            <ul className="stack" style={{ gap: 2 }}>
              {policy.rules.map((rule) => (
                <li key={rule} className="wrap">
                  {rule}
                </li>
              ))}
            </ul>
          </div>
        ))}
      </div>
    </Panel>
  );
}
