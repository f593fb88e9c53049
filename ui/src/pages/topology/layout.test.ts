import { expect, test } from 'vitest';
import type { MapNode, MapView } from '../../api/views';
import { route, withoutOverlaps } from './edges';
import { type Box, layers, layout } from './layout';
import { trail } from './places';

const NONE = { healthy: 0, degraded: 0, failing: 0, idle: 0, unknown: 0, draining: 0 };

/** Nodes are `CLUSTER/NAME`; a `!` makes one failing, and a `~` a neighbour. */
function mapOf(names: string[], calls: string[], detail: MapView['detail'] = 'services'): MapView {
  const nodes = names.map((text): MapNode => {
    const id = text.replace(/[!~]/, '');
    return {
      id,
      kind: detail === 'clusters' ? 'cluster' : 'service',
      cluster: id.split('/')[0]!,
      level: text.includes('!') ? 'failing' : 'healthy',
      isNeighbour: text.includes('~'),
      services: NONE,
    };
  });
  const edges = calls.map((call) => {
    const [from = '', to = ''] = call.split('>');
    return { from, to, level: 'healthy' as const, text: '' };
  });
  const clusters = [...new Set(nodes.map(({ cluster }) => cluster))].sort();
  const partial: Partial<MapView> = {
    detail,
    nodes,
    edges,
    clusters: clusters.map((name) => ({ name, level: 'healthy', text: '' })),
  };
  return partial as MapView;
}

function boxesOf(map: MapView, width = 920, isOneService = false): Record<string, Box> {
  return Object.fromEntries(layout(map, width, isOneService).boxes.map((box) => [box.id, box]));
}

test('layers follow the calls, and a cycle ends', () => {
  const edges: [string, string][] = [
    ['a', 'b'],
    ['b', 'c'],
    ['a', 'c'],
    ['c', 'a'],
  ];
  expect([...layers(['a', 'b', 'c'], edges).values()]).toEqual([0, 1, 2]);
});

test('calls run from left to right across lanes, and the failing cluster is on top', () => {
  const map = mapOf(
    ['west/db!', 'east/web', 'east/api'],
    ['east/web>east/api', 'east/api>west/db'],
  );
  expect(layout(map, 920, false).lanes.map(({ title }) => title)).toEqual(['west', 'east']);
  const at = boxesOf(map);
  expect(at['east/web']!.x).toBeLessThan(at['east/api']!.x);
  expect(at['east/api']!.x).toBeLessThan(at['west/db']!.x);
});

test('one service stands between its callers and what it calls, and above them on a phone', () => {
  const map = mapOf(['a/it', 'b/it', 'a/in~', 'b/out~'], ['a/in>a/it', 'a/it>b/out']);
  const at = boxesOf(map, 920, true);
  expect(at['a/in']!.x).toBeLessThan(at['a/it']!.x);
  expect(at['b/it']!.x).toBe(at['a/it']!.x);
  expect(at['b/out']!.x).toBeGreaterThan(at['a/it']!.x);
  expect(layout(map, 366, true).lanes.map(({ title }) => title)).toEqual([
    '',
    'Called by',
    'Calls',
  ]);
});

test.each([
  [366, 3, 74, 'services'],
  [920, 3, 12, 'services'],
  [920, 50, 74, 'services'],
  [1900, 4, 30, 'services'],
  [920, 50, 50, 'clusters'],
  [700, 6, 6, 'clusters'],
] as const)(
  'at %i pixels with %i clusters and %i %s, nothing overlaps',
  (width, clusters, size, detail) => {
    const names = Array.from({ length: size }, (_, at) => `c${at % clusters}/s${at}`);
    const calls = names.slice(1).map((name, at) => `${names[(at * 7) % (at + 1)]}>${name}`);
    const map = mapOf(names, [...calls, `${names.at(-1)}>${names[0]}`], detail);
    const { boxes, gutter, height } = layout(map, width, false);
    const hits = (a: Omit<Box, 'id'>, b: Box) =>
      a.x < b.x + b.width && b.x < a.x + a.width && a.y < b.y + b.height && b.y < a.y + a.height;
    expect(boxes).toHaveLength(size);
    for (const box of boxes) {
      expect(box.x >= 0 && box.x + box.width <= width && box.y + box.height <= height).toBe(true);
      expect(boxes.filter((other) => hits(box, other))).toEqual([box]);
    }
    const at = boxesOf(map, width);
    for (const { from, to } of gutter === 0 ? [] : map.edges) {
      const { points, d } = route(at[from]!, at[to]!, gutter);
      expect(d).not.toContain('NaN');
      points.slice(1).forEach((b, index) => {
        const a = points[index]!;
        const [x, y] = [Math.min(a.x, b.x), Math.min(a.y, b.y)];
        const span = { x, y, width: Math.abs(a.x - b.x), height: Math.abs(a.y - b.y) };
        expect(boxes.filter((box) => hits(span, box))).toEqual([]);
      });
    }
  },
);

test('a label gives way to an earlier one', () => {
  const labels = [0, 5, 40].map((y) => ({ label: { x: 0, y } }));
  expect(withoutOverlaps(labels).map(({ label }) => label.y)).toEqual([0, 40]);
});

test('the way back up keeps the filters', () => {
  const steps = trail({ cluster: 'east', service: 'books/reviews', over: '5m' });
  expect(steps.map(({ name }) => name)).toEqual(['All clusters', 'east', 'books', 'reviews']);
  expect(steps[2]!.search).toEqual({ cluster: 'east', namespace: 'books', over: '5m' });
});
