//! Keeps one active agent per cluster: decides whether a new agent may join, whether an old one may
//! reconnect, and when a running one joins again with a new token.

use std::time::Duration;

use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, SpiffeId};
use rialto_types::resource::cluster::{ComponentContact, ContactState, JoinRole, trust_domain};
use rialto_types::token::JoinToken;

use crate::state::hosts::{DELETED_TOKEN, gateway_machine_name};
use crate::state::{ClusterView, State};

/// Whether a new agent may join a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Vacancy {
    Vacant,
    /// The current agent is alive. The join token is still consumed, so that the new agent cannot
    /// take over when the current one next restarts.
    Occupied,
    /// Not known yet; try again.
    Undecided,
}

/// `waited` is the time since the join request. An agent whose machine vanished stays connected
/// until its lease expires, so only a message after the request proves that it is alive. While
/// `is_unsettled`, a live agent may not have reconnected yet.
pub fn vacancy(agent: &ComponentContact, waited: Duration, is_unsettled: bool) -> Vacancy {
    let is_alive = agent.age_ms.is_some_and(|age_ms| Duration::from_millis(age_ms) < waited);
    match agent.state {
        ContactState::Connected if is_alive => Vacancy::Occupied,
        ContactState::Connected => Vacancy::Undecided,
        ContactState::Silent | ContactState::Unknown if is_unsettled => Vacancy::Undecided,
        ContactState::Silent | ContactState::Unknown => Vacancy::Vacant,
    }
}

/// Refuses an agent that was replaced while it was disconnected and still has a valid certificate.
/// Agents of earlier releases do not report their join token, and pass.
pub fn check_not_replaced(
    cluster: &ClusterView<'_>,
    joined_by: &str,
    format: Format,
) -> Result<(), Problem> {
    let current = cluster.joined_by.filter(|_| format >= Format::EIGHTH);
    let Some(current) = current.filter(|current| current.as_str() != joined_by) else {
        return Ok(());
    };
    if current.as_str() == DELETED_TOKEN {
        let text = format!("this machine was removed from the fleet `{}`", cluster.name);
        return Err(Problem::new(Code::InUse, text)
            .with_hint("run `rialto leave`, or give it a new token for a standby"));
    }
    let text = format!("another agent has joined as `{}` since, by token {current}", cluster.name);
    let hint = "stop this agent; or stop the other one, and give this one a new join token";
    Err(Problem::new(Code::InUse, text).with_hint(hint))
}

/// Like [`check_not_replaced`], but also admits the agents of a fleet's gateway machines.
pub fn check_admitted(
    state: &State,
    (cluster, agent): (&ClusterName, &InstanceId),
    joined_by: &str,
    format: Format,
) -> Result<(), Problem> {
    let machine = state.host(cluster, &gateway_machine_name(cluster, agent));
    if machine.is_some_and(|it| it.token.as_ref().map_or("", |it| it.as_str()) == joined_by) {
        return Ok(());
    }
    state.cluster(cluster).map_or(Ok(()), |it| check_not_replaced(&it, joined_by, format))
}

/// The `field` of the refusal that makes an agent stand by.
pub const STANDBY: &str = "standby";

/// Refuses an agent of an earlier release whose epoch is behind. It never raises its epoch, so its
/// reports would all be rejected and its session would block a working agent. Epoch 0 is unknown.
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

/// The error for a second process that has the identity of a cluster's running agent.
pub fn duplicate_agent_error(cluster: &ClusterName) -> Problem {
    Problem::new(Code::InUse, format!("another process is connected as the agent of `{cluster}`"))
        .with_hint("stop one of the two; was this data directory copied from another machine?")
}

/// A running agent that has no session with the control plane.
#[derive(Debug, Clone, Copy)]
pub struct DisconnectedAgent<'a> {
    pub id: &'a SpiffeId,
    /// `false` until its first attempt to connect has ended.
    pub has_failed: bool,
    /// The name of the token with which it joined.
    pub joined_by: &'a str,
    /// The last token that it redeemed or rejected since it started.
    pub last_tried: Option<&'a JoinToken>,
}

/// What a disconnected agent does with the join token in its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenAction {
    Ignore,
    /// The token is for another cluster. Redeeming it would only use it up.
    Reject,
    Redeem,
}

/// Decides whether an agent joins again. The control plane may have been restored at another
/// address, or from a backup that does not know this cluster.
pub fn rejoin_action(agent: &DisconnectedAgent<'_>, token: &JoinToken) -> TokenAction {
    if !agent.has_failed
        || agent.last_tried == Some(token)
        || token.name.as_str() == agent.joined_by
    {
        return TokenAction::Ignore;
    }
    let is_own_cluster = token.cluster.as_ref().map(trust_domain) == Some(agent.id.trust_domain());
    if is_own_cluster && token.role != JoinRole::Host {
        TokenAction::Redeem
    } else {
        TokenAction::Reject
    }
}

#[cfg(test)]
mod tests;
