//! Liveness of agents, gateways and DNS proxies, tracked per node and merged across the control
//! plane.
//!
//! ```text
//!   stream events --> LivenessTracker --report--> LivenessReport --+--> merge --> status
//!                                   reports of the other nodes ----+          --> convergence
//! ```
//!
//! This is soft state: each node keeps its own, it is not replicated, and every item expires.
//! Reports carry ages rather than timestamps because the nodes' clocks differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::api::{Convergence, MemberRole, MemberStatus};
use rialto_types::cluster::{ComponentContact, ContactState, GatewayAddress, SubscriberStatus};
use rialto_types::finding::{AgentDiagnostics, DiagnosticsReport, Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Revision, Role, ServiceName, Timestamp};
use rialto_types::report::HealthSummary;
use rialto_types::service::{EndpointCount, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::state::trust::Member;

mod heartbeat;

pub use heartbeat::{HeartbeatStatus, NodeDiagnostics};

/// Tracks the components that are connected to one control plane node.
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
    last_stream_id: u64,
}

/// Identifies a gateway or DNS proxy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubscriberKey {
    pub cluster: ClusterName,
    pub role: Role,
    pub id: InstanceId,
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
}

impl StreamLease {
    fn contact(&self, now: Instant) -> ComponentContact {
        let age = now.saturating_duration_since(self.last_seen);
        let is_alive = self.is_open && age <= limits::LEASE;
        let state = if is_alive { ContactState::Connected } else { ContactState::Silent };
        ComponentContact { state, age_ms: Some(milliseconds(age)) }
    }

    fn is_forgotten(&self, now: Instant) -> bool {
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
        self.restarted_at.map(|began| milliseconds(now.saturating_duration_since(began)))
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
        self.subscribers
            .insert(key, TrackedSubscriber { lease, acked, refused, version: None, format: None });
        stream
    }

    /// Records the subscriber's release and the newest format that it reads.
    pub fn subscriber_version(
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
            .retain(|_, at| now.saturating_duration_since(*at) < limits::AGENT_COPY_SHOWN);
        self.duplicate_agents.insert(cluster.clone(), now);
    }

    /// One finding for each cluster in which a duplicate agent is still trying to connect.
    pub fn duplicate_agent_findings(&self, now: Instant) -> impl Iterator<Item = Finding> {
        let is_recent = move |at| now.saturating_duration_since(at) < limits::AGENT_COPY_SHOWN;
        self.duplicate_agents.iter().filter(move |(_, at)| is_recent(**at)).map(|(cluster, _)| {
            let text = "a second process has its identity, and is refused while the first runs";
            Finding::new(&format!("agent of {cluster}"), FindingLevel::Failed, text)
                .with_fix("stop the copy; a cloned machine joins as a cluster of its own")
        })
    }

    pub fn agent_health(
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
    pub fn agent_diagnostics(
        &mut self,
        cluster: &ClusterName,
        stream: StreamId,
        diagnostics: DiagnosticsReport,
        clock: Timestamp,
        now: Instant,
    ) {
        let Some(agent) = self.agent(cluster, stream) else { return };
        let DiagnosticsReport { version, at, pod, findings } = diagnostics;
        let findings = findings.into_iter().take(limits::FINDINGS_MAX).map(Finding::truncated);
        let findings = findings.collect();
        let ahead = i128::from(at.unix_ms) - i128::from(clock.unix_ms);
        let clock_ahead_ms = i64::try_from(ahead).unwrap_or(i64::MAX);
        agent.diagnosis =
            Some((now, AgentDiagnostics { version, clock_ahead_ms, age_ms: 0, pod, findings }));
    }

    pub fn agent_closed(&mut self, cluster: &ClusterName, stream: StreamId) {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.lease.is_open = false;
        }
    }

