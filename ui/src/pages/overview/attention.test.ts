import { expect, test } from 'vitest';
import type { Attention, Level } from '../../api/views';
import { groupByCause, changeBefore } from './attention';

function item(kind: string, name: string, level: Level, cluster?: string): Attention {
  const namespace = kind === 'Service' ? 'books' : undefined;
  return {
    level,
    subject: { kind, name, cluster, namespace },
    title: name,
    detail: '',
    services: 0,
  };
}

function names(items: Attention[]) {
  const { found, unknownServices } = groupByCause(items);
  return {
    found: found.map((cause) =>
      [cause.item, ...cause.components].map(({ title }) => title).join(' < '),
    ),
    unknownServices: unknownServices.map(({ title }) => title),
  };
}

test('the effects of an unreachable cluster are grouped, and independent failures are not', () => {
  const items = [
    item('Cluster', 'vms', 'failing'),
    item('Service', 'details', 'failing'),
    item('DnsProxy', 'dns', 'degraded', 'vms'),
    item('Gateway', 'gateway-1', 'degraded', 'vms'),
    item('Gateway', 'gateway-2', 'degraded', 'west'),
    item('Service', 'ratings', 'unknown'),
  ];
  expect(names(items)).toEqual({
    found: ['vms < dns < gateway-1', 'details', 'gateway-2'],
    unknownServices: ['ratings'],
  });
  // Without a cluster that explains it, it is a cause of its own.
  expect(names([item('Service', 'ratings', 'unknown')])).toEqual({
    found: ['ratings'],
    unknownServices: [],
  });
});

test('a change is named only if it can be the reason', () => {
  const lastChange = { ageMs: 100_000 } as NonNullable<Attention['lastChange']>;
  const of = (about: Attention, sinceMs: number | null) =>
    changeBefore({ ...about, lastChange, sinceMs }) === lastChange;
  const service = item('Service', 'reviews', 'degraded');
  expect(of(service, 90_000)).toBe(true);
  expect(of(service, 40_000)).toBe(true);
  expect(of(service, 27_000), 'over a minute before').toBe(false);
  expect(of(service, 110_000), 'made afterwards').toBe(false);
  expect(of({ ...service, lastChange }, null), 'nobody saw it begin').toBe(false);
  expect(changeBefore({ ...service, lastChange: { ...lastChange, ageMs: 9e6 }, sinceMs: 1 })).toBe(
    undefined,
  );
  expect(of(item('Cluster', 'west', 'degraded'), 90_000), 'fell silent').toBe(false);
  expect(of(item('Cluster', 'west', 'draining'), 90_000)).toBe(true);
});
