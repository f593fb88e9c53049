// The picture of the map: lanes, lines and nodes. It is one tab stop, and arrow keys walk it.

import { Link } from '@tanstack/react-router';
import {
  type KeyboardEvent,
  type SyntheticEvent,
  memo,
  useEffect,
  useLayoutEffect,
  useMemo,
  useRef,
  useState,
} from 'react';
import type { MapEdge, MapView } from '../../api/views';
import { HealthBadge } from '../../components/health-indicators';
import { failures, perSecond } from '../../format';
import { PROBLEM_LEVELS } from '../../health';
import type { TopologySearch } from './search';
import { route, withoutOverlaps } from './edges';
import { type Lane, type Layout, layout } from './layout';
import { nearest } from './navigation';
import { Node } from './nodes';
import { mapLink } from './places';

/** More lines than this are drawn faintly and without labels, until one of their nodes is active. */
const CLEAR_LINES_MAX = 24;
const LABEL_GUTTER_MIN = 60;

function useWidth(): [React.RefObject<HTMLDivElement | null>, number] {
  const frame = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = frame.current;
    if (!element) return;
    setWidth(element.clientWidth);
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [frame, width];
}

function itemOf({ target }: SyntheticEvent): string | undefined {
  return (target as Element).closest('[data-item]')?.getAttribute('data-item') ?? undefined;
}

export const Graph = memo(function Graph({
  map,
  here,
  onUp,
}: {
  map: MapView;
  /** What `map` is the answer to. */
  here: TopologySearch;
  onUp: () => void;
}) {
  const [frame, width] = useWidth();
  const [pointed, setActive] = useState<string>();
  const [focused, setFocused] = useState<string>();
  const isOneService = here.service !== undefined;
  const placed = useMemo(
    () => (width === 0 ? undefined : layout(map, width, isOneService)),
    [map, width, isOneService],
  );
  const nodes = useMemo(() => new Map(map.nodes.map((node) => [node.id, node])), [map]);
  const tabStop = focused !== undefined && nodes.has(focused) ? focused : map.nodes[0]?.id;
  const active = pointed !== undefined && nodes.has(pointed) ? pointed : undefined;
  const near = new Set(
    map.edges.flatMap(({ from, to }) => (from === active || to === active ? [from, to] : [])),
  );
  const lanes = new Set(placed?.lanes.filter((it) => it.isCluster).map(({ title }) => title));

  const focus = (id: string | undefined) =>
    frame.current?.querySelector<HTMLElement>(`[data-item="${id}"]`)?.focus();
  // A step by keyboard removes the node that has the focus.
  const isStepping = useRef(false);
  useEffect(() => {
    if (isStepping.current && document.activeElement === document.body) focus(tabStop);
    isStepping.current = false;
  }, [here]);

  const onKeyDown = (event: KeyboardEvent) => {
    const item = itemOf(event);
    if (item === undefined || event.altKey || event.ctrlKey || event.metaKey) return;
    isStepping.current = event.key === 'Enter' || event.key === 'Escape';
    if (event.key === 'Escape') return onUp();
    if (!event.key.startsWith('Arrow')) return;
    event.preventDefault();
    focus(nearest(placed?.boxes ?? [], item, event.key) ?? item);
  };

  return (
    <div
      ref={frame}
      className="map"
      role="group"
      aria-label={`Map of ${map.sentence}. Arrows move, Enter goes in, Escape goes back out.`}
      style={{ height: placed?.height }}
      onKeyDown={onKeyDown}
      onPointerOver={(event) => setActive(itemOf(event))}
      onPointerLeave={() => setActive(undefined)}
      onFocus={(event) => {
        setActive(itemOf(event));
        setFocused(itemOf(event));
      }}
      onBlur={() => setActive(undefined)}
    >
      {placed?.lanes.map((lane) => (
        <LaneBox key={`${lane.isCluster}/${lane.title}`} lane={lane} map={map} here={here} />
      ))}
      {placed && <Lines map={map} placed={placed} active={active} />}
      {placed?.boxes.map(({ id, x, y, width, height }) => {
        const node = nodes.get(id)!;
        return (
          <div
            key={id}
            className="map-place"
            data-near={near.has(id)}
            style={{ left: x, top: y, width, height }}
          >
            <Node
              node={node}
              here={here}
              isInLane={lanes.has(node.cluster)}
              isTabStop={id === tabStop}
            />
          </div>
        );
      })}
    </div>
  );
});

