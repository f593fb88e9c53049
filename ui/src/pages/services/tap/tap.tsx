// The "Live calls" panel: a tap's filters, its state and its calls.

import { Button, NativeSelect, TextInput } from '@mantine/core';
import { type FormEvent, useMemo, useState } from 'react';
import { Allowed } from '../../../api/permissions';
import { Command } from '../../../components/command';
import { Note, Panel, ProblemNote } from '../../../components/panel';
import { count } from '../../../format';
import { quoted } from '../../../resources/commands';
import { Calls } from './calls';
import { CALLS_MAX, type TapEnd, type TapRequest, type TapState, useTap } from './use-tap';

const NO_FILTER = { status: '', from: '', path: '', minDuration: '', at: 'source' };
type Filter = typeof NO_FILTER;

const STATUSES = [
  { value: '', label: 'Any' },
  { value: 'error', label: 'All errors' },
  { value: 'failed', label: 'Failed' },
  { value: 'refused', label: 'Refused by a gateway' },
  ...['5xx', '4xx', '3xx', '2xx'].map((value) => ({ value, label: value })),
];
const DURATIONS = [{ value: '', label: 'Any' }, '10ms', '100ms', '500ms', '1s', '5s'];
const POINTS = [
  { value: 'source', label: 'Source: routes' },
  { value: 'destination', label: 'Destination: endpoints' },
];

const ENDS: Record<TapEnd, string> = {
  stopped: 'Stopped',
  expired: 'Ended, because its time is over',
  unread: 'Ended, because this page did not keep up',
  forbidden: 'Ended, because you may no longer watch this service',
  interrupted: 'Ended, because your session or roles changed, or the control plane node stopped',
  lost: 'Ended, because the connection was lost',
};

function requestOf({ status, from, path, minDuration, at }: Filter): TapRequest {
  return {
    status: status === '' ? [] : [status],
    from: from.trim() || undefined,
    path: path.trim() || undefined,
    minDuration: minDuration || undefined,
    at: at === 'destination' ? at : 'source',
  };
}

function commandOf(service: string, { status, from, path, minDuration, at }: TapRequest): string {
  const flags = [
    status?.length && `--status ${status.join(',')}`,
    from && `--from ${quoted(from)}`,
    path && `--path ${quoted(path)}`,
    minDuration && `--min-duration ${minDuration}`,
    at === 'destination' && '--at destination',
  ];
  return ['rialto tap', service, ...flags.filter(Boolean)].join(' ');
}

function phaseOf({ isRunning, coverage, end }: TapState): string {
  if (end !== undefined) return ENDS[end];
  if (!isRunning) return '';
  if (!coverage) return 'Starting';
  return `Watching at ${coverage.covered} of ${coverage.covered + coverage.uncovered} gateways`;
}

function countsOf({ received, dropped }: TapState): string {
  return [
    `${count(received)} ${received === 1 ? 'call' : 'calls'}`,
    received > CALLS_MAX && `the newest ${CALLS_MAX} are listed`,
    dropped > 0 && `${count(dropped)} more were dropped: narrow the filter`,
  ]
    .filter(Boolean)
    .join('; ');
}

function TapView({ service }: { service: string }) {
  const { state, start, stop } = useTap(service);
  const [filter, setFilter] = useState(NO_FILTER);
  const [started, setStarted] = useState<Filter>();
  const field = (name: keyof Filter) => ({
    value: filter[name],
    onChange: ({ currentTarget: { value } }: { currentTarget: { value: string } }) =>
      setFilter((before) => ({ ...before, [name]: value })),
  });
  const isCurrent = state.isRunning && started === filter;
  const submit = (event: FormEvent) => {
    event.preventDefault();
    if (isCurrent) return stop();
    setStarted(filter);
    void start(requestOf(filter));
  };
  const none = state.isRunning ? 'No call has matched yet.' : 'No call matched.';
  // Typing a filter must not draw the table again.
  const table = useMemo(() => <Calls calls={state.calls} none={none} />, [state.calls, none]);

  return (
    <div className="stack">
      <form className="form-grid" onSubmit={submit}>
        <NativeSelect label="Status" data={STATUSES} {...field('status')} />
        <TextInput
          label="Caller"
          placeholder="cluster or ns/name"
          title="A cluster, or a workload as namespace/name"
          spellCheck={false}
          {...field('from')}
        />
        <TextInput label="Path starts with" placeholder="/" spellCheck={false} {...field('path')} />
        <NativeSelect label="Slower than" data={DURATIONS} {...field('minDuration')} />
        <NativeSelect label="Gateway" data={POINTS} {...field('at')} />
        <div className="row">
          <Button type="submit" size="sm" variant={isCurrent ? 'default' : 'filled'}>
            {isCurrent ? 'Stop' : state.isRunning ? 'Apply' : 'Start'}
          </Button>
          {state.isRunning && !isCurrent && (
            <Button size="sm" variant="default" onClick={stop}>
              Stop
            </Button>
          )}
        </div>
      </form>
      <Command text={commandOf(service, requestOf(filter))} />
      {state.problem && <ProblemNote problem={state.problem} />}
      <p className="row">
        <span role="status" className="strong">
          {phaseOf(state)}
        </span>
        <span className="dim">
          {state.coverage
            ? countsOf(state)
            : 'Calls appear as they end, without bodies, headers or query strings. The audit log records who watches.'}
        </span>
      </p>
      {state.coverage?.warnings.map((text) => (
        <Note key={text} level="unknown" title={text} />
      ))}
      {state.coverage && table}
    </div>
  );
}

export default function Tap({ namespace, name }: { namespace: string; name: string }) {
  const service = `${namespace}/${name}`;
  return (
    <Panel title="Live calls" note="measured at the gateways of all clusters">
      <Allowed
        verb="operate"
        kind="Service"
        location={`namespace:${namespace}`}
        action="watch its calls"
      >
        <TapView key={service} service={service} />
      </Allowed>
    </Panel>
  );
}
