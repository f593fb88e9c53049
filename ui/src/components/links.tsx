// Links to the pages of services, clusters and other objects, named the same way everywhere.

import { Link, linkOptions } from '@tanstack/react-router';
import type { Ref } from '../api/views';

export function ServiceLink({
  namespace,
  name,
  cluster,
}: {
  namespace: string;
  name: string;
  cluster?: string | null;
}) {
  return (
    <Link to="/services/$namespace/$name" params={{ namespace, name }} search={{}} className="wrap">
      <span className="dim">{namespace}/</span>
      <span className="strong">{name}</span>
      {cluster ? <span className="dim"> @{cluster}</span> : null}
    </Link>
  );
}

export function ClusterLink({ name }: { name: string }) {
  return (
    <Link to="/clusters/$name" params={{ name }} className="strong wrap">
      {name}
    </Link>
  );
}

export function refName(of: Ref): string {
  const name = of.namespace ? `${of.namespace}/${of.name}` : of.name;
  return `${of.kind} ${name}${of.cluster && of.cluster !== of.name ? ` @${of.cluster}` : ''}`;
}

export function historySubject(of: Ref): string {
  return of.namespace ? `${of.kind}/${of.namespace}/${of.name}` : `${of.kind}/${of.name}`;
}

/** The page of a stored object. */
export function objectLink({ kind, namespace, name }: Ref) {
  return linkOptions({
    to: '/resources/$kind/$name',
    params: { kind, name },
    search: { namespace: namespace ?? undefined },
  });
}

/** Components and links, which are not stored objects. Their cluster's page shows them, if any. */
const KINDS_WITHOUT_PAGE = new Set([
  'Agent',
  'Gateway',
  'DnsProxy',
  'Member',
  'Link',
  'Check',
  'JoinToken',
]);

export function RefLink({ of, text }: { of: Ref; text?: string }) {
  const name = text ?? refName(of);
  if (of.kind === 'Service' && of.namespace)
    return <ServiceLink namespace={of.namespace} name={of.name} cluster={of.cluster} />;
  if (of.kind === 'Cluster' && text === undefined) return <ClusterLink name={of.name} />;
  const cluster = of.kind === 'Cluster' ? of.name : of.cluster;
  if (cluster && (of.kind === 'Cluster' || KINDS_WITHOUT_PAGE.has(of.kind)))
    return (
      <Link to="/clusters/$name" params={{ name: cluster }} className="strong wrap">
        {name}
      </Link>
    );
  if (KINDS_WITHOUT_PAGE.has(of.kind)) return <span className="wrap">{name}</span>;
  return (
    <Link {...objectLink(of)} className="wrap">
      {name}
    </Link>
  );
}
