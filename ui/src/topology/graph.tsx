// The topology map. React Flow provides panning, zooming and node rendering. This file connects it
// to our own layout, edges and keyboard navigation.

import '@xyflow/react/dist/base.css';
import {
  type Node,
  type NodeProps,
  ReactFlow,
  ReactFlowProvider,
  ViewportPortal,
  getViewportForBounds,
  useReactFlow,
  useStore,
} from '@xyflow/react';
import {
  type KeyboardEvent,
  type ReactNode,
  memo,
  useCallback,
  useEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import type { Level, Rates, TopoCluster, TopoEdge, TopoNode, Topology } from '../api/views';
import { milliseconds, perSecond, share } from '../format';
import { LEVEL_LABELS, proportionsText } from '../health';
import { HealthIcon, HealthBar } from '../components/health-indicators';
import { type Box, type Layout, type Point, type Size, layout } from './layout';
import './topology.css';
import { separateLabels, path, trunks } from './trunks';
import { nearest } from './navigation';

/** Above this many nodes, clusters are drawn collapsed until the user filters to one cluster. */
export const NODES_DRAWN = 240;
/** Above this many links, only unhealthy links and those of the selection are drawn. */
const TRUNKS_DRAWN = 60;
const LABELS_DRAWN = 12;
const ZOOM_FAR = 0.62;
const ZOOM_MIN = 0.08;
const ZOOM_FIT = 1.4;
const LABEL: Size = { width: 118, height: 24 };
/** Loss and errors go on a second line, so that the label does not cover its link. */
const LABEL_OF_TWO_LINES: Size = { width: 118, height: 41 };

interface Selection {
  selected?: string;
  neighbours: ReadonlySet<string>;
  focused?: string;
  onSelect: (id: string | undefined) => void;
  onOpen: (id: string) => void;
}
type ClusterNode = Node<
  { cluster: TopoCluster; selection: Selection; isCollapsed: boolean },
  'cluster'
>;
type ItemNode = Node<{ node: TopoNode; cluster: string; selection: Selection }, 'item'>;

export function clusterId(name: string): string {
  return `@${name}`;
}

function Pressable({
  id,
  selection,
  className,
  level,
  children,
}: {
  id: string;
  selection: Selection;
  className: string;
  level: Level;
  children: ReactNode;
}) {
  return (
    <div
      className={className}
      role="button"
      data-item={id}
      data-level={level}
      aria-pressed={selection.selected === id}
      data-near={selection.neighbours.has(id)}
      tabIndex={selection.focused === id ? 0 : -1}
      onClick={(event) => {
        event.stopPropagation();
        selection.onSelect(id);
      }}
      onDoubleClick={() => selection.onOpen(id)}
    >
      {children}
    </div>
  );
}

function VisuallyHidden({ children }: { children: ReactNode }) {
  return <span className="visually-hidden">{children}</span>;
}

const Cluster = memo(function Cluster({
  data: { cluster, selection, isCollapsed },
}: NodeProps<ClusterNode>) {
  return (
    <Pressable
      id={clusterId(cluster.name)}
      selection={selection}
      className="map-cluster"
      level={cluster.level}
    >
      <div className="map-cluster-title">
        <HealthIcon level={cluster.level} />
        <VisuallyHidden>Cluster </VisuallyHidden>
        <strong>{cluster.name}</strong>
        <VisuallyHidden>, {LEVEL_LABELS[cluster.level]}, </VisuallyHidden>
        <small>{cluster.text}</small>
        {!isCollapsed && (
          <VisuallyHidden>, services: {proportionsText(cluster.services)}</VisuallyHidden>
        )}
      </div>
      {isCollapsed && <HealthBar of={cluster.services} hasCounts={false} />}
    </Pressable>
  );
});

const Item = memo(function Item({ data: { node, cluster, selection } }: NodeProps<ItemNode>) {
  const { rates } = node;
  return (
    <Pressable id={node.id} selection={selection} className="map-node" level={node.level}>
      <HealthIcon level={node.level} />
      <b title={node.label}>
        <VisuallyHidden>{node.kind === 'workspace' ? 'Workspace' : 'Service'} </VisuallyHidden>
        {node.name ?? node.label}
        <VisuallyHidden>
          {' '}
          in {cluster}, {LEVEL_LABELS[node.level]},{' '}
        </VisuallyHidden>
      </b>
      {node.kind === 'workspace' && <HealthBar of={node.services} hasCounts={false} />}
      <small>
        {rates ? perSecond(rates.requestsPerSecond) : 'no traffic data'}
        {rates && rates.errorShare > 0 && (
          <span className="bad"> · {share(rates.errorShare)} err</span>
        )}
        {rates &&
          rates.errorShare === 0 &&
          rates.p95Ms != null &&
          ` · ${milliseconds(rates.p95Ms)}`}
        {node.namespace != null && ` · ${node.namespace}`}
      </small>
    </Pressable>
  );
});

const NODE_TYPES = { cluster: Cluster, item: Item };

/**
 * The curve of a call within a cluster, or of a selected cross-cluster call, between facing sides.
 */
export function curve(from: Box, to: Box): string {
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

function lines(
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
        link.rates && link.rates.errorShare > 0 ? `${share(link.rates.errorShare)} err` : undefined,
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
        errors: rates.errorShare > 0 ? `${share(rates.errorShare)} err` : undefined,
      });
    }
  }
  return { lines: found, labels };
}

