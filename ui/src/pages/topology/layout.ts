// Lays out the map. Cluster boxes form a grid that suits the screen's aspect ratio. Inside a box,
// services form layers from callers to callees. The layout is deterministic.

export interface Size {
  width: number;
  height: number;
}
export interface Point {
  x: number;
  y: number;
}
export interface Box extends Point, Size {
  id: string;
}

export interface Layout {
  /** The space between cluster boxes, where the links run. */
  gutter: number;
  clusters: Box[];
  nodes: (Box & { cluster: string })[];
  width: number;
  height: number;
}
export interface ClusterGraph {
  cluster: string;
  nodes: string[];
  edges: [string, string][];
}

export const NODE: Size = { width: 200, height: 56 };
const GAP_X = 36;
const GAP_Y = 10;
const PADDING = 16;
const TITLE = 46;
/** Wide where labels must fit, narrow where there are many boxes. */
export const GUTTER = 132;
export const GUTTER_OF_MANY = 64;
const MANY = 12;
const EMPTY: Size = { width: 260, height: 74 };
/** Taller columns are wrapped, so that a box keeps a shape that fits a screen. */
const ROWS_MIN = 4;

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

/** Splits a cluster's nodes into columns of limited height. Nodes without edges come last. */
export function columns(ids: string[], edges: [string, string][]): string[][] {
  const touched = new Set(edges.flat());
  const joined = ids.filter((id) => touched.has(id));
  const alone = ids.filter((id) => !touched.has(id));
  const rows = Math.max(ROWS_MIN, Math.ceil(Math.sqrt(ids.length * 2.6)));
  const depth = layers(joined, edges);
  const deepest = Math.max(-1, ...depth.values());
  const found: string[][] = [];
  for (let layer = 0; layer <= deepest; layer += 1) {
    const members = joined.filter((id) => depth.get(id) === layer);
    for (let start = 0; start < members.length; start += rows)
      found.push(members.slice(start, start + rows));
  }
  const last = found[found.length - 1];
  while (
    last &&
    found.length > 1 &&
    alone.length > 0 &&
    last.length < rows &&
    alone.length <= rows - last.length
  )
    last.push(alone.shift()!);
  for (let start = 0; start < alone.length; start += rows)
    found.push(alone.slice(start, start + rows));
  return found;
}

function layoutCluster(graph: ClusterGraph): { size: Size; nodes: Box[] } {
  if (graph.nodes.length === 0) return { size: EMPTY, nodes: [] };
  const found = columns(graph.nodes, graph.edges);
  const tallest = Math.max(...found.map((column) => column.length));
  const height = tallest * NODE.height + (tallest - 1) * GAP_Y;
  const nodes = found.flatMap((column, x) => {
    const used = column.length * NODE.height + (column.length - 1) * GAP_Y;
    return column.map((id, y) => ({
      id,
      ...NODE,
      x: PADDING + x * (NODE.width + GAP_X),
      y: TITLE + (height - used) / 2 + y * (NODE.height + GAP_Y),
    }));
  });
  const width = found.length * NODE.width + (found.length - 1) * GAP_X;
  return {
    size: { width: Math.max(EMPTY.width, width + 2 * PADDING), height: height + TITLE + PADDING },
    nodes,
  };
}

/** Arranges boxes in a grid of `count` columns, each as wide as its widest box. */
function place(sizes: Size[], count: number, gutter: number): { points: Point[]; size: Size } {
  const widths = Array.from({ length: count }, (_, column) =>
    Math.max(
      0,
      ...sizes.filter((_size, index) => index % count === column).map((size) => size.width),
    ),
  );
  const points: Point[] = [];
  let y = 0;
  for (let start = 0; start < sizes.length; start += count) {
    const row = sizes.slice(start, start + count);
    const height = Math.max(...row.map((size) => size.height));
    row.forEach((size, column) => {
      const left = widths.slice(0, column).reduce((sum, width) => sum + width + gutter, 0);
      points.push({
        x: left + (widths[column]! - size.width) / 2,
        y: y + (height - size.height) / 2,
      });
    });
    y += height + gutter;
  }
  const width = widths.reduce((sum, one) => sum + one, 0) + gutter * (count - 1);
  return { points, size: { width, height: y - gutter } };
}

/** Lays out the map, choosing the column count that allows the largest zoom on this screen. */
export function layout(graphs: ClusterGraph[], screen: Size): Layout {
  if (graphs.length === 0) return { clusters: [], nodes: [], width: 0, height: 0, gutter: GUTTER };
  const gutter = graphs.length > MANY ? GUTTER_OF_MANY : GUTTER;
  const boxes = graphs.map(layoutCluster);
  const sizes = boxes.map(({ size }) => size);
  let best: { points: Point[]; size: Size; scale: number } | undefined;
  for (let count = 1; count <= graphs.length; count += 1) {
    const placed = place(sizes, count, gutter);
    const scale = Math.min(
      screen.width / (placed.size.width + gutter),
      screen.height / (placed.size.height + gutter),
    );
    if (!best || scale > best.scale * 1.02) best = { ...placed, scale };
  }
  const { points, size } = best!;
  return {
    ...size,
    gutter,
    clusters: graphs.map((graph, index) => ({
      id: graph.cluster,
      ...points[index]!,
      ...sizes[index]!,
    })),
    nodes: graphs.flatMap((graph, index) =>
      boxes[index]!.nodes.map((node) => ({
        ...node,
        cluster: graph.cluster,
        x: node.x + points[index]!.x,
        y: node.y + points[index]!.y,
      })),
    ),
  };
}

/** The node ID of a cluster's box. */
export function clusterId(name: string): string {
  return `@${name}`;
}
