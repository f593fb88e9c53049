//! Who is heard: agents, gateways and DNS proxies by their streams, and all members together.
//!
//! ```text
//!   streams opened, heard, closed --> Heard --report(now)--> Report --+--> merge --> status
//!                         reports of the other members ---------------+           --> convergence
//! ```
//!
//! Soft state: every member keeps its own, it is in no snapshot of the state, and nothing in it is
//! believed beyond its age. Reports say ages and not times, because clocks differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::api::{Convergence, MemberRole, MemberStatus};
use rialto_types::cluster::{Contact, ContactState, GatewayAddress, SubscriberStatus};
use rialto_types::finding::{Examination, Examined, Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Revision, Role, ServiceName, Timestamp};
use rialto_types::report::HealthSummary;
use rialto_types::service::{EndpointCount, ServiceStatus};
use serde::{Deserialize, Serialize};

use crate::state::trust::Member;

mod standing;

pub use standing::{NodeStanding, Standing};

/// What one member hears.
#[derive(Debug, Clone, Default)]
pub struct Heard {
    /// When a member that started again began to listen; what it had heard before is lost.
    again: Option<Instant>,
    subscribers: BTreeMap<SubscriberKey, Subscriber>,
    /// Who ended in order, and when: what others heard of them before that counts no more.
    left: BTreeMap<SubscriberKey, Instant>,
    agents: BTreeMap<ClusterName, Agent>,
    standings: BTreeMap<SubscriberKey, (Instant, Standing)>,
    /// When a copy of each cluster's agent was last refused.
    copies: BTreeMap<ClusterName, Instant>,
    streams: u64,
}

/// Which gateway or DNS proxy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubscriberKey {
    pub cluster: ClusterName,
    pub role: Role,
    pub id: InstanceId,
}

/// One stream of a part; only the newest speaks for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StreamId(u64);

#[derive(Debug, Clone)]
struct Subscriber {
    line: Line,
    acked: Option<Revision>,
    refused: Option<String>,
    version: Option<String>,
    format: Option<Format>,
}

#[derive(Debug, Clone)]
struct Agent {
    line: Line,
    health: Vec<HealthSummary>,
    health_at: Option<Instant>,
    examined: Option<(Instant, Examined)>,
}

/// How a part was last heard.
#[derive(Debug, Clone)]
struct Line {
    stream: StreamId,
    is_open: bool,
    heard: Instant,
}

impl Line {
    fn contact(&self, now: Instant) -> Contact {
        let age = now.saturating_duration_since(self.heard);
        let is_alive = self.is_open && age <= limits::LEASE;
        let state = if is_alive { ContactState::Connected } else { ContactState::Silent };
        Contact { state, age_ms: Some(milliseconds(age)) }
    }

    fn is_forgotten(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.heard) >= limits::SILENT_FORGOTTEN
    }
}

impl Heard {
    /// Of a member that ran before: parts that it heard then come back within their lease.
    pub fn again(now: Instant) -> Self {
        Self { again: Some(now), ..Self::default() }
    }

    /// For how long a member that started again has been listening, in milliseconds.
    pub fn again_ms(&self, now: Instant) -> Option<u64> {
        self.again.map(|began| milliseconds(now.saturating_duration_since(began)))
    }

    /// A subscriber's stream began; what it said before still counts.
    pub fn subscriber_opened(&mut self, key: SubscriberKey, now: Instant) -> StreamId {
        self.forget(now);
        let line = self.next_line(now);
        let stream = line.stream;
        let known = self.subscribers.remove(&key);
        let (acked, refused) = known.map(|known| (known.acked, known.refused)).unwrap_or_default();
        self.left.remove(&key);
        self.subscribers
            .insert(key, Subscriber { line, acked, refused, version: None, format: None });
        stream
    }

    /// Of which release the subscriber is, and what it reads.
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

