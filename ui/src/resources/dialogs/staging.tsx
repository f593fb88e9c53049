// The option to save a route or policy as a staged change.

import { Switch, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { type ChangeEvent, type ReactNode, useState } from 'react';
import type { StagedPlan } from '../../api/views';
import type { Document } from '../document';
import { TYPING_PAUSE_MS } from '../limits';
import { useNames } from '../suggestions';

const DEFAULTS = { stages: '', every: '5m', guards: 'errors<1%, denied<1%', requests: '100' };
type Form = typeof DEFAULTS;

const POLICIES = ['AccessPolicy', 'FailoverPolicy', 'TrafficPolicy'];

/** Checks nothing; the dry run reports invalid values. */
function toPlan({ stages, every, guards, requests }: Form, revertAccess: boolean): StagedPlan {
  const list = (text: string) => text.split(',').flatMap((item) => item.trim() || []);
  return {
    stages: list(stages),
    every: every.trim(),
    guards: list(guards),
    requests: /^\d+$/.test(requests.trim()) ? Number(requests) : 0,
    ...(revertAccess && { revertAccess }),
  };
}

/** `plan` is absent while the option is off, or if the document cannot be staged. */
export function useStaging(document: Document | undefined): {
  plan?: StagedPlan;
  isTyping: boolean;
  fields: ReactNode;
} {
  const [isOn, setOn] = useState(false);
  const [revertAccess, setRevertAccess] = useState(false);
  const [typed, setTyped] = useState(DEFAULTS);
  const [settled] = useDebouncedValue(typed, TYPING_PAUSE_MS);
  const [first] = useNames('Cluster');
  const kind = document?.kind ?? '';
  if (!kind.endsWith('Route') && !POLICIES.includes(kind)) return { isTyping: false, fields: null };

  const suggested = first === undefined ? 'rest' : `${first}, rest`;
  const field = (key: keyof Form) => ({
    value: typed[key],
    onChange: (event: ChangeEvent<HTMLInputElement>) =>
      setTyped({ ...typed, [key]: event.currentTarget.value }),
  });
  const fields = (
    <>
      <Switch
        label="Apply cluster by cluster"
        checked={isOn}
        onChange={(event) => setOn(event.currentTarget.checked)}
      />
      {isOn && (
        <>
          <div className="fields">
            <TextInput label="Clusters, in order" placeholder={suggested} {...field('stages')} />
            <TextInput label="Time per stage" {...field('every')} />
          </div>
          <div className="fields">
            <TextInput label="Guards" {...field('guards')} />
            <TextInput label="Minimum requests per stage" {...field('requests')} />
          </div>
          {kind === 'AccessPolicy' && (
            <Switch
              label="Revert it if a guard fails, although a denied caller can cause that"
              checked={revertAccess}
              onChange={(event) => setRevertAccess(event.currentTarget.checked)}
            />
          )}
          <p className="dim">
            If a guard fails, the later clusters never get the change, and{' '}
            {kind === 'AccessPolicy' && !revertAccess ? 'it halts.' : 'it is reverted.'}
          </p>
        </>
      )}
    </>
  );
  const plan = toPlan({ ...settled, stages: settled.stages.trim() || suggested }, revertAccess);
  return { plan: isOn ? plan : undefined, isTyping: isOn && settled !== typed, fields };
}
