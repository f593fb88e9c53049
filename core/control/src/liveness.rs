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

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::api::{Convergence, MemberRole, MemberStatus};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, GatewayName, InstanceId, Revision, Role};
use rialto_types::resource::cluster::{
    ComponentContact, ContactState, GatewayAddress, SubscriberStatus,
};

use crate::limits;
use crate::saturate::millis;
use crate::state::trust::Member;

mod direct_access;
pub mod fleets;
pub mod merge;
mod report;
mod starvation;
mod tracker;

pub use direct_access::add_direct_access;
pub use merge::merge;
pub use report::{
    AgentReport, GatewayCount, GracefulExit, HeartbeatStatus, LivenessReport, MemberReport,
    NodeDiagnostics, StateHash, SubscriberKey,
};
pub use tracker::{LivenessTracker, StreamId};

/// Whether calls can enter a cluster, as far as the control plane can tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatewayPresence {
    /// At least one gateway is connected to the control plane.
    Connected,
    /// None is connected, but one may run: gateways keep serving without the control plane, and a
    /// restarted control plane has seen none yet.
    Unconfirmed,
    /// None is connected, and the cluster's connected agent reports none either. Other clusters
    /// have no address to call.
    Missing,
}

impl GatewayPresence {
    /// `reported` are the gateways in the agent's report, and `subscribers` those of its cluster.
    pub fn assess<'a>(
        is_agent_connected: bool,
        reported: &[GatewayAddress],
        mut subscribers: impl Iterator<Item = &'a SubscriberStatus>,
    ) -> Self {
        if subscribers
            .any(|it| it.role == Role::Gateway && it.contact.state == ContactState::Connected)
        {
            Self::Connected
        } else if is_agent_connected && reported.is_empty() {
            Self::Missing
        } else {
            Self::Unconfirmed
        }
    }
}

pub type GatewaysByCluster = BTreeMap<ClusterName, GatewayPresence>;

/// Whether this is the [`subscriber_id`] of a replaced process.
pub fn is_replaced(id: &InstanceId) -> bool {
    id.as_str().rsplit_once("-replaced-").is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}

/// A process that a reload has replaced names its generation, and gets an id of its own. It still
/// has calls, so `--wait`, rate limits and traffic statistics count it beside the new process.
pub fn subscriber_id(id: &InstanceId, generation: u32) -> InstanceId {
    if generation == 0 {
        return id.clone();
    }
    let shortened = (1..=id.as_str().len()).rev().map(|length| &id.as_str()[..length]);
    let mut valid = shortened.filter_map(|id| format!("{id}-replaced-{generation}").parse().ok());
    valid.next().expect("a short label with this suffix is a label")
}

/// The status of a gateway that its agent reports, but that has never subscribed.
pub fn unseen_gateway(cluster: &ClusterName, id: &InstanceId) -> SubscriberStatus {
    SubscriberStatus {
        cluster: cluster.clone(),
        role: Role::Gateway,
        id: id.clone(),
        gateway: None,
        contact: ComponentContact { state: ContactState::Unknown, age_ms: None },
        acked: None,
        refused: None,
        version: None,
        format: None,
    }
}

/// The edge processes of one Gateway in one cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct EdgeCount {
    pub connected: usize,
    pub total: usize,
}

/// Counts the edges of each Gateway that the user may read.
pub fn count_edges(
    subscribers: &[SubscriberStatus],
) -> BTreeMap<(&GatewayName, &ClusterName), EdgeCount> {
    let mut counts: BTreeMap<_, EdgeCount> = BTreeMap::new();
    for subscriber in subscribers.iter().filter(|it| !is_replaced(&it.id)) {
        let Some(gateway) = &subscriber.gateway else { continue };
        let count = counts.entry((gateway, &subscriber.cluster)).or_default();
        count.connected += usize::from(subscriber.contact.state == ContactState::Connected);
        count.total += 1;
    }
    counts
}

/// Counts the subscribers that serve `revision`. A disconnected subscriber counts until its lease
/// expires, because it may reconnect.
pub fn convergence(
    revision: Revision,
    subscribers: &[SubscriberStatus],
    warnings: Vec<String>,
) -> Convergence {
    let lease_ms = millis(limits::LEASE);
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
pub fn outdated_warnings(subscribers: &[SubscriberStatus], format: Format) -> Vec<String> {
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
    let lease_ms = millis(limits::LEASE);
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
            fault: None,
        }
    };
    members.iter().map(status).collect()
}

#[cfg(test)]
mod tests;
