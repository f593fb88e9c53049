// Lays out the map on a grid as wide as the page, so that text keeps its size. Each cluster is a
// lane, and calls run from left to right through all lanes. The layout is deterministic.

import type { MapNode, MapView } from '../../api/views';
import { LEVELS_WORST_FIRST, PROBLEM_LEVELS } from '../../health';

export interface Point {
  x: number;
  y: number;
}
export interface Box extends Point {
  id: string;
  width: number;
  height: number;
}
export interface Lane {
  /** Empty for a lane without a heading. */
  title: string;
  isCluster: boolean;
  y: number;
  height: number;
}
export interface Layout {
  lanes: Lane[];
  boxes: Box[];
  height: number;
  /** The space between columns, where lines run. Zero in a ring, whose lines are straight. */
  gutter: number;
}

interface Group extends Pick<Lane, 'title' | 'isCluster'> {
  nodes: MapNode[];
}
/** A row of the grid, with a hole where a column has no node. */
type Row = (MapNode | undefined)[];

export const ROW_GAP = 18;
const NODE_HEIGHT = 62;
const NODE_WIDTH = { min: 144, max: 216 };
const LANE_TITLE = 42;
const LANE_GAP = 10;
/** With more clusters, most lanes would hold a single node. */
const LANES_MAX = 4;
/** How much longer than a plain grid the picture may get by following the calls. */
const EXTRA_ROWS_MAX = 5;
/** More groups than this move closer together, and leave no room for labels. */
const DENSE_MIN = 40;
const RING_MAX = 6;
const PHONE_WIDTH = 600;

/**
 * Gives each node a layer: its longest path from a root. The edge that closes a cycle is ignored.
 */
export function layers(ids: string[], edges: [string, string][]): Map<string, number> {
  const known = new Set(ids);
  const to = new Map<string, string[]>();
  for (const [from, target] of edges) {
    if (from !== target && known.has(from) && known.has(target))
      to.set(from, [...(to.get(from) ?? []), target]);
  }
  const depth = new Map<string, number>(ids.map((id) => [id, 0]));
  const state = new Map<string, 'open' | 'done'>();
  const order: string[] = [];
  const back = new Set<string>();
  const visit = (id: string) => {
    const stack: [string, number][] = [[id, 0]];
    state.set(id, 'open');
    while (stack.length > 0) {
      const top = stack[stack.length - 1]!;
      const next = to.get(top[0])?.[top[1]];
      top[1] += 1;
      if (next === undefined) {
        state.set(top[0], 'done');
        order.push(top[0]);
        stack.pop();
      } else if (state.get(next) === 'open') back.add(`${top[0]}\n${next}`);
      else if (!state.has(next)) {
        state.set(next, 'open');
        stack.push([next, 0]);
      }
    }
  };
  for (const id of ids) if (!state.has(id)) visit(id);
  for (const id of order.reverse()) {
    for (const target of to.get(id) ?? []) {
      if (!back.has(`${id}\n${target}`))
        depth.set(target, Math.max(depth.get(target)!, depth.get(id)! + 1));
    }
  }
  return depth;
}

function chunks(nodes: MapNode[], columns: number): Row[] {
  const count = Math.ceil(nodes.length / columns);
  return Array.from({ length: count }, (_, row) => nodes.slice(row * columns, (row + 1) * columns));
}

function hasProblem({ level }: MapNode): boolean {
  return level != null && PROBLEM_LEVELS.has(level);
}

/** Nodes with calls stand in their columns. The others follow, unless they have a problem. */
function flowRows(nodes: MapNode[], columnOf: Map<string, number>, columns: number): Row[] {
  const stacks = Array.from({ length: columns }, (_, column) =>
    nodes.filter(({ id }) => columnOf.get(id) === column),
  );
  const tallest = Math.max(...stacks.map((stack) => stack.length));
  const loose = nodes.filter(({ id }) => !columnOf.has(id));
  if (tallest === 0) return chunks(loose, columns);
  const urgent = loose.filter(hasProblem);
  const rows = Array.from({ length: tallest }, (_, row) =>
    stacks.map((stack) => stack[row] ?? urgent.shift()),
  );
  const calm = loose.filter((node) => !hasProblem(node));
  return [...chunks(urgent, columns), ...rows, ...chunks(calm, columns)];
}

/** 0 for a neighbour that calls, 1 for what is selected, 2 for a neighbour that is only called. */
function sides({ nodes, edges }: MapView): Map<string, number> {
  const callers = new Set(edges.map(({ from }) => from));
  return new Map(
    nodes.map(({ id, isNeighbour }) => [id, !isNeighbour ? 1 : callers.has(id) ? 0 : 2]),
  );
}

function byCalls({ nodes, edges }: MapView, columns: number): Map<string, number> {
  const pairs = edges.map(({ from, to }): [string, string] => [from, to]).sort();
  const touched = new Set(pairs.flat());
  const ids = nodes.map(({ id }) => id).filter((id) => touched.has(id));
  const depths = [...layers(ids.sort(), pairs)];
  return new Map(depths.map(([id, depth]) => [id, Math.min(depth, columns - 1)]));
}

