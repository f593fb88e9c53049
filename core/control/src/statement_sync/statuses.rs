//! Decides which statuses an agent is sent, and when a version counts as served.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::id::{ClusterName, Revision};
use rialto_types::object::Key;
use rialto_types::ordered::{CollectTree as _, SharedSort as _};
use rialto_types::resource::statement::{StatementStatus, StatementVerdict};
use serde::{Deserialize, Serialize};

use super::batch::BatchBudget;
use crate::state::State;

/// One message to an agent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct StatusBatch {
    pub changed: Vec<StatementStatus>,
    /// The control plane has no statement of these objects any more.
    pub removed: Vec<Key>,
}

/// The status of each statement of a cluster, with the revision that puts it in force.
pub fn stored_statuses(state: &State, cluster: &ClusterName) -> Vec<(StatementStatus, Revision)> {
    state.statements_of(cluster).filter_map(|it| state.statement_status(cluster, &it.key)).collect()
}

/// An accepted version stays served, so that a restarting gateway rewrites no Kubernetes object.
pub fn keep_served(status: &mut StatementStatus, previous: Option<&StatementStatus>) {
    let was_served = previous.is_some_and(|previous| {
        previous.is_served && previous.source.is_same_version(&status.source)
    });
    status.is_served |= was_served && status.verdict == StatementVerdict::Accepted;
}

/// The statuses of one agent's session.
#[derive(Debug, Default)]
pub struct StatusTracker {
    current: BTreeMap<Key, (StatementStatus, Revision)>,
    /// The keys whose status the agent does not have yet.
    unsent: BTreeSet<Key>,
}

impl StatusTracker {
    /// Replaces all statuses. Of two with one key, the later counts.
    pub fn handle_statuses(&mut self, statuses: Vec<(StatementStatus, Revision)>) {
        let keyed = statuses.into_iter().map(|entry| (entry.0.key.clone(), entry)).collect_tree();
        let mut previous = std::mem::replace(&mut self.current, keyed);
        for (key, (status, _)) in &mut self.current {
            let before = previous.remove(key).map(|(status, _)| status);
            keep_served(status, before.as_ref());
            if before.as_ref() != Some(&*status) {
                self.unsent.insert(key.clone());
            }
        }
        self.unsent.extend(previous.into_keys());
    }

    /// Whether an accepted version still waits for gateways.
    pub fn awaits_gateways(&self) -> bool {
        self.current.values().any(|(status, _)| is_awaited(status))
    }

    /// `is_acknowledged` tells whether all connected gateways serve a revision, and so all earlier
    /// ones.
    pub fn handle_acknowledged(&mut self, is_acknowledged: impl Fn(Revision) -> bool) {
        let mut awaited: Vec<_> =
            self.current.values_mut().filter(|it| is_awaited(&it.0)).collect();
        awaited.shared_sort_by_key(|it| it.1);
        let served = awaited.partition_point(|it| is_acknowledged(it.1));
        for (status, _) in awaited.into_iter().take(served) {
            status.is_served = true;
            self.unsent.insert(status.key.clone());
        }
    }

    /// The next message; `None` if the agent is up to date.
    pub fn poll_batch(&mut self) -> Option<StatusBatch> {
        let mut budget = BatchBudget::default();
        let mut batch = StatusBatch::default();
        while let Some(key) = self.unsent.first() {
            match self.current.get(key) {
                Some((status, _)) if budget.take(status) => batch.changed.push(status.clone()),
                None if budget.take(key) => batch.removed.push(key.clone()),
                Some(_) | None => break,
            }
            self.unsent.pop_first();
        }
        (batch != StatusBatch::default()).then_some(batch)
    }
}

fn is_awaited(status: &StatementStatus) -> bool {
    !status.is_served && status.verdict == StatementVerdict::Accepted
}