    /// Reports everything tracked, with ages as of `now`. `member` is this node's own status.
    pub fn report(&self, member: Option<MemberReport>, now: Instant) -> LivenessReport {
        let subscribers =
            self.subscribers.iter().filter(|(_, entry)| !entry.lease.is_forgotten(now));
        let subscribers = subscribers.map(|(key, entry)| SubscriberStatus {
            cluster: key.cluster.clone(),
            role: key.role,
            id: key.id.clone(),
            contact: entry.lease.contact(now),
            acked: entry.acked,
            refused: entry.refused.clone(),
            version: entry.version.clone(),
            format: entry.format.map(Into::into),
        });
        let agents = self.agents.iter().filter(|(_, entry)| !entry.lease.is_forgotten(now));
        let agents = agents.map(|(cluster, entry)| AgentReport {
            cluster: cluster.clone(),
            contact: entry.lease.contact(now),
            health: entry.health.clone(),
            health_age_ms: entry
                .health_at
                .map(|at| milliseconds(now.saturating_duration_since(at))),
            examined: entry.diagnosis.as_ref().map(|(at, examined)| {
                let age_ms = milliseconds(now.saturating_duration_since(*at));
                AgentDiagnostics { age_ms, ..examined.clone() }
            }),
        });
        let left = self.left.iter().map(|(part, at)| GracefulExit {
            part: part.clone(),
            age_ms: milliseconds(now.saturating_duration_since(*at)),
        });
        LivenessReport {
            member,
            subscribers: subscribers.collect(),
            agents: agents.collect(),
            left: left.collect(),
            standings: self.heartbeats(now),
        }
    }

    /// Forgets the components of deleted clusters, so that they are not reported missing from a new
    /// cluster of the same name.
    pub fn retain_clusters(&mut self, exists: impl Fn(&ClusterName) -> bool) {
        self.subscribers.retain(|key, entry| entry.lease.is_open || exists(&key.cluster));
        self.agents.retain(|cluster, entry| entry.lease.is_open || exists(cluster));
    }

    fn remove_expired(&mut self, now: Instant) {
        self.subscribers.retain(|_, entry| !entry.lease.is_forgotten(now));
        self.agents.retain(|_, entry| !entry.lease.is_forgotten(now));
        let is_new =
            |at: Instant| now.saturating_duration_since(at) < limits::UNREACHABLE_RETENTION;
        self.left.retain(|_, at| is_new(*at));
        self.heartbeats.retain(|_, (at, _)| is_new(*at));
    }

    fn new_lease(&mut self, now: Instant) -> StreamLease {
        self.last_stream_id += 1;
        StreamLease { stream: StreamId(self.last_stream_id), is_open: true, last_seen: now }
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

/// The liveness data that one node sends to another, or the merged data of all nodes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LivenessReport {
    pub member: Option<MemberReport>,
    pub subscribers: Vec<SubscriberStatus>,
    pub agents: Vec<AgentReport>,
    /// Empty if the node runs an older release.
    pub left: Vec<GracefulExit>,
    pub standings: Vec<HeartbeatStatus>,
}

/// A gateway or DNS proxy that shut down gracefully, and how long ago.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GracefulExit {
    #[serde(flatten)]
    pub part: SubscriberKey,
    pub age_ms: u64,
}

/// The number of gateways in one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GatewayCount {
    /// Gateways with a live lease.
    pub live: usize,
    pub total: usize,
}

/// A control plane node's own Raft status.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    pub raft_id: u64,
    pub role: MemberRole,
    pub term: u64,
    pub applied: u64,
    pub commit: u64,
    /// Time since the node restarted. Absent on its first start, when it had no clients to lose.
    #[serde(default)]
    pub again_ms: Option<u64>,
    #[serde(default)]
    pub own: NodeDiagnostics,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentReport {
    pub cluster: ClusterName,
    pub contact: ComponentContact,
    pub health: Vec<HealthSummary>,
    pub health_age_ms: Option<u64>,
    #[serde(default)]
    pub examined: Option<AgentDiagnostics>,
}

impl LivenessReport {
    /// The connection state of a cluster's agent.
    pub fn agent(&self, cluster: &ClusterName) -> ComponentContact {
        let agent = self.agents.iter().find(|agent| agent.cluster == *cluster);
        let unknown = ComponentContact { state: ContactState::Unknown, age_ms: None };
        agent.map_or(unknown, |agent| agent.contact.clone())
    }

