// The review of a change to one object: its plan, its diff and its command, and then the write.

import { useQueryClient } from '@tanstack/react-query';
import { useRef } from 'react';
import { problemFromError } from '../../api/request';
import type { Problem, Written } from '../../api/views';
import { ActionDialog } from '../../components/action';
import { Diff } from '../../components/changes';
import { applyCommand, deleteCommand } from '../commands';
import { desiredState, fullName } from '../document';
import { PredictedImpact } from './impact';
import { useStaging } from './staging';
import type { ResourceKind } from '../kinds';
import { type ObjectChange, subjectOf, writeObject } from '../objects';
import { type Prediction, usePredict } from '../plan';
import { diffOf, toYaml } from '../editor/yaml-text';
import '../resources.css';

export type Reviewed = Written & { command: string; prediction: Prediction };

export const NOT_FOUND = 404;
const PRECONDITION_FAILED = 412;

export function isConflict({ status }: Problem): boolean {
  return status === PRECONDITION_FAILED || status === NOT_FOUND;
}

export function ChangePreview({ preview }: { preview: Reviewed | undefined }) {
  if (!preview) return <p className="dim">Loading the plan…</p>;
  const diff = diffOf(preview.before, preview.after);
  return (
    <>
      <PredictedImpact prediction={preview.prediction} />
      {diff === '' ? <p>The object stays as it is.</p> : <Diff text={diff} />}
    </>
  );
}

export function ChangeDialog({
  kind,
  change,
  verb = !change.after ? 'Delete' : change.before ? 'Save' : 'Create',
  title = `${verb} ${kind.name} ${fullName(subjectOf(change))}`,
  onWritten,
  onConflict,
  onClose,
}: {
  kind: ResourceKind;
  change: ObjectChange;
  verb?: string;
  title?: string;
  onWritten?: () => void;
  /** Called if the object changed or was deleted while the dialog was open. */
  onConflict?: () => void;
  onClose: (isWritten: boolean) => void;
}) {
  const client = useQueryClient();
  const predict = usePredict();
  const isWritten = useRef(false);
  const isWriting = useRef(false);
  const { plan, isTyping, fields } = useStaging(change.after);
  const command = (reason: string) =>
    change.after === undefined
      ? deleteCommand(kind.name, fullName(change.before), reason)
      : applyCommand(toYaml(desiredState(change.after)), reason, plan);
  const write = (isPreview: boolean, reason: string) =>
    writeObject(kind, change, { isPreview, reason, plan }).catch((error: unknown) => {
      // A dry run that the write has overtaken conflicts only with that write.
      const isOvertaken = isPreview && (isWriting.current || isWritten.current);
      if (!isOvertaken && isConflict(problemFromError(error))) onConflict?.();
      throw error;
    });
  return (
    <ActionDialog<Reviewed>
      title={title}
      verb={verb}
      inputs={[change, plan]}
      preview={async (reason) => {
        const written = await write(true, reason);
        const prediction = await predict(change, written.revision);
        return { ...written, prediction, command: command(reason) };
      }}
      apply={async (reason) => {
        isWriting.current = true;
        const written = await write(false, reason).finally(() => (isWriting.current = false));
        isWritten.current = true;
        onWritten?.();
        return written;
      }}
      isNoOp={({ outcome }) => outcome === 'unchanged' || isTyping}
      describe={(preview) => (
        <>
          <ChangePreview preview={preview} />
          {fields}
        </>
      )}
      onClose={() => {
        if (isWritten.current) {
          client.removeQueries({ queryKey: ['object'] });
          void client.invalidateQueries({ queryKey: ['objects'] });
          void client.invalidateQueries({ queryKey: ['rollouts'] });
        }
        onClose(isWritten.current);
      }}
    />
  );
}
