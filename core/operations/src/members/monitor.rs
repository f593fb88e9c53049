//! Finds control plane nodes that respond but are faulty: their state differs from that of the
//! others, or they no longer apply what the leader commits.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_control::limits::STARVATION_REPORT_TTL;
use rialto_control::liveness::{self, MemberReport, StateHash};
use rialto_control::saturate::millis;
use rialto_control::state::trust::Member;
use rialto_types::api::{MemberFault, MemberFaultKind, MemberRole, MemberStatus};
use rialto_types::finding::Finding;
use rialto_types::id::Timestamp;

use crate::limits;

/// Whether every node hashes the state after a command that moved the state's clock like this. The
/// clock is replicated, so all nodes choose the same commands.
pub fn is_hash_point(before: Timestamp, after: Timestamp) -> bool {
    let interval = millis(limits::STATE_HASH_INTERVAL);
    before.unix_ms / interval != after.unix_ms / interval
}

/// What a faulty node waits for before it is ready. In a tie the leader stays ready, so that one
/// node remains through which to repair the control plane.
pub fn awaited_repair(member: &MemberStatus) -> Option<String> {
    let fault = member.fault.as_ref()?;
    let is_exempt = fault.kind == MemberFaultKind::Disputed && member.role == MemberRole::Leader;
    (!is_exempt).then(|| format!("a repair: {}", fault.text))
}

/// What one node has concluded from successive reports of all nodes, its own included.
#[derive(Debug, Default)]
pub struct MemberMonitor {
    /// By Raft ID. An entry stays until a later comparison replaces it.
    mismatches: BTreeMap<u64, MemberFault>,
    /// By Raft ID: the nodes that are behind, with their applied index and since when they have it.
    behind: BTreeMap<u64, (u64, Instant)>,
    /// By Raft ID: the nodes whose last report said that they are starved of CPU, and its time.
    starved: BTreeMap<u64, Instant>,
}

impl MemberMonitor {
    /// Returns the status of each node. `reports` are from the nodes that responded.
    pub fn observe(
        &mut self,
        members: &[Member],
        reports: &[MemberReport],
        now: Instant,
    ) -> Vec<MemberStatus> {
        let report_of = |member: &Member| reports.iter().find(|it| it.raft_id == member.raft_id);
        let hashes: Vec<(&Member, &[StateHash])> = members
            .iter()
            .filter_map(|member| Some((member, &report_of(member)?.own.state_hashes[..])))
            .collect();
        let is_member = |id: &u64| members.iter().any(|member| member.raft_id == *id);
        // Removing one side of a tie settles it.
        if !self.mismatches.keys().all(is_member) {
            self.mismatches.retain(|id, it| is_member(id) && it.kind == MemberFaultKind::Diverged);
        }
        for (member, own) in &hashes {
            self.compare(member, own, &hashes);
        }
        self.record_starvation(reports, now);
        let mut statuses = liveness::member_statuses(members, reports);
        let has_leader = statuses.iter().any(|status| status.role == MemberRole::Leader);
        let behind = std::mem::take(&mut self.behind);
        for (member, status) in members.iter().zip(&mut statuses) {
            let id = member.raft_id;
            status.fault = self.mismatches.get(&id).cloned();
            let (Some(applied), Some(1..)) = (status.applied, status.lag) else { continue };
            let since = behind.get(&id).filter(|(at, _)| *at == applied).map_or(now, |it| it.1);
            let is_stalled = now.saturating_duration_since(since) >= limits::MEMBER_STALL_TIME;
            // Without a leader, no node can advance.
            if has_leader {
                self.behind.insert(id, (applied, since));
                status.fault = status.fault.take().or(is_stalled.then(|| stalled(member, applied)));
            }
        }
        statuses
    }

    /// Whether the node is starved of CPU, or was just before it stopped responding in time.
    pub fn is_starved(&self, member: &Member) -> bool {
        self.starved.contains_key(&member.raft_id)
    }

    fn record_starvation(&mut self, reports: &[MemberReport], now: Instant) {
        self.starved.retain(|_, at| now <= *at + STARVATION_REPORT_TTL);
        for report in reports {
            match report.own.findings.contains(&Finding::starvation()) {
                true => self.starved.insert(report.raft_id, now),
                false => self.starved.remove(&report.raft_id),
            };
        }
    }

    /// Judges a node by the newest of its hashes that another node has computed too.
    fn compare(&mut self, member: &Member, own: &[StateHash], all: &[(&Member, &[StateHash])]) {
        let shared = own.iter().rev().map(|own| (own, votes(own, all)));
        let mut shared = shared.filter(|(_, votes)| votes.values().flatten().count() > 1);
        let Some((own, mut votes)) = shared.next() else { return };
        let agreeing = votes.remove(own.hash.as_str()).map_or(0, |nodes| nodes.len());
        let rivals = votes.into_values().max_by_key(Vec::len).unwrap_or_default();
        let is_diverged = |node: &Member| {
            let known = self.mismatches.get(&node.raft_id);
            known.is_some_and(|fault| fault.kind == MemberFaultKind::Diverged)
        };
        // A tie does not overturn what more nodes have decided.
        let is_tie = rivals.len() == agreeing;
        let kind = if rivals.len() > agreeing || is_tie && is_diverged(member) {
            MemberFaultKind::Diverged
        } else if is_tie && !rivals.iter().all(|rival| is_diverged(rival)) {
            MemberFaultKind::Disputed
        } else {
            self.mismatches.remove(&member.raft_id);
            return;
        };
        self.mismatches.insert(member.raft_id, mismatch(kind, member, &rivals, own.index));
    }
}

/// The nodes that have hashed the same index in the same format as `own`, by their result.
fn votes<'a>(
    own: &StateHash,
    all: &[(&'a Member, &'a [StateHash])],
) -> BTreeMap<&'a str, Vec<&'a Member>> {
    let mut votes = BTreeMap::<_, Vec<_>>::new();
    for (member, hashes) in all {
        if let Some(found) =
            hashes.iter().find(|it| (it.index, it.format) == (own.index, own.format))
        {
            votes.entry(found.hash.as_str()).or_default().push(*member);
        }
    }
    votes
}

fn mismatch(kind: MemberFaultKind, member: &Member, rivals: &[&Member], index: u64) -> MemberFault {
    let rivals: Vec<&str> = rivals.iter().map(|rival| rival.name.as_str()).collect();
    let (name, rivals) = (&member.name, rivals.join(" and "));
    let text = format!("the state of {name} differs from that of {rivals} at entry {index}");
    let fix = if kind == MemberFaultKind::Diverged {
        replacement(member)
    } else {
        "compare `rialto replay` of the data directories, and replace the node that is wrong; add \
         no node before that, because it would copy the leader's state and side with it"
            .into()
    };
    MemberFault { kind, text, fix }
}

fn stalled(member: &Member, applied: u64) -> MemberFault {
    let text = format!("{} makes no progress: it is stuck at entry {applied}", member.name);
    let fix = format!(
        "see its log and the leader's, then its disk and its network; unless it is receiving a \
         large snapshot, restart it; if it stays stuck, {}",
        replacement(member)
    );
    MemberFault { kind: MemberFaultKind::Stalled, text, fix }
}

fn replacement(member: &Member) -> String {
    format!(
        "run `rialto members remove {}` at another node, move its data directory away, and join it \
         again",
        member.name
    )
}

#[cfg(test)]
mod tests;
