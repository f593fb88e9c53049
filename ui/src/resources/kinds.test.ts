import { readFileSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { KINDS, OPENAPI, kindNamed } from '../../test/kinds';
import { type Document, locationOf, summaryOf, template } from './document';
import { ObjectSchema } from './schema';
import { formatPath, parsePath, setIn } from './value';

test('every kind of the API is found, with what can be done to it', () => {
  const all = new ObjectSchema(OPENAPI.components.schemas, { $ref: '#/components/schemas/Kind' });
  const names = (some: { name: string }[]) => some.map(({ name }) => name).sort();
  expect(names(KINDS)).toEqual(names(all.valuesAt([])));
  expect(kindNamed('HTTPRoute')).toMatchObject({
    plural: 'httproutes',
    apiVersion: 'gateway.networking.k8s.io/v1',
    isNamespaced: true,
    isWritable: true,
  });
  expect(kindNamed('ApiToken')).toMatchObject({ isWritable: false, isDeletable: true });
  expect(kindNamed('Service')).toMatchObject({ isWritable: false, isDeletable: false });
});

test('every kind has a description of its own', () => {
  const descriptions = KINDS.map(({ description }) => description);
  expect(descriptions).not.toContain('');
  expect(new Set(descriptions).size).toBe(KINDS.length);
});

test('no example of the manual gets an error', () => {
  const directory = '../deploy/examples';
  const documents = readdirSync(directory)
    .filter((file) => file.endsWith('.yaml'))
    .flatMap((file) => [...parseAllDocuments(readFileSync(`${directory}/${file}`, 'utf8'))])
    .map((yaml) => yaml.toJS() as Document);
  expect(documents.length).toBeGreaterThan(20);
  for (const document of documents)
    expect(kindNamed(document.kind).schema.check(document), document.metadata.name).toEqual([]);
});

test.each([
  ['spec.rules[0].backendRefs[0].weight', 'ten', 'Expected a whole number.'],
  ['spec.rules[0].backendRefs[0].port', 70_000, 'Expected at most 65535.'],
  ['spec.rules[0].timeouts.request', '2', 'Expected a duration such as 500ms, 30s or 5m.'],
  ['spec.rules[0].backendRefs[0].kind', 'Service', 'Expected ServiceImport.'],
  [
    'spec.rules[0].timeouts.total',
    '2s',
    'Unknown field total; expected backendRequest or request.',
  ],
  ['spec.parentRefs', undefined, 'The field parentRefs is required.'],
  ['metadata.namespace', undefined, 'The field namespace is required.'],
  ['metadata.name', 'A', 'Expected up to 63 lower-case letters, digits and inner hyphens.'],
])('%s: %s is an error of that field', (field, value, message) => {
  const kind = kindNamed('HTTPRoute');
  const issues = kind.schema.check(setIn(template(kind, 'books', 'a'), parsePath(field), value));
  expect(issues.map((it) => [formatPath(it.path), it.message])).toEqual([[field, message]]);
});

test('emptying the last field of a setting removes the setting, but not the spec', () => {
  const value = { spec: { breaker: { maxRequests: 5 } } };
  expect(setIn(value, ['spec', 'breaker', 'maxRequests'], undefined)).toEqual({ spec: {} });
  expect(value.spec.breaker.maxRequests).toBe(5);
});

test.each([
  ['AccessPolicy', { namespace: 'books', name: 'a' }, {}, 'namespace:books'],
  ['Workspace', { name: 'shop' }, {}, 'workspace:shop'],
  ['RoleBinding', { name: 'a' }, { scope: 'tenant:retail' }, 'tenant:retail'],
  ['JoinToken', { name: 'a' }, { cluster: 'east' }, 'cluster:east'],
  ['Host', { name: 'a' }, { cluster: 'vms' }, 'cluster:vms'],
  ['Role', { name: 'a' }, {}, 'federation'],
])('permissions on a %s are checked where it is', (kind, metadata, spec, location) => {
  expect(locationOf({ apiVersion: '', kind, metadata, spec })).toBe(location);
});

test('a summary counts rules and leaves out the hash of a token', () => {
  const spec = { role: 'viewer', secretHash: 'ab', rules: [{}, {}], order: ['east', 'west'] };
  const summary = summaryOf({ apiVersion: '', kind: '', metadata: { name: 'a' }, spec });
  expect(summary).toBe('role: viewer · rules: 2 · order: east, west');
});
