// The rollout panel: the current step, why the rollout is waiting or has ended, and its controls.

import { Button } from '@mantine/core';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Suspense, lazy, useState } from 'react';
import { rollouts, controlRollout } from '../api/actions';
import { problemFromError } from '../api/request';
import type { Level, Problem, Rollout, RolloutAction } from '../api/views';
import { count } from '../format';
import { NoValue, Age, ShareBar } from '../components/metrics';
import { lazyChunk } from '../components/lazy-chunk';
import { HealthBadge } from '../components/health-indicators';
import { Panel, ProblemNote } from '../components/panel';

const RolloutDialog = lazy(lazyChunk(() => import('./rollout-end')));

const POLL_ACTIVE_MS = 2_000;
const POLL_IDLE_MS = 10_000;

const PHASES: Record<Rollout['phase'], { level: Level; text: string }> = {
  running: { level: 'healthy', text: 'running' },
  paused: { level: 'idle', text: 'paused' },
  done: { level: 'healthy', text: 'done' },
  wentBack: { level: 'failing', text: 'rolled back' },
  stopped: { level: 'idle', text: 'stopped' },
  givenUp: { level: 'degraded', text: 'abandoned' },
};

export function isActive({ phase }: Rollout): boolean {
  return phase === 'running' || phase === 'paused';
}

/** Polls for the service's current or finished rollout, if there is one. */
export function useRollout(service: string): { rollout?: Rollout; isPending: boolean } {
  const { data, isPending } = useQuery({
    queryKey: ['rollouts'],
    queryFn: rollouts,
    retry: false,
    refetchInterval: ({ state }) =>
      state.data?.items.some(isActive) ? POLL_ACTIVE_MS : POLL_IDLE_MS,
  });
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
        <span className="row">
          {buttons.map(([action, text]) => (
            <Button key={action} variant="default" size="sm" onClick={() => onAction(action)}>
              {text}
            </Button>
          ))}
        </span>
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
        <ShareBar value={percent / 100} label={to} />
        <p className="wrap">{why}</p>
        {isActive(rollout) && (
          <p className="dim small">
            {(plan.guards ?? []).length === 0
              ? 'No guards: steps advance on a timer.'
              : `Rolls back unless ${(plan.guards ?? []).join(' and ')}.`}{' '}
            Requests in this step:{' '}
            {rates ? count(rates.requests) : <NoValue why="no gateway reported" />}
          </p>
        )}
      </div>
    </Panel>
  );
}
