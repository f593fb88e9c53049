//! Pending requests: proposals that wait to be applied, and reads that wait for a read index.

use std::collections::BTreeMap;

use crate::limits::RAFT_READ_RETRY_TICKS;
use bytes::Bytes;
use tokio::sync::oneshot;

use super::encoding::RequestId;
use super::{AppliedEntry, CommandResult, Error, MemberId, MembershipError};

#[cfg(test)]
mod tests;

#[derive(Debug)]
pub(super) enum ProposalReply {
    Command(oneshot::Sender<Result<AppliedEntry, Error>>),
    Membership(oneshot::Sender<Result<u64, MembershipError>>),
}

/// How a proposal ended.
#[derive(Debug)]
pub(super) enum ProposalOutcome {
    Applied(Box<dyn CommandResult>),
    /// The change was not valid for the membership at that index.
    Refused,
}

impl ProposalOutcome {
    /// For an entry that is not a command.
    pub(super) fn without_result() -> Self {
        Self::Applied(Box::new(Bytes::new()))
    }
}

pub(super) type ReadReply = oneshot::Sender<Result<u64, Error>>;

#[derive(Debug)]
pub(super) struct PendingRequests {
    last_id: RequestId,
    /// Keyed by the index that a proposal has if it is committed.
    proposals: BTreeMap<u64, PendingProposal>,
    reads: Reads,
}

#[derive(Debug)]
struct PendingProposal {
    /// The term in which it was proposed.
    term: u64,
    id: RequestId,
    reply: ProposalReply,
}

#[derive(Debug, Default)]
struct Reads {
    /// Reads that arrived since the last read index request. One request serves them all.
    queued: Vec<ReadReply>,
    in_flight: BTreeMap<RequestId, ReadBatch>,
    /// Keyed by the index that must be applied first.
    confirmed: BTreeMap<u64, Vec<ReadReply>>,
    last_index: u64,
}

#[derive(Debug)]
struct ReadBatch {
    ticks: u32,
    replies: Vec<ReadReply>,
}

impl PendingRequests {
    pub(super) fn new(member: MemberId, boot: u64) -> PendingRequests {
        PendingRequests {
            last_id: RequestId { member: member.get(), boot_count: boot, counter: 0 },
            proposals: BTreeMap::new(),
            reads: Reads::default(),
        }
    }

    pub(super) fn next_id(&mut self) -> RequestId {
        self.last_id.counter += 1;
        self.last_id
    }

    pub(super) fn track_proposal(
        &mut self,
        index: u64,
        term: u64,
        id: RequestId,
        reply: ProposalReply,
    ) {
        let replaced = self.proposals.insert(index, PendingProposal { term, id, reply });
        // Its entry is gone from this log, but another member may hold it and become leader.
        if let Some(replaced) = replaced {
            replaced.reply.fail(Error::Timeout);
        }
    }

    /// Completes the proposal that waits for `index`, or fails it if another entry was applied
    /// there.
    pub(super) fn complete_proposal(
        &mut self,
        index: u64,
        id: Option<RequestId>,
        outcome: ProposalOutcome,
        leader: Option<MemberId>,
    ) {
        let Some(PendingProposal { term, id: expected, reply }) = self.proposals.remove(&index)
        else {
            return;
        };
        if id == Some(expected) {
            reply.send(index, outcome);
            return;
        }
        // Another leader's entry replaced ours, so our later proposals of that term are lost too.
        // Proposals from other terms may follow the entry that was applied, and are kept.
        reply.fail(Error::NotLeader { leader });
        let (gone, later) =
            self.proposals.split_off(&index).into_iter().partition(|(_, it)| it.term == term);
        self.proposals.extend::<BTreeMap<_, _>>(later);
        let gone: BTreeMap<u64, PendingProposal> = gone;
        gone.into_values().for_each(|it| it.reply.fail(Error::NotLeader { leader }));
    }

