// The map as tables: an alternative to the picture, with the same data and the same links.

import { Link } from '@tanstack/react-router';
import type { MapEdge, MapNode, MapView } from '../../api/views';
import { age, count } from '../../format';
import { type Column, DataTable, rateColumns } from '../../components/tables/data-table';
import { HealthBadge, HealthBar } from '../../components/health-indicators';
import { LinkTable } from '../../components/tables/link-table';
import { Panel } from '../../components/panel';
import { total } from '../../health';
import type { TopologySearch } from './search';
import { KIND_NAMES } from './nodes';
import { fullName, nodeLink } from './places';

export const DETAIL_NAMES = {
  clusters: 'Clusters',
  namespaces: 'Namespaces',
  services: 'Services',
};

function nodeColumns(here: TopologySearch): Column<MapNode>[] {
  return [
    {
      name: 'Name',
      cell: (node) => (
        <Link {...nodeLink(node, here)} className="wrap">
          {fullName(node)}
        </Link>
      ),
    },
    { name: 'Kind', cell: ({ kind }) => KIND_NAMES[kind] },
    {
      name: 'Health',
      cell: ({ kind, services, level, text }) => {
        if (kind !== 'service' && total(services) > 0) return <HealthBar of={services} />;
        if (level == null) return <span className="dim">not tracked</span>;
        return <HealthBadge level={level} text={text ?? undefined} />;
      },
    },
    ...rateColumns<MapNode>(),
  ];
}

function edgeColumns(nodes: MapNode[]): Column<MapEdge>[] {
  const names = new Map(nodes.map((node) => [node.id, fullName(node)]));
  return [
    { name: 'From', cell: ({ from }) => names.get(from) },
    { name: 'To', cell: ({ to }) => names.get(to) },
    {
      name: 'State',
      // The text of a healthy call is its rate, which has a column.
      cell: ({ level, text }) => (
        <HealthBadge level={level} text={level === 'healthy' ? undefined : text} />
      ),
    },
    ...rateColumns<MapEdge>(),
  ];
}

export function Tables({ map, here, at }: { map: MapView; here: TopologySearch; at: number }) {
  const { detail, nodes, edges, links, linksOmitted } = map;
  const time = age(map.overMs);
  return (
    <div className="column">
      <Panel title={DETAIL_NAMES[detail]} note={`rates over the last ${time}`} isFlush>
        <DataTable
          label={`${DETAIL_NAMES[detail]} and their neighbours`}
          columns={nodeColumns(here)}
          rows={nodes}
          keyOf={({ id }) => id}
        />
      </Panel>
      {detail !== 'clusters' && (
        <Panel title="Calls" note={`last ${time}`} isFlush>
          <DataTable
            label="Calls"
            columns={edgeColumns(nodes)}
            rows={edges}
            keyOf={({ from, to }) => `${from} ${to}`}
            none={`No calls in the last ${time}.`}
          />
        </Panel>
      )}
      {links.length > 0 && (
        <Panel
          title="Links between clusters"
          note={linksOmitted > 0 ? `${count(linksOmitted)} more not shown` : undefined}
          isFlush
        >
          <LinkTable links={links} at={at} />
        </Panel>
      )}
    </div>
  );
}
