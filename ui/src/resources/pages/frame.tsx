// What the pages of the Resources area share: finding the kind of the URL, and the breadcrumbs.

import { Link } from '@tanstack/react-router';
import type { ReactNode } from 'react';
import { HealthBadge } from '../../components/health-indicators';
import { ServiceLink } from '../../components/links';
import { Empty, Loading, ProblemNote } from '../../components/panel';
import { PageHeader } from '../../components/shell/shell';
import { type Document, problemsOf, targetsOf } from '../document';
import { type ResourceKind, useKinds } from '../kinds';
import '../../pages/pages.css';
import '../resources.css';

export function WithKind(props: { name: string; children: (kind: ResourceKind) => ReactNode }) {
  const { kinds, problem } = useKinds();
  const kind = kinds?.find(({ name }) => name === props.name);
  if (kind) return props.children(kind);
  return (
    <>
      <Breadcrumbs />
      <PageHeader name={props.name} title={props.name} />
      {problem && <ProblemNote problem={problem} />}
      {!kinds && !problem && <Loading label={props.name} />}
      {kinds && (
        <Empty title="There is no such kind">
          <p>
            <Link to="/resources">Resources</Link> lists the kinds of this control plane.
          </p>
        </Empty>
      )}
    </>
  );
}

export function Breadcrumbs({ kind }: { kind?: string }) {
  const exact = { exact: true };
  return (
    <nav aria-label="Breadcrumbs" className="breadcrumbs">
      <Link to="/resources" activeOptions={exact}>
        Resources
      </Link>
      {kind && (
        <Link to="/resources/$kind" params={{ kind }} search={{}} activeOptions={exact}>
          {kind}
        </Link>
      )}
    </nav>
  );
}

export function TargetLinks({ document }: { document: Document }) {
  return (
    <span className="row">
      {targetsOf(document).map((name) => (
        <ServiceLink key={name} namespace={document.metadata.namespace ?? ''} name={name} />
      ))}
    </span>
  );
}

/** Whether the object takes effect, for the kinds whose status says so. */
export function ObjectState({ document }: { document: Document }) {
  const { length } = problemsOf(document);
  if (length === 0) return <HealthBadge level="healthy" text="in effect" />;
  return <HealthBadge level="degraded" text={length === 1 ? '1 problem' : `${length} problems`} />;
}