function Lines({
  topology,
  placed,
  selected,
  isCollapsed,
}: {
  topology: Topology;
  placed: Layout;
  selected?: string;
  isCollapsed: boolean;
}) {
  const drawn = useMemo(
    () => lines(topology, placed, selected, isCollapsed),
    [topology, placed, selected, isCollapsed],
  );
  const places = useMemo(
    () =>
      separateLabels(
        drawn.labels.map(({ at }) => at),
        drawn.labels.some(({ loss, errors }) => loss ?? errors) ? LABEL_OF_TWO_LINES : LABEL,
      ),
    [drawn],
  );
  return (
    <ViewportPortal>
      <svg className="map-lines" aria-hidden="true">
        <defs>
          <marker
            id="arrow"
            viewBox="0 0 8 8"
            refX="7"
            refY="4"
            markerWidth="9"
            markerHeight="9"
            markerUnits="userSpaceOnUse"
            orient="auto"
          >
            <path d="M0,0.500L8,4L0,7.500Z" />
          </marker>
        </defs>
        {drawn.lines.map((line) => (
          <path
            key={line.id}
            className={line.kind}
            d={line.d}
            data-level={line.level}
            data-faint={line.isFaint}
            data-strong={line.isStrong}
            markerEnd="url(#arrow)"
            style={
              line.level === 'failing' || line.isStrong ? undefined : { strokeWidth: line.width }
            }
          />
        ))}
      </svg>
      {drawn.labels.map((label, index) => (
        <div
          key={label.id}
          className="map-label"
          data-level={label.level}
          aria-hidden="true"
          style={{ left: places[index]!.x, top: places[index]!.y }}
        >
          <span>{label.text}</span>
          {(label.loss ?? label.errors) && (
            <span>
              {label.loss}
              {label.loss && label.errors && ' · '}
              {label.errors && <span className="bad">{label.errors}</span>}
            </span>
          )}
        </div>
      ))}
    </ViewportPortal>
  );
}