    /// `false` if the stream has to be opened again: a later one under the same name took its
    /// place and has ended since.
    pub fn subscriber_heard(
        &mut self,
        key: &SubscriberKey,
        stream: StreamId,
        now: Instant,
    ) -> bool {
        if let Some(subscriber) = self.subscriber(key, stream) {
            subscriber.line.heard = now;
        }
        self.subscribers.get(key).is_some_and(|held| held.line.is_open)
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
            subscriber.line.is_open = false;
        }
    }

    /// A subscriber ends in order, wherever it was subscribed: nobody shall miss it.
    pub fn subscriber_left(&mut self, key: SubscriberKey, now: Instant) {
        self.forget(now);
        self.subscribers.remove(&key);
        self.left.insert(key, now);
    }

    /// An agent's session began; the health that it told before still counts, with its age.
    pub fn agent_opened(&mut self, cluster: &ClusterName, now: Instant) -> StreamId {
        self.forget(now);
        let line = self.next_line(now);
        let stream = line.stream;
        let known = self.agents.remove(cluster);
        let agent = match known {
            Some(known) => Agent { line, ..known },
            None => Agent { line, health: Vec::new(), health_at: None, examined: None },
        };
        self.agents.insert(cluster.clone(), agent);
        stream
    }

    /// `false` if the session has to be opened again, as for [`Self::subscriber_heard`].
    pub fn agent_heard(&mut self, cluster: &ClusterName, stream: StreamId, now: Instant) -> bool {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.line.heard = now;
        }
        self.agents.get(cluster).is_some_and(|held| held.line.is_open)
    }

    /// A second process with the identity of a cluster's agent was refused.
    pub fn agent_copy_refused(&mut self, cluster: &ClusterName, now: Instant) {
        self.copies.retain(|_, at| now.saturating_duration_since(*at) < limits::AGENT_COPY_SHOWN);
        self.copies.insert(cluster.clone(), now);
    }

    /// One for each cluster whose agent has a copy that is still trying to connect.
    pub fn agent_copy_findings(&self, now: Instant) -> impl Iterator<Item = Finding> {
        let is_recent = move |at| now.saturating_duration_since(at) < limits::AGENT_COPY_SHOWN;
        self.copies.iter().filter(move |(_, at)| is_recent(**at)).map(|(cluster, _)| {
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

    /// What an agent says of itself; `clock` is ours when we heard it.
    pub fn agent_examined(
        &mut self,
        cluster: &ClusterName,
        stream: StreamId,
        told: Examination,
        clock: Timestamp,
        now: Instant,
    ) {
        let Some(agent) = self.agent(cluster, stream) else { return };
        let Examination { version, at, pod, findings } = told;
        let findings = findings.into_iter().take(limits::FINDINGS_MAX).map(Finding::clipped);
        let findings = findings.collect();
        let ahead = i128::from(at.unix_ms) - i128::from(clock.unix_ms);
        let clock_ahead_ms = i64::try_from(ahead).unwrap_or(i64::MAX);
        agent.examined =
            Some((now, Examined { version, clock_ahead_ms, age_ms: 0, pod, findings }));
    }

    pub fn agent_closed(&mut self, cluster: &ClusterName, stream: StreamId) {
        if let Some(agent) = self.agent(cluster, stream) {
            agent.line.is_open = false;
        }
    }

    /// Everything, with ages at `now`; `member` is what the member says of itself.
    pub fn report(&self, member: Option<MemberReport>, now: Instant) -> Report {
        let subscribers = self.subscribers.iter().filter(|(_, held)| !held.line.is_forgotten(now));
        let subscribers = subscribers.map(|(key, held)| SubscriberStatus {
            cluster: key.cluster.clone(),
            role: key.role,
            id: key.id.clone(),
            contact: held.line.contact(now),
            acked: held.acked,
            refused: held.refused.clone(),
            version: held.version.clone(),
            format: held.format.map(Into::into),
        });
        let agents = self.agents.iter().filter(|(_, held)| !held.line.is_forgotten(now));
        let agents = agents.map(|(cluster, held)| AgentReport {
            cluster: cluster.clone(),
            contact: held.line.contact(now),
            health: held.health.clone(),
            health_age_ms: held.health_at.map(|at| milliseconds(now.saturating_duration_since(at))),
            examined: held.examined.as_ref().map(|(at, examined)| {
                let age_ms = milliseconds(now.saturating_duration_since(*at));
                Examined { age_ms, ..examined.clone() }
            }),
        });
        let left = self.left.iter().map(|(part, at)| Left {
            part: part.clone(),
            age_ms: milliseconds(now.saturating_duration_since(*at)),
        });
        Report {
            member,
            subscribers: subscribers.collect(),
            agents: agents.collect(),
            left: left.collect(),
            standings: self.standings(now),
        }
    }

    /// Forgets the components of deleted clusters, so that a new cluster of the same name does not
    /// miss them.
    pub fn retain_clusters(&mut self, exists: impl Fn(&ClusterName) -> bool) {
        self.subscribers.retain(|key, held| held.line.is_open || exists(&key.cluster));
        self.agents.retain(|cluster, held| held.line.is_open || exists(cluster));
    }

    fn forget(&mut self, now: Instant) {
        self.subscribers.retain(|_, held| !held.line.is_forgotten(now));
        self.agents.retain(|_, held| !held.line.is_forgotten(now));
        let is_new = |at: Instant| now.saturating_duration_since(at) < limits::SILENT_FORGOTTEN;
        self.left.retain(|_, at| is_new(*at));
        self.standings.retain(|_, (at, _)| is_new(*at));
    }

    fn next_line(&mut self, now: Instant) -> Line {
        self.streams += 1;
        Line { stream: StreamId(self.streams), is_open: true, heard: now }
    }

    fn subscriber(&mut self, key: &SubscriberKey, stream: StreamId) -> Option<&mut Subscriber> {
        self.subscribers.get_mut(key).filter(|held| held.line.stream == stream)
    }

    fn agent(&mut self, cluster: &ClusterName, stream: StreamId) -> Option<&mut Agent> {
        self.agents.get_mut(cluster).filter(|held| held.line.stream == stream)
    }
}

/// What one member tells another, or what all of them together hear.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    pub member: Option<MemberReport>,
    pub subscribers: Vec<SubscriberStatus>,
    pub agents: Vec<AgentReport>,
    /// An older member tells of none.
    pub left: Vec<Left>,
    pub standings: Vec<Standing>,
}

/// A gateway or DNS proxy that ended in order, and how long ago.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Left {
    #[serde(flatten)]
    pub part: SubscriberKey,
    pub age_ms: u64,
}

