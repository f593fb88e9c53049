// The nodes of the topology map: a box per cluster, and the services or workspaces inside it.
import type { Node, NodeProps } from '@xyflow/react';
import { type ReactNode, memo } from 'react';
import type { Level, TopoCluster, TopoNode } from '../../api/views';
import { HealthBar, HealthIcon } from '../../components/health-indicators';
import { failures, milliseconds, perSecond } from '../../format';
import { LEVEL_LABELS, proportionsText } from '../../health';
import { clusterId } from './layout';

export interface Selection {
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
    <Pressable
      id={node.id}
      selection={selection}
      className={rates?.requests ? 'map-node map-node-busy' : 'map-node'}
      level={node.level}
    >
      <HealthIcon level={node.level} />
      <b title={node.label}>
        {node.gateway == null && (
          <VisuallyHidden>{node.kind === 'workspace' ? 'Workspace' : 'Service'} </VisuallyHidden>
        )}
        {node.name ?? node.label}
        <VisuallyHidden>
          {' '}
          in {cluster}, {LEVEL_LABELS[node.level]},{' '}
        </VisuallyHidden>
      </b>
      {node.kind === 'workspace' && <HealthBar of={node.services} hasCounts={false} />}
      <small>
        {node.gateway != null && 'edge gateway · '}
        {rates ? perSecond(rates.requestsPerSecond) : 'no traffic data'}
        {rates && rates.errorShare > 0 && (
          <span className={node.level === 'healthy' ? undefined : 'bad'}> · {failures(rates)}</span>
        )}
        {rates &&
          rates.errorShare === 0 &&
          rates.p95Ms != null &&
          ` · ${milliseconds(rates.p95Ms)}`}
        {node.namespace != null && !rates?.errorShare && ` · ${node.namespace}`}
      </small>
    </Pressable>
  );
});

export const NODE_TYPES = { cluster: Cluster, item: Item };
