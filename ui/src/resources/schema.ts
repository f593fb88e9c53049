// Reads the JSON Schemas of the OpenAPI document, for completion and for errors while typing.
// The control plane has the last word: what is found here never blocks a change.

import { type Path, isRecord } from './value';

export interface Schema {
  $ref?: string;
  anyOf?: Schema[];
  oneOf?: Schema[];
  type?: string | string[];
  enum?: unknown[];
  const?: unknown;
  default?: unknown;
  description?: string;
  readOnly?: boolean;
  pattern?: string;
  minimum?: number;
  maximum?: number;
  items?: Schema;
  properties?: Record<string, Schema>;
  additionalProperties?: Schema | boolean;
  required?: string[];
}

/** `components.schemas` of the OpenAPI document. */
export type Definitions = Record<string, Schema>;

export interface FieldIssue {
  path: Path;
  message: string;
}

export interface Choice {
  name: string;
  description?: string;
}

export interface FieldChoice extends Choice {
  type: string;
  isRequired: boolean;
}

const TYPE_NAMES: Record<string, string> = {
  object: 'fields',
  array: 'a list',
  string: 'text',
  integer: 'a whole number',
  number: 'a number',
  boolean: 'true or false',
};

/** Plain words for the patterns that most fields have, each recognized by what it accepts. */
const PATTERN_NAMES = [
  { accepts: '1m30s', rejects: 'abc', text: 'a duration such as 500ms, 30s or 5m' },
  { accepts: 'a-1', rejects: 'a*', text: 'up to 63 lower-case letters, digits and inner hyphens' },
];

export class ObjectSchema {
  constructor(
    private readonly definitions: Definitions,
    private readonly root: Schema,
  ) {}

  /** The fields that can be written in the object at `path`. */
  fieldsAt(path: Path): FieldChoice[] {
    const fields = this.at(path).flatMap(({ properties = {}, required = [] }) =>
      Object.entries(properties)
        .filter(([, field]) => !field.readOnly)
        .map(([name, field]) => {
          const [first] = this.variants(field);
          const description = field.description ?? first?.description;
          const type = (first && typesOf(first)[0]) ?? 'string';
          return { name, description, type, isRequired: required.includes(name) };
        }),
    );
    return unique(fields);
  }

  /** The values that the field at `path` can have, if there are only a few. */
  valuesAt(path: Path): Choice[] {
    const values = this.at(path).flatMap((schema) => {
      const names = typesOf(schema).includes('boolean') ? [true, false] : valuesOf(schema);
      const description = names.length === 1 ? schema.description : undefined;
      return names.map((name) => ({ name: String(name), description }));
    });
    return unique(values);
  }

  check(value: unknown): FieldIssue[] {
    return this.checkValue(this.root, value, []);
  }

  private at(path: Path): Schema[] {
    return path.reduce(
      (schemas: Schema[], step) =>
        schemas.flatMap((schema) => {
          const inner = typeof step === 'number' ? schema.items : fieldOf(schema, step);
          return inner ? this.variants(inner) : [];
        }),
      this.variants(this.root),
    );
  }

  /** Follows references and flattens alternatives, leaving out `null`. */
  private variants(schema: Schema): Schema[] {
    if (schema.$ref !== undefined) {
      const target = this.definitions[schema.$ref.replace(/^.*\//, '')] ?? {};
      return this.variants(target).map((one) => ({
        ...one,
        required: [...(one.required ?? []), ...(schema.required ?? [])],
      }));
    }
    const alternatives = schema.anyOf ?? schema.oneOf;
    if (alternatives && !schema.properties) return alternatives.flatMap((it) => this.variants(it));
    return schema.type === 'null' ? [] : [schema];
  }

  private checkValue(schema: Schema, value: unknown, path: Path): FieldIssue[] {
    if (value === null || schema.readOnly) return [];
    const variants = this.variants(schema);
    const values = variants.map(valuesOf);
    if (values.length > 0 && values.every((some) => some.length > 0)) {
      const all = values.flat();
      return all.includes(value) ? [] : [{ path, message: `Expected ${orList(all)}.` }];
    }
    // Of several alternatives, the user most likely meant the one with the fewest issues.
    const results = variants.map((variant) => this.checkVariant(variant, value, path));
    // An issue inside the value shows that it has that alternative's type.
    const isOtherType = (issues: FieldIssue[]) => Number(issues[0]?.path === path);
    results.sort(
      (one, other) => isOtherType(one) - isOtherType(other) || one.length - other.length,
    );
    return results[0] ?? [];
  }

  private checkVariant(schema: Schema, value: unknown, path: Path): FieldIssue[] {
    const expected = expectation(schema, value);
    if (expected !== undefined)
      return [{ path, message: value === '' ? 'Enter a value.' : `Expected ${expected}.` }];
    if (Array.isArray(value))
      return value.flatMap((it, index) =>
        this.checkValue(schema.items ?? {}, it, [...path, index]),
      );
    if (!isRecord(value)) return [];
    const missing = (schema.required ?? [])
      .filter((name) => value[name] == null)
      .map((name) => ({ path: [...path, name], message: `The field ${name} is required.` }));
    const present = Object.entries(value).flatMap(([name, inner]) => {
      const field = fieldOf(schema, name);
      if (field) return this.checkValue(field, inner, [...path, name]);
      if (schema.additionalProperties !== false) return [];
      const known = Object.keys(schema.properties ?? {});
      const hint = known.length > 0 ? `; expected ${orList(known)}` : '';
      return [{ path: [...path, name], message: `Unknown field ${name}${hint}.` }];
    });
    return [...present, ...missing];
  }
}

/** What the schema expects instead of this value, apart from its fields and items. */
function expectation(schema: Schema, value: unknown): string | undefined {
  const { pattern, minimum = -Infinity, maximum = Infinity } = schema;
  const types = typesOf(schema);
  const values = valuesOf(schema);
  if (values.length > 0) return values.includes(value) ? undefined : orList(values);
  if (types.length > 0 && !types.some((type) => hasType(value, type)))
    return orList(types.map((type) => TYPE_NAMES[type] ?? type));
  if (typeof value === 'number' && value < minimum) return `at least ${minimum}`;
  if (typeof value === 'number' && value > maximum) return `at most ${maximum}`;
  if (typeof value !== 'string' || pattern === undefined) return undefined;
  const regex = new RegExp(pattern);
  if (regex.test(value)) return undefined;
  const named = PATTERN_NAMES.find((it) => regex.test(it.accepts) && !regex.test(it.rejects));
  return named?.text ?? `text that matches ${pattern}`;
}

function hasType(value: unknown, type: string): boolean {
  if (type === 'integer') return Number.isInteger(value);
  if (type === 'array') return Array.isArray(value);
  return type === 'object' ? isRecord(value) : typeof value === type;
}

function typesOf({ type = [] }: Schema): string[] {
  return [type].flat().filter((name) => name !== 'null');
}

function valuesOf(schema: Schema): unknown[] {
  return schema.const === undefined ? (schema.enum ?? []) : [schema.const];
}

function fieldOf({ properties = {}, additionalProperties }: Schema, name: string) {
  if (Object.hasOwn(properties, name)) return properties[name];
  return typeof additionalProperties === 'object' ? additionalProperties : undefined;
}

function orList(values: unknown[]): string {
  const names = values.map(String);
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} or ${names.at(-1)}`;
}

function unique<T extends Choice>(choices: T[]): T[] {
  return [...new Map(choices.map((choice) => [choice.name, choice])).values()];
}
