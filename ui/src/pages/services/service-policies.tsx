// The policies in effect for a service: its traffic policy, and who may call it.

import { Link } from '@tanstack/react-router';
import { usePermissions } from '../../api/permissions';
import type { ServicePage } from '../../api/views';
import { Command } from '../../components/command';
import { RefLink } from '../../components/links';
import { Panel } from '../../components/panel';
import { Prose } from '../../components/prose';

export function TrafficPolicy({ policies }: { policies: ServicePage['policies'] }) {
  const off = policies.filter(({ settings, source }) => settings.length === 0 && source == null);
  return (
    <Panel title="Traffic policy" note="in effect now" isFlush>
      <dl>
        {policies
          .filter((policy) => !off.includes(policy))
          .map(({ field, title, source, settings }) => (
            <div key={field} className="setting">
              <dt className="strong">{title}</dt>
              <dd className="wrap">
                {settings.length === 0 ? 'off' : settings.map((text) => <p key={text}>{text}</p>)}
              </dd>
              <dd className="small">
                {source ? (
                  <RefLink
                    of={source}
                    text={source.kind === 'TrafficPolicy' ? source.name : undefined}
                  />
                ) : (
                  <span className="tag">default</span>
                )}
              </dd>
            </div>
          ))}
        {off.length > 0 && (
          <div className="setting dim">
            <dt>Not set</dt>
            <dd>{off.map(({ title }) => title).join(', ')}</dd>
          </div>
        )}
      </dl>
    </Panel>
  );
}

export function Access({ page: { access, row } }: { page: Pick<ServicePage, 'access' | 'row'> }) {
  const { can } = usePermissions();
  return (
    <Panel
      title="Access control"
      note={access.open ? 'open' : 'restricted'}
      actions={
        can('read', 'AccessPolicy', `namespace:${row.namespace}`) && (
          <Link to="/access" search={{ search: `${row.namespace}/${row.name}` }} className="small">
            Access matrix
          </Link>
        )
      }
    >
      <div className="stack" style={{ gap: 10 }}>
        <p>
          <Prose text={access.text} />
        </p>
        {access.policies.map((policy) => (
          <div key={`${policy.ref.kind} ${policy.ref.name}`} className="stack" style={{ gap: 4 }}>
            <h3>
              <span className="tag">{policy.action}</span> <RefLink of={policy.ref} />{' '}
              {policy.audit && <span className="tag tag-accent">audit mode: not enforced</span>}
            </h3>
            <ul className="stack" style={{ gap: 2 }}>
              {policy.rules.map((rule) => (
                <li key={rule} className="wrap">
                  {rule}
                </li>
              ))}
            </ul>
          </div>
        ))}
        {access.policies.some(({ audit }) => audit) && (
          <>
            <p className="small dim">
              Gateways log each call that audit mode would deny as <code>wouldDeny</code>, and count
              it in their own metrics. To see the counts, query Prometheus:
            </p>
            <Command
              label="Prometheus query"
              isPlain
              text={`sum by (policy, reason) (increase(rialto_gateway_audit_denials_total{service="${row.namespace}/${row.name}"}[1h]))`}
            />
          </>
        )}
      </div>
    </Panel>
  );
}

export function Filters({ page: { filters } }: { page: Pick<ServicePage, 'filters'> }) {
  if (filters.length === 0) return null;
  return (
    <Panel title="WebAssembly filters" note="in the order that requests pass them" isFlush>
      <dl>
        {filters.map(({ name, policy, url, sha256, settings }) => (
          <div key={`${policy.name} ${name}`} className="setting">
            <dt className="strong wrap">{name}</dt>
            <dd className="wrap">
              <p className="mono">{url}</p>
              <p className="mono dim" title={sha256}>
                SHA-256 {sha256.slice(0, 12)}…
              </p>
              {settings.map((text) => (
                <p key={text}>{text}</p>
              ))}
            </dd>
            <dd className="small">
              <RefLink of={policy} text={policy.name} />
            </dd>
          </div>
        ))}
      </dl>
    </Panel>
  );
}
