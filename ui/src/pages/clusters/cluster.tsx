// The detail page of one cluster: its components, identity, links, services and changes.
import { Button } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { Suspense, lazy, useState } from 'react';
import { RANGES, views } from '../../api/paths';
import { Allowed } from '../../api/permissions';
import type { ClusterPage, Finding, ComponentSummary } from '../../api/views';
import { age, count } from '../../format';
import { useView } from '../../live/live';
import { ChangeList } from '../../components/changes';
import { ClusterTags } from '../../components/cluster-card';
import { Copyable } from '../../components/command';
import { type Column, DataTable } from '../../components/tables/data-table';
import { ContactText, RateMetrics } from '../../components/metrics/metrics';
import { lazyChunk } from '../../components/lazy-chunk';
import { HealthIcon, HealthBadge, HealthBar } from '../../components/health-indicators';
import { LinkTable } from '../../components/tables/link-table';
import { Empty, MissingReports, Loading, Panel, ProblemNote } from '../../components/panel';
import { RangePicker } from '../../components/metrics/time-range';
import { ServiceTable } from '../../components/tables/service-table';
import { PageHeader } from '../../components/shell/shell';
import { Prose } from '../../components/prose';
import '../pages.css';

const DrainDialog = lazy(lazyChunk(() => import('./drain')));
const FleetHosts = lazy(lazyChunk(() => import('./hosts')));
const JoinDialog = lazy(lazyChunk(() => import('./join')));
const RehearsalDialog = lazy(lazyChunk(() => import('./rehearsal')));
const route = getRouteApi('/clusters/$name');

export function ClusterPageView() {
  const { name } = route.useParams();
  const { over } = route.useSearch();
  const navigate = route.useNavigate();
  const [act, setAct] = useState<'drain' | 'join' | 'rehearse'>();
  const { data, problem, at } = useView<ClusterPage>(views.cluster(name, over));
  const close = () => setAct(undefined);
  const page = data?.card.name === name ? data : undefined;
  return (
    <>
      <PageHeader
        name={`Cluster ${name}`}
        at={at}
        title={
          <>
            <span>{name}</span>
            {page && <ClusterTags card={page.card} />}
            {page && <HealthBadge level={page.card.level} text={page.card.text} />}
          </>
        }
      >
        {page && (
          <div className="row">
            <Allowed verb="read" kind="Service" fallback={null}>
              <Button
                variant="default"
                renderRoot={(props) => (
                  <Link to="/topology" search={{ cluster: name }} {...props} />
                )}
              >
                Show on the map
              </Button>
              <Button variant="default" onClick={() => setAct('rehearse')}>
                Rehearse an outage…
              </Button>
            </Allowed>
            <Allowed verb="write" kind="JoinToken" location={`cluster:${name}`} fallback={null}>
              <Button variant="default" onClick={() => setAct('join')}>
                Join token…
              </Button>
            </Allowed>
            <Allowed
              verb="operate"
              kind="Cluster"
              location={`cluster:${name}`}
              action={page.card.drained ? 'undrain it' : 'drain it'}
            >
              <Button onClick={() => setAct('drain')}>
                {page.card.drained ? 'Undrain…' : 'Drain…'}
              </Button>
            </Allowed>
          </div>
        )}
      </PageHeader>
      {problem && <ProblemNote problem={problem} hasRetry={!page} />}
      {!page && !problem && <Loading label={`cluster ${name}`} rows={14} />}
      {page && (
        <>
          <MissingReports gaps={page.gaps} />
          {page.examined != null && <Findings found={page.examined.findings} />}
          <div className="two">
            <div className="column">
              <Panel
                title="Traffic"
                note={`last ${age(page.overMs)}, into this cluster`}
                actions={
                  <RangePicker
                    options={RANGES}
                    value={over}
                    onChange={(chosen) =>
                      void navigate({ search: { over: chosen }, replace: true })
                    }
                  />
                }
              >
                <RateMetrics rates={page.card.rates} />
              </Panel>
              <Panel title="Gateways and DNS proxies" isFlush>
                <ComponentTable
                  lines={[...page.card.gateways, ...(page.card.edges ?? []), ...page.card.dns]}
                  at={at}
                />
              </Panel>
            </div>
            <div className="column">
              <Panel title="Details">
                <dl className="facts">
                  <dt>Agent</dt>
                  <dd>
                    <ContactText contact={page.card.agent} at={at} />
                  </dd>
                  <dt>Trust domain</dt>
                  <dd>
                    <Copyable text={page.trustDomain} what="the trust domain" />
                  </dd>
                  {page.anchorFingerprint != null && (
                    <>
                      <dt>CA (SHA-256)</dt>
                      <dd>
                        <Copyable text={page.anchorFingerprint} what="the fingerprint" />
                      </dd>
                    </>
                  )}
                  <dt>Exports</dt>
                  <dd>{count(page.exports)} services</dd>
                  <PassedChecks found={page.examined?.findings ?? []} />
                  <dt>Health</dt>
                  <dd>
                    <HealthBar of={page.card.services} />
                  </dd>
                </dl>
              </Panel>
              <Panel title="Changes" isFlush note="that affect this cluster">
                <ChangeList changes={page.changes} at={at} />
              </Panel>
            </div>
            <div className="column">
              <Panel title="Links to other clusters" isFlush>
                <LinkTable links={page.links} at={at} />
              </Panel>
            </div>
          </div>
          {page.examined?.pod == null && (
            <Allowed verb="read" kind="Host" location={`cluster:${name}`} fallback={null}>
              <Suspense fallback={null}>
                <FleetHosts key={name} cluster={name} />
              </Suspense>
            </Allowed>
          )}
          <Panel
            title="Services"
            note={`${page.servicesOmitted > 0 ? `${page.servicesOmitted} more not shown, ` : ''}rates over the last ${age(page.overMs)}`}
            isFlush
          >
            {page.services.length === 0 ? (
              <Empty title="No services in this cluster">
                <p>
                  The agent reports the services in its registry. If you expect some, check the
                  agent's configuration.
                </p>
              </Empty>
            ) : (
              <ServiceTable rows={page.services} />
            )}
          </Panel>
          <Suspense fallback={null}>
            {act === 'drain' && <DrainDialog card={page.card} onClose={close} />}
            {act === 'join' && <JoinDialog only={name} onClose={close} />}
            {act === 'rehearse' && <RehearsalDialog name={name} onClose={close} />}
          </Suspense>
        </>
      )}
    </>
  );
}

