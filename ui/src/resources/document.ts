// What the web UI derives from an object: its editable part, its location, a summary, a template.

import type { components } from '../api.gen';
import type { Problem } from '../api/views';
import type { ResourceKind } from './kinds';
import { getIn, isRecord, listAt, textAt } from './value';

export type Document = components['schemas']['Document'];

export const SERVICE_REF = { group: 'multicluster.x-k8s.io', kind: 'ServiceImport' };

/** The object without its status and without the metadata that the control plane sets. */
export function desiredState({ apiVersion, kind, metadata, spec }: Document): Document {
  const { namespace, name, createdAt, generation, owner, resourceVersion, ...rest } = metadata;
  return { apiVersion, kind, metadata: { namespace, name, ...rest }, spec };
}

export function fullName({ metadata: { namespace, name } }: Document): string {
  return namespace ? `${namespace}/${name}` : name;
}

/** Where permissions on the object are checked, as `location_of` in `core/control/src/rbac.rs` has it. */
export function locationOf(document: Document): string {
  const { kind, metadata } = document;
  if (metadata.namespace) return `namespace:${metadata.namespace}`;
  if (['Cluster', 'Workspace', 'Tenant'].includes(kind))
    return `${kind.toLowerCase()}:${metadata.name}`;
  const cluster = ['JoinToken', 'Host'].includes(kind) ? textAt(document, ['spec', 'cluster']) : '';
  return cluster ? `cluster:${cluster}` : textAt(document, ['spec', 'scope']) || 'federation';
}

/** The cluster in whose registry the object is defined. It can be changed only there. */
export function definingCluster({ metadata }: Document): string | undefined {
  return /^agent:(.+)$/.exec(metadata.owner ?? '')?.[1];
}

/** Why the object cannot be edited or deleted here; nothing if it can. */
export function readOnlyReason(document: Document): string | undefined {
  const owner = definingCluster(document);
  if (!owner) return undefined;
  const clusters = listAt(document, ['status', 'statedBy']).map((it) => textAt(it, ['cluster']));
  if (clusters.length === 0) return `It is defined in the cluster ${owner}. Change it there.`;
  const where = `${clusters.length === 1 ? 'cluster' : 'clusters'} ${clusters.join(', ')}`;
  return (
    `It is a Kubernetes object of the ${where}. Change it there, ` +
    'or replace it with `rialto apply --take-over`.'
  );
}

export const DELETION_PROTECTION = 'rialto.dev/deletion-protection';

export function isProtected({ metadata }: Document): boolean {
  return metadata.annotations?.[DELETION_PROTECTION] === 'true';
}

export function problemsOf(document: Document): Problem[] {
  return listAt(document, ['status', 'problems']) as Problem[];
}

/** The services of its namespace that the object configures. */
export function targetsOf(document: Document): string[] {
  if (document.kind === 'ServiceExport') return [document.metadata.name];
  const refs = ['parentRefs', 'targetRefs'].flatMap((field) => listAt(document, ['spec', field]));
  return [...new Set(refs.map((ref) => textAt(ref, ['name'])))];
}

const NOT_SUMMARIZED = new Set(['parentRefs', 'targetRefs', 'secretHash']);

/** The backends of a route's rule, with their weights if there are several. */
function backendsOf(rule: unknown): string {
  const backends = listAt(rule, ['backendRefs']).map((backend, _, { length }) => {
    const name = [textAt(backend, ['name']), textAt(backend, ['cluster'])]
      .filter(Boolean)
      .join('@');
    return length > 1 ? `${name}=${textAt(backend, ['weight']) || 1}` : name;
  });
  return backends.join(', ') || 'no backend';
}

/** The spec in one line, such as `action: ALLOW · rules: 2`. */
export function summaryOf({ kind, spec }: Document): string {
  if (kind.endsWith('Route')) return listAt(spec, ['rules']).map(backendsOf).join(' · ');
  const fields = Object.entries(isRecord(spec) ? spec : {});
  return fields
    .filter(([name, value]) => !NOT_SUMMARIZED.has(name) && value !== false && value !== null)
    .map(([name, value]) => {
      if (name === 'description') return String(value);
      if (isRecord(value) || value === true) return name;
      if (!Array.isArray(value)) return `${name}: ${String(value)}`;
      return `${name}: ${value.length === 0 || value.some(isRecord) ? value.length : value.join(', ')}`;
    })
    .join(' · ');
}

/** Specs to start from, where the required fields alone would say too little. */
function exampleSpec(kind: string, service: object): object | undefined {
  if (kind.endsWith('Route')) return { parentRefs: [service], rules: [{ backendRefs: [service] }] };
  if (kind === 'AccessPolicy')
    return { targetRefs: [service], action: 'ALLOW', rules: [{ from: [{ identities: [] }] }] };
  return kind === 'RoleBinding' ? { role: 'viewer', scope: '', subjects: [''] } : undefined;
}

/** A new object, for a service if one is given. */
export function template(kind: ResourceKind, namespace = '', service = ''): Document {
  const ref = { ...SERVICE_REF, name: service };
  const empty: Record<string, unknown> = { array: [], object: {}, integer: 0, boolean: false };
  const required = kind.schema
    .fieldsAt(['spec'])
    .filter(({ isRequired }) => isRequired)
    .map(({ name, type }) => [name, name === 'targetRefs' ? [ref] : (getIn(empty, [type]) ?? '')]);
  return {
    apiVersion: kind.apiVersion,
    kind: kind.name,
    metadata: kind.isNamespaced ? { namespace, name: service } : { name: '' },
    spec: exampleSpec(kind.name, ref) ?? Object.fromEntries(required),
  };
}
