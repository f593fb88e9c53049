// What the signed-in user may do. The control plane enforces permissions; the web UI only uses them
// to decide what to offer, and to say who could grant the rest.

import { Button, Modal } from '@mantine/core';
import { useQuery } from '@tanstack/react-query';
import { type ReactNode, createContext, useContext, useEffect, useMemo, useState } from 'react';
import { LockIcon } from '../components/icons';
import { canI, whoAmI } from './access';
import { problemFromError } from './request';
import type { Grant, Verb, WhoAmI } from './views';

/** `federation`, `tenant:NAME`, `workspace:NAME`, `cluster:NAME` or `namespace:NAME`. */
export type Location = string;

export interface Permissions {
  /** Undefined if the control plane could not say. Everything is then offered. */
  user?: WhoAmI;
  /** Without a location: whether the user has the permission anywhere. */
  can(verb: Verb, kind: string, location?: Location): boolean;
}

export interface Needed {
  verb: Verb;
  kind: string;
  location?: Location;
}

/** A changed role binding shows within this time. */
const REFRESH_MS = 15_000;

function matchesPattern(pattern: string, name: string): boolean {
  // Apart from `*`, a pattern has only the characters of a DNS label.
  return new RegExp(`^${pattern.replaceAll('*', '.*')}$`).test(name);
}

function covers(grant: Grant, location: Location): boolean {
  if (grant.scope === 'federation' || grant.scope === location) return true;
  const [level, name = ''] = location.split(':');
  if (level === 'workspace') return grant.workspaces.includes(name);
  return (
    level === 'namespace' &&
    (grant.namespaces.includes(name) ||
      grant.namespacePatterns.some((pattern) => matchesPattern(pattern, name)))
  );
}

/** Teams also read the clusters that their services run in, and the roles above their scope. */
function isShared(grant: Grant, { verb, kind }: Needed): boolean {
  if (verb !== 'read') return false;
  return kind === 'Role' || (kind === 'Cluster' && !grant.scope.startsWith('cluster:'));
}

/** Whoever may admit hosts may list and revoke them. */
function permissionKind(kind: string): string {
  return kind === 'Host' ? 'JoinToken' : kind;
}

export function permissionsOf(user: WhoAmI | undefined): Permissions {
  return {
    user,
    can: (verb, kind, location) =>
      user?.grants.some(
        (grant) =>
          grant.permissions.some(
            (held) => held.verb === verb && held.kind === permissionKind(kind),
          ) &&
          (location === undefined || covers(grant, location) || isShared(grant, { verb, kind })),
      ) ?? true,
  };
}

/** Exported for tests. */
export const PermissionsContext = createContext(permissionsOf(undefined));

/** Renders its children once the permissions are known, so that no button appears and vanishes. */
export function PermissionsProvider({
  children,
  onUnauthorized,
}: {
  children: ReactNode;
  onUnauthorized: () => void;
}) {
  const { data, error, isFetched } = useQuery({
    queryKey: ['whoami'],
    queryFn: whoAmI,
    refetchInterval: REFRESH_MS,
    retry: false,
  });
  // A user without a role has no event stream, which would otherwise report the session's end.
  useEffect(() => {
    if (error && problemFromError(error).status === 401) onUnauthorized();
  }, [error, onUnauthorized]);
  const permissions = useMemo(() => permissionsOf(data), [data]);
  return isFetched ? <PermissionsContext value={permissions}>{children}</PermissionsContext> : null;
}

export function usePermissions(): Permissions {
  return useContext(PermissionsContext);
}

/**
 * Renders its children if the user has the permission. Otherwise it renders `fallback`, which by
 * default says who could grant the permission; pass `null` to render nothing.
 */
export function Allowed({
  action,
  fallback,
  children,
  ...needed
}: Needed & {
  /** What the children do, to complete "Who can let me …?": `drain it`. */
  action?: string;
  fallback?: ReactNode;
  children: ReactNode;
}) {
  if (usePermissions().can(needed.verb, needed.kind, needed.location)) return children;
  return fallback === undefined ? <AskForAccess {...needed} action={action} /> : fallback;
}

export function AskForAccess({ action, ...needed }: Needed & { action?: string }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button type="button" className="ask-access" onClick={() => setOpen(true)}>
        <LockIcon />
        Who can let me {action ?? `${needed.verb} ${needed.kind}`}?
      </button>
      {isOpen && (
        <Modal opened onClose={() => setOpen(false)} title="Ask for access" size="md">
          <div className="dialog">
            <Grantors {...needed} />
            <div className="dialog-foot">
              <Button size="sm" data-autofocus onClick={() => setOpen(false)}>
                Close
              </Button>
            </div>
          </div>
        </Modal>
      )}
    </>
  );
}

/** Names a missing permission, and lists who could grant it. */
export function Grantors({ verb, location, ...needed }: Needed) {
  const kind = permissionKind(needed.kind);
  const { data, error } = useQuery({
    queryKey: ['can-i', verb, kind, location],
    queryFn: () => canI(verb, kind, location),
  });
  return (
    <div className="stack" aria-busy={!data && !error}>
      <p>
        You need the permission{' '}
        <code>
          {verb} {kind}
        </code>
        {location !== undefined && (
          <>
            {' '}
            in <code>{location}</code>
          </>
        )}
        . {data?.allowed ? 'It has just been granted to you.' : 'It can be granted by:'}
      </p>
      {error && <p className="dim">Could not list who can grant it: {error.message}</p>}
      <ul className="grantors">
        {data?.grantors.map(({ subject, role, scope }) => (
          <li key={`${subject} ${role} ${scope}`}>
            <span className="strong wrap">
              {subject === 'token:admin' ? 'Whoever holds the administrator’s token' : subject}
            </span>
            <span className="dim">
              {role} in {scope}
            </span>
          </li>
        ))}
      </ul>
    </div>
  );
}
