// A service's route rules, with the share and the traffic of each backend, and its subsets.

import type { Backend, ServicePage } from '../../api/views';
import { age } from '../../format';
import { HealthBadge, HealthIcon } from '../../components/health-indicators';
import { RefLink, ServiceLink } from '../../components/links';
import { RateText, ShareBar } from '../../components/metrics/metrics';
import { Panel } from '../../components/panel';
import { type Column, DataTable, rateColumns } from '../../components/tables/data-table';

type Rule = ServicePage['routes'][number];

/**
 * The backends that more than one rule sends to. Gateways count calls by backend, so their rate
 * belongs to no single rule.
 */
export function sharedBackends(rules: Rule[]): Backend[] {
  const used = rules.flatMap(({ backends }) => backends).filter(({ weight }) => weight > 0);
  const overlaps = (one: Backend, other: Backend) =>
    one !== other &&
    one.service === other.service &&
    (one.cluster == null || other.cluster == null || one.cluster === other.cluster);
  const shared = used.filter((one) => used.some((other) => overlaps(one, other)));
  return [...new Map(shared.map((backend) => [keyOf(backend), backend])).values()];
}

function keyOf({ service, cluster }: Backend): string {
  return cluster == null ? service : `${service} in ${cluster}`;
}

export function Routes({ page }: { page: ServicePage }) {
  const shared = sharedBackends(page.routes);
  const isShared = (backend: Backend) => shared.some((one) => keyOf(one) === keyOf(backend));
  return (
    <Panel
      title="Routes"
      note={`rules in evaluation order; rates over the last ${age(page.traffic.overMs)}`}
    >
      <div className="stack" style={{ gap: 14 }}>
        <ol className="stack" style={{ gap: 14 }}>
          {page.routes.map((rule, index) => (
            <li key={index} className="stack" style={{ gap: 6 }}>
              <h3>
                <RuleName source={rule.source} />
              </h3>
              <p className="matches dim">
                {rule.matches.length === 0 ? 'every request' : rule.matches.join(' and ')}
                {rule.port != null && ` on port ${rule.port}`}
              </p>
              {rule.settings.length > 0 && (
                <ul className="tag-list" aria-label="Timeouts, retries and filters">
                  {rule.settings.map((text, at) => (
                    <li key={at} className="tag">
                      {text}
                    </li>
                  ))}
                </ul>
              )}
              <ul className="backends">
                {rule.backends.map((backend) => (
                  <li key={keyOf(backend)}>
                    <BackendName backend={backend} />
                    <ShareBar value={backend.share} label={backend.service} />
                    <span className="number dim small">
                      {backend.weight > 0 && !isShared(backend) && (
                        <RateText rates={backend.rates} />
                      )}
                    </span>
                  </li>
                ))}
              </ul>
            </li>
          ))}
        </ol>
        {shared.length > 0 && (
          <ul className="backends backends-shared">
            {shared.map((backend) => (
              <li key={keyOf(backend)}>
                <BackendName backend={backend} />
                <span className="dim small">from all of its rules together</span>
                <span className="number dim small">
                  <RateText rates={backend.rates} />
                </span>
              </li>
            ))}
          </ul>
        )}
      </div>
    </Panel>
  );
}

function RuleName({ source }: Pick<Rule, 'source'>) {
  if (source == null) return 'No route: traffic goes to the service’s own endpoints';
  const [, kind, namespace, name, rule] = /^(\w+) (\S+)\/(\S+)( .*)$/.exec(source) ?? [];
  if (kind === undefined || name === undefined) return source;
  return (
    <>
      <RefLink of={{ kind, namespace, name }} />
      {rule}
    </>
  );
}

function BackendName({ backend }: { backend: Backend }) {
  const [namespace = '', name = ''] = backend.service.split('/');
  return (
    <span className="row">
      <HealthIcon level={backend.level} />
      {backend.subset ? (
        <>
          <RefLink of={backend.subset} text={name} />
          <span className="tag">subset</span>
        </>
      ) : (
        <ServiceLink namespace={namespace} name={name} />
      )}
      {backend.cluster && <span className="dim">in {backend.cluster}</span>}
    </span>
  );
}

type Subset = ServicePage['subsets'][number];

const SUBSETS: Column<Subset>[] = [
  { name: 'Subset', cell: ({ ref }) => <RefLink of={ref} text={ref.name} /> },
  { name: 'Labels', className: 'mono wrap', cell: ({ labels }) => labels },
  {
    name: 'Healthy endpoints',
    cell: ({ level, clusters }) => {
      const counts = clusters.map((it) => `${it.healthy} of ${it.total} in ${it.cluster}`);
      return <HealthBadge level={level} text={counts.join(', ') || 'none reported'} />;
    },
  },
  ...rateColumns<Subset>(),
];

export function Subsets({ page: { subsets, traffic } }: { page: ServicePage }) {
  if (subsets.length === 0) return null;
  return (
    <Panel title="Subsets" note={`endpoints by label; last ${age(traffic.overMs)}`} isFlush>
      <DataTable label="Subsets" columns={SUBSETS} rows={subsets} keyOf={({ ref }) => ref.name} />
    </Panel>
  );
}
