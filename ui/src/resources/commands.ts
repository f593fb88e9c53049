// The command lines that are equivalent to the changes of the Resources area.

import type { components } from '../api.gen';
import type { StagedPlan } from '../api/views';

export type RolloutRequest = components['schemas']['RolloutRequest'];

/** Quotes text for a POSIX shell. */
export function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

export function reasonFlag(reason: string): string {
  return reason === '' ? '' : ` --reason ${quoted(reason)}`;
}

function stageFlags({ stages, every, guards = [], requests, revertAccess }: StagedPlan): string {
  return [
    ` --stages ${quoted(stages.join(','))} --every ${quoted(every)}`,
    ...guards.map((guard) => ` --guard ${quoted(guard)}`),
    ` --requests ${requests}`,
    revertAccess ? ' --revert-access' : '',
  ].join('');
}

/** `yaml` is one mapping, so none of its lines can be the bare delimiter. */
export function applyCommand(yaml: string, reason: string, plan?: StagedPlan): string {
  return `rialto apply -f -${plan ? stageFlags(plan) : ''}${reasonFlag(reason)} <<'EOF'\n${yaml}EOF`;
}

export function deleteCommand(kind: string, name: string, reason: string): string {
  return `rialto delete ${kind.toLowerCase()} ${name}${reasonFlag(reason)}`;
}

export function rolloutCommand(service: string, request: RolloutRequest, reason: string): string {
  const { steps, every, guards = [], requests } = request.plan;
  const words = [
    `rialto shift ${service} ${request.to} --steps ${steps.join(',')} --every ${every}`,
    ...guards.map((guard) => `--guard ${quoted(guard)}`),
    ...(requests === undefined ? [] : [`--requests ${requests}`]),
  ];
  return words.join(' ') + reasonFlag(reason);
}
