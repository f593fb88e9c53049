// The steps of drilling down: where a node leads, and the way back up. Each step is a URL.

import { linkOptions } from '@tanstack/react-router';
import type { MapNode } from '../../api/views';
import type { TopologySearch } from './search';

export function mapLink(search: TopologySearch) {
  return linkOptions({ to: '/topology', search, activeOptions: { exact: true } });
}

/** The map of one service's neighbours. Filters would only hide parts of it. */
export function serviceMap(service: string, { over, show }: TopologySearch) {
  return mapLink({ service, over, show });
}

export function servicePage(service: string) {
  const [namespace = '', name = ''] = service.split('/');
  return linkOptions({ to: '/services/$namespace/$name', params: { namespace, name }, search: {} });
}

/** One step further into a node, or its own page at the last step. */
export function nodeLink(node: MapNode, here: TopologySearch) {
  const { kind, cluster, isNeighbour } = node;
  const namespace = node.namespace ?? undefined;
  const service = `${namespace}/${node.name}`;
  if (kind === 'service')
    return service === here.service ? servicePage(service) : serviceMap(service, here);
  if (kind === 'gateway' || kind === 'callers')
    return linkOptions({ to: '/clusters/$name', params: { name: cluster } });
  // A neighbour does not match the filters.
  const kept = isNeighbour ? { over: here.over, show: here.show } : here;
  return mapLink({ ...kept, cluster, namespace, service: undefined, detail: undefined });
}

export interface Step {
  name: string;
  search: TopologySearch;
}

/** The steps from all clusters down to `here`. */
export function trail(here: TopologySearch): Step[] {
  const { cluster, service } = here;
  const namespace = here.namespace ?? service?.split('/')[0];
  const top = { ...here, cluster: undefined, namespace: undefined, service: undefined };
  const steps: Step[] = [];
  const add = (name: string | undefined, place: TopologySearch) => {
    if (name !== undefined) steps.push({ name, search: { ...top, detail: undefined, ...place } });
  };
  add('All clusters', {});
  add(cluster, { cluster });
  add(namespace, { cluster, namespace });
  add(service?.split('/').at(-1), { cluster, service });
  return steps;
}

export function nodeName({ kind, cluster, namespace, name }: MapNode): string {
  return kind === 'callers' ? 'other callers' : (name ?? namespace ?? cluster);
}

/** A name that is clear without the picture, such as `books/reviews @east`. */
export function fullName(node: MapNode): string {
  if (node.kind === 'cluster') return node.cluster;
  const name = node.name == null ? nodeName(node) : `${node.namespace}/${node.name}`;
  return `${name} @${node.cluster}`;
}
