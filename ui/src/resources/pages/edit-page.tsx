// Puts the editor on a page, and asks before navigation discards an edit.

import { Button, Modal } from '@mantine/core';
import { useBlocker, useNavigate } from '@tanstack/react-router';
import { useCallback, useRef, useState } from 'react';
import { useSession } from '../../api/session';
import { objectLink } from '../../components/links';
import type { Document } from '../document';
import { Editor, type EditorProps, type UnsavedEdit } from '../editor/editor';

/** Unsaved edits by user and object. They outlive the page, which the sign-in form replaces. */
const unsavedEdits = new Map<string, UnsavedEdit>();

export function EditPage(props: Pick<EditorProps, 'kind' | 'initial' | 'isNew'>) {
  const { kind, initial, isNew } = props;
  const navigate = useNavigate();
  const isUnsaved = useRef(false);
  const { state } = useSession();
  const actor = state.kind === 'in' ? state.session.actor : '';
  const key = JSON.stringify([
    actor,
    kind.name,
    initial.metadata.namespace,
    initial.metadata.name,
    isNew,
  ]);
  const [restored] = useState(() => unsavedEdits.get(key));
  const onUnsaved = useCallback(
    (edit: UnsavedEdit | undefined) => {
      isUnsaved.current = edit !== undefined;
      if (edit) unsavedEdits.set(key, edit);
      else unsavedEdits.delete(key);
    },
    [key],
  );
  const shouldBlock = useCallback(() => isUnsaved.current, []);
  const blocker = useBlocker({
    shouldBlockFn: shouldBlock,
    enableBeforeUnload: shouldBlock,
    withResolver: true,
  });
  const onDone = (written?: Document) => {
    if (written) onUnsaved(undefined);
    if (isNew && !written)
      return void navigate({ to: '/resources/$kind', params: { kind: kind.name }, search: {} });
    const { metadata } = written ?? initial;
    void navigate({ ...objectLink({ kind: kind.name, ...metadata }), replace: true });
  };
  return (
    <>
      <Editor {...props} restored={restored} onUnsaved={onUnsaved} onDone={onDone} />
      {blocker.status === 'blocked' && (
        <Modal opened onClose={blocker.reset} title="Discard your changes?" size="sm">
          <div className="dialog-foot">
            <Button
              variant="default"
              size="sm"
              onClick={() => {
                onUnsaved(undefined);
                blocker.proceed();
              }}
            >
              Discard
            </Button>
            <Button size="sm" data-autofocus onClick={blocker.reset}>
              Keep editing
            </Button>
          </div>
        </Modal>
      )}
    </>
  );
}
