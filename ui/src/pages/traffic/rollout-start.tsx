// The dialog that starts a rollout: steps of traffic to one backend, guarded by errors and latency.

import { NativeSelect, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { useQueryClient } from '@tanstack/react-query';
import { type ChangeEvent, useState } from 'react';
import { beginRollout } from '../../api/actions';
import { ApiError } from '../../api/request';
import type { ServicePage } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { ChangePreview, type Reviewed } from '../../resources/dialogs/change-dialog';
import { type RolloutRequest, rolloutCommand } from '../../resources/commands';
import { TYPING_PAUSE_MS } from '../../resources/limits';
import { usePredict } from '../../resources/plan';
import { useServiceNames } from '../../resources/suggestions';

const DEFAULTS = {
  to: '',
  steps: '1, 10, 50, 100',
  every: '5m',
  errors: '1',
  latency: '',
  requests: '100',
};
type Form = typeof DEFAULTS;

function wholeNumber(label: string, text: string): number {
  if (/^\d+$/.test(text.trim())) return Number(text);
  const detail = `${label}: expected a whole number, found “${text}”.`;
  const title = 'A value is not valid';
  throw new ApiError({ type: 'about:blank', title, status: 400, code: 'RIA6002', detail });
}

/** Checks only what JSON could not carry; the dry run reports the other invalid values. */
export function toRolloutRequest(form: Form): RolloutRequest {
  const steps = form.steps.split(/[\s,%]+/).filter((step) => step !== '');
  const errors = form.errors.replace('%', '').trim();
  const latency = form.latency.trim();
  return {
    to: form.to,
    plan: {
      steps: steps.map((step) => wholeNumber('Steps', step)),
      every: form.every.trim(),
      guards: [...(errors ? [`errors<${errors}%`] : []), ...(latency ? [`p99<${latency}`] : [])],
      requests: wholeNumber('Minimum requests', form.requests),
    },
  };
}

/** The likeliest target: a version of the service that gets the least traffic, the last by name. */
export function likelyTarget(page: ServicePage, targets: string[]): string {
  const backends = page.shift?.backends ?? [];
  const shareOf = (name: string) => backends.find((it) => it.name === name)?.share ?? 0;
  const versions = targets.filter((name) => name.startsWith(`${page.row.name}-`));
  const candidates = versions.length > 0 ? versions : targets;
  return candidates.toSorted((one, other) => shareOf(other) - shareOf(one)).at(-1) ?? '';
}

export default function StartRolloutDialog(props: { page: ServicePage; onClose: () => void }) {
  const { page, onClose } = props;
  const { namespace, name } = page.row;
  const service = `${namespace}/${name}`;
  const client = useQueryClient();
  const predict = usePredict();
  const services = useServiceNames(namespace).filter((it) => it !== name);
  const clusters = (page.shift?.clusters ?? []).map((it) => it.name);
  const [typed, setTyped] = useState(DEFAULTS);
  const [settled] = useDebouncedValue(typed, TYPING_PAUSE_MS);
  const to = typed.to || likelyTarget(page, page.shift?.byCluster ? clusters : services);
  const request = () => toRolloutRequest({ ...settled, to });
  const field = (key: keyof Form) => ({
    value: key === 'to' ? to : typed[key],
    onChange: (event: ChangeEvent<HTMLInputElement | HTMLSelectElement>) =>
      setTyped({ ...typed, to, [key]: event.currentTarget.value }),
  });
  return (
    <ActionDialog<Reviewed | { revision: string }>
      title={`Roll out ${service}`}
      verb="Start rollout"
      onClose={onClose}
      inputs={[service, to, settled]}
      preview={async (reason) => {
        if (to === '') return { revision: '' };
        const written = await beginRollout(service, request(), true, reason);
        const command = rolloutCommand(service, request(), reason);
        const prediction =
          written.after && (await predict({ after: written.after }, written.revision));
        return { ...written, prediction, command };
      }}
      apply={async (reason) => {
        const written = await beginRollout(service, request(), false, reason);
        void client.invalidateQueries({ queryKey: ['rollouts'] });
        return written;
      }}
      isNoOp={() => to === '' || settled !== typed}
      describe={(preview) =>
        to === '' ? (
          <p>Choose the service or cluster that gets the traffic.</p>
        ) : (
          <>
            <p>
              {settled.errors.trim() === '' && settled.latency.trim() === ''
                ? 'Without guards, the steps advance on a timer and nothing rolls back.'
                : 'If a guard fails, the current weights are restored.'}{' '}
              The first step starts at once:
            </p>
            <ChangePreview preview={preview && 'outcome' in preview ? preview : undefined} />
          </>
        )
      }
    >
      <div className="fields">
        <NativeSelect
          data-autofocus
          label="Move traffic to"
          data={[
            ...(to === '' ? [{ value: '', label: 'Choose' }] : []),
            { group: 'Services', items: services },
            { group: 'Clusters', items: clusters.filter((it) => !services.includes(it)) },
          ]}
          {...field('to')}
        />
        <TextInput label="Steps, in percent" {...field('steps')} />
        <TextInput label="Time per step" {...field('every')} />
      </div>
      <div className="fields">
        <TextInput label="Maximum errors, in percent" placeholder="No guard" {...field('errors')} />
        <TextInput label="Maximum p99 latency" placeholder="Such as 200ms" {...field('latency')} />
        <TextInput label="Minimum requests per step" {...field('requests')} />
      </div>
    </ActionDialog>
  );
}
