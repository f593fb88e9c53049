//! Which agent speaks for a cluster: whether a new one may join, and whether an old one may stay.

use std::time::Duration;

use rialto_types::cluster::{ComponentContact, ContactState};
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::ClusterName;

use crate::state::ClusterView;

/// Whether a cluster has room for an agent that joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vacancy {
    Vacant,
    /// Its agent is alive. The token is used up, so that it cannot take over at that agent's next
    /// restart.
    Occupied,
    /// Not known yet; look again.
    Undecided,
}

/// `waited` is how long ago the join was asked for. An agent whose machine vanished stays connected
/// until its lease ends, so only a sign of life after the request counts. While `is_unsettled`, a
/// living agent may not have reconnected yet.
pub fn vacancy(agent: &ComponentContact, waited: Duration, is_unsettled: bool) -> Vacancy {
    let is_alive = agent.age_ms.is_some_and(|age_ms| Duration::from_millis(age_ms) < waited);
    match agent.state {
        ContactState::Connected if is_alive => Vacancy::Occupied,
        ContactState::Connected => Vacancy::Undecided,
        ContactState::Silent | ContactState::Unknown if is_unsettled => Vacancy::Undecided,
        ContactState::Silent | ContactState::Unknown => Vacancy::Vacant,
    }
}

/// Refuses an agent that another one replaced while it was away: its certificate is still valid.
/// Agents of earlier releases do not say by which token they joined.
pub fn check_current(
    cluster: &ClusterView<'_>,
    joined_by: &str,
    format: Format,
) -> Result<(), Problem> {
    let current = cluster.joined_by.filter(|_| format >= Format::EIGHTH);
    let Some(current) = current.filter(|current| current.as_str() != joined_by) else {
        return Ok(());
    };
    let text = format!("another agent has joined as `{}` since, by token {current}", cluster.name);
    let hint = "stop this agent; or stop the other one, and give this one a new join token";
    Err(Problem::new(Code::InUse, text).with_hint(hint))
}

/// Agents of earlier releases never raise their epoch, so one that is behind can report nothing.
/// Its session would only keep out an agent that can. An `epoch` of zero is unknown.
pub fn check_can_report(
    cluster: &ClusterName,
    epoch: u64,
    stored_epoch: u64,
    format: Format,
) -> Result<(), Problem> {
    if format >= Format::EIGHTH || epoch == 0 || epoch >= stored_epoch {
        return Ok(());
    }
    let text = format!("an agent that started later by its clock has reported for `{cluster}`");
    Err(Problem::new(Code::InUse, text)
        .with_hint("stop this agent if it was replaced; otherwise upgrade it, or restart it"))
}

/// The refusal of a second process that has the identity of a cluster's running agent.
pub fn duplicate_agent_error(cluster: &ClusterName) -> Problem {
    Problem::new(Code::InUse, format!("another process is connected as the agent of `{cluster}`"))
        .with_hint("stop one of the two; was this data directory copied from another machine?")
}

#[cfg(test)]
mod tests;
