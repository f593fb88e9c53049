// The topology map. React Flow provides panning, zooming and node rendering. This file connects it
// to our own layout, edges and keyboard navigation.

import '@xyflow/react/dist/base.css';
import {
  type Node,
  ReactFlow,
  ReactFlowProvider,
  getViewportForBounds,
  useReactFlow,
  useStore,
} from '@xyflow/react';
import { type KeyboardEvent, useCallback, useEffect, useMemo, useRef, useState } from 'react';
import type { Topology } from '../../api/views';
import { EdgeLayer } from './edge-layer';
import { mapBounds } from './edges';
import { type Box, type Size, clusterId, layout } from './layout';
import { nearest } from './navigation';
import { NODE_TYPES, type Selection } from './nodes';
import './topology.css';

/** Above this many nodes, clusters are drawn collapsed until the user filters to one cluster. */
export const NODES_DRAWN = 240;
const ZOOM_FAR = 0.62;
const ZOOM_MIN = 0.08;
const ZOOM_FIT = 1.4;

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
      className="map"
      data-far={isFar}
      role="group"
      aria-label={`Map: ${topology.sentence}. Arrows move, Enter opens, Space selects.`}
      onKeyDown={onKeyDown}
    >
      <div ref={box} className="map-canvas">
        {' '}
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
          <EdgeLayer
            topology={topology}
            placed={placed}
            selected={selected}
            isCollapsed={isCollapsed}
          />
        </ReactFlow>
      </div>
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