    /// Fails all proposals up to `index`. A snapshot replaced them, so their outcome is unknown.
    pub(super) fn fail_proposals_up_to(&mut self, index: u64) {
        let later = self.proposals.split_off(&(index + 1));
        for proposal in std::mem::replace(&mut self.proposals, later).into_values() {
            proposal.reply.fail(Error::Timeout);
        }
    }

    pub(super) fn queue_read(&mut self, reply: ReadReply) {
        self.reads.queued.push(reply);
    }

    /// Starts a read index request for the queued reads, if there are any.
    pub(super) fn start_read_batch(&mut self) -> Option<RequestId> {
        if self.reads.queued.is_empty() {
            return None;
        }
        let id = self.next_id();
        let replies = std::mem::take(&mut self.reads.queued);
        self.reads.in_flight.insert(id, ReadBatch { ticks: 0, replies });
        Some(id)
    }

    pub(super) fn confirm_reads(&mut self, id: RequestId, index: u64) {
        self.reads.last_index = self.reads.last_index.max(index);
        if let Some(batch) = self.reads.in_flight.remove(&id) {
            self.reads.confirmed.entry(index).or_default().extend(batch.replies);
        }
    }

    /// Only reads tell a follower how far ahead the leader is. A heartbeat's commit index never
    /// exceeds the follower's own log.
    pub(super) fn last_read_index(&self) -> u64 {
        self.reads.last_index
    }

    pub(super) fn complete_reads(&mut self, applied: u64) {
        let later = self.reads.confirmed.split_off(&(applied + 1));
        for replies in std::mem::replace(&mut self.reads.confirmed, later).into_values() {
            for reply in replies {
                // The caller may have given up.
                let _ = reply.send(Ok(applied));
            }
        }
    }

    /// Drops cancelled requests and requeues reads that got no response.
    pub(super) fn tick(&mut self) {
        self.proposals.retain(|_, proposal| !proposal.reply.is_closed());
        for replies in self.reads.confirmed.values_mut() {
            replies.retain(|reply| !reply.is_closed());
        }
        self.reads.confirmed.retain(|_, replies| !replies.is_empty());
        for batch in self.reads.in_flight.values_mut() {
            batch.ticks += 1;
        }
        let (stale, fresh) = std::mem::take(&mut self.reads.in_flight)
            .into_iter()
            .partition(|(_, batch)| batch.ticks >= RAFT_READ_RETRY_TICKS);
        self.reads.in_flight = fresh;
        let stale: BTreeMap<RequestId, ReadBatch> = stale;
        let again = stale.into_values().flat_map(|batch| batch.replies);
        self.reads.queued.extend(again.filter(|reply| !reply.is_closed()));
    }
}

impl ProposalReply {
    fn send(self, index: u64, outcome: ProposalOutcome) {
        // In both arms the caller may have given up.
        match (self, outcome) {
            (ProposalReply::Command(reply), ProposalOutcome::Applied(result)) => {
                let _ = reply.send(Ok(AppliedEntry { index, result }));
            }
            (ProposalReply::Command(reply), ProposalOutcome::Refused) => {
                let _ = reply.send(Ok(AppliedEntry { index, result: Box::new(Bytes::new()) }));
            }
            (ProposalReply::Membership(reply), ProposalOutcome::Applied(_)) => {
                let _ = reply.send(Ok(index));
            }
            (ProposalReply::Membership(reply), ProposalOutcome::Refused) => {
                let _ = reply.send(Err(MembershipError::Refused));
            }
        }
    }

    pub(super) fn fail(self, error: Error) {
        match self {
            ProposalReply::Command(reply) => {
                let _ = reply.send(Err(error));
            }
            ProposalReply::Membership(reply) => {
                let _ = reply.send(Err(error.into()));
            }
        }
    }

    fn is_closed(&self) -> bool {
        match self {
            ProposalReply::Command(reply) => reply.is_closed(),
            ProposalReply::Membership(reply) => reply.is_closed(),
        }
    }
}
