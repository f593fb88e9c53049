//! Decisions about control plane nodes: their addresses, their quorum, and who is behind or faulty.

use std::net::SocketAddr;

use rialto_control::state::trust::Member;
use rialto_types::api::{MemberFaultKind, MemberRole, MemberStatus};
use rialto_types::error::{Code, Problem};
use rialto_types::id::InstanceId;
use rialto_types::resource::cluster::ContactState;

use crate::limits;

mod monitor;

pub use monitor::{MemberMonitor, awaited_repair, is_hash_point};

/// The node addresses to put in a join token. Skips nodes that listen on a wildcard address and
/// have no `advertise`, because clients cannot connect to those.
pub fn advertised_addresses(members: &[Member]) -> Result<Vec<String>, Problem> {
    let is_reachable = |member: &&Member| check_address(&member.address).is_ok();
    let reachable = members.iter().filter(is_reachable).map(|member| member.address.clone());
    let reachable: Vec<String> = reachable.collect();
    match members.first() {
        Some(first) if reachable.is_empty() => check_address(&first.address).map(|()| reachable),
        Some(_) | None => Ok(reachable),
    }
}

/// Rejects a wildcard address, which clients cannot connect to.
pub fn check_address(address: &str) -> Result<(), Problem> {
    if !address.parse::<SocketAddr>().is_ok_and(|address| address.ip().is_unspecified()) {
        return Ok(());
    }
    let text =
        format!("the control plane node advertises `{address}`, which clients cannot connect to");
    let hint = "set `advertise: HOST:PORT` in the node's configuration, and restart it";
    Err(Problem::new(Code::Invalid, text).with_field("advertise").with_hint(hint))
}

/// Checks that a quorum of the remaining voters is reachable. Without one nothing can be changed,
/// not even the membership.
pub fn check_removal(members: &[MemberStatus], removed: &InstanceId) -> Result<(), Problem> {
    let refuse = |code, text: String, hint: String| {
        Err(Problem::new(code, text).with_subject(format!("member {removed}")).with_hint(hint))
    };
    if !members.iter().any(|member| member.id == *removed) {
        let text = format!("the control plane has no member {removed}");
        return refuse(Code::NotFound, text, "`rialto members` lists them".into());
    }
    let is_voter = |member: &&MemberStatus| member.role != MemberRole::Learner;
    let remaining: Vec<&MemberStatus> =
        members.iter().filter(|member| member.id != *removed).filter(is_voter).collect();
    if remaining.is_empty() {
        let hint = "let another one join first: `rialto join token --member`";
        return refuse(Code::InUse, format!("{removed} is the only member"), hint.into());
    }
    let failed = remaining.iter().filter(|member| !counts_for_quorum(member));
    let unreachable: Vec<&InstanceId> = failed.map(|member| &member.id).collect();
    let reachable = remaining.len() - unreachable.len();
    let quorum = remaining.len() / 2 + 1;
    match unreachable.first() {
        Some(lost) if reachable < quorum => refuse(
            Code::InUse,
            format!(
                "without {removed}, {reachable} of {} members would be reachable, and a quorum \
                 needs {quorum}",
                remaining.len()
            ),
            format!("start {lost} again, or remove it first: `rialto members remove {lost}`"),
        ),
        _ => Ok(()),
    }
}

/// Whether a node can be relied on to store the next entry. A diverged one can, unless it lags.
fn counts_for_quorum(member: &MemberStatus) -> bool {
    let is_stuck = member.fault.as_ref().is_some_and(|fault| match fault.kind {
        MemberFaultKind::Stalled => true,
        MemberFaultKind::Diverged => member.lag.is_some_and(|lag| lag > 0),
        MemberFaultKind::Disputed => false,
    });
    member.state == ContactState::Connected && !is_stuck
}

/// How many entries a reachable node is behind, if its users would notice.
pub fn noticeable_lag(member: &MemberStatus) -> Option<u64> {
    let is_connected = member.state == ContactState::Connected;
    member.lag.filter(|lag| is_connected && *lag > limits::LAG_WARNING_ENTRIES)
}

/// Whether the reachable voters are a quorum with `member`, and none without it.
pub fn quorum_depends_on(member: &MemberStatus, members: &[MemberStatus]) -> bool {
    let voters = || members.iter().filter(|it| it.role != MemberRole::Learner);
    let others = voters().filter(|it| it.id != member.id && counts_for_quorum(it));
    member.role != MemberRole::Learner && others.count() == voters().count() / 2
}

/// The warning for a node that has just stopped responding.
pub fn no_response_warning(node: &InstanceId) -> String {
    format!("node {node} does not respond")
}

/// The warning for a node that does not respond, and last reported that it is starved of CPU.
pub fn starvation_warning(node: &InstanceId) -> String {
    format!("node {node} was starved of CPU when it last responded: raise its CPU limit")
}

/// Explains why the node `own` could not read the latest state in time. `starved` are the
/// nodes that lack CPU.
pub fn read_timeout_problem(
    own: &InstanceId,
    members: &[MemberStatus],
    starved: &[InstanceId],
) -> Problem {
    let has_leader = members.iter().any(|member| member.role == MemberRole::Leader);
    let status = members.iter().find(|member| member.id == *own).filter(|_| has_leader);
    if let Some(fault) = status.and_then(|status| status.fault.as_ref()) {
        let hint = format!("ask another node; {}", fault.fix);
        return Problem::new(Code::NoLeader, fault.text.clone()).with_hint(hint);
    }
    if let Some(lag) = status.and_then(noticeable_lag) {
        let text = format!("node {own} is {lag} entries behind, so it lacks the latest state");
        return Problem::new(Code::NoLeader, text)
            .with_hint("ask another node, or try again later");
    }
    let disconnected = members.iter().filter(|member| member.state != ContactState::Connected);
    if !starved.is_empty() && disconnected.clone().all(|member| starved.contains(&member.id)) {
        let names: Vec<&str> = starved.iter().map(InstanceId::as_str).collect();
        let text = format!("the latest state is unknown; starved of CPU: {}", names.join(", "));
        return Problem::new(Code::NoLeader, text).with_hint("try again, and raise the CPU limit");
    }
    let unreachable: Vec<String> = disconnected.map(|member| member.id.to_string()).collect();
    let text = "no quorum of control plane nodes responds, so the latest state is unknown";
    if unreachable.is_empty() {
        return Problem::new(Code::NoLeader, text);
    }
    Problem::new(Code::NoLeader, format!("{text}; unreachable: {}", unreachable.join(", ")))
        .with_hint("start them again; use `rialto recover` only if they are permanently lost")
}

#[cfg(test)]
mod tests;
