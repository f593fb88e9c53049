// Exports a service from every cluster that has it.

import { Modal } from '@mantine/core';
import { ProblemNote } from '../../components/panel';
import { ChangeDialog } from './change-dialog';
import { template } from '../document';
import { useKinds } from '../kinds';

export default function ExportDialog(props: {
  namespace: string;
  name: string;
  onClose: () => void;
}) {
  const { namespace, name, onClose } = props;
  const { kinds, problem } = useKinds();
  const kind = kinds?.find((it) => it.name === 'ServiceExport');
  const title = `Export ${namespace}/${name}`;
  if (kind) {
    const change = { after: template(kind, namespace, name) };
    return <ChangeDialog {...{ kind, change, title, onClose }} verb="Export" />;
  }
  return (
    problem && (
      <Modal opened onClose={onClose} title={title}>
        <ProblemNote problem={problem} />
      </Modal>
    )
  );
}
