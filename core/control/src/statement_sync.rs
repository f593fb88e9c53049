//! The decisions about statements between an agent and the replicated state.
//!
//! ```text
//!  agent ── StatementBatch ──▶ read_batch ──▶ differences ──▶ commands ──▶ State
//!        ◀── StatusBatch ───── StatusTracker ◀── statuses, acknowledged revisions
//!  liveness of agents ───────▶ SilenceTracker ──▶ commands
//! ```

use rialto_types::api::{ObjectStatus, StatedBy};
use rialto_types::id::ClusterName;
use rialto_types::object::{Document, Key};
use rialto_types::resource::statement::{StatementStatus, StatementVerdict};
use serde::Deserialize as _;

use crate::compile::problems::ProblemFinder;
use crate::state::State;

mod batch;
mod ignored;
mod own_status;
mod silence;
mod statuses;

pub use batch::{
    BatchBudget, KindListing, StatementBatch, differences, halves, into_invalid, read_batch,
    within_size_limit,
};
pub use ignored::IgnoredPolicies;
pub use own_status::{CONTROLLER, is_own, status_without_agent};
pub use silence::{AgentObservation, SilenceTracker};
pub use statuses::{StatusBatch, StatusTracker, keep_served, stored_statuses};

/// An object as the API returns it: with its problems, and with the clusters that state it.
pub fn document(state: &State, key: &Key, problems: &mut ProblemFinder) -> Option<Document> {
    let mut document = problems.document(state, key)?;
    let of_cluster = |cluster: ClusterName| {
        let (status, _) = state.statement_status(&cluster, key)?;
        Some(stated_by(state.is_silent(&cluster), cluster, status))
    };
    let stated_by: Vec<_> =
        state.stating_clusters(key).into_iter().filter_map(of_cluster).collect();
    if !stated_by.is_empty() {
        let status = document.status.as_ref().and_then(|it| ObjectStatus::deserialize(it).ok());
        let problems = status.map(|status| status.problems);
        let status = ObjectStatus { problems: problems.unwrap_or_default(), stated_by };
        document.status = Some(serde_json::to_value(status).expect("text keys only"));
    }
    Some(document)
}

fn stated_by(unreachable: bool, cluster: ClusterName, status: StatementStatus) -> StatedBy {
    let (verdict, message) = match status.verdict {
        StatementVerdict::Accepted => ("Accepted", status.overridden),
        StatementVerdict::Waiting { cluster, field } => {
            ("Waiting", Some(format!("cluster {cluster} states a different `{field}`")))
        }
        StatementVerdict::Shadowed => {
            let message = "the version that was written through the REST API is in force; \
                 `rialto delete --release` hands the object to the clusters";
            ("Shadowed", Some(message.to_owned()))
        }
        StatementVerdict::Forbidden { message } => ("Forbidden", Some(message)),
        StatementVerdict::Invalid { message } => ("Invalid", Some(message)),
        StatementVerdict::Staging { message } => ("Staging", Some(message)),
        StatementVerdict::Halted { message } => ("Halted", Some(message)),
        StatementVerdict::Reverted { message } => ("Reverted", Some(message)),
    };
    StatedBy {
        cluster,
        generation: status.source.generation,
        manager: status.source.manager,
        verdict: verdict.to_owned(),
        message,
        unreachable,
    }
}

#[cfg(test)]
mod tests;
