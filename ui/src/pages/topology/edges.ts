// The paths of the map's lines. They keep to the space between nodes, and never cross one.

import { type Box, type Point, ROW_GAP } from './layout';

export interface Route {
  /** The corners, from the caller to the callee. */
  points: Point[];
  /** The SVG path. */
  d: string;
  label: Point;
  /** A second place for the label. */
  spare?: Point;
}

const CORNER = 10;
/** Separates the two directions between the same nodes. */
const ASIDE = 9;
const LABEL = { width: 62, height: 18 };

function centre(box: Box): Point {
  return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
}

function between(a: Point, b: Point, share: number): Point {
  return { x: a.x + (b.x - a.x) * share, y: a.y + (b.y - a.y) * share };
}

const text = ({ x, y }: Point) => `${x.toFixed(1)},${y.toFixed(1)}`;

function rounded(points: Point[]): string {
  const toward = (corner: Point, other: Point) => {
    const length = Math.hypot(other.x - corner.x, other.y - corner.y);
    return text(between(corner, other, Math.min(0.5, CORNER / length)));
  };
  const parts = points.map((point, index) => {
    const [before, after] = [points[index - 1], points[index + 1]];
    if (!before) return `M${text(point)}`;
    if (!after) return `L${text(point)}`;
    return `L${toward(point, before)}Q${text(point)} ${toward(point, after)}`;
  });
  return parts.join('');
}

function straight(from: Box, to: Box): Route {
  const [a, b] = [centre(from), centre(to)];
  const length = Math.hypot(b.x - a.x, b.y - a.y);
  const way = { x: (b.x - a.x) / length, y: (b.y - a.y) / length };
  const aside = ({ x, y }: Point) => ({ x: x - way.y * ASIDE, y: y + way.x * ASIDE });
  /** Where the line, coming from inside `box` and going `sign` times its way, leaves it. */
  const border = (box: Box, sign: number) => {
    const { x, y } = aside(centre(box));
    const [dx, dy] = [way.x * sign, way.y * sign];
    const steps = Math.min(
      Math.abs((box.x + (dx > 0 ? box.width : 0) - x) / dx),
      Math.abs((box.y + (dy > 0 ? box.height : 0) - y) / dy),
    );
    return { x: x + dx * steps, y: y + dy * steps };
  };
  const [start, end] = [border(from, 1), border(to, -1)];
  return { points: [start, end], d: rounded([start, end]), label: between(start, end, 0.33) };
}

/** `gutter` is the space between columns; without any, the line is straight. */
export function route(from: Box, to: Box, gutter: number): Route {
  if (gutter === 0) return straight(from, to);
  const sign = to.x < from.x ? -1 : 1;
  const side = (box: Box, way: number, aside: number) => ({
    x: box.x + (way > 0 ? box.width : 0),
    y: centre(box).y + aside,
  });
  const start = side(from, sign, sign > 0 ? 0 : 2 * ASIDE);
  // Lines to the same node share a track, and lines to its neighbours take other ones.
  const track = Math.round(to.y / to.height + to.x / to.width) % 3;
  const out = Math.min(gutter / 2, 12 + 6 * track) * sign;
  if (to.x === from.x) {
    // Only the first column has no gutter on its left.
    const way = from.x < from.width ? 1 : -1;
    const [first, end] = [side(from, way, 2 * ASIDE), side(to, way, -ASIDE)];
    const x = first.x + Math.min(20, gutter * 0.36) * way;
    const points = [first, { x, y: first.y }, { x, y: end.y }, end];
    return { points, d: rounded(points), label: { x, y: (first.y + end.y) / 2 } };
  }
  const end = side(to, -sign, sign > 0 ? 0 : 2 * ASIDE);
  if (Math.abs(end.x - start.x) <= gutter + 1) {
    const x = (start.x + end.x) / 2;
    const pulls = `${text({ x, y: start.y })} ${text({ x, y: end.y })}`;
    const spare = { x: between(start, end, 0.59).x, y: between(start, end, 0.68).y };
    const d = `M${text(start)}C${pulls} ${text(end)}`;
    return { points: [start, end], d, label: between(start, end, 0.5), spare };
  }
  // Past other columns, in the gap between two rows.
  const gap = to.y >= from.y ? to.y - ROW_GAP / 2 : to.y + to.height + ROW_GAP / 2;
  const y = gap + 3 * (track - 1);
  const [first, last] = [
    { x: start.x + out, y },
    { x: end.x - Math.min(gutter / 2, 22) * sign, y },
  ];
  const points = [start, { ...first, y: start.y }, first, last, { ...last, y: end.y }, end];
  return { points, d: rounded(points), label: between(first, last, 0.5) };
}

/** Moves a label that would cover an earlier one to its spare place, or else leaves it out. */
export function withoutOverlaps<T extends Pick<Route, 'label' | 'spare'>>(all: T[]): T[] {
  const kept: T[] = [];
  const isFree = (at: Point | undefined) =>
    at !== undefined &&
    kept.every(
      ({ label }) =>
        Math.abs(label.x - at.x) >= LABEL.width || Math.abs(label.y - at.y) >= LABEL.height,
    );
  for (const one of all) {
    const label = [one.label, one.spare].find(isFree);
    if (label) kept.push({ ...one, label });
  }
  return kept;
}
