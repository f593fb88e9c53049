// The kinds of resource, read from the control plane's OpenAPI document. A kind that the API gains
// appears in the web UI without a change here.

import { useQuery } from '@tanstack/react-query';
import { ApiError, apiBase, problemFromError, problemFromResponse } from '../api/request';
import type { Problem } from '../api/views';
import { type Definitions, ObjectSchema } from './schema';

export interface OpenApiDocument {
  paths: Record<string, Record<string, { operationId?: string }>>;
  components: { schemas: Definitions };
}

export interface ResourceKind {
  name: string;
  plural: string;
  apiVersion: string;
  /** The first paragraph of the documentation of its spec. */
  description: string;
  isNamespaced: boolean;
  isWritable: boolean;
  isDeletable: boolean;
  schema: ObjectSchema;
}

/** For the kinds without a spec of their own to describe them. */
const DESCRIPTIONS: Record<string, string> = {
  Service: 'A service that the agents discovered in their clusters. It is read-only.',
  TCPRoute: "Routes a service's TCP connections to backends by weight.",
  UDPRoute: "Routes a service's UDP flows to backends by weight.",
};

const OBJECT_PATH = /^\/api\/v1\/(namespaces\/\{namespace\}\/)?([a-z]+)\/\{name\}$/;

export function kindsOf({ paths, components: { schemas } }: OpenApiDocument): ResourceKind[] {
  return Object.entries(paths).flatMap(([path, operations]) => {
    const [, namespaces, plural] = OBJECT_PATH.exec(path) ?? [];
    const name = operations.get?.operationId?.replace(/^get/, '') ?? '';
    const root = schemas[name];
    if (plural === undefined || root?.properties?.kind?.const !== name) return [];
    const schema = new ObjectSchema(schemas, root);
    const spec = schema.fieldsAt([]).find((field) => field.name === 'spec');
    return {
      name,
      plural,
      apiVersion: schema.valuesAt(['apiVersion'])[0]?.name ?? '',
      description:
        DESCRIPTIONS[name] ?? spec?.description?.split('\n\n')[0]?.replaceAll('`', '') ?? '',
      isNamespaced: namespaces !== undefined,
      isWritable: 'put' in operations,
      isDeletable: 'delete' in operations,
      schema,
    };
  });
}

async function fetchKinds(): Promise<ResourceKind[]> {
  const response = await fetch(`${apiBase()}/api/openapi.json`);
  if (!response.ok) throw new ApiError(await problemFromResponse(response));
  return kindsOf((await response.json()) as OpenApiDocument);
}

export function useKinds(): { kinds?: ResourceKind[]; problem?: Problem } {
  const { data, error } = useQuery({
    queryKey: ['kinds'],
    queryFn: fetchKinds,
    staleTime: Infinity,
    gcTime: Infinity,
  });
  return { kinds: data, problem: error ? problemFromError(error) : undefined };
}

export const GROUPS = ['Services', 'Routes', 'Policies', 'Teams', 'Federation'] as const;
const TEAM_KINDS = ['Tenant', 'Workspace', 'Role', 'RoleBinding', 'ApiToken'];

export function groupOf({ name }: ResourceKind): (typeof GROUPS)[number] {
  if (name.includes('Service')) return 'Services';
  if (name.endsWith('Route')) return 'Routes';
  if (name.endsWith('Policy') || name === 'Guardrail') return 'Policies';
  return TEAM_KINDS.includes(name) ? 'Teams' : 'Federation';
}
