// The summary of a cluster: compact on the Overview page, in full on the Clusters page.
import type { ClusterCard, ComponentSummary } from '../api/views';
import { perSecond, share } from '../format';
import { proportionsText } from '../health';
import { ContactText, ErrorShare, LatencyText, Metric, RateText } from './metrics/metrics';
import { HealthBadge, HealthBar, HealthIcon } from './health-indicators';
import { ClusterLink } from './links';

/** The region, unless it only repeats the name, and whether the cluster is drained. */
export function ClusterTags({ card: { name, region, drained } }: { card: ClusterCard }) {
  return (
    <>
      {region != null && region !== name && <span className="tag">{region}</span>}
      {drained && <span className="tag">drained</span>}
    </>
  );
}

function Heading({ card }: { card: ClusterCard }) {
  return (
    <div className="spread">
      <span className="row card-name">
        <ClusterLink name={card.name} />
        <ClusterTags card={card} />
      </span>
      <HealthBadge level={card.level} text={card.text} />
    </div>
  );
}

/** A cluster's health and its reason, services and traffic. */
export function ClusterSummary({ card }: { card: ClusterCard }) {
  return (
    <>
      <Heading card={card} />
      <div className="card-parts">
        <HealthBar of={card.services} />
        {card.rates ? (
          <span>
            {perSecond(card.rates.requestsPerSecond)}
            {card.rates.requests > 0 && `, ${share(card.rates.errorShare)} errors`}
          </span>
        ) : (
          <span>no traffic reported</span>
        )}
      </div>
    </>
  );
}

/** The summary, with latency and each component. */
export function ClusterDetails({ card, at }: { card: ClusterCard; at: number }) {
  return (
    <>
      <Heading card={card} />
      <dl className="figures">
        <Metric name="Requests">
          <RateText rates={card.rates} />
        </Metric>
        <Metric name="Errors">
          <ErrorShare rates={card.rates} />
        </Metric>
        <Metric name="Latency p95">
          <LatencyText rates={card.rates} />
        </Metric>
      </dl>
      <HealthBar of={card.services} hasCounts={false} />
      <dl className="facts small">
        <dt>Services</dt>
        <dd>{proportionsText(card.services)}</dd>
        <dt>Agent</dt>
        <dd>
          <ContactText contact={card.agent} at={at} />
        </dd>
        <Components name="Gateways" lines={card.gateways} />
        <Components name="DNS proxies" lines={card.dns} />
        {card.edges && <Components name="Edge gateways" lines={card.edges} />}
      </dl>
    </>
  );
}

function Components({ name, lines }: { name: string; lines: ComponentSummary[] }) {
  return (
    <>
      <dt>{name}</dt>
      <dd className="chips">
        {lines.map(({ id, level, text }) => (
          <span key={id} className="chip" title={text}>
            <HealthIcon level={level} />
            {id}
            <span className="visually-hidden">: {level}</span>
          </span>
        ))}
        {lines.length === 0 && <span className="dim">none</span>}
      </dd>
    </>
  );
}