/** The bounding box of the map, including links that run outside the cluster boxes. */
function mapBounds(placed: Layout, links: { from: string; to: string }[]) {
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

function useSize(): [React.RefObject<HTMLDivElement | null>, Size] {
  const box = useRef<HTMLDivElement>(null);
  const [size, setSize] = useState<Size>({ width: 0, height: 0 });
  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const observer = new ResizeObserver(() =>
      setSize({ width: element.clientWidth, height: element.clientHeight }),
    );
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [box, size];
}

interface Props {
  topology: Topology;
  selected?: string;
  onSelect: (id: string | undefined) => void;
  onOpen: (id: string) => void;
}

function MapCanvas({ topology, selected, onSelect, onOpen }: Props) {
  const [box, size] = useSize();
  const { setCenter, setViewport, getZoom, zoomIn, zoomOut } = useReactFlow();
  const isFar = useStore((state) => state.transform[2] < ZOOM_FAR);
  const count = topology.clusters.reduce((sum, { nodes }) => sum + nodes.length, 0);
  const isCollapsed = count > NODES_DRAWN;
  const [focused, setFocused] = useState<string>();

  const shape = JSON.stringify([
    topology.clusters.map(({ name, nodes }) => [name, nodes.map(({ id }) => id)]),
    isCollapsed
      ? []
      : topology.edges
          .filter((edge) => edge.fromCluster === edge.toCluster)
          .map(({ from, to }) => [from, to])
          .sort(),
  ]);
  const isPortrait = size.width < size.height;
  const placed = useMemo(
    () =>
      layout(
        topology.clusters.map(({ name, nodes }) => ({
          cluster: name,
          nodes: isCollapsed ? [] : nodes.map(({ id }) => id),
          edges: isCollapsed
            ? []
            : topology.edges
                .filter((edge) => edge.fromCluster === name && edge.toCluster === name)
                .map(({ from, to }): [string, string] => [from, to]),
        })),
        size.width === 0 ? { width: 1400, height: 800 } : size,
        // Lay out again when the graph or the aspect ratio changes, but not on a small resize.
      ),
    [shape, isPortrait, Math.round((size.width / Math.max(1, size.height)) * 2)],
  );

  const linkShape = topology.links.map(({ from, to }) => `${from}→${to}`).join();
  const fit = useCallback(() => {
    const links = linkShape.split(',').map((link) => link.split('→'));
    const bounds = mapBounds(
      placed,
      isCollapsed ? [] : links.map(([from = '', to = '']) => ({ from, to })),
    );
    void setViewport(
      getViewportForBounds(bounds, size.width, size.height, ZOOM_MIN, ZOOM_FIT, 0.04),
    );
  }, [placed, linkShape, isCollapsed, size.width, size.height, setViewport]);

  const focusTargets = useMemo<Box[]>(
    () => [
      ...placed.nodes,
      ...placed.clusters.map((one) => ({
        ...one,
        id: clusterId(one.id),
        height: isCollapsed ? one.height : 40,
        width: isCollapsed ? one.width : Math.min(one.width, 170),
      })),
    ],
    [placed, isCollapsed],
  );
  const tabStop = focusTargets.some(({ id }) => id === (focused ?? selected))
    ? (focused ?? selected)
    : focusTargets[0]?.id;
  const neighbours = useMemo(
    () =>
      new Set(
        topology.edges.flatMap((edge) =>
          edge.from === selected ? [edge.to] : edge.to === selected ? [edge.from] : [],
        ),
      ),
    [topology, selected],
  );
  const neighboursKey = [...neighbours].sort().join();
  const selection = useMemo<Selection>(
    () => ({ selected, neighbours, focused: tabStop, onSelect, onOpen }),
    [selected, neighboursKey, tabStop, onSelect, onOpen],
  );

  const nodes = useMemo<Node[]>(() => {
    const boxes = new Map(placed.clusters.map((one) => [one.id, one]));
    const items = new Map(placed.nodes.map((one) => [one.id, one]));
    return topology.clusters.flatMap((cluster) => {
      const at = boxes.get(cluster.name);
      if (!at) return [];
      const own = {
        id: clusterId(cluster.name),
        type: 'cluster',
        position: { x: at.x, y: at.y },
        width: at.width,
        height: at.height,
        zIndex: 0,
        data: { cluster, selection, isCollapsed },
      };
      if (isCollapsed) return [own];
      return [
        own,
        ...cluster.nodes.flatMap((node) => {
          const place = items.get(node.id);
          return place
            ? [
                {
                  id: node.id,
                  type: 'item',
                  position: { x: place.x, y: place.y },
                  width: place.width,
                  height: place.height,
                  zIndex: 2,
                  data: { node, cluster: cluster.name, selection },
                },
              ]
            : [];
        }),
      ];
    });
  }, [topology, placed, selection, isCollapsed]);

  useEffect(() => {
    if (size.width === 0) return;
    const frame = requestAnimationFrame(fit);
    return () => cancelAnimationFrame(frame);
  }, [fit, size.width]);

  const onKeyDown = (event: KeyboardEvent) => {
    const here = (event.target as Element).closest('[data-item]')?.getAttribute('data-item');
    if (event.key === 'Escape') return onSelect(undefined);
    if (here == null) return;
    if (event.key === 'Enter') onOpen(here);
    else if (event.key === ' ') onSelect(selected === here ? undefined : here);
    else {
      const next = nearest(focusTargets, here, event.key);
      if (next === undefined) return;
      setFocused(next);
      const place = focusTargets.find(({ id }) => id === next)!;
      if (!isInView(box.current, next))
        void setCenter(place.x + place.width / 2, place.y + place.height / 2, { zoom: getZoom() });
      requestAnimationFrame(() =>
        box.current
          ?.querySelector<HTMLElement>(`[data-item="${CSS.escape(next)}"]`)
          ?.focus({ preventScroll: true }),
      );
    }
    event.preventDefault();
    event.stopPropagation();
  };

  return (
    <div
      ref={box}
      className="map"
      data-far={isFar}
      role="group"
      aria-label={`Map: ${topology.sentence}. Arrows move, Enter opens, Space selects.`}
      onKeyDown={onKeyDown}
    >
      <ReactFlow
        nodes={nodes}
        edges={[]}
        nodeTypes={NODE_TYPES}
        minZoom={ZOOM_MIN}
        maxZoom={2}
        nodesDraggable={false}
        nodesConnectable={false}
        nodesFocusable={false}
        edgesFocusable={false}
        elementsSelectable={false}
        disableKeyboardA11y
        zoomOnDoubleClick={false}
        preventScrolling
        panOnScroll={false}
        onPaneClick={() => onSelect(undefined)}
        role="presentation"
      >
        <Lines topology={topology} placed={placed} selected={selected} isCollapsed={isCollapsed} />
      </ReactFlow>
      <div className="map-tools">
        <button type="button" aria-label="Zoom in" onClick={() => void zoomIn()}>
          +
        </button>
        <button type="button" aria-label="Zoom out" onClick={() => void zoomOut()}>
          −
        </button>
        <button type="button" aria-label="Fit to screen" title="Fit to screen" onClick={fit}>
          ⤢
        </button>
      </div>
    </div>
  );
}

function isInView(map: HTMLElement | null, id: string): boolean {
  const item = map?.querySelector(`[data-item="${CSS.escape(id)}"]`)?.getBoundingClientRect();
  const frame = map?.getBoundingClientRect();
  return (
    item !== undefined &&
    frame !== undefined &&
    item.left >= frame.left &&
    item.right <= frame.right &&
    item.top >= frame.top &&
    item.bottom <= frame.bottom
  );
}

export default function Graph(props: Props) {
  return (
    <ReactFlowProvider>
      <MapCanvas {...props} />
    </ReactFlowProvider>
  );
}
