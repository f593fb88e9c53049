// Finds the lists and entries that are empty, and would match everything if they were left out.

import type { FieldIssue } from '../schema';
import { type Path, getIn, isRecord } from '../value';

const SELECTORS: Record<string, string[]> = {
  AccessPolicy: [
    'from',
    'to',
    'identities',
    'workspaces',
    'clusters',
    'methods',
    'paths',
    'claims',
  ],
  ServiceExport: ['clusters'],
  HTTPRoute: ['matches', 'headers'],
  GRPCRoute: ['matches', 'headers'],
};

const EMPTY_ENTRY: Record<string, string> = {
  from: 'Name a caller, or choose everybody.',
  to: 'Name a method or a path, or remove the operation.',
};

/** What `before` stores in the same place is not reported, because it does not change. */
export function emptySelectors(kind: string, value: unknown, before: unknown): FieldIssue[] {
  const names = SELECTORS[kind] ?? [];
  const visit = (path: Path): FieldIssue[] => {
    const inner = getIn(value, path);
    if (JSON.stringify(inner) === JSON.stringify(getIn(before, path))) return [];
    if (Array.isArray(inner))
      return inner.length === 0 && names.includes(String(path.at(-1)))
        ? [{ path, message: 'The list is empty. Add an entry, or choose to match everything.' }]
        : inner.flatMap((_, index) => visit([...path, index]));
    if (!isRecord(inner)) return [];
    const list = String(path.at(-2));
    const message = names.includes(list) ? EMPTY_ENTRY[list] : undefined;
    if (message && Object.keys(inner).length === 0) return [{ path, message }];
    return Object.keys(inner).flatMap((name) => visit([...path, name]));
  };
  return visit(['spec']);
}
