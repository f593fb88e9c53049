// The dialog that injects a fault into calls to a service.
import { NativeSelect, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { type ChangeEvent, useState } from 'react';
import { startFault } from '../../api/actions';
import type { FaultRequest, FaultsChanged, ServicePage } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { Diff } from '../../components/changes';

const PREVIEW_DEBOUNCE_MS = 300;
const KINDS = [
  { value: 'abort', label: 'Abort with a status' },
  { value: 'delay', label: 'Delay' },
  { value: 'reset', label: 'Reset' },
  { value: 'loss', label: 'Loss: no response' },
];
const DEFAULTS = { kind: 'abort', status: '503', delay: '2s', percent: '10', from: '', time: '5m' };
type Form = typeof DEFAULTS;

/** Builds the request without validating it; the dry run reports invalid values. */
function toFaultRequest({ kind, status, delay, percent, from, time }: Form): FaultRequest {
  return {
    for: time.trim(),
    percent: Number(percent),
    from: from.trim() === '' ? [] : [from.trim()],
    delay: kind === 'delay' ? delay.trim() : undefined,
    abort: kind === 'abort' ? Number(status) : undefined,
    reset: kind === 'reset',
    loss: kind === 'loss',
  };
}

export default function StartFaultDialog({
  page,
  onClose,
}: {
  page: ServicePage;
  onClose: () => void;
}) {
  const { namespace, name } = page.row;
  const [form, setForm] = useState(DEFAULTS);
  const [inputs] = useDebouncedValue(form, PREVIEW_DEBOUNCE_MS);
  const field = (key: keyof Form) => ({
    value: form[key],
    onChange: (event: ChangeEvent<HTMLInputElement | HTMLSelectElement>) =>
      setForm({ ...form, [key]: event.currentTarget.value }),
  });
  const callers = new Set(page.callers.flatMap(({ identity }) => identity ?? []));
  return (
    <ActionDialog<FaultsChanged>
      title={`Inject a fault into ${namespace}/${name}`}
      verb="Inject fault"
      onClose={onClose}
      inputs={[namespace, name, inputs]}
      preview={(reason) => startFault(namespace, name, toFaultRequest(inputs), true, reason)}
      apply={(reason) => startFault(namespace, name, toFaultRequest(inputs), false, reason)}
      isNoOp={() => inputs !== form}
      describe={(preview) => <StartPreview preview={preview} />}
    >
      <div className="fault-fields">
        <NativeSelect data-autofocus label="Fault type" data={KINDS} {...field('kind')} />
        {form.kind === 'abort' && <TextInput label="Status" type="number" {...field('status')} />}
        {form.kind === 'delay' && <TextInput label="Delay" {...field('delay')} />}
        <TextInput label="Percentage of calls" type="number" {...field('percent')} />
        <TextInput label="Duration" {...field('time')} />
      </div>
      <TextInput
        label="Caller"
        description={`An identity, or a pattern like spiffe://*/ns/${namespace}/*; leave empty for all callers`}
        list="fault-callers"
        {...field('from')}
      />
      <datalist id="fault-callers">
        {[...callers].map((identity) => (
          <option key={identity} value={identity} />
        ))}
      </datalist>
    </ActionDialog>
  );
}

function StartPreview({ preview }: { preview: FaultsChanged | undefined }) {
  if (!preview) return <p className="dim">Loading the preview…</p>;
  return (
    <>
      <p>
        The fault affects real calls as soon as a gateway serves the revision. It expires
        automatically.
      </p>
      <Diff text={preview.diff} />
    </>
  );
}
