// The instances of a service, as a gateway of each cluster sees them. They are asked for only while
// the tab is open, because the control plane does not store them.

import { Button, TextInput } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { POLL_MS } from '../../api/objects';
import { api, problemFromError, unwrap } from '../../api/request';
import type { EndpointList, Level } from '../../api/views';
import { Copyable } from '../../components/command';
import { HealthBadge } from '../../components/health-indicators';
import { ClusterLink } from '../../components/links';
import { Loading, Note, Panel, ProblemNote } from '../../components/panel';
import { type Column, DataTable } from '../../components/tables/data-table';
import { count } from '../../format';

type Instance = EndpointList['items'][number];

const WARNINGS_SHOWN = 3;
const ROWS_PER_PAGE = 25;
/** In the order of the rows. */
const STATUSES: Record<Instance['status'], { level: Level; text: string }> = {
  Unhealthy: { level: 'failing', text: 'unhealthy' },
  Ejected: { level: 'degraded', text: 'ejected as an outlier' },
  Unknown: { level: 'unknown', text: 'unknown' },
  Unchecked: { level: 'idle', text: 'not checked' },
  Healthy: { level: 'healthy', text: 'healthy' },
};

const rank = ({ status }: Instance) => Object.keys(STATUSES).indexOf(status);
const labelsOf = ({ labels = {} }: Instance) => Object.entries(labels).map((it) => it.join('='));

const COLUMNS: Column<Instance>[] = [
  {
    name: 'Address',
    cell: ({ address, hostname }) => (
      <>
        <Copyable text={address} what={address} />
        {hostname != null && <div className="small dim wrap">{hostname}</div>}
      </>
    ),
  },
  { name: 'Status', cell: ({ status }) => <HealthBadge {...STATUSES[status]} /> },
  {
    name: 'Cluster',
    cell: ({ cluster, zone }) => (
      <>
        <ClusterLink name={cluster} /> {zone != null && <span className="small dim">{zone}</span>}
      </>
    ),
  },
  { name: 'Ports', cell: ({ ports }) => <code>{ports.join(', ')}</code> },
];

const LABELS: Column<Instance> = {
  name: 'Labels',
  cell: (instance) => (
    <span className="tag-list">
      {labelsOf(instance).map((label) => (
        <span key={label} className="tag">
          {label}
        </span>
      ))}
    </span>
  ),
};

export function Instances({ namespace, name }: { namespace: string; name: string }) {
  const { data, error } = useQuery({
    queryKey: ['endpoints', namespace, name],
    queryFn: () => unwrap(api.GET('/api/v1/endpoints', { params: { query: { namespace, name } } })),
    refetchInterval: POLL_MS,
    // An earlier visit's list may no longer be current.
    gcTime: 0,
  });
  if (error) return <ProblemNote problem={problemFromError(error)} />;
  return data ? <InstanceList list={data} /> : <Loading label="the instances" rows={4} />;
}

export function InstanceList({ list: { items, warnings = [] } }: { list: EndpointList }) {
  const [search, setSearch] = useState('');
  const [shown, setShown] = useState(ROWS_PER_PAGE);
  const words = search.toLowerCase().split(/\s+/);
  const found = items.filter((it) => {
    const texts = [it.address, it.hostname, it.cluster, it.zone, STATUSES[it.status].text];
    const text = [...texts, ...labelsOf(it)].join(' ').toLowerCase();
    return words.every((word) => text.includes(word));
  });
  found.sort((a, b) => rank(a) - rank(b));
  return (
    <>
      {warnings.slice(0, WARNINGS_SHOWN).map((warning) => (
        <Note key={warning} level="unknown" title={warning} />
      ))}
      {warnings.length > WARNINGS_SHOWN && (
        <p className="dim">And {warnings.length - WARNINGS_SHOWN} more warnings.</p>
      )}
      <Panel
        title="Instances"
        note={`${count(items.length)} in all, as the gateways see them now`}
        isFlush
        actions={
          <TextInput
            type="search"
            size="xs"
            aria-label="Search instances"
            placeholder="Address, label, zone…"
            value={search}
            onChange={(event) => setSearch(event.currentTarget.value)}
            spellCheck={false}
          />
        }
      >
        <DataTable
          label="Instances"
          columns={items.some((it) => labelsOf(it).length > 0) ? [...COLUMNS, LABELS] : COLUMNS}
          rows={found.slice(0, shown)}
          keyOf={({ cluster, address, ports }) => `${cluster} ${address} ${ports}`}
          none={items.length === 0 ? 'No gateway lists an instance.' : 'No instance matches.'}
        />
        {found.length > shown && (
          <div className="panel-section panel-body">
            <Button variant="default" onClick={() => setShown(shown + 4 * ROWS_PER_PAGE)}>
              Show more of the other {count(found.length - shown)}
            </Button>
          </div>
        )}
      </Panel>
    </>
  );
}
