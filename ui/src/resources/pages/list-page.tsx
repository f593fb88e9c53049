// The objects of one kind, and the page that creates one.

import { Button, NativeSelect, TextInput } from '@mantine/core';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Link, getRouteApi } from '@tanstack/react-router';
import { useState } from 'react';
import { Allowed, AskForAccess, usePermissions } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import { type Column, DataTable } from '../../components/tables/data-table';
import { objectLink } from '../../components/links';
import { Age } from '../../components/metrics/metrics';
import { Empty, Loading, Note, Panel, ProblemNote } from '../../components/panel';
import { PageHeader } from '../../components/shell/shell';
import { count } from '../../format';
import { type Document, fullName, summaryOf, targetsOf, template } from '../document';
import { EditPage } from './edit-page';
import { Breadcrumbs, ObjectState, TargetLinks, WithKind } from './frame';
import type { ResourceKind } from '../kinds';
import { POLL_MS } from '../limits';
import { listObjects } from '../objects';
import { useNamespaces } from '../suggestions';
import { getIn } from '../value';

const route = getRouteApi('/resources/$kind');

export function KindPage() {
  const { kind: name } = route.useParams();
  const { act } = route.useSearch();
  return (
    <WithKind key={name} name={name}>
      {(kind) =>
        act === 'create' && kind.isWritable ? <CreatePage kind={kind} /> : <ListPage kind={kind} />
      }
    </WithKind>
  );
}

function CreatePage({ kind }: { kind: ResourceKind }) {
  const { namespace, service } = route.useSearch();
  const { user } = usePermissions();
  // A team that has only one namespace need not type it.
  const [only, ...others] = new Set(user?.grants.flatMap((grant) => grant.namespaces));
  const isTeam = user?.grants.every(({ scope }) => scope !== 'federation');
  const chosen = namespace ?? (isTeam && others.length === 0 ? only : undefined);
  const location = kind.isNamespaced && namespace ? `namespace:${namespace}` : undefined;
  return (
    <>
      <Breadcrumbs kind={kind.name} />
      <PageHeader name={`New ${kind.name}`} title={`New ${kind.name}`} />
      <Allowed verb="write" kind={kind.name} location={location} action="create one">
        <EditPage kind={kind} initial={template(kind, chosen, service)} isNew />
      </Allowed>
    </>
  );
}

function ListPage({ kind }: { kind: ResourceKind }) {
  const search = route.useSearch();
  const namespace = kind.isNamespaced ? search.namespace : undefined;
  const { can } = usePermissions();
  return (
    <>
      <Breadcrumbs />
      <PageHeader name={kind.name} title={kind.name}>
        {kind.name === 'ApiToken' && can('write', kind.name) && (
          <Link to="/tokens">Create a token</Link>
        )}
        {kind.name === 'JoinToken' && can('write', kind.name) && (
          <Link to="/clusters" search={{ act: 'join' }}>
            Create a token that joins a cluster
          </Link>
        )}
        {kind.isWritable && (
          <Allowed
            verb="write"
            kind={kind.name}
            location={namespace && `namespace:${namespace}`}
            action="create one"
          >
            <Button
              renderRoot={(props) => (
                <Link {...props} from={route.id} search={{ act: 'create', namespace }} />
              )}
            >
              New {kind.name}
            </Button>
          </Allowed>
        )}
      </PageHeader>
      {kind.description && <p className="dim">{kind.description}</p>}
      {can('read', kind.name) ? (
        <ObjectList kind={kind} namespace={namespace} />
      ) : (
        <AskForAccess verb="read" kind={kind.name} action="see them" />
      )}
    </>
  );
}

