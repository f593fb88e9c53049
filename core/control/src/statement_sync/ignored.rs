//! Keeps the AccessPolicies for which the state had no room. An agent does not send an unchanged
//! object again, so their services would stay open when there is room, or when they appear.

use rialto_types::id::ClusterName;
use rialto_types::object::Kind;
use rialto_types::resource::statement::Statement;

use super::batch::{BatchBudget, StatementBatch};
use crate::state::State;

/// Those of one agent's session, as many as one batch holds.
#[derive(Debug, Default)]
pub struct IgnoredPolicies(Vec<Statement>);

impl IgnoredPolicies {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Call once a batch is committed.
    pub fn handle_batch(&mut self, batch: &StatementBatch, state: &State, cluster: &ClusterName) {
        let is_restated = |old: &Statement| batch.stated.iter().any(|it| it.key == old.key);
        self.0.retain(|it| !batch.withdraws(&it.key) && !is_restated(it));
        let policies = batch.stated.iter().filter(|it| it.key.kind == Kind::AccessPolicy);
        self.0.extend(policies.filter(|it| !state.is_stated_by(cluster, &it.key)).cloned());
        let mut budget = BatchBudget::default();
        self.0.retain(|it| budget.take(it));
    }

    /// Removes those that the state would store now.
    pub fn take_storable(&mut self, state: &State, cluster: &ClusterName) -> StatementBatch {
        let storable = self.0.extract_if(.., |it| state.why_not_stored(cluster, it).is_none());
        StatementBatch { stated: storable.collect(), ..StatementBatch::default() }
    }
}
