// A node of the map: a link that leads one step further down.
import { useRouter } from '@tanstack/react-router';
import { type MouseEvent, memo } from 'react';
import { apiBase } from '../../api/request';
import type { MapNode } from '../../api/views';
import { HealthBar, HealthIcon } from '../../components/health-indicators';
import { count, failures, milliseconds, perSecond } from '../../format';
import { LEVEL_LABELS, total } from '../../health';
import type { TopologySearch } from './search';
import { fullName, nodeLink, nodeName } from './places';

export const KIND_NAMES: Record<MapNode['kind'], string> = {
  cluster: 'Cluster',
  namespace: 'Namespace',
  service: 'Service',
  gateway: 'Edge gateway',
  workload: 'Workload',
  callers: 'Not identified',
};

/** The last line: the most important thing that there is to say. */
function Status({ node: { kind, rates, text, services, level } }: { node: MapNode }) {
  const all = total(services);
  if (kind === 'cluster' || kind === 'namespace') {
    const worst = (['failing', 'degraded', 'unknown'] as const).find((it) => services[it] > 0);
    if (worst)
      return (
        <small data-level={worst}>
          {count(services[worst])} of {count(all)} {worst}
        </small>
      );
  }
  if (text != null && !rates?.errors) return <small data-level={level}>{text}</small>;
  const size = kind !== 'service' && all > 0 && `${count(all)} service${all === 1 ? '' : 's'}`;
  if (!rates?.requests) return <small>{size || (rates ? 'no calls' : 'no traffic data')}</small>;
  const rate = perSecond(rates.requestsPerSecond);
  if (rates.errors > 0)
    return (
      <small data-level={level === 'healthy' ? undefined : level}>
        {rate} · {failures(rates)}
      </small>
    );
  const more = size || (rates.p95Ms != null && milliseconds(rates.p95Ms));
  return <small>{more ? `${rate} · ${more}` : rate}</small>;
}

export const Node = memo(function Node({
  node,
  here,
  isInLane,
  isTabStop,
}: {
  node: MapNode;
  here: TopologySearch;
  /** Whether the heading above it names its cluster. */
  isInLane: boolean;
  isTabStop: boolean;
}) {
  const { kind, level, services } = node;
  const isGroup = kind === 'cluster' || kind === 'namespace';
  const place = [
    !isInLane && kind !== 'cluster' && node.cluster,
    !isGroup && (isInLane || node.namespace !== here.namespace) && node.namespace,
    isInLane && (kind === 'gateway' || kind === 'workload' || kind === 'callers')
      ? KIND_NAMES[kind].toLowerCase()
      : undefined,
  ].filter(Boolean);
  // Not a `Link`: each of those resolves its route again at every step, which takes too long.
  const router = useRouter();
  const link = nodeLink(node, here);
  const params: Record<string, string> = 'params' in link ? link.params : {};
  const path = link.to.replace(/\$(\w+)/g, (_, name: string) => params[name] ?? '');
  const query = router.options.stringifySearch('search' in link ? link.search : {});
  const follow = (event: MouseEvent) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    event.preventDefault();
    void router.navigate(link);
  };
  return (
    <a
      href={apiBase() + path + query}
      onClick={follow}
      className="map-node"
      data-item={node.id}
      data-level={level ?? undefined}
      data-busy={!isGroup && Boolean(node.rates?.requests)}
      data-neighbour={node.isNeighbour}
      title={[fullName(node), node.text].filter(Boolean).join(': ')}
      tabIndex={isTabStop ? 0 : -1}
    >
      <span className="map-node-name">
        {level != null && <HealthIcon level={level} />}
        <span className="visually-hidden">{KIND_NAMES[kind]} </span>
        <b>{nodeName(node)}</b>
        <span className="visually-hidden">
          {isInLane && ` in ${node.cluster}`}
          {level != null && `, ${LEVEL_LABELS[level]}`},{' '}
        </span>
      </span>
      <span className="map-node-place">
        {place.length > 0 && <small>{place.join(' · ')}</small>}
        {isGroup && total(services) > 0 && <HealthBar of={services} hasCounts={false} />}
      </span>
      <Status node={node} />
    </a>
  );
});