    /// The latest diagnostics of a cluster's agent.
    pub fn diagnosis(&self, cluster: &ClusterName) -> Option<&AgentDiagnostics> {
        let agent = self.agents.iter().find(|agent| agent.cluster == *cluster)?;
        agent.examined.as_ref()
    }

    /// The gateways and DNS proxies of a cluster.
    pub fn subscribers_of(
        &self,
        cluster: &ClusterName,
    ) -> impl Iterator<Item = &SubscriberStatus> + use<'_> {
        let cluster = cluster.clone();
        self.subscribers.iter().filter(move |subscriber| subscriber.cluster == cluster)
    }

    /// Counts a cluster's gateways: those that its agent reports plus those seen by the control
    /// plane, minus those that shut down gracefully. The agent alone soon forgets dead gateways.
    pub fn gateways(&self, cluster: &ClusterName, reported: &[GatewayAddress]) -> GatewayCount {
        let seen = || self.subscribers_of(cluster).filter(|part| part.role == Role::Gateway);
        let is_present = |id: &&InstanceId| {
            !self.left.iter().any(|left| {
                let SubscriberKey { cluster: of, role, id: gone } = &left.part;
                (of, *role, gone) == (cluster, Role::Gateway, *id)
            })
        };
        let reported = reported.iter().map(|gateway| &gateway.id).filter(is_present);
        let previous: BTreeSet<&InstanceId> = seen().map(|part| &part.id).chain(reported).collect();
        let live = seen().filter(|part| part.contact.state == ContactState::Connected);
        GatewayCount { live: live.count(), total: previous.len() }
    }

    /// Keeps only these clusters, so that components of a removed cluster are not reported missing.
    #[must_use]
    pub fn filter_clusters(mut self, is_member: impl Fn(&ClusterName) -> bool) -> Self {
        self.subscribers.retain(|part| is_member(&part.cluster));
        self.agents.retain(|agent| is_member(&agent.cluster));
        self
    }

    /// Adds the agents' latest endpoint counts to a service's status.
    pub fn add_health(&self, service: &ServiceName, status: &mut ServiceStatus) {
        for agent in &self.agents {
            let Some(cluster) = status.clusters.get_mut(&agent.cluster) else { continue };
            let Some(age_ms) = agent.health_age_ms else { continue };
            let of_service = agent.health.iter().filter(|summary| summary.service == *service);
            let count = |summary: &HealthSummary| EndpointCount {
                port: summary.port,
                healthy: summary.healthy,
                total: summary.total,
                age_ms,
            };
            cluster.endpoints = of_service.map(count).collect();
        }
    }
}

/// Merges the reports of all nodes. For each component, the node that saw it last wins. Components
/// that have since shut down gracefully are left out.
pub fn merge(reports: &[LivenessReport]) -> LivenessReport {
    let mut subscribers: BTreeMap<SubscriberKey, &SubscriberStatus> = BTreeMap::new();
    let mut agents: BTreeMap<&ClusterName, &AgentReport> = BTreeMap::new();
    let mut left: BTreeMap<&SubscriberKey, &GracefulExit> = BTreeMap::new();
    for report in reports {
        for status in &report.subscribers {
            let best = subscribers.entry(key_of(status)).or_insert(status);
            if rank(&status.contact) < rank(&best.contact) {
                *best = status;
            }
        }
        for agent in &report.agents {
            let best = agents.entry(&agent.cluster).or_insert(agent);
            if rank(&agent.contact) < rank(&best.contact) {
                *best = agent;
            }
        }
        for gone in &report.left {
            let best = left.entry(&gone.part).or_insert(gone);
            if gone.age_ms < best.age_ms {
                *best = gone;
            }
        }
    }
    // A component that was seen after its shutdown has restarted.
    left.retain(|part, gone| {
        let seen = subscribers.get(part).map(|status| rank(&status.contact));
        seen.is_none_or(|seen| seen >= (true, gone.age_ms))
    });
    subscribers.retain(|part, _| !left.contains_key(part));
    LivenessReport {
        member: None,
        subscribers: subscribers.into_values().cloned().collect(),
        agents: agents.into_values().cloned().collect(),
        left: left.into_values().cloned().collect(),
        standings: heartbeat::merge(reports),
    }
}