function ObjectList({ kind, namespace }: { kind: ResourceKind; namespace?: string }) {
  const [filter, setFilter] = useState('');
  const { data, error, dataUpdatedAt, hasNextPage, isFetchingNextPage, fetchNextPage } =
    useInfiniteQuery({
      queryKey: ['objects', kind.plural, namespace, 'pages'],
      queryFn: ({ pageParam }) => listObjects(kind, namespace, pageParam),
      initialPageParam: undefined as string | undefined,
      getNextPageParam: (page) => page.continue,
      refetchInterval: POLL_MS,
    });
  const loaded = data?.pages.flatMap(({ items }) => items) ?? [];
  const last = data?.pages.at(-1);
  const wanted = filter.trim().toLowerCase();
  const rows = loaded.filter((it) =>
    [fullName(it), summaryOf(it), ...targetsOf(it)].join(' ').toLowerCase().includes(wanted),
  );
  return (
    <>
      <div className="list-filters" role="search" aria-label={kind.plural}>
        <TextInput
          type="search"
          label="Search"
          value={filter}
          onChange={(event) => setFilter(event.currentTarget.value)}
        />
        {kind.isNamespaced && <NamespaceFilter chosen={namespace} loaded={loaded} />}
      </div>
      {error && <ProblemNote problem={problemFromError(error)} />}
      {!last && !error && <Loading label={kind.plural} />}
      {last?.warnings?.map((warning) => (
        <Note key={warning} level="unknown" title={warning} />
      ))}
      {last && (
        <Panel
          title="Objects"
          note={`${count(rows.length)} of ${count(loaded.length + last.remaining)}`}
          isFlush
        >
          {loaded.length === 0 ? (
            <Empty title={`No ${kind.name}${namespace ? ` in ${namespace}` : ''}`}>
              <p>This list has the objects that your roles let you read.</p>
            </Empty>
          ) : (
            <DataTable
              label={kind.plural}
              columns={columnsFor(loaded, dataUpdatedAt)}
              rows={rows}
              keyOf={fullName}
              none={hasNextPage ? 'No match among those loaded so far.' : 'No match.'}
            />
          )}
          {hasNextPage && (
            <div className="panel-body">
              <Button
                variant="default"
                loading={isFetchingNextPage}
                onClick={() => void fetchNextPage()}
              >
                Load more
              </Button>
            </div>
          )}
        </Panel>
      )}
    </>
  );
}

function NamespaceFilter({ chosen, loaded }: { chosen?: string; loaded: Document[] }) {
  const navigate = route.useNavigate();
  const listed = loaded.flatMap(({ metadata }) => metadata.namespace ?? []);
  const names = new Set([...useNamespaces(), ...listed, ...(chosen ? [chosen] : [])]);
  return (
    <NativeSelect
      label="Namespace"
      value={chosen ?? ''}
      data={[{ value: '', label: 'All namespaces' }, ...[...names].sort()]}
      onChange={({ currentTarget: { value } }) =>
        void navigate({ search: { namespace: value || undefined }, replace: true })
      }
    />
  );
}

/** The columns for which some object has content. */
function columnsFor(objects: Document[], at: number): Column<Document>[] {
  const columns: (Column<Document> & { has?: (document: Document) => unknown })[] = [
    {
      name: 'Name',
      cell: ({ kind, metadata }) => (
        <Link {...objectLink({ kind, ...metadata })} className="wrap">
          {metadata.namespace && <span className="dim">{metadata.namespace}/</span>}
          <span className="strong">{metadata.name}</span>
        </Link>
      ),
    },
    {
      name: 'Status',
      has: (it) => getIn(it, ['status', 'problems']),
      cell: (it) => <ObjectState document={it} />,
    },
    {
      name: 'Applies to',
      has: (it) => targetsOf(it).length,
      cell: (it) => <TargetLinks document={it} />,
    },
    { name: 'Summary', className: 'wrap', has: summaryOf, cell: summaryOf },
    {
      name: 'Created',
      isNumber: true,
      has: ({ metadata }) => metadata.createdAt,
      cell: ({ metadata: { createdAt } }) =>
        createdAt && <Age ms={Math.max(0, at - Date.parse(createdAt))} at={at} />,
    },
  ];
  return columns.filter(({ has }) => !has || objects.some(has));
}
