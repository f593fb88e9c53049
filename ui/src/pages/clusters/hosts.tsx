// The machines of a fleet: gateway machines first, then the hosts that need attention.

import { Button, TextInput } from '@mantine/core';
import { useState } from 'react';
import { useObjects } from '../../api/objects';
import { usePermissions } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { HostStatus, Level, Specs, StoredObject } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { Panel, ProblemNote } from '../../components/panel';
import { type Column, DataTable } from '../../components/tables/data-table';
import { Tags } from '../../components/tags';
import { count } from '../../format';
import { RevokeDialog } from '../../resources/dialogs/revoke-dialog';

type Host = StoredObject<Specs['Host']> & { status: HostStatus };

/** A fleet has up to 2,000 machines; the search covers all of them. */
const PAGE_ROWS = 20;
/** Worst first. */
const LEVELS: Record<HostStatus['state'], Level> = {
  Unreachable: 'failing',
  Unknown: 'unknown',
  Stopped: 'idle',
  Connected: 'healthy',
};
const STATES = Object.keys(LEVELS);

const roleOf = ({ spec }: Host) => (spec.grant ? 'host' : 'gateway machine');
const rankOf = ({ spec, status }: Host) => (spec.grant ? STATES.indexOf(status.state) : -1);

function searchedText(host: Host): string {
  const {
    metadata,
    spec: { grant, token },
    status,
  } = host;
  return [
    metadata.name,
    roleOf(host),
    status.state,
    status.address,
    token,
    grant?.identities,
    grant?.services,
  ]
    .join(' ')
    .toLowerCase();
}

function summaryOf(hosts: Host[]): string {
  return STATES.flatMap((state) => {
    const { length } = hosts.filter(({ status }) => status.state === state);
    return length > 0 ? `${count(length)} ${state.toLowerCase()}` : [];
  }).join(', ');
}

function granted(field: 'identities' | 'services') {
  return ({ spec: { grant } }: Host) =>
    grant ? <Tags names={grant[field] ?? []} /> : <span className="dim">any</span>;
}

const COLUMNS: Column<Host>[] = [
  { name: 'Name', className: 'strong wrap', cell: ({ metadata }) => metadata.name },
  { name: 'Role', cell: roleOf },
  {
    name: 'State',
    cell: ({ status: { state } }) => <HealthBadge level={LEVELS[state]} text={state} />,
  },
  { name: 'Address', className: 'mono nowrap', cell: ({ status }) => status.address ?? '—' },
  { name: 'Allowed identities', cell: granted('identities') },
  { name: 'Allowed services', cell: granted('services') },
];

export default function FleetHosts({ cluster }: { cluster: string }) {
  const { items = [], error } = useObjects('Host');
  const mayRevoke = usePermissions().can('delete', 'Host', `cluster:${cluster}`);
  const [revoking, setRevoking] = useState<Host>();
  const hosts = items
    .filter(({ spec }) => spec.cluster === cluster)
    // The states of an earlier response may no longer hold.
    .map((it) => (error || !it.status ? { ...it, status: { state: 'Unknown' } } : it) as Host);
  const action: Column<Host> = {
    name: 'Action',
    isNumber: true,
    cell: (host) => (
      <Button
        variant="default"
        aria-label={`Revoke ${host.metadata.name}…`}
        onClick={() => setRevoking(host)}
      >
        Revoke…
      </Button>
    ),
  };
  // During an upgrade, a node of an earlier release knows no hosts.
  const problem = error ? problemFromError(error) : undefined;
  return (
    <>
      {problem && problem.status !== 404 && <ProblemNote problem={problem} />}
      {hosts.length > 0 && (
        <HostTable hosts={hosts} columns={mayRevoke ? [...COLUMNS, action] : COLUMNS} />
      )}
      {revoking && (
        <RevokeDialog
          document={{ apiVersion: 'rialto.dev/v1alpha1', kind: 'Host', ...revoking }}
          onClose={() => setRevoking(undefined)}
        />
      )}
    </>
  );
}

function HostTable({ hosts, columns }: { hosts: Host[]; columns: Column<Host>[] }) {
  const [{ search, page }, setView] = useState({ search: '', page: 0 });
  const wanted = search.trim().toLowerCase();
  const rows = hosts
    .filter((it) => searchedText(it).includes(wanted))
    .sort((one, other) => rankOf(one) - rankOf(other));
  const last = Math.max(0, Math.ceil(rows.length / PAGE_ROWS) - 1);
  const shown = Math.min(page, last);
  return (
    <Panel
      title="Hosts"
      note={summaryOf(hosts)}
      isFlush
      actions={
        <TextInput
          type="search"
          size="xs"
          aria-label="Search hosts"
          placeholder="Name, address or state"
          value={search}
          onChange={(event) => setView({ search: event.currentTarget.value, page: 0 })}
        />
      }
    >
      <DataTable
        label="Hosts"
        columns={columns}
        rows={rows.slice(shown * PAGE_ROWS, (shown + 1) * PAGE_ROWS)}
        keyOf={({ metadata }) => metadata.name}
        none="No match."
      />
      {last > 0 && (
        <div className="panel-body row">
          <Button
            variant="default"
            disabled={shown === 0}
            onClick={() => setView({ search, page: shown - 1 })}
          >
            Previous
          </Button>
          <Button
            variant="default"
            disabled={shown === last}
            onClick={() => setView({ search, page: shown + 1 })}
          >
            Next
          </Button>
          <span className="dim" role="status">
            Page {shown + 1} of {last + 1}
          </span>
        </div>
      )}
    </Panel>
  );
}
