//! What components say about themselves with each heartbeat.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, InstanceId, Role, Timestamp};
use serde::{Deserialize, Serialize};

use super::{Heard, Report, SubscriberKey, milliseconds};

/// Of an agent, a gateway or a DNS proxy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Standing {
    #[serde(flatten)]
    pub part: SubscriberKey,
    /// A digest of the CAs that it uses; empty from an earlier release.
    pub trust: String,
    /// It has no connection to its agent.
    pub agent_lost: bool,
    pub age_ms: u64,
}

/// Of a control plane node. Empty from an earlier release.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct NodeStanding {
    /// A digest of the CAs that it uses.
    pub trust: String,
    /// Its clock when it answered.
    pub clock: Option<Timestamp>,
    pub findings: Vec<Finding>,
}

impl Heard {
    pub fn heartbeat(&mut self, part: SubscriberKey, trust: &str, agent_lost: bool, now: Instant) {
        // A digest has 64 digits.
        let trust = trust.chars().take(64).collect();
        self.standings.insert(part.clone(), (now, Standing { part, trust, agent_lost, age_ms: 0 }));
    }

    pub(super) fn standings(&self, now: Instant) -> Vec<Standing> {
        let aged = self.standings.values().map(|(at, standing)| Standing {
            age_ms: milliseconds(now.saturating_duration_since(*at)),
            ..standing.clone()
        });
        aged.collect()
    }
}

impl Report {
    /// The digest that a component reported last; without an `id`, any component of that role.
    pub fn trust(
        &self,
        cluster: &ClusterName,
        role: Role,
        id: Option<&InstanceId>,
    ) -> Option<&str> {
        let matching = self.standings.iter().filter(|Standing { part, .. }| {
            part.cluster == *cluster && part.role == role && id.is_none_or(|id| part.id == *id)
        });
        matching.min_by_key(|standing| standing.age_ms).map(|standing| &*standing.trust)
    }
}

/// The newest of each component.
pub(super) fn merge(reports: &[Report]) -> Vec<Standing> {
    let mut newest: BTreeMap<&SubscriberKey, &Standing> = BTreeMap::new();
    for standing in reports.iter().flat_map(|report| &report.standings) {
        let held = newest.entry(&standing.part).or_insert(standing);
        if standing.age_ms < held.age_ms {
            *held = standing;
        }
    }
    newest.into_values().cloned().collect()
}
