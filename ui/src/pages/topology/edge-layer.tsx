// Renders the topology map's edges as SVG paths, with their labels.
import { ViewportPortal } from '@xyflow/react';
import { useMemo } from 'react';
import type { Topology } from '../../api/views';
import { LABEL, LABEL_OF_TWO_LINES, computeEdges } from './edges';
import type { Layout } from './layout';
import { separateLabels } from './trunks';

export function EdgeLayer({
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
    () => computeEdges(topology, placed, selected, isCollapsed),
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
