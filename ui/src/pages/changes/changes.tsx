// The Changes page: the change history, with filters, diffs and a way to revert.
import { Button } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { Suspense, lazy, useState } from 'react';
import { views } from '../../api/paths';
import { AskForAccess, type Needed, usePermissions } from '../../api/permissions';
import type { ChangeLine, Changes } from '../../api/views';
import { clock } from '../../format';
import { useView } from '../../live/live';
import { Diff } from '../../components/changes';
import { Command } from '../../components/command';
import { Age } from '../../components/metrics/metrics';
import { RefLink } from '../../components/links';
import { lazyChunk } from '../../components/lazy-chunk';
import { Empty, Loading, Panel, ProblemNote } from '../../components/panel';
import { PageHeader } from '../../components/shell/shell';
import { Prose } from '../../components/prose';
import { Segments } from '../../components/segments';
import { ChangeFilters, filterParams } from './filters';
import '../pages.css';

const RevertDialog = lazy(lazyChunk(() => import('./revert')));
const route = getRouteApi('/changes');
const PAGE_SIZE = 50;
const SCOPE_KINDS = new Set(['Cluster', 'Tenant', 'Workspace']);

export function ChangesPage() {
  const { before, subject, open, by, search, from, to } = route.useSearch();
  const filters = { subject, by, search, from, to };
  const isFiltered = (search ?? from ?? to) !== undefined;
  const navigate = route.useNavigate();
  const [reverting, setReverting] = useState<string>();
  const { data, problem, at } = useView<Changes>(
    views.changes({ before, subject, ...filterParams(filters), limit: PAGE_SIZE }),
  );
  const oldest = data?.items.at(-1)?.revision;
  const setOpen = (revision: string | undefined) =>
    void navigate({ search: (was) => ({ ...was, open: revision }), replace: true });
  return (
    <>
      <PageHeader title="Changes" name="Changes" at={at}>
        <Segments
          label="Changes to show"
          value={by ?? 'people'}
          onChange={(of) =>
            void navigate({ search: { ...filters, by: of === 'all' ? 'all' : undefined } })
          }
          options={[
            { value: 'people', label: 'By users' },
            { value: 'all', label: 'All, including automatic' },
          ]}
        />
        {subject !== undefined && (
          <span className="row">
            Only <code>{subject}</code>
            <Button
              renderRoot={(props) => (
                <Link to="/changes" search={{ ...filters, subject: undefined }} {...props} />
              )}
              variant="default"
            >
              All objects
            </Button>
          </span>
        )}
      </PageHeader>
      <ChangeFilters
        filters={filters}
        onChange={(change) => void navigate({ search: { ...filters, ...change }, replace: true })}
      />
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {!data && !problem && <Loading label="changes" rows={14} />}
      {data && (
        <Panel title="History" note="newest first" isFlush>
          {data.items.length === 0 && isFiltered ? (
            <Empty title="No matching changes">
              <p>No change in the retained history matches. The audit log goes further back.</p>
              <div>
                <Button
                  variant="default"
                  onClick={() => void navigate({ search: { subject, by } })}
                >
                  Clear the filter
                </Button>
              </div>
            </Empty>
          ) : data.items.length === 0 ? (
            <Empty title="No changes">
              <p>
                {subject === undefined
                  ? 'Every apply, traffic shift, drain and revert is recorded here.'
                  : 'No change in the retained history affects this object.'}
              </p>
            </Empty>
          ) : (
            <ul>
              {data.items.map((change) => (
                <ChangeRow
                  key={change.revision}
                  change={change}
                  at={at}
                  isOpen={open === change.revision}
                  onOpen={setOpen}
                  onRevert={() => setReverting(change.undo?.to)}
                />
              ))}
            </ul>
          )}
          {(before !== undefined || data.more) && (
            <div className="members">
              {before !== undefined && (
                <Button
                  variant="default"
                  renderRoot={(props) => <Link to="/changes" search={filters} {...props} />}
                >
                  Newest
                </Button>
              )}
              {data.more && oldest !== undefined && (
                <Button
                  variant="default"
                  renderRoot={(props) => (
                    <Link to="/changes" search={{ ...filters, before: oldest }} {...props} />
                  )}
                >
                  Older
                </Button>
              )}
            </div>
          )}
        </Panel>
      )}
      {reverting && (
        <Suspense fallback={null}>
          <RevertDialog to={reverting} onClose={() => setReverting(undefined)} />
        </Suspense>
      )}
    </>
  );
}

/** The permissions that reverting a change needs at least. It only refers to its services. */
function writesOf({ subjects }: ChangeLine): Needed[] {
  const changed = subjects.filter(({ kind }) => kind !== 'Service');
  return changed.map(({ kind, namespace, name }) => {
    const scope = SCOPE_KINDS.has(kind) ? `${kind.toLowerCase()}:${name}` : undefined;
    return { verb: 'write', kind, location: namespace ? `namespace:${namespace}` : scope };
  });
}

function ChangeRow({
  change,
  at,
  isOpen,
  onOpen,
  onRevert,
}: {
  change: ChangeLine;
  at: number;
  isOpen: boolean;
  onOpen: (revision: string | undefined) => void;
  onRevert: () => void;
}) {
  const { can } = usePermissions();
  const missing = writesOf(change).find(({ verb, kind, location }) => !can(verb, kind, location));
  return (
    <li className="change-row">
      <details
        open={isOpen}
        onToggle={(event) => {
          if (event.currentTarget.open !== isOpen)
            onOpen(event.currentTarget.open ? change.revision : undefined);
        }}
      >
        <summary>
          <time dateTime={change.time} title={clock(change.time)} className="dim">
            <Age ms={change.ageMs} at={at} />
          </time>
          <span className="change-what wrap">
            {change.summary} {change.refused != null && <span className="tag">refused</span>}
            {change.reason != null && <span className="change-reason">{change.reason}</span>}
          </span>
          <span className="change-live dim small">
            <span className="change-actor wrap">{change.actor}</span>
            <code title="Revision">{change.revision}</code>
          </span>
        </summary>
        <div className="change-body">
          <p className="row">
            <span className="dim">{clock(change.time)}</span>
            {change.subjects.map((subject) => (
              <RefLink key={`${subject.kind}/${subject.namespace}/${subject.name}`} of={subject} />
            ))}
          </p>
          {change.refused != null && (
            <p style={{ color: 'var(--failing)' }}>
              Refused, nothing changed: <Prose text={change.refused} />
            </p>
          )}
          {change.diff ? <Diff text={change.diff} /> : <p className="dim">No objects changed.</p>}
          {change.undo != null && missing && <AskForAccess {...missing} action="revert it" />}
          {change.undo != null && !missing && (
            <>
              <Command text={change.undo.command} />
              <div>
                <Button variant="default" onClick={onRevert}>
                  Revert this and all later changes…
                </Button>
              </div>
            </>
          )}
        </div>
      </details>
    </li>
  );
}
