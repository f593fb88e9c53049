// The operations of a service's API, and who may call each. A document is its server's own text, so
// nothing from it passes through `Prose`, becomes a link, or is treated as markup.

import { Button, TextInput } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { serviceApi } from '../../api/access';
import { POLL_MS } from '../../api/objects';
import { problemFromError } from '../../api/request';
import type { CallAccess, Level, ServiceApi } from '../../api/views';
import { age, count } from '../../format';
import { HealthIcon } from '../../components/health-indicators';
import { Empty, Loading, Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';
import { type Column, DataTable } from '../../components/tables/data-table';

type Operation = ServiceApi['operations'][number];
type Cluster = ServiceApi['clusters'][number];

const ROWS_SHOWN = 20;
const LEVELS: Record<Cluster['state'], Level> = {
  Current: 'healthy',
  Stale: 'degraded',
  Missing: 'unknown',
};
const ACCESS: Record<CallAccess, string> = {
  allowed: 'Allowed',
  partly: 'Partly allowed',
  denied: 'Denied',
};

export function ApiCatalog({ namespace, name }: { namespace: string; name: string }) {
  const { data, error } = useQuery({
    queryKey: ['service-api', namespace, name],
    queryFn: () => serviceApi(namespace, name),
    refetchInterval: POLL_MS,
    // An earlier visit's list may no longer be current.
    gcTime: 0,
  });
  if (error) return <ProblemNote problem={problemFromError(error)} />;
  if (!data) return <Loading label="the API" />;
  if (data.clusters.length > 0) return <ApiPanel key={data.service} api={data} />;
  return (
    <Panel title="API">
      <Empty title="No API is listed">
        <p>
          Set <code className="inline">api.openapi</code> or{' '}
          <code className="inline">api.grpcReflection</code> in the service’s export to see its
          operations here, with who may call each.
        </p>
      </Empty>
    </Panel>
  );
}

export function ApiPanel({ api }: { api: ServiceApi }) {
  const [search, setSearch] = useState('');
  const [isWhole, setWhole] = useState(false);
  const wanted = search.trim().toLowerCase();
  const found = api.operations.filter(({ method, path, summary }) =>
    `${method} ${path} ${summary}`.toLowerCase().includes(wanted),
  );
  const lists = api.clusters.filter(({ state }) => state !== 'Missing').length;
  return (
    <Panel
      title="API"
      note="as its endpoints describe it"
      isFlush
      actions={
        api.operations.length > 0 && (
          <TextInput
            type="search"
            aria-label="Search operations"
            placeholder="Search operations"
            value={search}
            onChange={(event) => setSearch(event.currentTarget.value)}
            spellCheck={false}
          />
        )
      }
    >
      <div className="panel-body stack">
        {api.clusters.map((cluster) => (
          <Source key={cluster.cluster} of={cluster} />
        ))}
      </div>
      {api.operations.length > 0 && (
        <DataTable
          label="Operations"
          columns={columns(lists)}
          rows={isWhole ? found : found.slice(0, ROWS_SHOWN)}
          keyOf={({ method, path }) => `${method} ${path}`}
          none="No operation matches."
        />
      )}
      {(found.length > ROWS_SHOWN || api.notes.length > 0) && (
        <div className="panel-body stack">
          {found.length > ROWS_SHOWN && (
            <div>
              <Button variant="default" onClick={() => setWhole(!isWhole)}>
                {isWhole ? 'Show fewer' : `Show all ${count(found.length)} operations`}
              </Button>
            </div>
          )}
          {api.notes.map((note) => (
            <p key={note} className="small dim">
              <Prose text={note} />
            </p>
          ))}
        </div>
      )}
    </Panel>
  );
}

function Source({ of }: { of: Cluster }) {
  const fetched = of.ageMs == null ? 'not fetched' : `fetched ${age(of.ageMs)} ago`;
  const parts = [
    of.title == null ? of.source : `${of.source} (${of.title})`,
    of.state === 'Stale' ? `stale, ${fetched}` : fetched,
    of.reason,
    of.omitted > 0 ? `${count(of.omitted)} left out` : undefined,
  ];
  return (
    <p className="small wrap">
      <HealthIcon level={LEVELS[of.state]} /> <span className="strong">{of.cluster}</span>:{' '}
      {parts.filter((part) => part != null).join('; ')}
    </p>
  );
}

/** `lists` is the number of clusters that have a list. */
function columns(lists: number): Column<Operation>[] {
  const tags = ({ stale, deprecated, clusters }: Operation) => [
    ...(stale ? ['stale'] : []),
    ...(deprecated ? ['deprecated'] : []),
    ...(clusters.length < lists ? [`only in ${clusters.join(', ')}`] : []),
  ];
  return [
    {
      name: 'Operation',
      className: 'wrap',
      cell: (operation) => (
        <span className="row">
          <code>
            {operation.method} {operation.path}
          </code>
          {tags(operation).map((tag) => (
            <span key={tag} className="tag">
              {tag}
            </span>
          ))}
        </span>
      ),
    },
    { name: 'Summary', className: 'wrap', cell: ({ summary }) => summary },
    { name: 'Who may call', className: 'wrap', cell: (operation) => <Callers of={operation} /> },
  ];
}

function Callers({ of: { access } }: { of: Operation }) {
  if (!access) return <span className="dim">not shown</span>;
  if (access.callers.length === 0) return access.summary;
  return (
    <details>
      <summary>{access.summary}</summary>
      {access.callers.map((callers) => (
        <p key={callers.name + callers.access} className="small">
          <span className="strong">
            {ACCESS[callers.access]}: {callers.name}.
          </span>{' '}
          <Prose text={callers.reason} />
        </p>
      ))}
    </details>
  );
}
