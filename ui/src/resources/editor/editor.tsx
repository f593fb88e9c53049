// Creates or edits one object, in a form or as YAML. Nothing is written before the review.

import { Button } from '@mantine/core';
import { useDebouncedValue } from '@mantine/hooks';
import { Suspense, lazy, useEffect, useMemo, useRef, useState } from 'react';
import { problemFromError } from '../../api/request';
import type { Problem } from '../../api/views';
import { Diff } from '../../components/changes';
import { CopyButton } from '../../components/command';
import { loadWithRetry } from '../../components/lazy-chunk';
import { Loading, Note, Panel, ProblemNote } from '../../components/panel';
import { ChangeDialog, NOT_FOUND, isConflict } from '../dialogs/change-dialog';
import { type Document, desiredState } from '../document';
import { type Draft, useDraft } from './draft';
import { ObjectForm, hasForm } from '../forms/object-form';
import type { ResourceKind } from '../kinds';
import { TYPING_PAUSE_MS } from '../limits';
import { getObject } from '../objects';
import { formatPath, getIn, merge } from '../value';
import { Segments } from '../../components/segments';
import type { YamlEditorHandle } from './yaml-editor';
import { diffOf, locate, toYaml } from './yaml-text';

// Not prefetched: it is the largest chunk, and of no use while the control plane is down.
const YamlEditor = lazy(() => loadWithRetry(() => import('./yaml-editor')));

/** An edit that is not saved yet, with the version that it started from. */
export interface UnsavedEdit {
  text: string;
  before?: Document;
}

export interface EditorProps {
  kind: ResourceKind;
  /** The stored object, or a template if `isNew`. Later versions do not replace the user's edit. */
  initial: Document;
  isNew: boolean;
  /** An edit that the end of the session interrupted. */
  restored?: UnsavedEdit;
  onUnsaved: (edit: UnsavedEdit | undefined) => void;
  onDone: (written?: Document) => void;
}

export function Editor({ kind, initial, isNew, restored, onUnsaved, onDone }: EditorProps) {
  const [before, setBefore] = useState(restored ? restored.before : isNew ? undefined : initial);
  const draft = useDraft(kind, initial, before, restored?.text);
  const [isYaml, setYaml] = useState(!hasForm(kind) || !draft.fitsForm);
  const [reviewed, setReviewed] = useState<Document>();
  // The YAML editor reads its text once, so a merge starts a new one.
  const [merges, setMerges] = useState(0);
  const body = useRef<HTMLDivElement>(null);
  const { text, isChanged } = draft;
  useEffect(
    () => onUnsaved(isChanged ? { text, before } : undefined),
    [onUnsaved, isChanged, text, before],
  );

  const review = async (base: Document | undefined) => {
    setBefore(base);
    const after = await draft.check(base);
    setReviewed(after);
    // The fields show their errors only after the next render.
    if (!after) setTimeout(() => showFirstError(body.current));
  };

  const keepBoth = (base: Document, latest: Document) => {
    setBefore(latest);
    draft.setText(toYaml(merge(desiredState(base), draft.value, desiredState(latest))));
    setMerges(merges + 1);
  };

  return (
    <div className="editor" data-form={!isYaml} ref={body}>
      <Panel
        title="Configuration"
        note={isYaml ? 'Ctrl+Space completes fields and values' : 'other fields are kept'}
        actions={
          hasForm(kind) && (
            <Segments
              label="Edit as"
              value={isYaml ? 'YAML' : 'Form'}
              onChange={(mode) => setYaml(mode === 'YAML')}
              options={[
                { value: 'Form', label: 'Form', disabled: !draft.fitsForm },
                { value: 'YAML', label: 'YAML' },
              ]}
            />
          )
        }
      >
        <div className="object-form">
          {restored && <Note level="idle" title="Your unsaved edit was restored" />}
          {isYaml ? (
            <YamlPane key={merges} kind={kind} draft={draft} />
          ) : (
            <FormPane kind={kind} draft={draft} isNew={isNew} />
          )}
          {draft.refusal && isConflict(draft.refusal) && before ? (
            <Conflict
              kind={kind}
              before={before}
              onOverwrite={(latest) => void review(latest)}
              onMerge={(latest) => keepBoth(before, latest)}
            />
          ) : (
            draft.refusal && <ProblemNote problem={draft.refusal} />
          )}
          <div className="dialog-foot editor-foot">
            <Button variant="default" size="sm" onClick={() => onDone()}>
              Cancel
            </Button>
            <Button size="sm" aria-busy={draft.isChecking} onClick={() => void review(before)}>
              Review…
            </Button>
          </div>
        </div>
      </Panel>
      {!isYaml && (
        <Panel
          title="As YAML"
          className="editor-side"
          actions={<CopyButton text={draft.text} what="the YAML" />}
          isFlush
        >
          <YamlText text={draft.text} />
        </Panel>
      )}
      {reviewed && (
        <ChangeDialog
          kind={kind}
          change={{ before, after: reviewed }}
          onWritten={() => onUnsaved(undefined)}
          onConflict={() => {
            setReviewed(undefined);
            void review(before);
          }}
          onClose={(isWritten) => (isWritten ? onDone(reviewed) : setReviewed(undefined))}
        />
      )}
    </div>
  );
}

