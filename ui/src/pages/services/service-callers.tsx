// Who calls a service, what they get, and which services it calls in turn.

import type { ServicePage, StatusLine } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { ServiceLink } from '../../components/links';
import { Swatch } from '../../components/metrics/chart';
import { NoValue } from '../../components/metrics/metrics';
import { statusColor } from '../../components/metrics/statuses';
import { Empty, Panel } from '../../components/panel';
import { Prose } from '../../components/prose';
import { type Column, DataTable, rateColumns } from '../../components/tables/data-table';
import { age, callerName, count, perSecond, share } from '../../format';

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
        {destination != null && destination !== cluster && (
          <>
            {' '}
            <span className="tag">remote</span>
          </>
        )}
      </>
    ),
  },
  ...rateColumns<ServicePage['callers'][number]>(),
];

export function Callers({ page }: { page: ServicePage }) {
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
        <Prose text={reason} /> <span className="dim">{code}</span>
      </>
    ),
  },
  { name: 'Refused', isNumber: true, cell: (refusal) => perSecond(refusal.perSecond) },
  { name: 'Total', isNumber: true, cell: (refusal) => `${count(refusal.count)} calls` },
];

export function Refusals({ page }: { page: ServicePage }) {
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

export function Responses({ page: { traffic } }: { page: ServicePage }) {
  const rows = traffic.statuses.filter((status) => status.count > 0);
  if (rows.length === 0) return null;
  const columns: Column<StatusLine>[] = [
    {
      name: 'Status',
      cell: (status) => (
        <>
          <span className="row">
            <Swatch line={{ color: statusColor(status, traffic.statuses) }} isArea />
            <code className="strong">{status.label}</code>
          </span>
          <span className="small dim">{status.text}</span>
        </>
      ),
    },
    { name: 'Share', isNumber: true, cell: (status) => share(status.share) },
    { name: 'Total', isNumber: true, cell: (status) => `${count(status.count)} calls` },
  ];
  return (
    <Panel title="Responses" note={`last ${age(traffic.overMs)}`} isFlush>
      <DataTable label="Responses" columns={columns} rows={rows} keyOf={({ label }) => label} />
    </Panel>
  );
}

type Dependency = ServicePage['dependencies'][number];

const DEPENDENCIES: Column<Dependency>[] = [
  {
    name: 'Service',
    className: 'name',
    cell: ({ service }) => {
      const [namespace = '', name = ''] = service.split('/');
      return <ServiceLink namespace={namespace} name={name} />;
    },
  },
  { name: 'Health', cell: ({ level, text }) => <HealthBadge level={level} text={text} /> },
  ...rateColumns<Dependency>(),
];

export function Dependencies({ page: { dependencies, traffic } }: { page: ServicePage }) {
  if (dependencies.length === 0) return null;
  return (
    <Panel
      title="Calls to other services"
      note={`from the service account of its name, last ${age(traffic.overMs)}`}
      isFlush
    >
      <DataTable
        label="Calls to other services"
        columns={DEPENDENCIES}
        rows={dependencies}
        keyOf={({ service }) => service}
      />
    </Panel>
  );
}
