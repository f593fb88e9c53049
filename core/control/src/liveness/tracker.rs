//! Tracks the streams of the components that are connected to one control plane node.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rialto_types::finding::{AgentDiagnostics, DiagnosticsReport, Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, GatewayName, InstanceId, Revision, Role, Timestamp};
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::{ComponentContact, ContactState, SubscriberStatus};

use super::direct_access;
use super::fleets::FleetReport;
use super::report::{
    AgentReport, GracefulExit, HeartbeatStatus, LivenessReport, MemberReport, SubscriberKey,
};
use crate::limits;
use crate::saturate::millis;

#[derive(Debug, Clone, Default)]
pub struct LivenessTracker {
    /// When this node restarted and lost its liveness data; `None` on its first start.
    restarted_at: Option<Instant>,
    subscribers: BTreeMap<SubscriberKey, TrackedSubscriber>,
    /// Components that shut down gracefully, and when. This overrides older reports of other nodes.
    left: BTreeMap<SubscriberKey, Instant>,
    agents: BTreeMap<ClusterName, TrackedAgent>,
    heartbeats: BTreeMap<SubscriberKey, (Instant, HeartbeatStatus)>,
    /// When a duplicate of each cluster's agent was last refused.
    duplicate_agents: BTreeMap<ClusterName, Instant>,
    fleets: BTreeMap<(ClusterName, InstanceId), (Instant, FleetReport)>,
    last_stream_id: u64,
}

/// Identifies one stream of a component. Only the newest stream updates the component's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamId(u64);

#[derive(Debug, Clone)]
struct TrackedSubscriber {
    lease: StreamLease,
    acked: Option<Revision>,
    refused: Option<String>,
    version: Option<String>,
    format: Option<Format>,
    gateway: Option<GatewayName>,
}

#[derive(Debug, Clone)]
struct TrackedAgent {
    lease: StreamLease,
    health: Vec<HealthSummary>,
    health_at: Option<Instant>,
    diagnosis: Option<(Instant, AgentDiagnostics)>,
}

/// A component's newest stream, and when the component was last seen on it.
#[derive(Debug, Clone)]
struct StreamLease {
    stream: StreamId,
    is_open: bool,
    last_seen: Instant,
    /// A component leaves a node that stands still, and has until then to come back.
    return_deadline: Option<Instant>,
}

impl StreamLease {
    fn contact(&self, now: Instant) -> ComponentContact {
        let age = now.saturating_duration_since(self.last_seen);
        let may_return = self.return_deadline.is_some_and(|deadline| now < deadline);
        let is_alive = (self.is_open || may_return) && age <= limits::LEASE;
        let state = if is_alive { ContactState::Connected } else { ContactState::Silent };
        ComponentContact { state, age_ms: Some(millis(age)) }
    }

    fn is_expired(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.last_seen) >= limits::UNREACHABLE_RETENTION
    }
}

impl LivenessTracker {
    /// The tracker of a restarted node. Its former clients reconnect within one lease.
    pub fn after_restart(now: Instant) -> Self {
        Self { restarted_at: Some(now), ..Self::default() }
    }

    /// Milliseconds since this node restarted; `None` on its first start.
    pub fn since_restart_ms(&self, now: Instant) -> Option<u64> {
        self.restarted_at.map(|began| age_ms(began, now))
    }

    /// Registers a subscriber's new stream. Its last ACK or NACK is kept.
    pub fn subscriber_opened(&mut self, key: SubscriberKey, now: Instant) -> StreamId {
        self.remove_expired(now);
        let lease = self.new_lease(now);
        let stream = lease.stream;
        let previous = self.subscribers.remove(&key);
        let (acked, refused) =
            previous.map(|previous| (previous.acked, previous.refused)).unwrap_or_default();
        self.left.remove(&key);
        let tracked =
            TrackedSubscriber { lease, acked, refused, version: None, format: None, gateway: None };
        self.subscribers.insert(key, tracked);
        stream
    }

