// Objects as YAML text: writing, parsing, diffs, and the position of a field in the text.

import { structuredPatch } from 'diff';
import { type Document as Yaml, isMap, isNode, isScalar, isSeq } from 'yaml';
import { parseDocument, stringify } from 'yaml';
import { type Document, desiredState } from '../document';
import type { FieldIssue } from '../schema';
import type { Path } from '../value';

export interface TextIssue {
  from: number;
  to: number;
  message: string;
}

export function toYaml(value: unknown): string {
  // `compat` quotes words such as `yes`, which other YAML readers take for booleans.
  return stringify(value, { lineWidth: 0, aliasDuplicateObjects: false, compat: 'yaml-1.1' });
}

/** The value of the text, or its syntax errors. */
export function parseYaml(text: string): { value?: unknown; errors: TextIssue[] } {
  const indent = /^ *\u00a0/m.exec(text);
  if (indent) {
    const message = 'This line is indented with non-breaking spaces. Replace them with spaces.';
    return { errors: [{ from: indent.index, to: indent.index + indent[0].length, message }] };
  }
  // A separator at the very end starts no other object.
  const yaml = parseDocument(text.replace(/\n---\s*$/, '\n'), { prettyErrors: false });
  const errors = yaml.errors.map(({ code, pos: [from, to], message }) => ({
    from: Math.min(from, text.length),
    to: Math.min(to, text.length),
    message: code === 'MULTIPLE_DOCS' ? 'Edit one object at a time: remove the ---.' : message,
  }));
  if (errors.length > 0) return { errors };
  try {
    const value: unknown = yaml.toJS();
    // An alias can name its own parent, which JSON cannot express.
    JSON.stringify(value);
    return { value, errors };
  } catch (error) {
    return { errors: [{ from: 0, to: 0, message: String(error).split('\n')[0] ?? '' }] };
  }
}

/** Places each issue at its field, or at the nearest parent if the field is missing. */
export function locate(text: string, issues: FieldIssue[]): TextIssue[] {
  const yaml = parseDocument(text);
  return issues.map(({ path, message }) => ({ ...rangeOf(yaml, path), message }));
}

function rangeOf(yaml: Yaml, path: Path): { from: number; to: number } {
  let node: unknown = yaml.contents;
  let range = { from: 0, to: 0 };
  for (const step of path) {
    const pair = isMap(node)
      ? node.items.find(({ key }) => isScalar(key) && String(key.value) === String(step))
      : undefined;
    node = isSeq(node) ? node.items[Number(step)] : pair?.value;
    const first = pair?.key ?? (isMap(node) ? node.items[0]?.key : undefined) ?? node;
    const last = isScalar(node) ? node : first;
    if (!isNode(first) || !isNode(last) || !first.range || !last.range) break;
    range = { from: first.range[0], to: last.range[1] };
  }
  return range;
}

/** A unified diff of the desired state; empty if it is the same. */
export function diffOf(before?: Document | null, after?: Document | null): string {
  const text = (document?: Document | null) => (document ? toYaml(desiredState(document)) : '');
  const { hunks } = structuredPatch('', '', text(before), text(after), '', '', { context: 4 });
  return hunks.map(({ lines }) => `${lines.join('\n')}\n`).join('@@\n');
}
