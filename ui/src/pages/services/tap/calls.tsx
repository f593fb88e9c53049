// The table of a tap's calls. Paths and causes come from callers, so they are only ever text.

import type { Level } from '../../../api/views';
import { HealthBadge } from '../../../components/health-indicators';
import { Prose } from '../../../components/prose';
import { type Column, DataTable } from '../../../components/tables/data-table';
import { callerName, milliseconds, timeOfDay } from '../../../format';
import type { TapState, TappedCall } from './use-tap';

const ONE_LINE = { whiteSpace: 'nowrap' } as const;

function levelOf({ outcome, cause }: TappedCall): Level {
  if (outcome === 'failed') return 'failing';
  return cause == null ? 'healthy' : 'degraded';
}

function statusOf({ status, grpcStatus, outcome }: TappedCall): string {
  if (grpcStatus != null) return `gRPC ${grpcStatus}`;
  return status == null ? outcome : `HTTP ${status}`;
}

function Place({ cluster, target }: { cluster: string; target?: string | null }) {
  return (
    <div>
      <div>{cluster}</div>
      {target != null && <div className="small dim mono">{target}</div>}
    </div>
  );
}

function Details({ call }: { call: TappedCall }) {
  const { method, path, code, reason, cause, wouldDeny, traceId } = call;
  const backend = call.backend === call.service ? undefined : call.backend;
  const route = [call.edgeRoute, call.route, backend].filter((step) => step != null).join(' → ');
  return (
    <div className="wrap">
      <code>{method == null ? `${call.protocol} :${call.port}` : `${method} ${path}`}</code>
      {route !== '' && <div className="small dim">{route}</div>}
      {call.failedAttempts.map(({ cluster, target, reason, status, afterUs }, index) => (
        <div key={index} className="small dim">
          Attempt {index + 1} at {[cluster, target].filter(Boolean).join('/')} failed after{' '}
          {milliseconds(afterUs / 1000)}: {reason} {status}
        </div>
      ))}
      {cause != null && (
        <div className="small">
          {code != null && <span className="strong">{`${code} ${reason}: `}</span>}
          <Prose text={cause} />
        </div>
      )}
      {wouldDeny != null && <div className="small">Audit mode: {wouldDeny} would deny it</div>}
      {traceId != null && cause != null && (
        <div className="small dim">
          Trace <code>{traceId}</code>
        </div>
      )}
    </div>
  );
}

const COLUMNS: Column<TapState['calls'][number]>[] = [
  {
    name: 'Time',
    cell: ({ time }) => (
      <time className="mono" dateTime={time}>
        {timeOfDay(Date.parse(time))}
      </time>
    ),
  },
  {
    name: 'Status',
    cell: (call) => (
      <HealthBadge level={levelOf(call)} text={<span style={ONE_LINE}>{statusOf(call)}</span>} />
    ),
  },
  {
    name: 'From',
    cell: ({ caller, callerCluster, callerAddress }) => (
      <div>
        <div className="nowrap">{callerName(caller?.replace('/gateway/', '/sa/'))}</div>
        <div className="small dim">{[callerCluster, callerAddress].filter(Boolean).join(', ')}</div>
      </div>
    ),
  },
  {
    name: 'To',
    cell: ({ cluster, endpoint, gateway }) =>
      cluster == null ? (
        <span className="dim" style={ONE_LINE}>
          not sent
        </span>
      ) : (
        <Place cluster={cluster} target={endpoint ?? gateway} />
      ),
  },
  { name: 'Duration', isNumber: true, cell: (call) => milliseconds(call.durationUs / 1000) },
  { name: 'Request', className: 'whole', cell: (call) => <Details call={call} /> },
];

export function Calls({ calls, none }: { calls: TapState['calls']; none: string }) {
  return (
    <DataTable
      label="Calls, newest first"
      columns={COLUMNS}
      rows={calls}
      keyOf={({ number }) => String(number)}
      none={none}
    />
  );
}
