// The YAML editor: CodeMirror with completion and inline errors. It is a chunk of its own.

import { type CompletionContext, acceptCompletion, autocompletion } from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { yaml } from '@codemirror/lang-yaml';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { lintGutter, lintKeymap, setDiagnostics } from '@codemirror/lint';
import { EditorView, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { type Ref, useEffect, useEffectEvent, useImperativeHandle, useRef } from 'react';
import { complete } from './completion';
import type { ObjectSchema } from '../schema';
import type { TextIssue } from './yaml-text';

export interface YamlEditorHandle {
  /** Moves the cursor and the focus to the issue. */
  reveal(issue: TextIssue): void;
}

const HIGHLIGHT = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--link)' },
  { tag: tags.string, color: 'var(--healthy)' },
  { tag: [tags.comment, tags.separator, tags.punctuation], color: 'var(--dim)' },
]);

const THEME = EditorView.theme({
  '&': { border: '1px solid var(--control)', borderRadius: '6px', background: 'var(--surface)' },
  '&.cm-focused': { outline: '2px solid var(--focus)' },
  '.cm-scroller': { font: '12px/1.6 var(--mono)', borderRadius: '6px' },
  '.cm-content': { minHeight: '320px', caretColor: 'var(--text) !important' },
  '.cm-gutters.cm-gutters': { background: 'var(--sunken)', color: 'var(--dim)', border: '0' },
  '.cm-tooltip.cm-tooltip': {
    background: 'var(--raised)',
    border: '1px solid var(--line-strong)',
    borderRadius: '6px',
  },
  '.cm-tooltip.cm-tooltip-autocomplete > ul > li[aria-selected]': {
    background: 'var(--accent-soft)',
    color: 'var(--text)',
  },
  '.cm-panels.cm-panels': { background: 'var(--sunken)', color: 'var(--text)' },
  '.cm-completionDetail': { color: 'var(--dim)', fontStyle: 'normal' },
});

function completionSource(schema: ObjectSchema) {
  return ({ state, pos, explicit }: CompletionContext) => {
    const { typed, suggestions } = complete(schema, state.sliceDoc(0, pos));
    const isWanted = explicit || typed > 0 || state.sliceDoc(Math.max(0, pos - 2), pos) === ': ';
    return isWanted ? { from: pos - typed, options: suggestions } : null;
  };
}

export default function YamlEditor({
  initial,
  schema,
  issues,
  onChange,
  ref,
}: {
  initial: string;
  schema: ObjectSchema;
  issues: TextIssue[];
  onChange: (text: string) => void;
  ref: Ref<YamlEditorHandle>;
}) {
  const parent = useRef<HTMLDivElement>(null);
  const view = useRef<EditorView>(undefined);
  const changed = useEffectEvent(onChange);
  const start = useRef(initial);
  useEffect(() => {
    const nonce = document.querySelector('meta[name="csp-nonce"]')?.getAttribute('content');
    const editor = new EditorView({
      doc: start.current,
      parent: parent.current ?? undefined,
      extensions: [
        EditorView.cspNonce.of(nonce ?? ''),
        EditorView.contentAttributes.of({ 'aria-label': 'YAML', tabindex: '0' }),
        EditorView.updateListener.of(({ docChanged, state }) => {
          if (docChanged) changed(state.doc.toString());
        }),
        [lineNumbers(), lintGutter(), history(), yaml(), syntaxHighlighting(HIGHLIGHT), THEME],
        autocompletion({ override: [completionSource(schema)], icons: false }),
        // Tab does not indent, so that it can leave the editor.
        keymap.of([{ key: 'Tab', run: acceptCompletion }, ...defaultKeymap]),
        keymap.of([...historyKeymap, ...lintKeymap]),
      ],
    });
    view.current = editor;
    return () => editor.destroy();
  }, [schema]);
  useEffect(() => {
    const editor = view.current;
    if (!editor) return;
    const diagnostics = issues
      .filter(({ to }) => to <= editor.state.doc.length)
      .map((issue) => ({ ...issue, severity: 'error' as const }));
    editor.dispatch(setDiagnostics(editor.state, diagnostics));
  }, [issues]);
  useImperativeHandle(ref, () => ({
    reveal({ from }) {
      const anchor = Math.min(from, view.current?.state.doc.length ?? 0);
      view.current?.dispatch({ selection: { anchor }, scrollIntoView: true });
      view.current?.focus();
    },
  }));
  return <div ref={parent} />;
}