/** The problems that the cluster's components report about themselves, each with its fix. */
function Findings({ found }: { found: Finding[] }) {
  const problems = found.filter(({ level }) => level === 'Failed' || level === 'Warning');
  if (problems.length === 0) return null;
  return (
    <Panel title="Problems found" note="reported by the agent" isFlush>
      <ul>
        {problems.map(({ about, level, text, fix }) => (
          <li key={`${about} ${text}`} className="attention">
            <HealthIcon level={level === 'Failed' ? 'failing' : 'degraded'} />
            <div className="wrap">
              <span className="strong">{about}</span>: <Prose text={text} />
            </div>
            {fix != null && (
              <p className="attention-more small wrap">
                What to do: <Prose text={fix} />
              </p>
            )}
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function PassedChecks({ found }: { found: Finding[] }) {
  const names = found.filter(({ level }) => level === 'Good').map(({ about }) => about);
  if (names.length === 0) return null;
  return (
    <>
      <dt>Checks passed</dt>
      <dd>{names.join(', ')}</dd>
    </>
  );
}

function componentColumns(at: number): Column<ComponentSummary>[] {
  return [
    {
      name: 'Component',
      className: 'wrap',
      cell: ({ id, role, gateway }) => (
        <>
          <span className="strong">{id}</span>{' '}
          <span className="dim">
            {role === 'dns' ? 'DNS proxy' : role}
            {gateway != null && ` of ${gateway}`}
          </span>
        </>
      ),
    },
    {
      name: 'State',
      // The text of a healthy component is its revision, which has a column.
      cell: ({ level, text }) => (
        <HealthBadge level={level} text={level === 'healthy' ? undefined : text} />
      ),
    },
    { name: 'Connection', cell: ({ contact }) => <ContactText contact={contact} at={at} /> },
    {
      name: 'Revision served',
      cell: ({ acked, behind, refused }) => (
        <>
          {acked == null ? <span className="dim">none</span> : <code>{acked}</code>}
          {behind && <span className="tag">behind</span>}
          {refused != null && (
            <p className="small" style={{ color: 'var(--failing)' }}>
              refused: <Prose text={refused} />
            </p>
          )}
        </>
      ),
    },
    {
      name: 'Address',
      className: 'mono nowrap',
      cell: ({ address }) => address ?? <span className="dim">—</span>,
    },
  ];
}

function ComponentTable({ lines, at }: { lines: ComponentSummary[]; at: number }) {
  if (lines.length === 0)
    return (
      <Empty title="No gateways or DNS proxies">
        <p>
          To start them, run <code>rialto node --config node.yaml</code> on a machine of this
          cluster.
        </p>
      </Empty>
    );
  return (
    <DataTable
      label="Gateways and DNS proxies"
      columns={componentColumns(at)}
      rows={lines}
      keyOf={({ role, id }) => `${role}/${id}`}
    />
  );
}
