// Lists the objects that configure one service, with links to edit them or to add one.

import { Modal } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import { usePermissions } from '../../api/permissions';
import { objectLink } from '../../components/links';
import { Loading, ProblemNote } from '../../components/panel';
import { definingCluster, targetsOf } from '../document';
import { type ResourceKind, useKinds } from '../kinds';
import { useObjects } from '../objects';
import { SERVICE_TASKS } from '../tasks';
import '../resources.css';

interface Service {
  namespace: string;
  name: string;
}

export default function ConfigureDialog({
  onClose,
  ...service
}: Service & { onClose: () => void }) {
  const { kinds, problem } = useKinds();
  const { can } = usePermissions();
  const location = `namespace:${service.namespace}`;
  // The common tasks come first, in their order.
  const rank = ({ name }: ResourceKind) =>
    [...SERVICE_TASKS.map(({ kind }) => kind), name].indexOf(name);
  const offered = kinds
    ?.filter((kind) => kind.isNamespaced && kind.isWritable && can('write', kind.name, location))
    .sort((one, other) => rank(one) - rank(other));
  return (
    <Modal
      opened
      onClose={onClose}
      title={`Configure ${service.namespace}/${service.name}`}
      size="lg"
    >
      {problem && <ProblemNote problem={problem} />}
      {!offered && !problem && <Loading label="the configuration" />}
      <ul className="configure">
        {offered?.map((kind) => (
          <KindObjects key={kind.name} kind={kind} {...service} />
        ))}
      </ul>
    </Modal>
  );
}

function KindObjects({ kind, namespace, name }: Service & { kind: ResourceKind }) {
  const { data, error } = useObjects(kind, namespace);
  const objects = data?.items.filter((it) => targetsOf(it).includes(name)) ?? [];
  const task = SERVICE_TASKS.find((it) => it.kind === kind.name);
  if (!task && objects.length === 0) return null;
  const isComplete = kind.name === 'ServiceExport' && objects.length > 0;
  return (
    <li>
      <div>
        <p className="strong">{task?.title ?? kind.name}</p>
        <p className="small dim">{error?.message ?? task?.text}</p>
      </div>
      <div className="stack">
        {objects.map((object) => {
          const link = objectLink({ kind: kind.name, ...object.metadata });
          const act = definingCluster(object) ? undefined : 'edit';
          return (
            <Link key={object.metadata.name} {...link} search={{ namespace, act }} className="wrap">
              {act ? 'Edit' : 'Show'} {kind.name} {object.metadata.name}
            </Link>
          );
        })}
        {data && !isComplete && (
          <Link
            to="/resources/$kind"
            params={{ kind: kind.name }}
            search={{ act: 'create', namespace, service: name }}
          >
            New {kind.name}
          </Link>
        )}
      </div>
    </li>
  );
}