/// The gateways of one cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gateways {
    /// Those that hold a live lease.
    pub live: usize,
    pub total: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MemberReport {
    pub raft_id: u64,
    pub role: MemberRole,
    pub term: u64,
    pub applied: u64,
    pub commit: u64,
    /// Time since the member started again; absent at its first start, when nobody could have been
    /// heard before.
    #[serde(default)]
    pub again_ms: Option<u64>,
    #[serde(default)]
    pub own: NodeStanding,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentReport {
    pub cluster: ClusterName,
    pub contact: Contact,
    pub health: Vec<HealthSummary>,
    pub health_age_ms: Option<u64>,
    #[serde(default)]
    pub examined: Option<Examined>,
}

impl Report {
    /// Whether the agent of a cluster is heard.
    pub fn agent(&self, cluster: &ClusterName) -> Contact {
        let agent = self.agents.iter().find(|agent| agent.cluster == *cluster);
        let unknown = Contact { state: ContactState::Unknown, age_ms: None };
        agent.map_or(unknown, |agent| agent.contact.clone())
    }

    /// What the agent of a cluster says of itself.
    pub fn examined(&self, cluster: &ClusterName) -> Option<&Examined> {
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

    /// Counts the gateways of a cluster: those that its agent reports, which soon forgets the dead,
    /// and those that were heard, without who left.
    pub fn gateways(&self, cluster: &ClusterName, reported: &[GatewayAddress]) -> Gateways {
        let heard = || self.subscribers_of(cluster).filter(|part| part.role == Role::Gateway);
        let is_here = |id: &&InstanceId| {
            !self.left.iter().any(|left| {
                let SubscriberKey { cluster: of, role, id: gone } = &left.part;
                (of, *role, gone) == (cluster, Role::Gateway, *id)
            })
        };
        let reported = reported.iter().map(|gateway| &gateway.id).filter(is_here);
        let known: BTreeSet<&InstanceId> = heard().map(|part| &part.id).chain(reported).collect();
        let live = heard().filter(|part| part.contact.state == ContactState::Connected);
        Gateways { live: live.count(), total: known.len() }
    }

    /// Of these clusters alone: parts of one that was taken out are missed by nobody.
    #[must_use]
    pub fn of_clusters(mut self, is_member: impl Fn(&ClusterName) -> bool) -> Self {
        self.subscribers.retain(|part| is_member(&part.cluster));
        self.agents.retain(|agent| is_member(&agent.cluster));
        self
    }

    /// Adds to a service's status what the agents last said of its endpoints.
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

/// What all members together hear: of each part, what the member says that heard it last. Who left
/// in order since is not among them.
pub fn merge(reports: &[Report]) -> Report {
    let mut subscribers: BTreeMap<SubscriberKey, &SubscriberStatus> = BTreeMap::new();
    let mut agents: BTreeMap<&ClusterName, &AgentReport> = BTreeMap::new();
    let mut left: BTreeMap<&SubscriberKey, &Left> = BTreeMap::new();
    for report in reports {
        for status in &report.subscribers {
            let held = subscribers.entry(key_of(status)).or_insert(status);
            if rank(&status.contact) < rank(&held.contact) {
                *held = status;
            }
        }
        for agent in &report.agents {
            let held = agents.entry(&agent.cluster).or_insert(agent);
            if rank(&agent.contact) < rank(&held.contact) {
                *held = agent;
            }
        }
        for gone in &report.left {
            let held = left.entry(&gone.part).or_insert(gone);
            if gone.age_ms < held.age_ms {
                *held = gone;
            }
        }
    }
    // Who is heard again has come back.
    left.retain(|part, gone| {
        let heard = subscribers.get(part).map(|status| rank(&status.contact));
        heard.is_none_or(|heard| heard >= (true, gone.age_ms))
    });
    subscribers.retain(|part, _| !left.contains_key(part));
    Report {
        member: None,
        subscribers: subscribers.into_values().cloned().collect(),
        agents: agents.into_values().cloned().collect(),
        left: left.into_values().cloned().collect(),
        standings: standing::merge(reports),
    }
}

fn key_of(status: &SubscriberStatus) -> SubscriberKey {
    let SubscriberStatus { cluster, role, id, .. } = status;
    SubscriberKey { cluster: cluster.clone(), role: *role, id: id.clone() }
}

/// Smaller is better: connected before silent, then the one heard last.
fn rank(contact: &Contact) -> (bool, u64) {
    (contact.state != ContactState::Connected, contact.age_ms.unwrap_or(u64::MAX))
}

/// Who serves `revision`. A part whose lease ended counts no more; until then it may return.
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
    let (mut acked, mut missing) = (0, Vec::new());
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

/// Gateways of older releases, which do without some of what is written in this format.
pub fn outdated(subscribers: &[SubscriberStatus], format: Format) -> Vec<String> {
    let is_older = |part: &&SubscriberStatus| {
        let reads = part.format.map(Format::from);
        part.role == Role::Gateway
            && part.contact.state == ContactState::Connected
            && reads.is_some_and(|reads| reads < format)
    };
    let tell = |part: &SubscriberStatus| {
        let SubscriberStatus { cluster, id, .. } = part;
        format!(
            "gateway {id} of {cluster} is of an older release, and does without the newer parts of \
             policies and routes: upgrade it"
        )
    };
    subscribers.iter().filter(is_older).map(tell).collect()
}

/// What may be missing because members started again less than a lease ago.
///
/// Until then a part that they heard before may live and not have reported again: it is Unknown,
/// and whoever counts everybody must wait.
pub fn unsettled(members: &[Member], answered: &[MemberReport]) -> Vec<String> {
    let lease_ms = milliseconds(limits::LEASE);
    let began = |report: &MemberReport| {
        let ms = report.again_ms.filter(|ms| *ms < lease_ms)?;
        let member = members.iter().find(|member| member.raft_id == report.raft_id)?;
        Some(format!(
            "member {} started again {:.1} s ago: who was connected to it may take {} s to come \
             back, and is not counted before",
            member.name,
            Duration::from_millis(ms).as_secs_f64(),
            limits::LEASE.as_secs()
        ))
    };
    answered.iter().filter_map(began).collect()
}

/// How each member stands, by what those that answered say of themselves.
pub fn member_statuses(members: &[Member], answered: &[MemberReport]) -> Vec<MemberStatus> {
    let commit = answered.iter().map(|report| report.commit).max().unwrap_or(0);
    let status = |member: &Member| {
        let report = answered.iter().find(|report| report.raft_id == member.raft_id);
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
