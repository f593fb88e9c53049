// The Overview page: federation health, problems, traffic, clusters and recent changes.
import { Button } from '@mantine/core';
import { Link, getRouteApi } from '@tanstack/react-router';
import { recentSpan, views } from '../../api/paths';
import { Allowed } from '../../api/permissions';
import type { ClusterCard, MemberStatus, Overview, Services } from '../../api/views';
import { age } from '../../format';
import { useView } from '../../live/live';
import { ChangeList } from '../../components/changes';
import { ClusterSummary } from '../../components/cluster-card';
import { AsOf, RateMetrics, Since } from '../../components/metrics/metrics';
import { HealthIcon, HealthBadge, HealthBar } from '../../components/health-indicators';
import { ClusterLink } from '../../components/links';
import { MissingReports, Loading, Panel, ProblemNote } from '../../components/panel';
import { marksOf } from '../../components/metrics/chart';
import { SpanPicker } from '../../components/metrics/time-range';
import { usePageTitle } from '../../components/shell/shell';
import { TrafficCharts } from '../../components/metrics/traffic';
import { LEVEL_LABELS } from '../../health';
import { AttentionPanel } from './attention';
import { BUSIEST_SHOWN, BusiestServices } from './busiest-services';
import { ChecksPanel } from '../control-plane/checks';
import { NodeState } from '../control-plane/node-state';
import '../pages.css';

const route = getRouteApi('/');
const CLUSTER_CARDS_MAX = 8;
const CHANGES_SHOWN = 6;

export function OverviewPage() {
  usePageTitle('Overview');
  const { over } = route.useSearch();
  const navigate = route.useNavigate();
  const { data, problem, at } = useView<Overview>(views.overview(over));
  const busiest = useView<Services>(
    views.services({ sort: 'requests', limit: BUSIEST_SHOWN, over: recentSpan(over) }),
  );
  // Wait for both views, to avoid a layout shift.
  if (!data || !(busiest.data ?? busiest.problem))
    return problem ? (
      <ProblemNote problem={problem} hasRetry />
    ) : (
      <Loading label="the overview" rows={12} />
    );
  return (
    <div className="overview">
      <HealthSummary overview={data} at={at} />
      {problem && <ProblemNote problem={problem} />}
      <MissingReports gaps={data.gaps} />
      {data.clusters.length === 0 ? (
        <FirstCluster />
      ) : (
        <div className="overview-columns">
          <div className="column">
            <AttentionPanel items={data.attention} omitted={data.attentionOmitted} at={at} />
            <Panel
              title="Traffic"
              note={`all clusters, metrics over the last ${age(data.traffic.overMs)}`}
              className="overview-traffic"
              actions={
                <SpanPicker
                  value={over}
                  onChange={(chosen) => void navigate({ search: { over: chosen }, replace: true })}
                />
              }
            >
              <div className="stack" style={{ gap: 14 }}>
                <RateMetrics
                  rates={data.traffic.now}
                  remoteShare={data.traffic.remoteShare ?? null}
                />
                <TrafficCharts
                  series={data.traffic.series}
                  at={at}
                  over={over}
                  marks={marksOf(data.changes, at)}
                />
              </div>
            </Panel>
            {busiest.data && <BusiestServices services={busiest.data} />}
          </div>
          <div className="column">
            <Panel
              title="Clusters"
              className="overview-clusters"
              note={`${data.clusters.length} in all, rates over the last ${age(data.traffic.overMs)}`}
              isFlush
              actions={
                <Link to="/clusters" className="small">
                  All clusters
                </Link>
              }
            >
              <ClusterList cards={data.clusters} />
            </Panel>
            <Panel
              title="Recent changes"
              className="overview-changes"
              isFlush
              actions={
                <Link to="/changes" className="small">
                  All changes
                </Link>
              }
            >
              <ChangeList changes={data.changes.slice(0, CHANGES_SHOWN)} at={at} />
            </Panel>
          </div>
        </div>
      )}
      <ChecksPanel checks={data.checks ?? []} />
      <Allowed verb="read" kind="Federation" location="federation" fallback={null}>
        <ControlPlaneNodes members={data.members} revision={data.revision} />
      </Allowed>
    </div>
  );
}

function HealthSummary({ overview, at }: { overview: Overview; at: number }) {
  return (
    <section
      className="overview-say"
      data-level={overview.level}
      aria-label="State of the federation"
    >
      <HealthIcon level={overview.level} />
      <div>
        <h1>
          {overview.sentence.split(/(?<=; )/).map((part, index) => (
            <span key={index}>{part}</span>
          ))}
        </h1>
        <p className="dim">
          {LEVEL_LABELS[overview.level]}
          {overview.since && ' '}
          <Since time={overview.since} />, <AsOf at={at} />
        </p>
      </div>
      <div className="overview-bar">
        <HealthBar of={overview.services} />
      </div>
    </section>
  );
}

/** Shows a card per cluster, or one line each when there are many. */
function ClusterList({ cards }: { cards: ClusterCard[] }) {
  if (cards.length > CLUSTER_CARDS_MAX) {
    return (
      <ul className="cards-list">
        {cards.map((card) => (
          <li key={card.name} className="card-line">
            <ClusterLink name={card.name} />
            <HealthBar of={card.services} hasCounts={false} />
            <HealthBadge level={card.level} text={card.text} />
          </li>
        ))}
      </ul>
    );
  }
  return (
    <ul className="cards-list">
      {cards.map((card) => (
        <li key={card.name} className="card">
          <ClusterSummary card={card} />
        </li>
      ))}
    </ul>
  );
}

function ControlPlaneNodes({ members, revision }: { members: MemberStatus[]; revision: string }) {
  return (
    <section className="panel members" aria-label="Control plane nodes">
      <Link to="/control-plane" className="strong">
        Control plane
      </Link>
      {members.map((member) => (
        <span key={member.id} className="row">
          {member.id} <span className="tag">{member.role}</span>
          <NodeState member={member} />
        </span>
      ))}
      <span className="dim">
        revision <code>{revision}</code>
      </span>
    </section>
  );
}

function FirstCluster() {
  return (
    <Panel title="No cluster yet">
      <div className="stack">
        <p>
          A cluster joins with one command on one of its machines. The web UI generates the command
          and shows when the agent connects.
        </p>
        <div>
          <Allowed verb="write" kind="Cluster" location="federation" action="join a cluster">
            {' '}
            <Button
              renderRoot={(props) => <Link to="/clusters" search={{ act: 'join' }} {...props} />}
            >
              Join a cluster
            </Button>
          </Allowed>
        </div>
      </div>
    </Panel>
  );
}