const LaneBox = memo(function LaneBox({
  lane,
  map,
  here,
}: {
  lane: Lane;
  map: MapView;
  here: TopologySearch;
}) {
  const cluster = lane.isCluster ? map.clusters.find(({ name }) => name === lane.title) : undefined;
  const links = map.links.filter(
    ({ from, level }) => from === cluster?.name && PROBLEM_LEVELS.has(level),
  );
  return (
    <div
      className="map-lane"
      data-level={cluster?.level}
      style={{ top: lane.y, height: lane.height }}
    >
      <div className="map-lane-head">
        {cluster ? (
          <>
            <Link
              {...mapLink({ over: here.over, cluster: cluster.name })}
              tabIndex={-1}
              className="map-lane-name"
            >
              <HealthBadge level={cluster.level} text={cluster.name} />
            </Link>
            <small title={cluster.text}>{cluster.text}</small>
          </>
        ) : (
          lane.title !== '' && <span className="eyebrow">{lane.title}</span>
        )}
        {links.map(({ to, level, text }) => (
          <span key={to} className="map-lane-link" title={text}>
            <HealthBadge level={level} text={`link to ${to}`} />
          </span>
        ))}
      </div>
    </div>
  );
});

function labelText({ level, rates, text }: MapEdge, isLink: boolean): string | undefined {
  if (isLink)
    return level === 'healthy' && rates ? `${perSecond(rates.requestsPerSecond)} · ${text}` : text;
  if (!rates) return undefined;
  if (rates.errors > 0) return failures(rates);
  return rates.refused === rates.requests && rates.refused > 0
    ? 'refused'
    : perSecond(rates.requestsPerSecond);
}

interface DrawnLine {
  id: string;
  edge: MapEdge;
  d: string;
  isRemote: boolean;
}

function lineWidth({ rates }: MapEdge): number {
  return 1.3 + Math.min(1.7, 0.6 * Math.log10(1 + (rates?.requestsPerSecond ?? 0)));
}

const Paths = memo(function Paths({
  lines,
  kind,
}: {
  lines: DrawnLine[];
  kind: 'clear' | 'crowded' | 'strong';
}) {
  // The worst come first, and belong on top.
  const group = (hasProblem: boolean) => (
    <g data-problem={hasProblem}>
      {lines
        .filter(({ edge }) => ['failing', 'degraded'].includes(edge.level) === hasProblem)
        .toReversed()
        .map(({ id, d, edge, isRemote }) => (
          <path
            key={id}
            d={d}
            data-level={edge.level}
            data-remote={isRemote}
            strokeWidth={lineWidth(edge)}
            markerEnd={`url(#arrow-${kind})`}
          />
        ))}
    </g>
  );
  return (
    <svg className="map-lines" data-kind={kind}>
      <marker
        id={`arrow-${kind}`}
        viewBox="0 0 8 8"
        refX="7"
        refY="4"
        markerWidth="9"
        markerHeight="9"
        markerUnits="userSpaceOnUse"
        orient="auto"
      >
        <path d="M0,0.5L8,4L0,7.5Z" />
      </marker>
      {group(false)}
      {group(true)}
    </svg>
  );
});

function Lines({ map, placed, active }: { map: MapView; placed: Layout; active?: string }) {
  const lines = useMemo(() => {
    const boxes = new Map(placed.boxes.map((box) => [box.id, box]));
    const clusters = new Map(map.nodes.map(({ id, cluster }) => [id, cluster]));
    return map.edges.map((edge) => ({
      edge,
      id: `${edge.from} ${edge.to}`,
      isRemote: clusters.get(edge.from) !== clusters.get(edge.to),
      ...route(boxes.get(edge.from)!, boxes.get(edge.to)!, placed.gutter),
    }));
  }, [map, placed]);
  const isCrowded = lines.length > CLEAR_LINES_MAX;
  const own = lines.filter(({ edge }) => edge.from === active || edge.to === active);
  const isRing = placed.gutter === 0;
  const hasRoom = !isCrowded && (isRing || placed.gutter >= LABEL_GUTTER_MIN);
  const labelled = own.length > 0 ? own : hasRoom ? lines : [];
  return (
    <div aria-hidden="true">
      {/* A layer of its own, which is dimmed without being drawn again. */}
      <div className="map-all-lines" data-dimmed={own.length > 0}>
        <Paths lines={lines} kind={isCrowded ? 'crowded' : 'clear'} />
      </div>
      {own.length > 0 && <Paths lines={own} kind="strong" />}
      {withoutOverlaps(labelled).map(({ id, edge, label }) => (
        <span
          key={id}
          className="map-label"
          data-level={edge.level}
          style={{ left: label.x, top: label.y }}
        >
          {labelText(edge, isRing)}
        </span>
      ))}
    </div>
  );
}
