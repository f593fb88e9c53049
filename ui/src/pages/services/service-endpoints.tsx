// Where a service can be reached: its endpoints, DNS name and virtual IPs.

import { Fragment } from 'react';
import type { ServicePage } from '../../api/views';
import { Copyable } from '../../components/command';
import { type Column, DataTable } from '../../components/tables/data-table';
import { DirectCalls } from '../../components/direct-calls';
import { HealthBadge } from '../../components/health-indicators';
import { ClusterLink } from '../../components/links';
import { Age, NoValue } from '../../components/metrics/metrics';
import { Empty, Panel } from '../../components/panel';
import { Prose } from '../../components/prose';
import { count } from '../../format';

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
          <>
            yes
            {exportedBy != null && (
              <span className="dim">
                , {exportedBy === 'bridge' ? 'by a ServiceExport' : 'by its registry'}
              </span>
            )}
          </>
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

const SOURCE_COLUMN: Column<EndpointsLine> = {
  name: 'Source',
  cell: ({ origin, sourceProblem }) =>
    origin == null ? (
      <NoValue why="from Kubernetes or the registry file" />
    ) : (
      <>
        {origin.source} <span className="dim">as</span> <span className="mono">{origin.name}</span>
        {sourceProblem != null && (
          <div title={sourceProblem}>
            <HealthBadge level="degraded" text="source cannot be read" />
          </div>
        )}
      </>
    ),
};

type Headless = NonNullable<ServicePage['headless']>;

const HEADLESS_COLUMNS: Column<Headless['endpoints'][number]>[] = [
  { name: 'DNS name', cell: ({ dnsName }) => <Copyable text={dnsName} what={dnsName} /> },
  { name: 'Address', className: 'mono nowrap', cell: ({ address }) => address },
];

export function Endpoints({
  page: { endpoints, headless, reasons },
  at,
}: {
  page: Pick<ServicePage, 'endpoints' | 'headless' | 'reasons'>;
  at: number;
}) {
  const hasSources = endpoints.some(({ origin }) => origin != null);
  return (
    <Panel title="Endpoints by cluster" note={headless ? 'headless service' : undefined} isFlush>
      {endpoints.length === 0 ? (
        <Empty title="No endpoints">
          <p>No agent currently reports endpoints for this service.</p>
        </Empty>
      ) : (
        <DataTable
          label="Endpoints"
          columns={[...endpointColumns(at), ...(hasSources ? [SOURCE_COLUMN] : [])]}
          rows={endpoints}
          keyOf={({ cluster, port }) => `${cluster}/${port}`}
        />
      )}
      {reasons.length > 0 && (
        <ul className="panel-section panel-body stack small" aria-label="Problems by cluster">
          {reasons.map(({ cluster, text, sinceMs, why }) => (
            <li key={cluster} className="wrap">
              <span className="strong">{cluster}</span>: {text}
              {sinceMs != null && (
                <>
                  , for <Age ms={sinceMs} at={at} suffix="" />
                </>
              )}
              {why != null && <Prose text={`: ${why}`} />}
            </li>
          ))}
        </ul>
      )}
      {headless && (
        <div className="panel-section">
          <DataTable
            label="Ready endpoints"
            columns={HEADLESS_COLUMNS}
            rows={headless.endpoints}
            keyOf={({ dnsName, address }) => `${dnsName} ${address}`}
            none="No exported endpoint is ready."
          />
        </div>
      )}
      {headless && headless.total > headless.endpoints.length && (
        <p className="panel-section panel-help">
          {count(headless.total - headless.endpoints.length)} more names are not shown.
        </p>
      )}
    </Panel>
  );
}

type Stateful = NonNullable<ServicePage['stateful']>;
type NamedEndpoint = NonNullable<Stateful['endpoints']>[number];

const NAMED_ENDPOINT_COLUMNS: Column<NamedEndpoint>[] = [
  { name: 'Endpoint', className: 'mono nowrap', cell: ({ name }) => name },
  {
    name: 'State',
    cell: ({ ready }) => (
      <HealthBadge level={ready ? 'healthy' : 'failing'} text={ready ? 'ready' : 'not ready'} />
    ),
  },
  {
    name: 'Virtual IP',
    cell: ({ virtualIps }) =>
      Object.entries(virtualIps).map(([cluster, addresses]) => (
        <div key={cluster}>
          <span className="mono">{addresses[0]}</span>{' '}
          <span className="small dim">in {cluster}</span>
        </div>
      )),
  },
];

/** What the export's `endpointIps` and `disableFailover` do. */
export function StatefulService({ page: { stateful } }: { page: Pick<ServicePage, 'stateful'> }) {
  if (!stateful) return null;
  const { pinning, endpoints = [], warnings = [] } = stateful;
  const local = pinning?.local ?? [];
  return (
    <Panel title="Stateful service" isFlush>
      {pinning && (
        <p className="panel-section">
          Failover is disabled.{' '}
          {local.length > 0
            ? `Callers in ${local.join(', ')} use their own cluster, and all others use `
            : 'All callers use '}
          <strong>{pinning.cluster}</strong>.
        </p>
      )}
      {warnings.map((warning) => (
        <p key={warning} className="panel-section">
          <strong>Warning:</strong> {warning}
        </p>
      ))}
      {endpoints.length > 0 && (
        <DataTable
          label="Endpoints with virtual IPs"
          columns={NAMED_ENDPOINT_COLUMNS}
          rows={endpoints}
          keyOf={({ name }) => name}
        />
      )}
    </Panel>
  );
}

export function DirectAccess({ page }: { page: Pick<ServicePage, 'directAccess'> }) {
  if (!page.directAccess) return null;
  return (
    <Panel title="Direct calls">
      <div className="stack">
        <DirectCalls clusters={page.directAccess} />
      </div>
    </Panel>
  );
}

type AddressFields = 'dnsName' | 'aliases' | 'externalHost' | 'virtualIps' | 'row';

export function Addresses({ page }: { page: Pick<ServicePage, AddressFields> }) {
  // Clusters usually have the same addresses, and then share a line.
  const byAddresses = new Map<string, string[]>();
  for (const { cluster, addresses } of page.virtualIps) {
    const key = addresses.join(' ');
    if (key !== '') byAddresses.set(key, [...(byAddresses.get(key) ?? []), cluster]);
  }
  return (
    <Panel title="Name and address">
      <dl className="facts">
        <dt>Name</dt>
        <dd>
          <Copyable text={page.dnsName} what="the DNS name" />
        </dd>
        {page.aliases?.map((alias) => (
          <Fragment key={alias}>
            <dt>Alias</dt>
            <dd>
              <Copyable text={alias} what={alias} />
            </dd>
          </Fragment>
        ))}
        {page.externalHost && (
          <>
            <dt>External server</dt>
            <dd>
              <Copyable text={page.externalHost} what={page.externalHost} />
            </dd>
          </>
        )}
        <dt>Ports</dt>
        <dd>{page.row.ports}</dd>
        {[...byAddresses].map(([addresses, clusters]) => (
          <Fragment key={addresses}>
            <dt>Virtual IP</dt>
            <dd className="row" style={{ rowGap: 0 }}>
              {addresses.split(' ').map((address) => (
                <Copyable key={address} text={address} what={address} />
              ))}
              <span className="small dim">in {clusters.join(', ')}</span>
            </dd>
          </Fragment>
        ))}
      </dl>
    </Panel>
  );
}
