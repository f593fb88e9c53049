// The rollout panel: the current step, why the rollout is waiting or has ended, and its controls.

import { Button } from '@mantine/core';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Suspense, lazy, useState } from 'react';
import { rollouts, controlRollout } from '../../api/actions';
import { Allowed } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { Level, Problem, Rollout, RolloutAction } from '../../api/views';
import { count, milliseconds, share } from '../../format';
import { NoValue, Age, ShareBar } from '../../components/metrics/metrics';
import { lazyChunk } from '../../components/lazy-chunk';
import { HealthBadge } from '../../components/health-indicators';
import { type Column, DataTable } from '../../components/tables/data-table';
import { ServiceLink } from '../../components/links';
import { Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';
import './rollout.css';

const RolloutDialog = lazy(lazyChunk(() => import('./rollout-end')));

const POLL_ACTIVE_MS = 2_000;
const POLL_IDLE_MS = 10_000;

export const PHASES: Record<Rollout['phase'], { level: Level; text: string }> = {
  running: { level: 'healthy', text: 'running' },
  paused: { level: 'idle', text: 'paused' },
  done: { level: 'healthy', text: 'done' },
  wentBack: { level: 'failing', text: 'rolled back' },
  stopped: { level: 'idle', text: 'stopped' },
  givenUp: { level: 'degraded', text: 'abandoned' },
};

export function isActive({ phase }: Pick<Rollout, 'phase'>): boolean {
  return phase === 'running' || phase === 'paused';
}

export function useRollouts() {
  return useQuery({
    queryKey: ['rollouts'],
    queryFn: rollouts,
    retry: false,
    refetchInterval: ({ state }) =>
      state.data?.items.some(isActive) || state.data?.staged?.some(isActive)
        ? POLL_ACTIVE_MS
        : POLL_IDLE_MS,
  });
}

/** Polls for the service's current or finished rollout, if there is one. */
export function useRollout(service: string): { rollout?: Rollout; isPending: boolean } {
  const { data, isPending } = useRollouts();
  return { rollout: data?.items.find((one) => one.service === service), isPending };
}

export function RolloutSection({ rollout }: { rollout: Rollout }) {
  const client = useQueryClient();
  const [ending, setEnding] = useState<RolloutAction>();
  const [problem, setProblem] = useState<Problem>();
  const act = async (action: RolloutAction) => {
    if (isActive(rollout) && (action === 'stop' || action === 'keep')) return setEnding(action);
    setProblem(undefined);
    await controlRollout(rollout.service, action, false).catch((error: unknown) =>
      setProblem(problemFromError(error)),
    );
    await client.invalidateQueries({ queryKey: ['rollouts'] });
  };
  return (
    <>
      {problem && <ProblemNote problem={problem} />}
      <RolloutPanel rollout={rollout} onAction={(action) => void act(action)} />
      {ending && (
        <Suspense fallback={null}>
          <RolloutDialog rollout={rollout} action={ending} onClose={() => setEnding(undefined)} />
        </Suspense>
      )}
    </>
  );
}

export function RolloutPanel({
  rollout,
  onAction,
}: {
  rollout: Rollout;
  onAction: (action: RolloutAction) => void;
}) {
  const { to, plan, step, percent, phase, since, why, rates } = rollout;
  const location = `namespace:${rollout.service.split('/')[0]}`;
  const buttons: [RolloutAction, string][] = isActive(rollout)
    ? [
        phase === 'paused' ? ['resume', 'Resume'] : ['pause', 'Pause'],
        ['stop', 'Roll back…'],
        ['keep', 'Keep current weights…'],
      ]
    : [['stop', 'Dismiss']];
  return (
    <Panel
      title="Rollout"
      note={`to ${to}, in steps of ${plan.steps.join(', ')} %`}
      actions={
        <Allowed verb="operate" kind="Service" location={location} action="control it">
          <span className="row">
            {buttons.map(([action, text]) => (
              <Button key={action} variant="default" onClick={() => onAction(action)}>
                {text}
              </Button>
            ))}
          </span>
        </Allowed>
      }
    >
      <div className="stack" style={{ gap: 10 }}>
        <p className="row">
          <HealthBadge level={PHASES[phase].level} text={PHASES[phase].text} />
          <span className="dim">
            {isActive(rollout) ? 'step' : 'ended at step'} {step} of {plan.steps.length},{' '}
            {isActive(rollout) && 'started '}
            <Age ms={0} at={Date.parse(since)} />
          </span>
        </p>
        <Steps rollout={rollout} />
        {isActive(rollout) && <ShareBar value={percent / 100} label={to} />}
        <p className="wrap">
          <Prose text={why} />
        </p>
        {isActive(rollout) && (
          <p className="dim small">
            {(plan.guards ?? []).length === 0
              ? 'No guards: steps advance on a timer.'
              : `Rolls back unless ${(plan.guards ?? []).join(' and ')}.`}{' '}
            Requests in this step:{' '}
            {rates ? count(rates.requests) : <NoValue why="no gateway reported" />}
            {rates && rates.requests > 0 && `, errors ${share(rates.errorShare)}`}
            {rates?.p99Ms != null && `, p99 ${milliseconds(rates.p99Ms)}`}
          </p>
        )}
      </div>
    </Panel>
  );
}

function Steps({ rollout: { plan, step, phase } }: { rollout: Rollout }) {
  const names = plan.steps.map((percent) => `${percent} %`);
  return <StepList {...{ names, step }} isDone={phase === 'done'} level={PHASES[phase].level} />;
}

/** `step` counts from 1, and `level` is that of the current step. */
export function StepList(props: { names: string[]; step: number; isDone: boolean; level: Level }) {
  const { names, step, isDone, level } = props;
  return (
    <ol className="rollout-steps" aria-label="Steps">
      {names.map((name, index) => {
        const isPassed = index + 1 < step || isDone;
        const isCurrent = !isPassed && index + 1 === step;
        return (
          <li
            key={name}
            aria-current={isCurrent ? 'step' : undefined}
            data-level={isPassed ? 'healthy' : isCurrent ? level : undefined}
          >
            {isPassed && '✓ '}
            {name}
          </li>
        );
      })}
    </ol>
  );
}

const COLUMNS: Column<Rollout>[] = [
  {
    name: 'Service',
    cell: ({ service }) => {
      const [namespace = '', name = ''] = service.split('/');
      return <ServiceLink namespace={namespace} name={name} />;
    },
  },
  { name: 'To', cell: ({ to }) => to },
  { name: 'State', cell: ({ phase }) => <HealthBadge {...PHASES[phase]} /> },
  { name: 'Steps', cell: (rollout) => <Steps rollout={rollout} /> },
  { name: 'Why', className: 'wrap', cell: ({ why }) => <Prose text={why} /> },
];

/** The rollouts of all services, if there are any. */
export function RolloutList() {
  const items = useRollouts().data?.items ?? [];
  if (items.length === 0) return null;
  return (
    <Panel title="Rollouts" isFlush>
      <DataTable label="Rollouts" columns={COLUMNS} rows={items} keyOf={(it) => it.service} />
    </Panel>
  );
}
