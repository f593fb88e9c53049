// The "Needs attention" panel: root causes, each grouped with its consequences.

import { Button } from '@mantine/core';
import { Link } from '@tanstack/react-router';
import { useState } from 'react';
import type { Attention } from '../../api/views';
import { perSecond } from '../../format';
import { LEVEL_LABELS } from '../../health';
import { changeSearch } from '../../components/changes';
import { Command } from '../../components/command';
import { Age } from '../../components/metrics/metrics';
import { HealthIcon } from '../../components/health-indicators';
import { RefLink } from '../../components/links';
import { Panel } from '../../components/panel';
import { Prose } from '../../components/prose';

const SHOWN = 6;
const UNKNOWN_SHOWN = 12;
/**
 * A change counts as a possible cause if the problem began within this time after it. A service's
 * page uses the same time, `VIEW_SUSPECT_CHANGE_TIME`.
 */
const EFFECT_MS = 60_000;

interface Cause {
  item: Attention;
  /** The gateways and DNS proxies of the cluster that the item is about. */
  components: Attention[];
}

/**
 * Groups items by root cause. A cluster's components go under the cluster's item. A service's
 * health is unknown only when its clusters are unreachable, so such services are listed separately
 * as a consequence.
 */
export function groupByCause(items: Attention[]): { found: Cause[]; unknownServices: Attention[] } {
  const clusters = new Set(
    items.filter(({ subject }) => subject.kind === 'Cluster').map(({ subject }) => subject.name),
  );
  const isComponent = ({ subject }: Attention) =>
    subject.cluster != null && clusters.has(subject.cluster);
  const isUnknownService = ({ subject, level }: Attention) =>
    subject.kind === 'Service' && level === 'unknown' && clusters.size > 0;
  return {
    found: items
      .filter((item) => !isComponent(item) && !isUnknownService(item))
      .map((item) => ({
        item,
        components:
          item.subject.kind === 'Cluster'
            ? items.filter(
                (component) =>
                  isComponent(component) && component.subject.cluster === item.subject.name,
              )
            : [],
      })),
    unknownServices: items.filter(isUnknownService),
  };
}

/**
 * The last change, if it was made shortly before the problem and could have caused it. A change can
 * break a service or drain a cluster, but cannot make a machine unreachable.
 */
export function changeBefore({
  subject,
  level,
  lastChange,
  sinceMs,
}: Pick<Attention, 'subject' | 'level' | 'lastChange' | 'sinceMs'>): Attention['lastChange'] {
  if (lastChange == null || sinceMs == null) return undefined;
  if (subject.kind !== 'Service' && level !== 'draining') return undefined;
  const before = lastChange.ageMs - sinceMs;
  return before >= 0 && before <= EFFECT_MS ? lastChange : undefined;
}

function keyOf({ subject, title }: Attention): string {
  return `${subject.kind}/${subject.namespace}/${subject.name}/${subject.cluster}/${title}`;
}

export function AttentionPanel({
  items,
  omitted,
  at,
}: {
  items: Attention[];
  omitted: number;
  at: number;
}) {
  const [isExpanded, setExpanded] = useState(false);
  const { found, unknownServices } = groupByCause(items);
  const hidden = found.length - SHOWN;
  return (
    <Panel
      title="Needs attention"
      isFlush
      className="overview-attention"
      note={found.length + omitted > 1 ? `${found.length + omitted}, worst first` : undefined}
    >
      {items.length === 0 ? (
        <p className="attention">
          <HealthIcon level="healthy" />
          Nothing is failing, degraded or unreachable.
        </p>
      ) : (
        <ul>
          {(isExpanded ? found : found.slice(0, SHOWN)).map(({ item, components }) => (
            <AttentionItem key={keyOf(item)} item={item} components={components} at={at} />
          ))}
        </ul>
      )}
      {hidden > 0 && (
        <div className="members">
          <Button
            variant="default"
            aria-expanded={isExpanded}
            onClick={() => setExpanded(!isExpanded)}
          >
            {isExpanded ? 'Show fewer' : `Show ${hidden} more`}
          </Button>
        </div>
      )}
      {unknownServices.length > 0 && <UnknownServices services={unknownServices} />}
      {omitted > 0 && (
        <p className="members dim">
          and {omitted} more:{' '}
          <Link to="/services" search={{ sort: 'health' }}>
            services by health
          </Link>
        </p>
      )}
    </Panel>
  );
}

function AttentionItem({ item, components, at }: Cause & { at: number }) {
  const change = changeBefore(item);
  return (
    <li className="attention">
      <HealthIcon level={item.level} />
      <div className="wrap">
        <span className="visually-hidden">{LEVEL_LABELS[item.level]}: </span>
        <RefLink of={item.subject} text={item.title} />: <Prose text={item.detail} />
      </div>
      <div className="dim small number attention-scale">
        {item.services > 0 && (
          <span>
            {item.services} {item.services === 1 ? 'service' : 'services'}
          </span>
        )}
        {item.requestsPerSecond ? <span>{perSecond(item.requestsPerSecond)}</span> : null}
        {item.sinceMs != null && (
          <span>
            for <Age ms={item.sinceMs} at={at} suffix="" />
          </span>
        )}
      </div>
      <div className="attention-more">
        {(item.why ?? []).map((why) => (
          <p key={why} className="small wrap">
            <Prose text={why} />
          </p>
        ))}
        {item.fix != null && (
          <p className="small wrap">
            What to do: <Prose text={item.fix} />
          </p>
        )}
        {components.length > 0 && (
          <ul className="small dim">
            {components.map((component) => (
              <li key={keyOf(component)} className="wrap">
                {component.title}: <Prose text={component.detail} />
                {component.fix != null && (
                  <>
                    {' '}
                    (<Prose text={component.fix} />)
                  </>
                )}
              </li>
            ))}
          </ul>
        )}
        {change != null && (
          <p className="small dim">
            Changed just before:{' '}
            <Link to="/changes" search={changeSearch(change)}>
              {change.summary}
            </Link>
            , <Age ms={change.ageMs} at={at} /> by {change.actor}
          </p>
        )}
        {item.command != null && <Command text={item.command} />}
      </div>
    </li>
  );
}

/** Services affected by an unreachable cluster. No command is shown: the fix is listed above. */
function UnknownServices({ services }: { services: Attention[] }) {
  return (
    <div className="members attention-after">
      <span className="dim">As a result, health is unknown for</span>
      {services.slice(0, UNKNOWN_SHOWN).map((service) => (
        <RefLink key={keyOf(service)} of={service.subject} />
      ))}
      {services.length > UNKNOWN_SHOWN && (
        <span className="dim">and {services.length - UNKNOWN_SHOWN} more</span>
      )}
    </div>
  );
}
