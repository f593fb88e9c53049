// The order in which clusters serve a service, for the callers in each cluster.

import type { ServicePage } from '../../api/views';
import { HealthIcon } from '../../components/health-indicators';
import { ClusterLink, RefLink } from '../../components/links';
import { ShareBar } from '../../components/metrics/metrics';
import { Panel } from '../../components/panel';
import { Prose } from '../../components/prose';

export function Failover({ page }: { page: ServicePage }) {
  return (
    <Panel
      title="Failover"
      note={
        page.failover.policy ? (
          <>
            set by <RefLink of={page.failover.policy} />, current share of new calls
          </>
        ) : (
          'no policy: default order, current share of new calls'
        )
      }
    >
      <div className="ladder">
        {page.failover.perCluster.length === 0 && <p className="dim">No cluster calls it yet.</p>}
        {page.routes.some(({ matches }) => matches.length > 0) && (
          <p className="dim small">For calls that take the route’s least specific rule.</p>
        )}
        {page.failover.perCluster.map(({ from, order }) => (
          <div key={from}>
            <h3>
              Callers in <ClusterLink name={from} />
            </h3>
            <ol>
              {order.map((one, index) => (
                <li key={one.cluster}>
                  <HealthIcon level={one.level} />
                  <span className="wrap">
                    <span className="dim">{index + 1}. </span>
                    {one.cluster}
                  </span>
                  <ShareBar value={one.share} label={`${from} to ${one.cluster}`} />
                  <span className="dim small wrap">
                    <Prose text={one.why} />
                  </span>
                </li>
              ))}
            </ol>
          </div>
        ))}
      </div>
    </Panel>
  );
}
