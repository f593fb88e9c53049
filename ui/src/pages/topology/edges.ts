// Decides which links and calls the topology map draws, and computes their paths and labels.
import type { Level, Rates, TopoEdge, Topology } from '../../api/views';
import { milliseconds, perSecond, share } from '../../format';
import { type Box, type Layout, type Point, type Size, clusterId } from './layout';
import { path, trunks } from './trunks';

/** Above this many links, only unhealthy links and those of the selection are drawn. */
const TRUNKS_DRAWN = 60;
const LABELS_DRAWN = 12;
export const LABEL: Size = { width: 128, height: 24 };
/** Loss and errors go on a second line, so that the label does not cover its link. */
export const LABEL_OF_TWO_LINES: Size = { width: 128, height: 42 };

/** The curve of a call, between the sides of its two nodes that face each other. */
function curve(from: Box, to: Box): string {
  const isRight = to.x >= from.x + from.width / 2;
  const isLeft = to.x + to.width / 2 <= from.x;
  const middle = (box: Box): Point => ({ x: box.x + box.width / 2, y: box.y + box.height / 2 });
  if (isRight || isLeft) {
    const start = { x: isRight ? from.x + from.width : from.x, y: middle(from).y };
    const end = { x: isRight ? to.x : to.x + to.width, y: middle(to).y };
    const pull = Math.max(24, Math.abs(end.x - start.x) / 2) * (isRight ? 1 : -1);
    return `M${start.x},${start.y}C${start.x + pull},${start.y} ${end.x - pull},${end.y} ${end.x},${end.y}`;
  }
  const isDown = to.y > from.y;
  const start = { x: middle(from).x, y: isDown ? from.y + from.height : from.y };
  const end = { x: middle(to).x, y: isDown ? to.y : to.y + to.height };
  const pull = Math.max(12, Math.abs(end.y - start.y) / 2) * (isDown ? 1 : -1);
  return `M${start.x},${start.y}C${start.x},${start.y + pull} ${end.x},${end.y - pull} ${end.x},${end.y}`;
}

function width(rates: Rates | null | undefined): number {
  return 1.2 + Math.min(2.4, Math.log10(1 + (rates?.requestsPerSecond ?? 0)));
}

interface Line {
  id: string;
  d: string;
  level: Level;
  kind: 'trunk' | 'call';
  width: number;
  isFaint: boolean;
  isStrong: boolean;
}
interface Label {
  id: string;
  at: Point;
  level: Level;
  text: string;
  loss?: string;
  errors?: string;
}

export function computeEdges(
  topology: Topology,
  placed: Layout,
  selected: string | undefined,
  isCollapsed: boolean,
): { lines: Line[]; labels: Label[] } {
  const nodes = new Map(placed.nodes.map((node) => [node.id, node]));
  const boxes = new Map(placed.clusters.map((box) => [box.id, box]));
  const touches = (edge: TopoEdge) =>
    selected !== undefined && (edge.from === selected || edge.to === selected);
  const found: Line[] = [];
  const labels: Label[] = [];

  const isChosen = (link: { from: string; to: string }) =>
    selected === clusterId(link.from) || selected === clusterId(link.to);
  const links = topology.links.filter(
    (link) =>
      topology.links.length <= TRUNKS_DRAWN ||
      link.level === 'failing' ||
      link.level === 'degraded' ||
      isChosen(link),
  );
  const routed = trunks(links, placed.clusters, placed.gutter);
  const byId = new Map(links.map((link) => [`${link.from}→${link.to}`, link]));
  const nodeSelected = selected !== undefined && !selected.startsWith('@');
  for (const trunk of routed) {
    const link = byId.get(trunk.id)!;
    found.push({
      id: trunk.id,
      d: path(trunk.points),
      level: link.level,
      kind: 'trunk',
      width: width(link.rates),
      isFaint: nodeSelected,
      isStrong: isChosen(link),
    });
  }
  const busiest = [...routed].sort(
    (a, b) =>
      (byId.get(b.id)!.rates?.requestsPerSecond ?? 0) -
      (byId.get(a.id)!.rates?.requestsPerSecond ?? 0),
  );
  for (const trunk of nodeSelected ? [] : busiest.slice(0, LABELS_DRAWN)) {
    const link = byId.get(trunk.id)!;
    const parts = [
      link.rates ? perSecond(link.rates.requestsPerSecond) : undefined,
      link.roundTripMs == null ? undefined : milliseconds(link.roundTripMs),
    ];
    // Traffic from the last 30 seconds would be misleading on a link that is down now.
    const isCut = link.level === 'failing' && link.roundTripMs == null;
    const text = isCut ? '' : parts.filter((part) => part !== undefined).join(' · ');
    labels.push({
      id: trunk.id,
      at: trunk.label,
      level: link.level,
      text: text || link.text,
      loss: link.lossShare ? `${share(link.lossShare)} loss` : undefined,
      errors:
        link.rates && link.rates.errorShare > 0
          ? `${share(link.rates.errorShare)} fail`
          : undefined,
    });
  }
  if (isCollapsed) return { lines: found, labels };

  for (const edge of topology.edges) {
    const isInside = edge.fromCluster === edge.toCluster;
    if (!isInside && !touches(edge)) continue;
    const to = nodes.get(edge.to);
    const from = nodes.get(edge.from);
    if (!to) continue;
    // A caller that is not a known service is drawn from the border of its cluster.
    const border = boxes.get(edge.fromCluster);
    const start: Box | undefined =
      from ??
      (border && {
        id: edge.from,
        x: border.x - (isInside ? 0 : 1),
        y: to.y,
        width: isInside ? 1 : border.width,
        height: to.height,
      });
    if (!start) continue;
    found.push({
      id: `${edge.from}→${edge.to}`,
      d: curve(start, to),
      level: edge.level,
      kind: 'call',
      width: width(edge.rates),
      isFaint: selected !== undefined && !selected.startsWith('@') && !touches(edge),
      isStrong: touches(edge),
    });
    const { rates } = edge;
    if (rates && touches(edge) && !isInside && labels.length < LABELS_DRAWN) {
      const latency = rates.p95Ms == null ? '' : ` · ${milliseconds(rates.p95Ms)}`;
      labels.push({
        id: `${edge.from}→${edge.to}`,
        level: edge.level,
        at: {
          x: (start.x + start.width / 2 + to.x + to.width / 2) / 2,
          y: (start.y + to.y) / 2 + to.height / 2,
        },
        text: `${perSecond(rates.requestsPerSecond)}${latency}`,
        errors: rates.errorShare > 0 ? `${share(rates.errorShare)} fail` : undefined,
      });
    }
  }
  return { lines: found, labels };
}

/** The bounding box of the map, including links that run outside the cluster boxes. */
export function mapBounds(placed: Layout, links: { from: string; to: string }[]) {
  const points = [
    ...placed.clusters.flatMap((box) => [box, { x: box.x + box.width, y: box.y + box.height }]),
    ...trunks(links, placed.clusters, placed.gutter).flatMap((trunk) => [
      ...trunk.points,
      { x: trunk.label.x - LABEL.width * 0.7, y: trunk.label.y },
      { x: trunk.label.x + LABEL.width * 0.7, y: trunk.label.y },
    ]),
  ];
  const [xs, ys] = [points.map(({ x }) => x), points.map(({ y }) => y)];
  const [x, y] = [Math.min(...xs), Math.min(...ys)];
  return { x, y, width: Math.max(...xs) - x, height: Math.max(...ys) - y };
}
