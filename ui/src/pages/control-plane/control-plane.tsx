// The Control plane page: its nodes, their quorum, the state of an upgrade, and failed checks.

import { useQuery } from '@tanstack/react-query';
import { upgradeStatus } from '../../api/actions';
import { POLL_MS } from '../../api/objects';
import { views } from '../../api/paths';
import { usePermissions } from '../../api/permissions';
import { useSession } from '../../api/session';
import type { Level, MemberStatus, Overview, Upgrade } from '../../api/views';
import { count } from '../../format';
import { useView } from '../../live/live';
import { Command } from '../../components/command';
import { HealthBadge } from '../../components/health-indicators';
import { NoValue } from '../../components/metrics/metrics';
import { PageHeader } from '../../components/shell/shell';
import { Loading, Note, Panel, ProblemNote } from '../../components/panel';
import { ChecksPanel } from './checks';
import { NodeState } from './node-state';
import '../pages.css';
import '../access/teams.css';

/** Whether the nodes can accept changes, and how many more of them may fail. */
export function quorum(members: MemberStatus[]): { level: Level; text: string } {
  const voters = members.filter(({ role }) => role !== 'learner');
  const connected = voters.filter(({ state }) => state === 'Connected').length;
  const spare = connected - (Math.floor(voters.length / 2) + 1);
  const nodes = `${connected} of ${voters.length} voting nodes connected`;
  if (spare < 0 || !members.some(({ role }) => role === 'leader'))
    return { level: 'failing', text: `No leader, so nothing can be changed: ${nodes}` };
  return {
    level: connected < voters.length ? 'degraded' : 'healthy',
    text: `${nodes}; ${spare === 0 ? 'losing one would stop all changes' : `${spare} can fail without losing the quorum`}`,
  };
}

export function ControlPlanePage() {
  const { data, problem, at } = useView<Overview>(views.overview());
  const upgrade = useQuery({
    queryKey: ['upgrade'],
    queryFn: upgradeStatus,
    enabled: usePermissions().can('read', 'Federation', 'federation'),
    refetchInterval: POLL_MS,
  });
  const summary = data && quorum(data.members);
  return (
    <>
      <PageHeader title="Control plane" name="Control plane" at={at} />
      {problem && <ProblemNote problem={problem} hasRetry={!data} />}
      {!data && !problem && <Loading label="the control plane" rows={10} />}
      {data && summary && (
        <>
          <Note level={summary.level} title={summary.text} />
          <ul className="tiles" aria-label="Nodes">
            {data.members.map((member) => (
              <Node key={member.id} member={member} />
            ))}
          </ul>
          <Release revision={data.revision} upgrade={upgrade.data} />
          <ChecksPanel checks={data.checks ?? []} />
        </>
      )}
    </>
  );
}

function Node({ member }: { member: MemberStatus }) {
  const { id, role, address, term, applied } = member;
  return (
    <li className="tile panel">
      <div className="spread">
        <h2 className="row">
          {id} <span className={role === 'leader' ? 'tag tag-accent' : 'tag'}>{role}</span>
        </h2>
        <NodeState member={member} />
      </div>
      <dl className="facts">
        <dt>Address</dt>
        <dd className="mono">{address}</dd>
        <dt>Raft term</dt>
        <dd className="mono">{term ?? <NoValue />}</dd>
        <dt>Applied</dt>
        <dd>{applied == null ? <NoValue /> : `${count(applied)} entries`}</dd>
      </dl>
    </li>
  );
}

function Release({ revision, upgrade }: { revision: string; upgrade?: Upgrade }) {
  const { state } = useSession();
  return (
    <Panel title="Release">
      <div className="stack" style={{ gap: 12 }}>
        <dl className="facts">
          <dt>Version</dt>
          <dd className="mono">{state.kind === 'in' && state.session.version}</dd>
          <dt>Revision</dt>
          <dd className="mono">{revision}</dd>
          <dt>Upgrade</dt>
          <dd>
            {upgrade === undefined ? (
              <NoValue />
            ) : upgrade.finished ? (
              <HealthBadge level="healthy" text={`finished: stores format ${upgrade.stored}`} />
            ) : (
              <HealthBadge
                level="draining"
                text={`not finished: stores format ${upgrade.stored} of ${upgrade.newest}, so a downgrade is still possible`}
              />
            )}
          </dd>
        </dl>
        {upgrade?.warnings?.map((warning) => (
          <Note key={warning} level="degraded" title={warning} />
        ))}
        <Command text={upgrade?.finished === false ? 'rialto upgrade finish' : 'rialto status'} />
      </div>
    </Panel>
  );
}
