// The rules that single clusters keep for a service: TLS to its endpoints, and edges' routes to it.

import type { ServicePage } from '../../api/views';
import { ClusterLink } from '../../components/links';
import { Panel } from '../../components/panel';

export function LocalRules({ page }: { page: Pick<ServicePage, 'localRules'> }) {
  if (!page.localRules) return null;
  return (
    <Panel title="Edge routes and TLS to endpoints" note="reported by the agents">
      <div className="stack">
        {Object.entries(page.localRules).map(([cluster, { rules, isTruncated }]) => (
          <div key={cluster}>
            <ClusterLink name={cluster} />
            {rules.map(({ object, text, authorizer }, index) => (
              <p key={index} className="small wrap">
                <span className="strong">{object}</span> {text}.
                {authorizer != null && ` Its authorizer is ${authorizer}.`}
              </p>
            ))}
            {isTruncated && (
              <p className="small dim">
                Some of its rules are not known: there are too many, a Gateway is invalid, or its
                agent is gone.
              </p>
            )}
          </div>
        ))}
      </div>
    </Panel>
  );
}
