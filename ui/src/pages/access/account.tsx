// The signed-in user's own access, and what a user sees in place of a page that they may not read.

import { Link } from '@tanstack/react-router';
import { Grantors, usePermissions } from '../../api/permissions';
import type { Grant, WhoAmI } from '../../api/views';
import { clock } from '../../format';
import { Command, Copyable } from '../../components/command';
import { type Column, DataTable } from '../../components/tables/data-table';
import { LockIcon } from '../../components/icons';
import { PageHeader, usePageTitle } from '../../components/shell/shell';
import { Empty, Panel } from '../../components/panel';
import { Tags } from '../../components/tags';
import './teams.css';

const GRANTS: Column<Grant>[] = [
  { name: 'Role', className: 'strong', cell: ({ role }) => role },
  { name: 'Scope', cell: ({ scope }) => <code>{scope}</code> },
  {
    name: 'Namespaces',
    cell: ({ scope, namespaces, namespacePatterns }) =>
      scope === 'federation' ? 'all' : <Tags names={[...namespacePatterns, ...namespaces]} />,
  },
  {
    name: 'Granted by',
    className: 'dim',
    cell: ({ source }) => (source ? `${source.kind} ${source.name}` : 'the administrator’s token'),
  },
];

function Identity({ user }: { user: WhoAmI }) {
  return (
    <dl className="facts">
      <dt>Signed in as</dt>
      <dd>
        <Copyable text={user.actor} what="your name" />
      </dd>
      <dt>Groups</dt>
      <dd>
        <Tags names={user.groups} />
      </dd>
      {user.expiresAt != null && (
        <>
          <dt>Token expires</dt>
          <dd>{clock(user.expiresAt)}</dd>
        </>
      )}
    </dl>
  );
}

export function AccountPage() {
  const { user } = usePermissions();
  return (
    <>
      <PageHeader title="Your access" name="Your access" />
      {user ? (
        <>
          <Panel title="Identity">
            <Identity user={user} />
          </Panel>
          <Panel title="Roles" note="they add up" isFlush>
            <DataTable
              label="Your roles"
              columns={GRANTS}
              rows={user.grants}
              keyOf={({ source }) => `${source?.kind}/${source?.name}`}
            />
          </Panel>
          <Command text="rialto auth whoami" />
        </>
      ) : (
        <Empty title="Your roles are unknown">
          <p>The control plane did not report them. The web UI keeps asking.</p>
        </Empty>
      )}
    </>
  );
}

/** Shown on every path to a user whom no role binding names. */
export function NoRole({ user }: { user: WhoAmI }) {
  usePageTitle('No role yet');
  return (
    <div className="notice panel">
      <LockIcon />
      <h1>You are signed in, but have no role yet</h1>
      <p className="dim">
        A role binding gives a user or a group access to a team’s services. This page updates by
        itself once one names you.
      </p>
      <h2>Who to ask</h2>
      <Grantors verb="read" kind="Service" />
      <h2>What to tell them</h2>
      <Identity user={user} />
      {user.groups.length === 0 && (
        <p className="dim">
          Your identity provider reported no groups. If you expected some, ask its administrator.
        </p>
      )}
    </div>
  );
}

export function NotAllowed({ name, kind }: { name: string; kind: string }) {
  usePageTitle(name);
  return (
    <div className="notice panel">
      <LockIcon />
      <h1>Your roles do not include “{name}”</h1>
      <Grantors verb="read" kind={kind} />
      <p>
        <Link to="/account">See your access</Link>
      </p>
    </div>
  );
}
