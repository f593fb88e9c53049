// Whether calls can reach a service without passing a gateway and its policies.

import type { ServicePage } from '../api/views';
import { HealthBadge } from './health-indicators';
import { Prose } from './prose';

const STATES = {
  Closed: { level: 'healthy', text: 'are closed' },
  Open: { level: 'degraded', text: 'are open' },
  Unknown: { level: 'unknown', text: 'may be open' },
} as const;

export function DirectCalls({ clusters = {} }: { clusters: ServicePage['directAccess'] }) {
  return Object.entries(clusters).map(([cluster, { state, reason }]) => (
    <div key={cluster}>
      <HealthBadge
        level={STATES[state].level}
        text={`Direct calls in ${cluster} ${STATES[state].text}`}
      />
      <p className="small dim wrap">
        <Prose text={reason} />
      </p>
    </div>
  ));
}
