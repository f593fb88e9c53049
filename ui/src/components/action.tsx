// The dialog shared by all actions. It shows a dry run and the equivalent command, asks for a
// reason, and then tracks how many gateways and DNS proxies serve the new revision.

import { Button, Modal, TextInput } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { hashKey, useQuery } from '@tanstack/react-query';
import { type ReactNode, useRef, useState } from 'react';
import { convergence, undo } from '../api/actions';
import { problemFromError } from '../api/request';
import type { Problem } from '../api/views';
import { Command } from './command';
import { type AccessGain, AccessGains } from './gains';
import { Note, ProblemNote } from './panel';
import { Prose } from './prose';

export interface Preview {
  command?: string | null;
  gains?: AccessGain[];
  warnings?: string[];
  revision: string;
}

interface Props<T extends Preview> {
  title: string;
  verb: string;
  /** The action's inputs. A change to them triggers a new preview. */
  inputs: readonly unknown[];
  preview: (reason: string) => Promise<T>;
  apply: (reason: string) => Promise<{ revision: string }>;
  describe: (preview: T | undefined) => ReactNode;
  isNoOp?: (preview: T) => boolean;
  /** The action cannot be undone, and gateways do not confirm it. */
  isFinal?: boolean;
  children?: ReactNode;
  onClose: () => void;
}

const CONVERGENCE_MS = 1_000;
const DEBOUNCE_MS = 300;
const RETRY_MS = 2_000;

function isTemporary(error: Error): boolean {
  const { status } = problemFromError(error);
  return status === 0 || status >= 500;
}

export function ActionDialog<T extends Preview>({
  title,
  verb,
  inputs,
  preview,
  apply,
  describe,
  isNoOp,
  isFinal = false,
  children,
  onClose,
}: Props<T>) {
  const [reason, setReason] = useState('');
  const [settled] = useDebouncedValue(reason.trim(), DEBOUNCE_MS);
  const [done, setDone] = useState<{ revision: string; before: string }>();
  const [problem, setProblem] = useState<Problem>();
  const [isBusy, setBusy] = useState(false);
  // Set at once, so that a second click before the next render sends nothing.
  const isSending = useRef(false);
  const isReviewing = done === undefined && !isBusy;
  const subject = hashKey([title, ...inputs]);
  const dryRun = useQuery({
    queryKey: ['preview', subject, settled],
    queryFn: async () => ({ subject, preview: await preview(settled) }),
    enabled: isReviewing,
    gcTime: 0,
    staleTime: 0,
    retry: false,
    // Without this, a moment without a leader would leave the button disabled for good.
    refetchInterval: ({ state }) => (state.error && isTemporary(state.error) ? RETRY_MS : false),
    placeholderData: (before) => before,
  });
  const previewed = dryRun.data?.preview;
  // A dry run that the write has overtaken fails, for example because the object now exists.
  const refusal = isReviewing && dryRun.error ? problemFromError(dryRun.error) : undefined;
  const shown = problem ?? refusal;
  // The reason changes only the command, so the button stays enabled while its dry run is under way.
  const isCurrent = dryRun.data?.subject === subject;
  const nothing = previewed !== undefined && (isNoOp?.(previewed) ?? false);

  const act = async (call: () => Promise<{ revision: string }>, before: string) => {
    if (isSending.current) return;
    isSending.current = true;
    setBusy(true);
    setProblem(undefined);
    try {
      setDone({ revision: (await call()).revision, before });
    } catch (error) {
      setProblem(problemFromError(error));
    } finally {
      isSending.current = false;
      setBusy(false);
    }
  };

  return (
    <Modal opened onClose={onClose} title={title} size="xl">
      <div className="dialog">
        {done === undefined ? (
          <>
            {children}
            <section aria-label="What will happen" aria-busy={!isCurrent} className="stack preview">
              <h3>What will happen</h3>
              <AccessGains gains={previewed?.gains} />
              {describe(previewed)}
              {(previewed?.warnings ?? []).map((warning) => (
                <Note key={warning} level="degraded" title={warning} />
              ))}
            </section>
            {(previewed === undefined || previewed.command != null) && (
              <section aria-label="Equivalent command" className="stack">
                <h3>Equivalent command</h3>
                <Command text={previewed?.command ?? 'rialto …'} />
              </section>
            )}
            <TextInput
              data-autofocus={children === undefined || undefined}
              label="Reason"
              description="Recorded in the change history"
              value={reason}
              maxLength={500}
              onChange={(event) => setReason(event.currentTarget.value)}
            />
            {shown && <ProblemNote problem={shown} />}
            <div className="dialog-foot">
              <Button variant="default" size="sm" onClick={onClose}>
                Cancel
              </Button>
              <Button
                size="sm"
                loading={isBusy}
                disabled={!isCurrent || nothing || dryRun.error !== null}
                onClick={() => void act(() => apply(reason), previewed?.revision ?? '')}
              >
                {verb}
              </Button>
            </div>
          </>
        ) : (
          <>
            {isFinal ? (
              <p className="strong" role="status">
                Done, as revision <code>{done.revision}</code>
              </p>
            ) : (
              <ConvergenceStatus revision={done.revision} />
            )}
            {shown && <ProblemNote problem={shown} />}
            <div className="dialog-foot">
              {!isFinal && done.before !== '' && done.before !== done.revision && (
                <Button
                  variant="default"
                  size="sm"
                  loading={isBusy}
                  onClick={() =>
                    void act(() => undo(done.revision, `undo of ${done.revision}`), '')
                  }
                >
                  Undo
                </Button>
              )}
              <Button size="sm" data-autofocus onClick={onClose}>
                Close
              </Button>
            </div>
          </>
        )}
      </div>
    </Modal>
  );
}

/** Polls until all gateways and DNS proxies serve the revision. */
export function ConvergenceStatus({ revision }: { revision: string }) {
  const { data, error } = useQuery({
    queryKey: ['convergence', revision],
    queryFn: () => convergence(revision),
    gcTime: 0,
    refetchInterval: ({ state }) =>
      state.data && state.data.acked >= state.data.total ? false : CONVERGENCE_MS,
  });
  const isAll = data !== undefined && data.acked >= data.total;
  return (
    <div className="stack" role="status">
      <p className="strong">
        <span style={{ color: 'var(--healthy)' }} aria-hidden="true">
          ✓{' '}
        </span>
        Done, as revision <code>{revision}</code>
      </p>
      {data && (
        <>
          <div
            className="progress"
            role="img"
            aria-label={`${data.acked} of ${data.total} gateways and DNS proxies serve it`}
          >
            <span
              style={{ width: `${data.total === 0 ? 100 : (data.acked / data.total) * 100}%` }}
            />
          </div>
          <p>
            {isAll
              ? `All ${data.total} gateways and DNS proxies serve it.`
              : `${data.acked} of ${data.total} gateways and DNS proxies serve it. Waiting for: ${data.missing
                  .slice(0, 5)
                  .map((one) => `${one.id} @${one.cluster}`)
                  .join(
                    ', ',
                  )}${data.missing.length > 5 ? ` and ${data.missing.length - 5} more` : ''}.`}
          </p>
          {(data.warnings ?? []).map((warning) => (
            <p key={warning} className="dim">
              <Prose text={warning} />
            </p>
          ))}
        </>
      )}
      {!data && !error && <p className="dim">Checking which gateways and DNS proxies serve it…</p>}
      {error !== null && (
        <p className="dim">
          Could not check which gateways and DNS proxies serve it: {error.message}
        </p>
      )}
    </div>
  );
}
