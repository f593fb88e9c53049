// The Teams page: tenants with their workspaces, the role bindings of each, and the roles.

import { useQuery } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { roles } from '../../api/access';
import { useObjects } from '../../api/objects';
import { Allowed, usePermissions } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { RoleInfo, Specs, StoredObject } from '../../api/views';
import { type Column, DataTable } from '../../components/tables/data-table';
import { RefLink } from '../../components/links';
import { PageHeader } from '../../components/shell/shell';
import { Empty, Loading, Panel, ProblemNote } from '../../components/panel';
import { Tags } from '../../components/tags';
import { NewObject } from './new-object';
import { WhoCanPanel, whoCanQuery } from './who-can';
import '../pages.css';
import './teams.css';

type Tenant = StoredObject<Specs['Tenant']>;
type Workspace = StoredObject<Specs['Workspace']>;
type Binding = StoredObject<Specs['RoleBinding']>;

interface Team {
  /** Undefined for the workspaces that name no tenant. */
  name?: string;
  description?: string | null;
  workspaces: Workspace[];
}

/** Groups workspaces by tenant. A workspace may name a tenant that is missing or not readable. */
function groupByTenant(tenants: Tenant[], workspaces: Workspace[]): Team[] {
  const named = workspaces.flatMap(({ spec }) => spec.tenant ?? []);
  const names = [...new Set([...tenants.map(({ metadata }) => metadata.name), ...named])].sort();
  return [...names, undefined]
    .map((name) => ({
      name,
      description: tenants.find(({ metadata }) => metadata.name === name)?.spec.description,
      workspaces: workspaces.filter(({ spec }) => (spec.tenant ?? undefined) === name),
    }))
    .filter((team) => team.name !== undefined || team.workspaces.length > 0);
}

export function TeamsPage() {
  const tenants = useObjects('Tenant');
  const workspaces = useObjects('Workspace');
  const bindings = useObjects('RoleBinding');
  const error = tenants.error ?? workspaces.error ?? bindings.error;
  return (
    <>
      <PageHeader title="Teams" name="Teams" at={workspaces.at}>
        <div className="row">
          <NewObject kind="Tenant" location="federation" text="New tenant" />
          <NewObject kind="Workspace" location="federation" text="New workspace" />
          <Allowed verb="write" kind="RoleBinding" action="grant roles">
            <NewObject kind="RoleBinding" text="Grant a role" isPrimary />
          </Allowed>
        </div>
      </PageHeader>
      {error && <ProblemNote problem={problemFromError(error)} />}
      {tenants.items && workspaces.items && bindings.items ? (
        <Teams teams={groupByTenant(tenants.items, workspaces.items)} bindings={bindings.items} />
      ) : (
        !error && <Loading label="teams" rows={14} />
      )}
    </>
  );
}

function Teams({ teams, bindings }: { teams: Team[]; bindings: Binding[] }) {
  const { can } = usePermissions();
  const scopes = teams.flatMap(({ name, workspaces }) => [
    ...(name === undefined ? [] : [`tenant:${name}`]),
    ...workspaces.map(({ metadata }) => `workspace:${metadata.name}`),
  ]);
  const others = bindings.filter(({ spec }) => !scopes.includes(spec.scope));
  const hasWhoCan = can('read', 'RoleBinding');
  // The first answer makes that panel taller, which would push the roles below it down.
  const { isFetched } = useQuery({ ...whoCanQuery(), enabled: hasWhoCan });
  return (
    <>
      {teams.length === 0 && (
        <div className="panel">
          <Empty title="No team yet">
            <p>
              A workspace owns a team’s namespaces, and a tenant owns workspaces. A role binding
              then gives the team’s group a role there.
            </p>
          </Empty>
        </div>
      )}
      {teams.length > 0 && (
        <div className="tenants">
          {teams.map((team) => (
            <TenantPanel key={team.name ?? ''} team={team} bindings={bindings} />
          ))}
        </div>
      )}
      {others.length > 0 && (
        <Panel title="Federation and clusters" note="role bindings outside the teams above">
          <Bindings bindings={others} hasScope />
        </Panel>
      )}
      {hasWhoCan && <WhoCanPanel scopes={scopes} />}
      {(isFetched || !hasWhoCan) && <Roles />}
    </>
  );
}

