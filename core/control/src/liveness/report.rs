//! The liveness report that control plane nodes exchange, and the queries on it.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_types::api::MemberRole;
use rialto_types::finding::{AgentDiagnostics, Finding};
use rialto_types::id::{ClusterName, InstanceId, Role, ServiceName, Timestamp};
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::{
    ComponentContact, ContactState, GatewayAddress, SubscriberStatus,
};
use rialto_types::resource::service::{EndpointCount, ServiceStatus};
use serde::{Deserialize, Serialize};

use super::direct_access::add_direct_access;
use super::fleets::FleetReport;
use crate::limits;

/// The liveness data that one node sends to another, or the merged data of all nodes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LivenessReport {
    pub member: Option<MemberReport>,
    pub subscribers: Vec<SubscriberStatus>,
    /// Sorted by cluster.
    pub agents: Vec<AgentReport>,
    /// Empty if the node runs an older release.
    pub left: Vec<GracefulExit>,
    pub standings: Vec<HeartbeatStatus>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fleets: Vec<FleetReport>,
}

/// Identifies a gateway or DNS proxy.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SubscriberKey {
    pub cluster: ClusterName,
    pub role: Role,
    pub id: InstanceId,
}

/// A gateway or DNS proxy that shut down gracefully, and how long ago.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GracefulExit {
    #[serde(flatten)]
    pub part: SubscriberKey,
    pub age_ms: u64,
}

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
    pub again_ms: Option<u64>,
    #[serde(default)]
    pub own: NodeDiagnostics,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgentReport {
    pub cluster: ClusterName,
    pub contact: ComponentContact,
    /// Sorted by service once reports are merged.
    pub health: Vec<HealthSummary>,
    pub health_age_ms: Option<u64>,
    pub examined: Option<AgentDiagnostics>,
}

/// The latest heartbeat of an agent, a gateway or a DNS proxy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatStatus {
    #[serde(flatten)]
    pub part: SubscriberKey,
    /// A digest of the CAs that it uses; empty from an earlier release.
    pub trust: String,
    pub agent_lost: bool,
    /// How long it has lately waited for a CPU; 0 unless it is starved.
    #[serde(default)]
    pub starved_ms: u32,
    pub age_ms: u64,
}

impl HeartbeatStatus {
    /// `None` unless the component is starved of CPU.
    pub fn starved_for(&self) -> Option<Duration> {
        let is_recent = Duration::from_millis(self.age_ms) <= limits::STARVATION_REPORT_TTL;
        (is_recent && self.starved_ms > 0).then(|| Duration::from_millis(self.starved_ms.into()))
    }
}

/// What a control plane node reports about itself. Empty from an earlier release.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeDiagnostics {
    /// A digest of the CAs that it uses.
    pub trust: String,
    /// Its wall clock when it responded.
    pub clock: Option<Timestamp>,
    pub findings: Vec<Finding>,
    /// Its latest hashes, oldest first.
    pub state_hashes: Vec<StateHash>,
}

/// The hash of a node's state after one entry of the Raft log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateHash {
    pub index: u64,
    /// The newest format of the node's release, because another may encode the same state
    /// differently. It is no `Format`, which reads a newer number as the current one.
    pub format: u8,
    pub hash: String,
}

impl LivenessReport {
    /// The connection state of a cluster's agent.
    pub fn agent_contact(&self, cluster: &ClusterName) -> ComponentContact {
        let agent = self.agents.iter().find(|agent| agent.cluster == *cluster);
        let unknown = ComponentContact { state: ContactState::Unknown, age_ms: None };
        agent.map_or(unknown, |agent| agent.contact.clone())
    }

    pub fn agent_diagnostics(&self, cluster: &ClusterName) -> Option<&AgentDiagnostics> {
        let agent = self.agents.iter().find(|agent| agent.cluster == *cluster)?;
        agent.examined.as_ref()
    }

    /// The digest that a component reported last; without an `id`, any component of that role.
    pub fn trust_digest(
        &self,
        cluster: &ClusterName,
        role: Role,
        id: Option<&InstanceId>,
    ) -> Option<&str> {
        let matching = self.standings.iter().filter(|HeartbeatStatus { part, .. }| {
            part.cluster == *cluster && part.role == role && id.is_none_or(|id| part.id == *id)
        });
        matching.min_by_key(|heartbeat| heartbeat.age_ms).map(|heartbeat| &*heartbeat.trust)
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
    pub fn count_gateways(
        &self,
        cluster: &ClusterName,
        reported: &[GatewayAddress],
    ) -> GatewayCount {
        let seen = || {
            self.subscribers_of(cluster)
                .filter(|it| it.role == Role::Gateway && !super::is_replaced(&it.id))
        };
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

    /// Counts the connected gateways that the agent does not report, and that get no calls.
    pub(crate) fn count_unreported(
        &self,
        cluster: &ClusterName,
        reported: &[GatewayAddress],
    ) -> usize {
        let connected = self.subscribers_of(cluster).filter(|it| {
            it.role == Role::Gateway
                && it.contact.state == ContactState::Connected
                && !super::is_replaced(&it.id)
        });
        connected.filter(|part| reported.iter().all(|it| it.id != part.id)).count()
    }

    /// Keeps only these clusters, so that components of a removed cluster are not reported missing.
    #[must_use]
    pub fn filter_clusters(mut self, is_member: impl Fn(&ClusterName) -> bool) -> Self {
        self.subscribers.retain(|part| is_member(&part.cluster));
        self.agents.retain(|agent| is_member(&agent.cluster));
        self
    }

    /// Adds the connected agents' endpoint counts and probe results to a service's status. The
    /// report must be merged.
    pub fn add_health(&self, service: &ServiceName, status: &mut ServiceStatus) {
        for (name, cluster) in &mut status.clusters {
            let Ok(at) = self.agents.binary_search_by(|it| it.cluster.cmp(name)) else { continue };
            let agent = &self.agents[at];
            add_direct_access(&agent.contact, agent.examined.as_ref(), service, cluster);
            let is_current = agent.contact.state == ContactState::Connected;
            let Some(age_ms) = agent.health_age_ms.filter(|_| is_current) else { continue };
            let rest = &agent.health[agent.health.partition_point(|it| it.service < *service)..];
            let of_service = rest.iter().take_while(|summary| summary.service == *service);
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
