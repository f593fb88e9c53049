// The overview's list of the services with the most requests.

import { Link } from '@tanstack/react-router';
import type { ServiceRow, Services } from '../../api/views';
import { type Column, DataTable, rateColumns } from '../../components/tables/data-table';
import { HealthBadge } from '../../components/health-indicators';
import { ServiceLink } from '../../components/links';
import { Panel } from '../../components/panel';
import { age } from '../../format';

export const BUSIEST_SHOWN = 5;

const COLUMNS: Column<ServiceRow>[] = [
  {
    name: 'Service',
    cell: ({ namespace, name, level }) => (
      <HealthBadge level={level} text={<ServiceLink namespace={namespace} name={name} />} />
    ),
  },
  ...rateColumns<ServiceRow>(),
];

export function BusiestServices({ services }: { services: Services }) {
  return (
    <Panel
      title="Busiest services"
      note={`last ${age(services.overMs)}`}
      className="overview-busiest"
      isFlush
      actions={
        <Link to="/services" search={{ sort: 'requests' }} className="small">
          All services
        </Link>
      }
    >
      <DataTable
        label="Busiest services"
        columns={COLUMNS}
        rows={services.items.filter(({ rates }) => rates?.requests).slice(0, BUSIEST_SHOWN)}
        keyOf={({ namespace, name }) => `${namespace}/${name}`}
        none="No service has received a request."
      />
    </Panel>
  );
}