function TenantPanel({ team, bindings }: { team: Team; bindings: Binding[] }) {
  const { can } = usePermissions();
  const within = (scope: string) => bindings.filter(({ spec }) => spec.scope === scope);
  const ofTenant = within(`tenant:${team.name}`);
  return (
    <Panel
      title={team.name === undefined ? 'Without a tenant' : `Tenant ${team.name}`}
      note={team.description ?? undefined}
      actions={
        team.name !== undefined && (
          <span className="small">
            <RefLink of={{ kind: 'Tenant', name: team.name }} text="Details" />
          </span>
        )
      }
    >
      <div className="stack" style={{ gap: 14 }}>
        {ofTenant.length > 0 && <Bindings bindings={ofTenant} />}
        {team.workspaces.length === 0 && <p className="dim">No workspace names this tenant.</p>}
        <ul className="tiles">
          {team.workspaces.map(({ metadata: { name }, spec }) => (
            <li key={name} className="tile">
              <div className="spread">
                <h3>
                  <RefLink of={{ kind: 'Workspace', name }} text={name} />
                </h3>
                <Link to="/services" search={{ workspace: name }} className="small">
                  Services<span className="visually-hidden"> of {name}</span>
                </Link>
              </div>
              {spec.description != null && <p className="dim wrap">{spec.description}</p>}
              <p className="eyebrow">Namespaces</p>
              <Tags names={spec.namespaces} />
              {can('read', 'RoleBinding', `workspace:${name}`) && (
                <>
                  <p className="eyebrow">Role bindings</p>
                  <Bindings bindings={within(`workspace:${name}`)} />
                </>
              )}
            </li>
          ))}
        </ul>
      </div>
    </Panel>
  );
}

function Bindings({ bindings, hasScope = false }: { bindings: Binding[]; hasScope?: boolean }) {
  if (bindings.length === 0) return <span className="dim">none</span>;
  return (
    <ul className="bindings">
      {bindings.map(({ metadata: { name }, spec }) => (
        <li key={name}>
          <span title={`RoleBinding ${name}`}>
            <RefLink of={{ kind: 'RoleBinding', name }} text={spec.role} />
            {hasScope && <span className="dim"> in {spec.scope}</span>}
          </span>
          <Tags names={spec.subjects} />
        </li>
      ))}
    </ul>
  );
}

const ROLES: Column<RoleInfo>[] = [
  {
    name: 'Role',
    className: 'nowrap',
    cell: ({ name, builtIn }) =>
      builtIn ? (
        <>
          <span className="strong">{name}</span> <span className="tag">built in</span>
        </>
      ) : (
        <RefLink of={{ kind: 'Role', name }} text={name} />
      ),
  },
  {
    name: 'Allows',
    className: 'whole',
    cell: ({ description, rules }) => (
      <details>
        <summary>{description ?? 'Its rules'}</summary>
        <ul className="bindings">
          {rules.map(({ verbs, kinds }, index) => (
            <li key={index}>
              <span>{verbs.join(', ')}</span>
              <span className="dim">{kinds.join(', ')}</span>
            </li>
          ))}
        </ul>
      </details>
    ),
  },
];

function Roles() {
  const { data } = useQuery({ queryKey: ['roles'], queryFn: roles });
  if (!data) return null;
  return (
    <Panel
      title="Roles"
      isFlush
      actions={<NewObject kind="Role" location="federation" text="New role" />}
    >
      <DataTable label="Roles" columns={ROLES} rows={data.roles} keyOf={({ name }) => name} />
    </Panel>
  );
}
