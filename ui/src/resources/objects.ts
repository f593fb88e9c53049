// REST calls for objects of any kind. The paths come from the kind, so they are built at run time.

import { useQuery } from '@tanstack/react-query';
import type { components } from '../api.gen';
import { PAGE_SIZE } from '../api/access';
import { call } from '../api/request';
import type { StagedPlan, Written } from '../api/views';
import type { Document } from './document';
import type { ResourceKind } from './kinds';
import { POLL_MS } from './limits';

export type DocumentList = components['schemas']['List'];
type Collection = Pick<ResourceKind, 'plural'>;

/** A creation has no `before`, and a deletion no `after`. */
export type ObjectChange =
  { before?: Document; after: Document } | { before: Document; after?: undefined };

export function subjectOf(change: ObjectChange): Document {
  return change.after === undefined ? change.before : change.after;
}

function collectionPath({ plural }: Collection, namespace?: string | null): string {
  return namespace ? `namespaces/${encodeURIComponent(namespace)}/${plural}` : plural;
}

function objectPath(kind: Collection, { namespace, name }: Document['metadata']): string {
  return `${collectionPath(kind, namespace)}/${encodeURIComponent(name)}`;
}

export function listObjects(kind: Collection, namespace?: string, from?: string) {
  const query = new URLSearchParams({ limit: String(PAGE_SIZE) });
  if (from !== undefined) query.set('continue', from);
  return call<DocumentList>('GET', `${collectionPath(kind, namespace)}?${query}`);
}

export function getObject(kind: Collection, metadata: Document['metadata']): Promise<Document> {
  return call('GET', objectPath(kind, metadata));
}

/** Writes only if the object is still as the user saw it: at that version, or absent. */
export function writeObject(
  kind: Collection,
  change: ObjectChange,
  { isPreview, reason = '', plan }: { isPreview: boolean; reason?: string; plan?: StagedPlan },
): Promise<Written> {
  const query = new URLSearchParams(isPreview ? { dryRun: 'server' } : {});
  if (reason.trim() !== '') query.set('reason', reason.trim());
  const version = change.before?.metadata.resourceVersion;
  if (plan && change.after) {
    const metadata = { ...change.after.metadata, resourceVersion: version };
    const body = { objects: [{ ...change.after, metadata }], plan, ifUnchanged: true };
    const path = `${collectionPath({ plural: 'staged-changes' }, metadata.namespace)}?${query}`;
    return call<{ written: [Written] }>('POST', path, body).then(({ written }) => written[0]);
  }
  const headers = new Headers(version ? { 'If-Match': `"${version}"` } : { 'If-None-Match': '*' });
  const path = `${objectPath(kind, (change.before ?? subjectOf(change)).metadata)}?${query}`;
  return call(change.after ? 'PUT' : 'DELETE', path, change.after, undefined, headers);
}

/** The first page of a kind's objects. */
export function useObjects(kind: Collection, namespace?: string, isEnabled = true) {
  return useQuery({
    queryKey: ['objects', kind.plural, namespace],
    queryFn: () => listObjects(kind, namespace),
    enabled: isEnabled,
    refetchInterval: POLL_MS,
  });
}

/** How many objects of a kind the user may read. */
export function useCount({ plural }: Collection): number | undefined {
  const { data } = useQuery({
    queryKey: ['objects', plural, { isCount: true }],
    queryFn: () => call<DocumentList>('GET', `${plural}?limit=1`),
  });
  return data && data.items.length + data.remaining;
}
