// Completes field names and values in YAML from the schema. It reads indentation rather than a
// syntax tree, because the text is rarely valid while somebody types.

import type { ObjectSchema } from '../schema';
import type { Path } from '../value';

export interface Suggestion {
  label: string;
  apply: string;
  detail?: string;
  info?: string;
  boost?: number;
}

/** Indentation with list dashes, an optional `key:`, and the rest. */
const LINE = /^((?: *- )* *)(?:([\w./-]+):(?: +|$))?(.*)$/;

interface Step {
  column: number;
  step: string | number;
}

/** The keys and list items that enclose the end of the last line. */
function enclosing(lines: string[]): Step[] {
  let steps: Step[] = [];
  for (const [index, line] of lines.entries()) {
    if (/^\s*(#|$)/.test(line) && index < lines.length - 1) continue;
    const [, lead = '', key] = LINE.exec(line) ?? [];
    for (const { index: column } of lead.matchAll(/-/g)) {
      // A list may start in the column of its key.
      const isOuter = (it: Step) =>
        it.column < column || (it.column === column && typeof it.step === 'string');
      steps = [...steps.filter(isOuter), { column, step: 0 }];
    }
    steps = steps.filter(({ column }) => column < lead.length);
    if (key !== undefined) steps.push({ column: lead.length, step: key });
  }
  return steps;
}

/** What can be written at the end of `before`, and how many typed characters it replaces. */
export function complete(
  schema: ObjectSchema,
  before: string,
): { typed: number; suggestions: Suggestion[] } {
  const lines = before.split('\n');
  const [, lead = '', key, rest = ''] = LINE.exec(lines.at(-1) ?? '') ?? [];
  const [, list, word] = /^(\[(?:[^\]]*,)? *)?([\w./-]*)$/.exec(rest) ?? [];
  if (word === undefined || before.endsWith(':')) return { typed: 0, suggestions: [] };
  const path: Path = [...enclosing(lines).map(({ step }) => step), ...(list ? [0] : [])];
  const values = schema
    .valuesAt(path)
    .map(({ name, description }) => ({ label: name, apply: name, info: description }));
  const indent = `\n${' '.repeat(lead.length + 2)}`;
  const openings: Record<string, string> = { object: indent, array: `${indent}- ` };
  const fields = (key === undefined && !list ? schema.fieldsAt(path) : []).map((field) => ({
    label: field.name,
    apply: `${field.name}:${openings[field.type] ?? ' '}`,
    detail: field.isRequired ? `${field.type}, required` : field.type,
    info: field.description,
    boost: field.isRequired ? 1 : 0,
  }));
  return { typed: word.length, suggestions: [...values, ...fields] };
}