fn key_of(status: &SubscriberStatus) -> SubscriberKey {
    let SubscriberStatus { cluster, role, id, .. } = status;
    SubscriberKey { cluster: cluster.clone(), role: *role, id: id.clone() }
}

/// Smaller is better: connected components first, then the most recently seen.
fn rank(contact: &ComponentContact) -> (bool, u64) {
    (contact.state != ContactState::Connected, contact.age_ms.unwrap_or(u64::MAX))
}

/// Counts the subscribers that serve `revision`. A disconnected subscriber counts until its lease
/// expires, because it may reconnect.
pub fn convergence(
    revision: Revision,
    subscribers: &[SubscriberStatus],
    warnings: Vec<String>,
) -> Convergence {
    let lease_ms = milliseconds(limits::LEASE);
    let counted = subscribers.iter().filter(|subscriber| {
        let age_ms = subscriber.contact.age_ms.unwrap_or(u64::MAX);
        subscriber.contact.state == ContactState::Connected || age_ms <= lease_ms
    });
    let mut acked = 0;
    let mut missing = Vec::new();
    for subscriber in counted {
        if subscriber.acked.is_some_and(|acked| acked >= revision) {
            acked += 1;
        } else {
            missing.push(subscriber.clone());
        }
    }
    let total = acked + u32::try_from(missing.len()).unwrap_or(u32::MAX);
    Convergence { revision, acked, total, missing, unreachable: Vec::new(), warnings }
}

/// Warns about connected gateways whose release cannot read all of `format`.
pub fn outdated(subscribers: &[SubscriberStatus], format: Format) -> Vec<String> {
    let is_older = |part: &&SubscriberStatus| {
        let reads = part.format.map(Format::from);
        part.role == Role::Gateway
            && part.contact.state == ContactState::Connected
            && reads.is_some_and(|reads| reads < format)
    };
    let warning = |part: &SubscriberStatus| {
        let SubscriberStatus { cluster, id, .. } = part;
        format!(
            "gateway {id} of {cluster} runs an older release and ignores newer policy and route \
             features: upgrade it"
        )
    };
    subscribers.iter().filter(is_older).map(warning).collect()
}

/// Warns about nodes that restarted less than one lease ago.
///
/// A component that was connected to such a node may be alive and not have reconnected yet. Its
/// state is `Unknown`, and a caller that needs a complete count must wait.
pub fn restart_warnings(members: &[Member], reports: &[MemberReport]) -> Vec<String> {
    let lease_ms = milliseconds(limits::LEASE);
    let warning = |report: &MemberReport| {
        let ms = report.again_ms.filter(|ms| *ms < lease_ms)?;
        let member = members.iter().find(|member| member.raft_id == report.raft_id)?;
        Some(format!(
            "control plane node {} restarted {:.1} s ago: its clients may take {} s to reconnect, \
             and are not counted until then",
            member.name,
            Duration::from_millis(ms).as_secs_f64(),
            limits::LEASE.as_secs()
        ))
    };
    reports.iter().filter_map(warning).collect()
}

/// The status of each control plane node, from the reports of those that responded.
pub fn member_statuses(members: &[Member], reports: &[MemberReport]) -> Vec<MemberStatus> {
    let commit = reports.iter().map(|report| report.commit).max().unwrap_or(0);
    let status = |member: &Member| {
        let report = reports.iter().find(|report| report.raft_id == member.raft_id);
        MemberStatus {
            id: member.name.clone(),
            address: member.address.clone(),
            role: report.map_or(MemberRole::Unknown, |report| report.role),
            state: report.map_or(ContactState::Unknown, |_| ContactState::Connected),
            term: report.map(|report| report.term),
            applied: report.map(|report| report.applied),
            lag: report.map(|report| commit.saturating_sub(report.applied)),
        }
    };
    members.iter().map(status).collect()
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