/** A lane for each cluster, those with problems first; undefined if there are too many. */
function clusterGroups({ detail, clusters, nodes }: MapView): Group[] | undefined {
  const closed = nodes.filter(({ kind }) => kind === 'cluster');
  const open = clusters.filter(({ name }) => !closed.some(({ cluster }) => cluster === name));
  if (detail === 'clusters' || open.length > LANES_MAX) return undefined;
  const groups = open.map(({ name }) => ({
    title: name,
    isCluster: true,
    nodes: nodes.filter(({ cluster }) => cluster === name),
  }));
  // The nodes are in order of urgency.
  const rank = (group: Group) => {
    const worst = group.nodes.find((node) => hasProblem(node) && !node.isNeighbour)?.level;
    if (worst) return LEVELS_WORST_FIRST.indexOf(worst);
    return LEVELS_WORST_FIRST.length + Number(group.nodes.every((node) => node.isNeighbour));
  };
  groups.sort((a, b) => rank(a) - rank(b));
  if (closed.length === 0) return groups;
  return [...groups, { title: 'Other clusters', isCluster: false, nodes: closed }];
}

/** What is selected, and then its neighbours. */
function sideGroups(map: MapView): Group[] {
  const side = sides(map);
  const group = (title: string, wanted: number) => ({
    title,
    isCluster: false,
    nodes: map.nodes.filter(({ id }) => side.get(id) === wanted),
  });
  const groups = [group('', 1), group('Called by', 0), group('Calls', 2)];
  return groups.filter(({ nodes }) => nodes.length > 0);
}

function arrange(map: MapView, columns: number, isOneService: boolean): [Group, Row[]][] {
  const lanes = clusterGroups(map);
  const inGrid = (groups: Group[]) =>
    groups.map((group): [Group, Row[]] => [group, chunks(group.nodes, columns)]);
  if (map.detail === 'clusters' || (isOneService && columns < 3)) return inGrid(sideGroups(map));
  if (columns < 3) return inGrid(lanes ?? sideGroups(map));
  const columnOf = isOneService ? sides(map) : byCalls(map, columns);
  const flow = (lanes ?? [{ title: '', isCluster: false, nodes: map.nodes }]).map(
    (group): [Group, Row[]] => [group, flowRows(group.nodes, columnOf, columns)],
  );
  const rows = flow.reduce((sum, [, { length }]) => sum + length, 0);
  const fits = rows <= Math.ceil(map.nodes.length / columns) + EXTRA_ROWS_MAX;
  return isOneService || fits ? flow : inGrid(lanes ?? sideGroups(map));
}

/** A few clusters stand in a ring, so that every link is a straight line. */
function ring(nodes: MapNode[], width: number): Layout {
  const size = { width: Math.min(NODE_WIDTH.max, width / 3.6), height: NODE_HEIGHT };
  const height = nodes.length === 2 ? 240 : 560;
  const start = nodes.length === 2 ? Math.PI : -Math.PI / 2;
  const boxes = nodes.map(({ id }, index) => {
    const angle = start + (2 * Math.PI * index) / nodes.length;
    const x = ((width - size.width) / 2) * (1 + 0.93 * Math.cos(angle));
    const y = ((height - size.height) / 2) * (1 + 0.85 * Math.sin(angle));
    return { id, ...size, x: Math.round(x), y: Math.round(y) };
  });
  const bottom = Math.max(...boxes.map(({ y }) => y)) + Math.min(...boxes.map(({ y }) => y));
  const lane = { title: '', isCluster: false, y: 0, height: bottom + NODE_HEIGHT };
  return { lanes: [lane], boxes, height: lane.height, gutter: 0 };
}

/** With `isOneService`, the columns are its callers, the service, and what it calls. */
export function layout(map: MapView, width: number, isOneService: boolean): Layout {
  const isPhone = width < PHONE_WIDTH;
  const count = map.nodes.length;
  if (map.detail === 'clusters' && count > 1 && count <= RING_MAX && !isPhone)
    return ring(map.nodes, width);
  const isDense = count > DENSE_MIN && map.detail !== 'services';
  const [margin, gutterMin] = isPhone ? [10, 32] : isDense ? [24, 36] : [28, 72];
  const inner = width - 2 * margin;
  const most = Math.max(2, Math.floor((inner + gutterMin) / (NODE_WIDTH.min + gutterMin)));
  const columns = isOneService ? Math.min(3, most) : most;
  const nodeWidth = Math.floor(Math.min(NODE_WIDTH.max, (inner + gutterMin) / columns - gutterMin));
  const gutter = (inner - columns * nodeWidth) / (columns - 1);
  const placed: Layout = { lanes: [], boxes: [], height: 0, gutter };
  for (const [{ title, isCluster }, rows] of arrange(map, columns, isOneService)) {
    const y = placed.lanes.length === 0 ? 0 : placed.height + LANE_GAP;
    const top = y + (title === '' ? ROW_GAP : LANE_TITLE);
    rows.forEach((row, index) =>
      row.forEach((node, column) => {
        if (!node) return;
        placed.boxes.push({
          id: node.id,
          x: Math.round(margin + column * (nodeWidth + gutter)),
          y: top + index * (NODE_HEIGHT + ROW_GAP),
          width: nodeWidth,
          height: NODE_HEIGHT,
        });
      }),
    );
    placed.height = top + rows.length * (NODE_HEIGHT + ROW_GAP);
    placed.lanes.push({ title, isCluster, y, height: placed.height - y });
  }
  return placed;
}
