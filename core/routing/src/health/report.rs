//! What a gateway reports about its cluster's endpoints, and how one report becomes the next.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::ServiceName;
use rialto_types::report::{DeadPort, HealthSummary};
use serde::{Deserialize, Serialize};

use crate::limits;

/// The health of every port that a cluster exports, as one of its gateways sees it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthReport {
    summaries: BTreeMap<(ServiceName, u16), HealthSummary>,
    dead: BTreeSet<DeadPort>,
}

/// The difference between two reports. Its size follows what has changed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HealthDelta {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    changed: Vec<HealthSummary>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    removed: Vec<(ServiceName, u16)>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    died: Vec<DeadPort>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    revived: Vec<DeadPort>,
}

impl HealthReport {
    pub fn new(summaries: Vec<HealthSummary>, dead: Vec<DeadPort>) -> Self {
        let mut report = Self::default();
        report.apply(HealthDelta { changed: summaries, died: dead, ..HealthDelta::default() });
        report
    }

    pub fn summaries(&self) -> impl Iterator<Item = &HealthSummary> {
        self.summaries.values()
    }

    /// The ports whose endpoints all fail their health checks.
    pub fn dead(&self) -> &BTreeSet<DeadPort> {
        &self.dead
    }

    pub fn set_summaries(&mut self, summaries: Vec<HealthSummary>) {
        self.summaries = Self::new(summaries, Vec::new()).summaries;
    }

    pub fn set_dead(&mut self, dead: Vec<DeadPort>) {
        self.dead = Self::new(Vec::new(), dead).dead;
    }

    pub(super) fn summary(&self, service: &ServiceName, port: u16) -> Option<&HealthSummary> {
        self.summaries.get(&(service.clone(), port))
    }

    pub fn delta_from(&self, earlier: &Self) -> HealthDelta {
        let changed =
            self.summaries.iter().filter(|(key, it)| earlier.summaries.get(key) != Some(it));
        let removed = earlier.summaries.keys().filter(|key| !self.summaries.contains_key(key));
        HealthDelta {
            changed: changed.map(|(_, summary)| summary.clone()).collect(),
            removed: removed.cloned().collect(),
            died: self.dead.difference(&earlier.dead).cloned().collect(),
            revived: earlier.dead.difference(&self.dead).cloned().collect(),
        }
    }

    /// Leaves out the ports beyond the limit, so that a peer cannot use up the memory.
    pub fn apply(&mut self, delta: HealthDelta) {
        for key in &delta.removed {
            self.summaries.remove(key);
        }
        for port in &delta.revived {
            self.dead.remove(port);
        }
        for summary in delta.changed {
            let key = (summary.service.clone(), summary.port);
            if self.summaries.len() < limits::SUMMARIES_PER_PEER_MAX
                || self.summaries.contains_key(&key)
            {
                self.summaries.insert(key, summary);
            }
        }
        let room = limits::SUMMARIES_PER_PEER_MAX - self.dead.len();
        self.dead.extend(delta.died.into_iter().take(room));
    }
}
