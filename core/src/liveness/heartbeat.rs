//! The status that components report about themselves in each heartbeat.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, InstanceId, Role, Timestamp};
use serde::{Deserialize, Serialize};

use super::{LivenessReport, LivenessTracker, SubscriberKey, milliseconds};

/// The latest heartbeat of an agent, a gateway or a DNS proxy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HeartbeatStatus {
    #[serde(flatten)]
    pub part: SubscriberKey,
    /// A digest of the CAs that it uses; empty from an earlier release.
    pub trust: String,
    /// Whether it has lost the connection to its agent.
    pub agent_lost: bool,
    pub age_ms: u64,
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
}

impl LivenessTracker {
    pub fn heartbeat(&mut self, part: SubscriberKey, trust: &str, agent_lost: bool, now: Instant) {
        // A digest has 64 hex digits.
        let trust = trust.chars().take(64).collect();
        self.heartbeats
            .insert(part.clone(), (now, HeartbeatStatus { part, trust, agent_lost, age_ms: 0 }));
    }

    pub(super) fn heartbeats(&self, now: Instant) -> Vec<HeartbeatStatus> {
        let aged = self.heartbeats.values().map(|(at, heartbeat)| HeartbeatStatus {
            age_ms: milliseconds(now.saturating_duration_since(*at)),
            ..heartbeat.clone()
        });
        aged.collect()
    }
}

impl LivenessReport {
    /// The digest that a component reported last; without an `id`, any component of that role.
    pub fn trust(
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
}

/// Keeps the newest heartbeat of each component.
pub(super) fn merge(reports: &[LivenessReport]) -> Vec<HeartbeatStatus> {
    let mut newest: BTreeMap<&SubscriberKey, &HeartbeatStatus> = BTreeMap::new();
    for heartbeat in reports.iter().flat_map(|report| &report.standings) {
        let latest = newest.entry(&heartbeat.part).or_insert(heartbeat);
        if heartbeat.age_ms < latest.age_ms {
            *latest = heartbeat;
        }
    }
    newest.into_values().cloned().collect()
}