function showFirstError(editor: HTMLElement | null): void {
  const field = editor?.querySelector<HTMLElement>('[aria-invalid=true]');
  field?.focus();
  (field ?? editor?.querySelector('.issues li, [role=alert]'))?.scrollIntoView({ block: 'center' });
}

export function YamlText({ text }: { text: string }) {
  return (
    <pre className="yaml" tabIndex={0} role="group" aria-label="The object as YAML">
      {text}
    </pre>
  );
}

function FormPane({ kind, draft, isNew }: { kind: ResourceKind; draft: Draft; isNew: boolean }) {
  const { value, set, wasChecked } = draft;
  // Before the first review, a field that is still empty is no mistake.
  const issues = draft.issues.filter(({ path }) => wasChecked || (getIn(value, path) ?? '') !== '');
  return (
    <>
      <ObjectForm kind={kind} isNew={isNew} form={{ value, set, issues, schema: kind.schema }} />
      {wasChecked && !draft.refusal && issues.length > 0 && (
        <ul className="issues" aria-label="Problems">
          {issues.map(({ path, message }) => (
            <li key={`${path}`}>
              <code>{formatPath(path)}</code> {message}
            </li>
          ))}
        </ul>
      )}
    </>
  );
}

function YamlPane({ kind, draft }: { kind: ResourceKind; draft: Draft }) {
  const { text, syntaxErrors, issues } = draft;
  const editor = useRef<YamlEditorHandle>(null);
  const found = useMemo(
    () => ({ text, issues: [...syntaxErrors, ...locate(text, issues)] }),
    [text, syntaxErrors, issues],
  );
  const [shown] = useDebouncedValue(found, TYPING_PAUSE_MS);
  return (
    <Suspense fallback={<Loading label="the editor" rows={11} />}>
      <YamlEditor
        ref={editor}
        initial={text}
        schema={kind.schema}
        issues={shown.issues}
        onChange={draft.setText}
      />
      <ul className="issues" aria-label="Problems" aria-live="polite">
        {shown.issues.map((issue, index) => (
          <li key={index}>
            <button type="button" className="pick" onClick={() => editor.current?.reveal(issue)}>
              <b>Line {shown.text.slice(0, issue.from).split('\n').length}:</b> {issue.message}
            </button>
          </li>
        ))}
      </ul>
    </Suspense>
  );
}

/** Shows what somebody else changed since the edit began. The user's own edit is kept. */
function Conflict({
  kind,
  before,
  onOverwrite,
  onMerge,
}: {
  kind: ResourceKind;
  before: Document;
  /** `latest` is undefined if the object was deleted. */
  onOverwrite: (latest: Document | undefined) => void;
  onMerge: (latest: Document) => void;
}) {
  const [latest, setLatest] = useState<Document>();
  const [problem, setProblem] = useState<Problem>();
  useEffect(() => {
    getObject(kind, before.metadata).then(setLatest, (it) => setProblem(problemFromError(it)));
  }, [kind, before]);
  const note = useRef<HTMLDivElement>(null);
  useEffect(() => void note.current?.scrollIntoView({ block: 'center' }), [latest, problem]);
  if (problem?.status === NOT_FOUND)
    return (
      <div role="alert" ref={note}>
        <Note level="degraded" title={`This ${kind.name} was deleted while you were editing it`}>
          <div>
            <Button variant="default" onClick={() => onOverwrite(undefined)}>
              Create it again from my edit…
            </Button>
          </div>
        </Note>
      </div>
    );
  if (problem) return <ProblemNote problem={problem} />;
  return (
    <div role="alert" ref={note}>
      <Note level="degraded" title={`This ${kind.name} changed while you were editing it`}>
        {latest && (
          <>
            <Diff text={diffOf(before, latest)} />
            <p>
              Add this change to your edit, or replace it. Where both set the same field or reorder
              the same list, yours is kept.
            </p>
            <div className="row">
              <Button onClick={() => onMerge(latest)}>Keep both changes</Button>
              <Button variant="default" onClick={() => onOverwrite(latest)}>
                Replace it with mine…
              </Button>
            </div>
          </>
        )}
      </Note>
    </div>
  );
}
