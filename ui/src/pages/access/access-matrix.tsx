// The access matrix: which workspaces or namespaces may call which services, and why.

import { Button, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { getRouteApi } from '@tanstack/react-router';
import { type KeyboardEvent, useState } from 'react';
import { accessMatrix } from '../../api/access';
import { POLL_MS } from '../../api/objects';
import { problemFromError } from '../../api/request';
import type { AccessMatrix, CallAccess, Level } from '../../api/views';
import { count } from '../../format';
import { Command } from '../../components/command';
import { DirectCalls } from '../../components/direct-calls';
import { SearchField } from '../../components/tables/filters';
import { ServiceLink } from '../../components/links';
import { PageHeader } from '../../components/shell/shell';
import { Empty, Loading, Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';
import { Segments } from '../../components/segments';
import '../pages.css';
import './teams.css';

const route = getRouteApi('/access');
/** The API's page size. */
const PAGE_SIZE = 100;
const DEBOUNCE_MS = 200;

const LOOKS: Record<CallAccess, { level: Level; symbol: string; label: string }> = {
  allowed: { level: 'healthy', symbol: '✓', label: 'Allowed' },
  partly: { level: 'degraded', symbol: '◐', label: 'Partly allowed' },
  denied: { level: 'idle', symbol: '✕', label: 'Denied' },
};
const STEPS: Record<string, [number, number]> = {
  ArrowUp: [-1, 0],
  ArrowDown: [1, 0],
  ArrowLeft: [0, -1],
  ArrowRight: [0, 1],
};

export function AccessMatrixPage() {
  const { search, by, offset = 0 } = route.useSearch();
  const navigate = route.useNavigate();
  const [typed, setTyped] = useState('');
  const [caller] = useDebouncedValue(typed.trim() || undefined, DEBOUNCE_MS);
  const { data, error, dataUpdatedAt } = useQuery({
    queryKey: ['access-matrix', search, caller, by, offset],
    queryFn: () => accessMatrix({ search, caller, by, offset }),
    placeholderData: keepPreviousData,
    refetchInterval: POLL_MS,
  });
  const set = (change: { search?: string; by?: typeof by; offset?: number }) =>
    void navigate({ search: { search, by, ...change }, replace: true });
  return (
    <>
      <PageHeader title="Access matrix" name="Access matrix" at={dataUpdatedAt}>
        <Segments
          label="Group callers by"
          value={by ?? 'workspace'}
          onChange={(value) => set({ by: value === 'namespace' ? value : undefined })}
          options={[
            { value: 'workspace', label: 'By workspace' },
            { value: 'namespace', label: 'By namespace' },
          ]}
        />
      </PageHeader>
      <div className="form-grid" role="search" aria-label="Matrix filters">
        <SearchField
          label="Services"
          placeholder="Search by name (f)"
          value={search ?? ''}
          onSearch={(text) => set({ search: text || undefined })}
        />
        <TextInput
          type="search"
          label="Callers"
          placeholder="Search by name"
          value={typed}
          onChange={(event) => setTyped(event.currentTarget.value)}
          spellCheck={false}
        />
      </div>
      {error && <ProblemNote problem={problemFromError(error)} />}
      {!data && !error && <Loading label="the access matrix" rows={12} />}
      {data?.rows.length === 0 && (
        <Empty title="No matching services">
          <p>The matrix has a row for each exported service whose policies you may read.</p>
        </Empty>
      )}
      {data && data.rows.length > 0 && <Matrix matrix={data} />}
      {data && (offset > 0 || data.servicesTotal > data.rows.length) && (
        <div className="row">
          <Button
            variant="default"
            disabled={offset === 0}
            onClick={() => set({ offset: Math.max(0, offset - PAGE_SIZE) || undefined })}
          >
            Previous
          </Button>
          <Button
            variant="default"
            disabled={offset + data.rows.length >= data.servicesTotal}
            onClick={() => set({ offset: offset + data.rows.length })}
          >
            Next
          </Button>
          <span className="dim">
            Services {count(offset + 1)} to {count(offset + data.rows.length)} of{' '}
            {count(data.servicesTotal)}
          </span>
        </div>
      )}
    </>
  );
}

/** The cells are one tab stop. Arrows move the selection, whose reason is shown beside them. */
function Matrix({ matrix: { callers, rows, callersOmitted } }: { matrix: AccessMatrix }) {
  const [[wantedRow, wantedColumn], select] = useState<[number, number]>([0, 0]);
  const row = Math.min(wantedRow, rows.length - 1);
  const column = Math.min(wantedColumn, callers.length - 1);
  const onKeyDown = (event: KeyboardEvent) => {
    const step = STEPS[event.key];
    if (!step) return;
    event.preventDefault();
    const next = `[data-cell="${row + step[0]} ${column + step[1]}"]`;
    event.currentTarget.closest('table')?.querySelector<HTMLElement>(next)?.focus();
  };
  return (
    <div className="matrix-frame">
      <Panel
        title="Who may call what"
        note={`services in rows, callers in columns${callersOmitted > 0 ? `; search to see ${callersOmitted} more callers` : ''}`}
        isFlush
      >
        <div className="table matrix">
          <table>
            <thead>
              <tr>
                <th scope="col">Service</th>
                {callers.map(({ name, location }) => (
                  <th key={location ?? ''} scope="col">
                    {name}
                    <small>{location?.split(':')[0] ?? '\u00a0'}</small>
                  </th>
                ))}
              </tr>
            </thead>
            <tbody>
              {rows.map(({ service, cells }, y) => (
                <tr key={service}>
                  <th scope="row">
                    <Service name={service} />
                  </th>
                  {cells.map(({ access }, x) => (
                    <td key={x}>
                      <button
                        type="button"
                        className="matrix-cell"
                        data-cell={`${y} ${x}`}
                        data-level={LOOKS[access].level}
                        aria-label={`${callers[x]?.name} to ${service}: ${LOOKS[access].label}`}
                        aria-pressed={y === row && x === column}
                        tabIndex={y === row && x === column ? 0 : -1}
                        onFocus={() => select([y, x])}
                        onClick={() => select([y, x])}
                        onKeyDown={onKeyDown}
                      >
                        {LOOKS[access].symbol}
                      </button>
                    </td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      </Panel>
      <Reason row={rows[row]!} caller={callers[column]?.name} column={column} />
    </div>
  );
}

function Service({ name: service }: { name: string }) {
  const [namespace = '', name = ''] = service.split('/');
  return <ServiceLink namespace={namespace} name={name} />;
}

function Verdict({ access }: { access: CallAccess }) {
  const { level, symbol, label } = LOOKS[access];
  return (
    <span className="level" data-level={level}>
      <span className="level-glyph" aria-hidden="true">
        {symbol}
      </span>
      {label}
    </span>
  );
}

function Reason({
  row,
  caller,
  column,
}: {
  row: AccessMatrix['rows'][number];
  caller?: string;
  column: number;
}) {
  const cell = row.cells[column];
  if (!cell) return null;
  return (
    <Panel title="Why">
      <div className="stack" style={{ gap: 12 }}>
        <div className="stack" aria-live="polite">
          <p>
            <span className="strong">{caller}</span> → <Service name={row.service} />
          </p>
          <Verdict access={cell.access} />
          <p className="wrap">
            <Prose text={cell.reason} />
          </p>
        </div>
        <DirectCalls clusters={row.directAccess} />
        <Command text={`rialto who-can-call ${row.service}`} />
        <p className="eyebrow">Legend</p>
        <div className="row small" style={{ gap: 12 }}>
          <Verdict access="allowed" />
          <Verdict access="partly" />
          <Verdict access="denied" />
        </div>
        <p className="small dim">
          Partly allowed means only some accounts, clusters, methods or paths.
        </p>
      </div>
    </Panel>
  );
}
