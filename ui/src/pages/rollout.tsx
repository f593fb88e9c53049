// The rollout panel: the current step, why the rollout is waiting or has ended, and its controls.

import { Button } from '@mantine/core';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { Suspense, lazy, useState } from 'react';
import { rollouts, steerRollout } from '../api/actions';
import { problemIn } from '../api/request';
import type { Level, Problem, Rollout, Steer } from '../api/views';
import { count } from '../format';
import { Absent, Age, ShareBar } from '../parts/figures';
import { late } from '../parts/late';
import { LevelMark } from '../parts/level';
import { Panel, ProblemNote } from '../parts/panel';

const RolloutDialog = lazy(late(() => import('./rollout-end')));

const FOLLOW_MS = 2_000;
const LOOK_MS = 10_000;

const PHASES: Record<Rollout['phase'], { level: Level; text: string }> = {
  running: { level: 'healthy', text: 'running' },
  paused: { level: 'idle', text: 'paused' },
  done: { level: 'healthy', text: 'done' },
  wentBack: { level: 'failing', text: 'rolled back' },
  stopped: { level: 'idle', text: 'stopped' },
  givenUp: { level: 'degraded', text: 'abandoned' },
};

export function isOpen({ phase }: Rollout): boolean {
  return phase === 'running' || phase === 'paused';
}

/** Polls for the service's current or finished rollout, if there is one. */
export function useRollout(service: string): { rollout?: Rollout; isPending: boolean } {
  const { data, isPending } = useQuery({
    queryKey: ['rollouts'],
    queryFn: rollouts,
    retry: false,
    refetchInterval: ({ state }) => (state.data?.items.some(isOpen) ? FOLLOW_MS : LOOK_MS),
  });
  return { rollout: data?.items.find((one) => one.service === service), isPending };
}

export function Steered({ rollout }: { rollout: Rollout }) {
  const client = useQueryClient();
  const [ending, setEnding] = useState<Steer>();
  const [problem, setProblem] = useState<Problem>();
  const steer = async (how: Steer) => {
    if (isOpen(rollout) && (how === 'stop' || how === 'keep')) return setEnding(how);
    setProblem(undefined);
    await steerRollout(rollout.service, how, false).catch((error: unknown) =>
      setProblem(problemIn(error)),
    );
    await client.invalidateQueries({ queryKey: ['rollouts'] });
  };
  return (
    <>
      {problem && <ProblemNote problem={problem} />}
      <RolloutPanel rollout={rollout} onSteer={(how) => void steer(how)} />
      {ending && (
        <Suspense fallback={null}>
          <RolloutDialog rollout={rollout} how={ending} onClose={() => setEnding(undefined)} />
        </Suspense>
      )}
    </>
  );
}

export function RolloutPanel({
  rollout,
  onSteer,
}: {
  rollout: Rollout;
  onSteer: (how: Steer) => void;
}) {
  const { to, plan, step, percent, phase, since, why, rates } = rollout;
  const buttons: [Steer, string][] = isOpen(rollout)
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
          {buttons.map(([how, text]) => (
            <Button key={how} variant="default" size="sm" onClick={() => onSteer(how)}>
              {text}
            </Button>
          ))}
        </span>
      }
    >
      <div className="stack" style={{ gap: 10 }}>
        <p className="row">
          <LevelMark level={PHASES[phase].level} text={PHASES[phase].text} />
          <span className="dim">
            {isOpen(rollout) ? 'step' : 'ended at step'} {step} of {plan.steps.length},{' '}
            {isOpen(rollout) && 'started '}
            <Age ms={0} at={Date.parse(since)} />
          </span>
        </p>
        <ShareBar value={percent / 100} label={to} />
        <p className="wrap">{why}</p>
        {isOpen(rollout) && (
          <p className="dim small">
            {(plan.guards ?? []).length === 0
              ? 'No guards: steps advance on a timer.'
              : `Rolls back unless ${(plan.guards ?? []).join(' and ')}.`}{' '}
            Requests in this step:{' '}
            {rates ? count(rates.requests) : <Absent why="no gateway reported" />}
          </p>
        )}
      </div>
    </Panel>
  );
}
