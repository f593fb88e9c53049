// The dialog that stops all fault injection for a service.
import { stopFaults } from '../../api/actions';
import type { FaultsChanged, ServicePage } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { Diff } from '../../components/changes';

export default function StopFaultsDialog({
  page,
  onClose,
}: {
  page: ServicePage;
  onClose: () => void;
}) {
  const { namespace, name } = page.row;
  return (
    <ActionDialog<FaultsChanged>
      title={`Stop fault injection for ${namespace}/${name}`}
      verb="Stop faults"
      onClose={onClose}
      inputs={[namespace, name]}
      preview={(reason) => stopFaults(namespace, name, true, reason)}
      apply={(reason) => stopFaults(namespace, name, false, reason)}
      isNoOp={(preview) => preview.written.length === 0}
      describe={(preview) => <StopPreview preview={preview} />}
    />
  );
}

function StopPreview({ preview }: { preview: FaultsChanged | undefined }) {
  if (!preview) return <p className="dim">Loading the preview…</p>;
  if (preview.written.length === 0) return <p>Nothing: this service has no injected faults.</p>;
  return (
    <>
      <p>Faults stop affecting new calls as soon as a gateway serves the revision.</p>
      <Diff text={preview.diff} />
    </>
  );
}
