// Polled lists of all stored objects of a kind.

import { useQuery } from '@tanstack/react-query';
import { listObjects } from './access';
import { usePermissions } from './permissions';
import type { Specs, StoredObject } from './views';

export const POLL_MS = 10_000;

/** The objects of a kind; none if the user may not read that kind anywhere. */
export function useObjects<Kind extends keyof Specs>(kind: Kind) {
  const isAllowed = usePermissions().can('read', kind);
  const { data, error, dataUpdatedAt } = useQuery({
    queryKey: ['objects', kind],
    queryFn: () => listObjects<Specs[Kind]>(`${kind.toLowerCase()}s`),
    enabled: isAllowed,
    refetchInterval: POLL_MS,
  });
  const items: StoredObject<Specs[Kind]>[] | undefined = isAllowed ? data : [];
  return { items, error, at: dataUpdatedAt };
}
