// Staged changes: the clusters that a change has reached, why it waits or has ended, its controls.

import { Button } from '@mantine/core';
import { useQueryClient } from '@tanstack/react-query';
import { Link } from '@tanstack/react-router';
import { Suspense, lazy, useState } from 'react';
import { controlRollout } from '../../api/actions';
import { Allowed } from '../../api/permissions';
import { problemFromError } from '../../api/request';
import type { Level, Problem, RolloutAction, StagedChange } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { lazyChunk } from '../../components/lazy-chunk';
import { objectLink } from '../../components/links';
import { Age } from '../../components/metrics/metrics';
import { Panel, ProblemNote } from '../../components/panel';
import { Prose } from '../../components/prose';
import { count } from '../../format';
import { PHASES, StepList, isActive, useRollouts } from './rollout';

const EndDialog = lazy(lazyChunk(() => import('./staged-end')));

/** The panels of the staged changes that `filter` accepts, newest first. */
export function StagedChanges({ filter }: { filter: (change: StagedChange) => boolean }) {
  const changes = (useRollouts().data?.staged ?? []).filter(filter).toReversed();
  return changes.map((change) => (
    <StagedSection key={`${change.began} ${JSON.stringify(change.objects[0])}`} change={change} />
  ));
}

function stateOf({ phase, halted }: StagedChange): { level: Level; text: string } {
  if (halted) return { level: 'failing', text: 'halted' };
  return phase === 'wentBack' ? { level: 'failing', text: 'reverted' } : PHASES[phase];
}

export function StagedSection({ change }: { change: StagedChange }) {
  const { services, objects, plan, phase, step, since, why, requests } = change;
  const [service = ''] = services;
  const client = useQueryClient();
  const [ending, setEnding] = useState<RolloutAction>();
  const [problem, setProblem] = useState<Problem>();
  const act = async (action: RolloutAction) => {
    if (action === 'stop' || action === 'keep') return setEnding(action);
    setProblem(undefined);
    await controlRollout(service, action, false).catch((error: unknown) =>
      setProblem(problemFromError(error)),
    );
    await client.invalidateQueries({ queryKey: ['rollouts'] });
  };
  const buttons: [RolloutAction, string][] = [
    phase === 'paused' ? ['resume', 'Resume'] : ['pause', 'Pause'],
    ['stop', 'Revert…'],
    ['keep', 'Apply everywhere…'],
  ];
  const state = stateOf(change);
  const location = `namespace:${service.split('/')[0]}`;
  return (
    <Panel title="Staged change">
      <div className="stack" style={{ gap: 10 }}>
        <p className="row">
          <HealthBadge {...state} />
          {objects.map((key) => (
            <Link key={`${key.kind}/${key.name}`} {...objectLink(key)} className="wrap">
              {key.kind} {key.namespace}/{key.name}
            </Link>
          ))}
          <span className="dim">
            {isActive(change) ? 'stage' : 'ended at stage'} {step} of {plan.stages.length},{' '}
            {isActive(change) && 'started '}
            <Age ms={0} at={Date.parse(since)} />
          </span>
        </p>
        <StepList names={plan.stages} step={step} isDone={phase === 'done'} level={state.level} />
        <p className="wrap">
          <Prose text={why} />
        </p>
        {isActive(change) && (
          <>
            <p className="dim small">
              Guards: {(plan.guards ?? []).join(', ')}. Requests in this stage:{' '}
              {count(requests ?? 0)}
            </p>
            <Allowed verb="operate" kind="Service" location={location} action="control it">
              <span className="row">
                {buttons.map(([action, text]) => (
                  <Button key={action} variant="default" onClick={() => void act(action)}>
                    {text}
                  </Button>
                ))}
              </span>
            </Allowed>
          </>
        )}
        {problem && <ProblemNote problem={problem} />}
      </div>
      {ending && (
        <Suspense fallback={null}>
          <EndDialog service={service} action={ending} onClose={() => setEnding(undefined)} />
        </Suspense>
      )}
    </Panel>
  );
}
