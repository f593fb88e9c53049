// The front page of the Resources area: common tasks, and every kind that the user may read.

import { Link } from '@tanstack/react-router';
import { usePermissions } from '../../api/permissions';
import { Loading, Panel, ProblemNote } from '../../components/panel';
import { PageHeader } from '../../components/shell/shell';
import { count } from '../../format';
import { RolloutList, isActive } from '../../pages/traffic/rollout';
import { StagedChanges } from '../../pages/traffic/staged';
import { GROUPS, type ResourceKind, groupOf, useKinds } from '../kinds';
import { useCount } from '../objects';
import { TASKS } from '../tasks';
import '../resources.css';

export function ResourcesPage() {
  const { kinds, problem } = useKinds();
  const { can } = usePermissions();
  const tasks = TASKS.filter(({ kind }) => can('write', kind));
  const groups = GROUPS.map((group) => ({
    group,
    members: (kinds ?? []).filter((kind) => groupOf(kind) === group && can('read', kind.name)),
  })).filter(({ members }) => members.length > 0);
  return (
    <>
      <PageHeader name="Resources" title="Resources" />
      {tasks.length > 0 && (
        <nav aria-label="Common tasks" className="tasks">
          {tasks.map(({ kind, title, text }) => (
            <Link key={kind} to="/resources/$kind" params={{ kind }} search={{ act: 'create' }}>
              <span className="strong">{title}</span>
              <span className="small dim">{text}</span>
            </Link>
          ))}
        </nav>
      )}
      {problem && <ProblemNote problem={problem} />}
      {!kinds && !problem && <Loading label="the kinds" rows={12} />}
      <div className="kind-groups">
        {groups.map(({ group, members }) => (
          <Panel key={group} title={group} isFlush>
            <ul>
              {members.map((kind) => (
                <KindLine key={kind.name} kind={kind} />
              ))}
            </ul>
          </Panel>
        ))}
      </div>
      {kinds && <RolloutList />}
      {kinds && <StagedChanges filter={isActive} />}
    </>
  );
}

function KindLine({ kind }: { kind: ResourceKind }) {
  const total = useCount(kind);
  return (
    <li className="kind-line">
      <Link to="/resources/$kind" params={{ kind: kind.name }} search={{}} className="strong">
        {kind.name}
      </Link>
      <span className={total ? 'strong' : 'dim'}>{total !== undefined && count(total)}</span>
      <span className="small dim">{kind.description.split(/(?<=\.)\s/)[0]}</span>
    </li>
  );
}
