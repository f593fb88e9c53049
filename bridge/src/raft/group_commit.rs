//! Decides which proposals share one append, and so one flush on each member.
//!
//! Proposals wait while the previous batch is being replicated. That alone splits steady writers
//! into groups that take turns. After a commit with many writers, the leader therefore pauses: it
//! answers them first, so that their next proposals can join those that already wait.

use bytes::Bytes;

use super::encoding::{MessageKind, OutgoingRaftMessage, RequestId};
use super::requests::ProposalReply;
use crate::limits::{RAFT_APPEND_BYTES_MAX, RAFT_PAUSE_WRITERS_MIN};

pub(super) type Proposal = (RequestId, Bytes, ProposalReply);

#[derive(Default)]
pub(super) struct GroupCommit {
    /// Proposals that raft has not been given yet.
    proposals: Vec<Proposal>,
    bytes: u64,
    awaited_writers: Option<usize>,
    /// Appends without entries, at most one for each member. The next append makes them redundant.
    held: Vec<OutgoingRaftMessage>,
}

impl GroupCommit {
    pub(super) fn push(&mut self, id: RequestId, command: Bytes, reply: ProposalReply) {
        self.bytes += command.len() as u64;
        self.proposals.push((id, command, reply));
    }

    /// The bytes that still fit into one append.
    pub(super) fn room(&self) -> u64 {
        RAFT_APPEND_BYTES_MAX.saturating_sub(self.bytes)
    }

    pub(super) fn take(&mut self) -> Vec<Proposal> {
        self.bytes = 0;
        std::mem::take(&mut self.proposals)
    }

    /// Ends a pause, or begins one if enough writers are active. `committed` counts the entries
    /// that a leader with nothing left to replicate is about to apply.
    pub(super) fn begin_round(&mut self, committed: usize) {
        let is_busy = committed > 0 && committed + self.proposals.len() >= RAFT_PAUSE_WRITERS_MIN;
        self.awaited_writers = (is_busy && self.awaited_writers.is_none()).then_some(committed);
    }

    /// During a pause, the number of writers that were just answered.
    pub(super) fn awaited_writers(&self) -> Option<usize> {
        self.awaited_writers
    }

    /// Returns the messages to send now. Raft tolerates the loss or delay of any message.
    pub(super) fn coalesce(
        &mut self,
        messages: Vec<OutgoingRaftMessage>,
    ) -> Vec<OutgoingRaftMessage> {
        let mut due = Vec::with_capacity(messages.len());
        for message in messages {
            if matches!(message.kind, MessageKind::Append | MessageKind::EmptyAppend) {
                self.held.retain(|earlier| earlier.to != message.to);
            }
            match message.kind {
                MessageKind::EmptyAppend => self.held.push(message),
                MessageKind::Append | MessageKind::Snapshot(_) | MessageKind::Other => {
                    due.push(message);
                }
            }
        }
        if self.awaited_writers.is_none() {
            due.append(&mut self.held);
        }
        due
    }
}
