// The state of an edit: the YAML text, which the form and the editor both change, and its issues.

import { useMemo, useState } from 'react';
import { problemFromError } from '../../api/request';
import type { Problem } from '../../api/views';
import { type Document, desiredState } from '../document';
import type { ResourceKind } from '../kinds';
import { writeObject } from '../objects';
import type { FieldIssue } from '../schema';
import { type Path, isRecord, parsePath, setIn, textAt } from '../value';
import { emptySelectors } from './selectors';
import { parseYaml, toYaml } from './yaml-text';

/** What keeps a value from being sent at all: the fields that make up its address. */
export function identityIssues(kind: ResourceKind, value: unknown, before?: Document) {
  const issues: FieldIssue[] = [];
  if (textAt(value, ['kind']) !== kind.name)
    issues.push({ path: ['kind'], message: `Expected ${kind.name}.` });
  for (const field of kind.isNamespaced ? (['namespace', 'name'] as const) : (['name'] as const)) {
    const path = ['metadata', field];
    const text = textAt(value, path);
    if (before && text !== before.metadata[field])
      issues.push({ path, message: `The ${field} cannot change; create another object instead.` });
    else if (text === '') issues.push({ path, message: `Enter a ${field}.` });
    else if (!/^[a-z0-9-]+$/.test(text))
      issues.push({ path, message: 'Use lower-case letters, digits and hyphens.' });
  }
  return issues;
}

/** Places a refusal of the control plane at its field, if it names one of the object. */
export function refusalIssue({ field, detail }: Problem): FieldIssue[] {
  const path = parsePath(field ?? '');
  // At the field itself, the names of the object and of the field need not be repeated.
  const message = (detail.split(`\`${field}\``)[1] ?? detail)
    .replace(/^:? /, '')
    .replaceAll('`', '')
    .replace(/a nonzero u\d+/, 'a whole number above 0')
    .replace(/\bu(8|16|32|64)\b/, 'a whole number');
  return path[0] === 'spec' || path[0] === 'metadata' ? [{ path, message: message || detail }] : [];
}

export function useDraft(
  kind: ResourceKind,
  initial: Document,
  before: Document | undefined,
  restored?: string,
) {
  const [start] = useState(() => toYaml(desiredState(initial)));
  const [text, setText] = useState(restored ?? start);
  const [checked, setChecked] = useState<{ text: string; refusal?: Problem }>();
  const [isChecking, setChecking] = useState(false);
  const { value, errors } = useMemo(() => parseYaml(text), [text]);
  const refusal = checked?.text === text ? checked.refusal : undefined;
  const blocking = useMemo(
    () =>
      errors.length > 0
        ? []
        : [...identityIssues(kind, value, before), ...emptySelectors(kind.name, value, before)],
    [kind, value, errors, before],
  );
  const issues = useMemo(() => {
    const found = errors.length > 0 ? [] : kind.schema.check(value);
    const all = [...(refusal ? refusalIssue(refusal) : []), ...blocking, ...found];
    // One message for a field is enough, and the control plane's comes first.
    return all.filter((it, at) => all.findIndex(({ path }) => `${path}` === `${it.path}`) === at);
  }, [kind, value, errors, blocking, refusal]);

  /** Runs a dry run, and returns the object if the control plane would accept it. */
  const check = async (base: Document | undefined): Promise<Document | undefined> => {
    setChecked({ text });
    if (errors.length > 0 || blocking.length > 0) return undefined;
    const after = value as Document;
    setChecking(true);
    try {
      await writeObject(kind, { before: base, after }, { isPreview: true });
      return after;
    } catch (error) {
      setChecked({ text, refusal: problemFromError(error) });
      return undefined;
    } finally {
      setChecking(false);
    }
  };

  return {
    text,
    value,
    syntaxErrors: errors,
    issues,
    refusal,
    isChanged: text !== start,
    isChecking,
    wasChecked: checked !== undefined,
    fitsForm: isRecord(value),
    setText,
    set: (path: Path, next: unknown) => setText(toYaml(setIn(value, path, next))),
    check,
  };
}

export type Draft = ReturnType<typeof useDraft>;
