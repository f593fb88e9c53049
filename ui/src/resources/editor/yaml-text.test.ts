import { expect, test } from 'vitest';
import { kindNamed } from '../../../test/kinds';
import { applyCommand } from '../commands';
import { complete } from './completion';
import { parsePath } from '../value';
import { diffOf, locate, parseYaml, toYaml } from './yaml-text';

const TEXT = `spec:
  rules:
  - name: first
  - backendRefs:
    - {name: v1, weight: ten}
`;

test.each([
  ['spec.rules[1].backendRefs[0].weight', 'weight: ten'],
  ['spec.rules[0].timeouts.request', 'name'],
  ['spec.parentRefs', 'spec'],
  ['spec.rules[7]', 'rules'],
])('an error of %s marks its field, or the nearest one that exists', (field, marked) => {
  const [issue] = locate(TEXT, [{ path: parsePath(field), message: '' }]);
  expect(TEXT.slice(issue?.from, issue?.to)).toBe(marked);
});

test('the key of an annotation stays whole', () => {
  expect(parsePath('metadata.annotations.rialto.dev/a').at(-1)).toBe('rialto.dev/a');
});

test.each(['a: [1', 'a: 1\na: 2', 'a: 1\n---\nb: 2', 'a: *missing', 'a: &self [*self]'])(
  '%j is an error, not a value',
  (text) => {
    const { value, errors } = parseYaml(text);
    expect(value).toBeUndefined();
    expect(errors.length).toBeGreaterThan(0);
  },
);

test('text that another YAML reader would take for a boolean or a number is quoted', () => {
  expect(toYaml({ a: 'yes', b: '1.10' })).toBe('a: "yes"\nb: "1.10"\n');
});

test('a diff shows the spec, and not what the control plane sets', () => {
  const object = (resourceVersion: string, region: string) => ({
    apiVersion: 'v1',
    kind: 'Cluster',
    metadata: { name: 'east', resourceVersion },
    spec: { region },
  });
  expect(diffOf(object('1.1', 'eu'), object('1.2', 'eu'))).toBe('');
  expect(diffOf(object('1.1', 'eu'), object('1.2', 'us'))).toMatch(
    /^- +region: eu\n\+ +region: us$/m,
  );
});

test('neither a reason nor a value can end the command early', () => {
  const command = applyCommand(toYaml({ text: 'a\nEOF\nb' }), "it's $HOME");
  expect(command.split('\n')[0]).toBe("rialto apply -f - --reason 'it'\\''s $HOME' <<'EOF'");
  expect(command.match(/^EOF$/gm)).toHaveLength(1);
});

const { schema } = kindNamed('HTTPRoute');

test.each([
  ['', 'spec'],
  ['spec:\n  ru', 'rules'],
  ['spec:\n  rules:\n  - ', 'backendRefs'],
  [`${TEXT}\n    # a comment\n    time`, 'timeouts'],
  [`${TEXT}    - name: v2\n      `, 'weight'],
  ['spec:\n  rules:\n    - matches:\n        - path:\n            type: Pa', 'PathPrefix'],
])('after %j the schema offers %s', (before, label) => {
  expect(complete(schema, before).suggestions.map((it) => it.label)).toContain(label);
});

test('a list is completed with its first dash, and free text is not completed', () => {
  const { typed, suggestions } = complete(schema, 'spec:\n  ru');
  expect(typed).toBe(2);
  expect(suggestions.find(({ label }) => label === 'rules')?.apply).toBe('rules:\n    - ');
  expect(complete(schema, 'metadata:\n  name: re').suggestions).toEqual([]);
  expect(complete(schema, 'sta').suggestions.map(({ label }) => label)).not.toContain('status');
});

test('a trailing separator is accepted, and non-breaking spaces are named', () => {
  expect(parseYaml('a: 1\n---\n')).toEqual({ value: { a: 1 }, errors: [] });
  expect(parseYaml('a:\n\u00a0\u00a0b: 1').errors[0]?.message).toMatch(/non-breaking/);
});