    /// Records the Gateway that an edge's certificate names.
    pub fn set_edge_gateway(&mut self, key: &SubscriberKey, stream: StreamId, name: GatewayName) {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.gateway = Some(name);
        }
    }

    /// Records the subscriber's release and the newest format that it reads.
    pub fn set_subscriber_version(
        &mut self,
        key: &SubscriberKey,
        stream: StreamId,
        version: String,
        format: Format,
    ) {
        if let Some(subscriber) = self.subscriber(key, stream) {
            (subscriber.version, subscriber.format) = (Some(version), Some(format));
        }
    }

    /// Renews the lease. Returns `false` if the stream must be reopened, because a newer stream of
    /// the same subscriber replaced it and has since closed.
    pub fn subscriber_seen(&mut self, key: &SubscriberKey, stream: StreamId, now: Instant) -> bool {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.lease.last_seen = now;
        }
        self.subscribers.get(key).is_some_and(|entry| entry.lease.is_open)
    }

    pub fn subscriber_acked(&mut self, key: &SubscriberKey, stream: StreamId, revision: Revision) {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.acked = Some(revision);
            subscriber.refused = None;
        }
    }

    /// Whether every gateway of the cluster that is connected to this node serves `revision`.
    pub fn gateways_serve(&self, cluster: &ClusterName, revision: Revision) -> bool {
        let is_gateway = |key: &SubscriberKey| key.cluster == *cluster && key.role == Role::Gateway;
        let mut open =
            self.subscribers.iter().filter(|(key, it)| it.lease.is_open && is_gateway(key));
        open.all(|(_, it)| it.acked.is_some_and(|acked| acked >= revision))
    }

    pub fn subscriber_refused(&mut self, key: &SubscriberKey, stream: StreamId, reason: String) {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.refused = Some(reason);
        }
    }

    pub fn subscriber_closed(&mut self, key: &SubscriberKey, stream: StreamId) {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.lease.is_open = false;
        }
    }

    /// Records a graceful shutdown, whichever node the subscriber used, so it is not reported
    /// missing.
    pub fn subscriber_left(&mut self, key: SubscriberKey, now: Instant) {
        self.remove_expired(now);
        self.subscribers.remove(&key);
        if let Some((_, heartbeat)) = self.heartbeats.get_mut(&key) {
            heartbeat.starved_ms = 0;
        }
        self.left.insert(key, now);
    }

    /// Registers an agent's new session. Its last health report is kept, with its age.
    pub fn agent_opened(&mut self, cluster: &ClusterName, now: Instant) -> StreamId {
        self.remove_expired(now);
        let lease = self.new_lease(now);
        let stream = lease.stream;
        let previous = self.agents.remove(cluster);
        let agent = match previous {
            Some(previous) => TrackedAgent { lease, ..previous },
            None => TrackedAgent { lease, health: Vec::new(), health_at: None, diagnosis: None },
        };
        self.agents.insert(cluster.clone(), agent);
        stream
    }

    /// Renews the lease. Returns `false` if the session must be reopened; see
    /// [`Self::subscriber_seen`].
    pub fn agent_seen(&mut self, cluster: &ClusterName, stream: StreamId, now: Instant) -> bool {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.lease.last_seen = now;
        }
        self.agents.get(cluster).is_some_and(|entry| entry.lease.is_open)
    }

    /// Records that a second process with the identity of a cluster's agent was refused.
    pub fn duplicate_agent_refused(&mut self, cluster: &ClusterName, now: Instant) {
        self.duplicate_agents
            .retain(|_, at| now.saturating_duration_since(*at) < limits::DUPLICATE_AGENT_TTL);
        self.duplicate_agents.insert(cluster.clone(), now);
    }

    /// One finding for each cluster in which a duplicate agent is still trying to connect.
    pub fn duplicate_agent_findings(&self, now: Instant) -> impl Iterator<Item = Finding> {
        let is_recent = move |at| now.saturating_duration_since(at) < limits::DUPLICATE_AGENT_TTL;
        self.duplicate_agents.iter().filter(move |(_, at)| is_recent(**at)).map(|(cluster, _)| {
            let text = "a second process has its identity, and is refused while the first runs";
            Finding::new(&format!("agent of {cluster}"), FindingLevel::Failed, text)
                .with_fix("stop the copy; a cloned machine joins as a cluster of its own")
        })
    }

    pub fn set_agent_health(
        &mut self,
        cluster: &ClusterName,
        stream: StreamId,
        health: Vec<HealthSummary>,
        now: Instant,
    ) {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.health = health;
            agent.health_at = Some(now);
        }
    }

    /// Records an agent's diagnostics. `clock` is this node's wall clock when they arrived.
    pub fn set_agent_diagnostics(
        &mut self,
        cluster: &ClusterName,
        stream: StreamId,
        diagnostics: DiagnosticsReport,
        clock: Timestamp,
        now: Instant,
    ) {
        let agents = self.agents.len();
        let Some(agent) = self.agent(cluster, stream) else { return };
        let DiagnosticsReport { version, at, pod, findings, direct_access, local_rules, .. } =
            diagnostics;
        let direct_access = direct_access::recent(direct_access, at);
        let local_rules = local_rules.truncated(agents);
        let findings = findings.into_iter().take(limits::FINDINGS_MAX).map(Finding::truncated);
        let findings = findings.collect();
        let ahead = i128::from(at.unix_ms) - i128::from(clock.unix_ms);
        let clock_ahead_ms = i64::try_from(ahead).unwrap_or(i64::MAX);
        agent.diagnosis = Some((
            now,
            AgentDiagnostics {
                version,
                clock_ahead_ms,
                age_ms: 0,
                pod,
                findings,
                direct_access,
                local_rules,
                inventory: diagnostics.inventory.map(|it| it.truncated(agents).into()),
            },
        ));
    }

    pub fn agent_closed(&mut self, cluster: &ClusterName, stream: StreamId) {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.lease.is_open = false;
        }
    }

    pub fn record_fleet(&mut self, report: FleetReport, now: Instant) {
        self.fleets.retain(|_, (at, _)| now <= *at + limits::LEASE);
        self.fleets.insert((report.cluster.clone(), report.agent.clone()), (now, report));
    }

    pub fn record_heartbeat(&mut self, mut heartbeat: HeartbeatStatus, now: Instant) {
        // A digest has 64 hex digits.
        heartbeat.trust = heartbeat.trust.chars().take(64).collect();
        self.heartbeats.insert(heartbeat.part.clone(), (now, heartbeat));
    }

    /// This node stood still and read no heartbeats, so that time counts against no open stream.
    pub fn handle_pause(&mut self, pause: Duration, now: Instant) {
        let subscribers = self.subscribers.values_mut().map(|it| &mut it.lease);
        let leases = subscribers.chain(self.agents.values_mut().map(|it| &mut it.lease));
        for lease in leases.filter(|it| it.is_open) {
            lease.last_seen = now.min(lease.last_seen + pause);
            if pause >= limits::LEASE {
                lease.return_deadline = Some(now + limits::LEASE);
            }
        }
        self.fleets.values_mut().for_each(|(at, _)| *at = now.min(*at + pause));
    }

    /// Reports everything tracked, with ages as of `now`. `member` is this node's own status.
    pub fn report(&self, member: Option<MemberReport>, now: Instant) -> LivenessReport {
        let subscribers = self.subscribers.iter().filter(|(_, entry)| !entry.lease.is_expired(now));
        // Nobody misses a replaced process, once it has had the time to reconnect.
        let subscribers = subscribers.filter(|(key, entry)| {
            !super::is_replaced(&key.id) || now <= entry.lease.last_seen + limits::LEASE
        });
        let subscribers = subscribers.map(|(key, entry)| SubscriberStatus {
            cluster: key.cluster.clone(),
            role: key.role,
            id: key.id.clone(),
            gateway: entry.gateway.clone(),
            contact: entry.lease.contact(now),
            acked: entry.acked,
            refused: entry.refused.clone(),
            version: entry.version.clone(),
            format: entry.format.map(Into::into),
        });
        let agents = self.agents.iter().filter(|(_, entry)| !entry.lease.is_expired(now));
        let agents = agents.map(|(cluster, entry)| AgentReport {
            cluster: cluster.clone(),
            contact: entry.lease.contact(now),
            health: entry.health.clone(),
            health_age_ms: entry.health_at.map(|at| age_ms(at, now)),
            examined: entry
                .diagnosis
                .as_ref()
                .map(|(at, it)| AgentDiagnostics { age_ms: age_ms(*at, now), ..it.clone() }),
        });
        let left = self
            .left
            .iter()
            .map(|(part, at)| GracefulExit { part: part.clone(), age_ms: age_ms(*at, now) });
        let heartbeats = self.heartbeats.values().map(|(at, heartbeat)| HeartbeatStatus {
            age_ms: age_ms(*at, now),
            ..heartbeat.clone()
        });
        let fleets = self.fleets.values().filter(|(at, _)| now <= *at + limits::LEASE);
        let fleets = fleets.map(|(at, it)| FleetReport { age_ms: age_ms(*at, now), ..it.clone() });
        LivenessReport {
            member,
            fleets: fleets.collect(),
            subscribers: subscribers.collect(),
            agents: agents.collect(),
            left: left.collect(),
            standings: heartbeats.collect(),
        }
    }

    /// Forgets the components of deleted clusters, so that they are not reported missing from a new
    /// cluster of the same name.
    pub fn retain_clusters(&mut self, exists: impl Fn(&ClusterName) -> bool) {
        self.subscribers.retain(|key, entry| entry.lease.is_open || exists(&key.cluster));
        self.agents.retain(|cluster, entry| entry.lease.is_open || exists(cluster));
    }

    fn remove_expired(&mut self, now: Instant) {
        self.subscribers.retain(|_, entry| !entry.lease.is_expired(now));
        self.agents.retain(|_, entry| !entry.lease.is_expired(now));
        let is_new =
            |at: Instant| now.saturating_duration_since(at) < limits::UNREACHABLE_RETENTION;
        self.left.retain(|_, at| is_new(*at));
        self.heartbeats.retain(|_, (at, _)| is_new(*at));
    }

    fn new_lease(&mut self, now: Instant) -> StreamLease {
        self.last_stream_id += 1;
        StreamLease {
            stream: StreamId(self.last_stream_id),
            is_open: true,
            last_seen: now,
            return_deadline: None,
        }
    }

    fn subscriber(
        &mut self,
        key: &SubscriberKey,
        stream: StreamId,
    ) -> Option<&mut TrackedSubscriber> {
        self.subscribers.get_mut(key).filter(|entry| entry.lease.stream == stream)
    }

    fn agent(&mut self, cluster: &ClusterName, stream: StreamId) -> Option<&mut TrackedAgent> {
        self.agents.get_mut(cluster).filter(|entry| entry.lease.stream == stream)
    }
}

fn age_ms(at: Instant, now: Instant) -> u64 {
    millis(now.saturating_duration_since(at))
}
