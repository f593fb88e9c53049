//! Wraps raft's `RawNode` without I/O or a clock: it takes messages and ticks, and yields one
//! `ReadyBatch` at a time.
//!
//! ```text
//! step, tick, propose, read_index --> [ RaftNode ] --> take_ready --> flush
//!                                     advance_apply <-- apply <-- on_persisted
//! ```
//!
//! This is the only file that calls `RawNode`. It validates any input that would make raft panic.

use crate::limits::{
    RAFT_APPEND_BYTES_MAX, RAFT_COMMITTED_BYTES_MAX, RAFT_INFLIGHT_APPENDS_MAX,
    RAFT_PROBE_BYTES_MAX, RAFT_PROMOTE_LAG_MAX, RAFT_UNCOMMITTED_BYTES_MAX,
};
use bytes::Bytes;
use protobuf::Message as _;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    HardState, Message, MessageType,
};
use raft::{ProgressState, RawNode, ReadOnlyOption, Ready, SnapshotStatus, StateRole};

use super::encoding::{
    Committed, OutgoingRaftMessage, RequestId, committed_entry, encode_messages,
};
use super::log::{LogPosition, Membership};
use super::logger::logger;
use super::storage::{DurableState, SnapshotInfo};
use super::{Error, MemberId, MembershipChange, MembershipError, RaftOptions, RaftRole};

/// Messages to send immediately, and data to persist before calling `on_persisted`.
#[derive(Debug)]
pub(super) struct ReadyBatch {
    pub(super) messages: Vec<OutgoingRaftMessage>,
    pub(super) reads: Vec<(RequestId, u64)>,
    pub(super) snapshot: Option<SnapshotInfo>,
    pub(super) entries: Vec<Entry>,
    /// Present whenever anything must be flushed.
    pub(super) hard_state: Option<HardState>,
}

/// Messages to send and entries to apply once the flush is done.
#[derive(Debug)]
pub(super) struct AfterFlush {
    pub(super) messages: Vec<OutgoingRaftMessage>,
    pub(super) committed: Vec<Committed>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum StepError {
    #[error("the message cannot be read")]
    Unreadable,
    #[error("the message claims sender {stated} but came from member {from}")]
    WrongSender { stated: u64, from: MemberId },
    #[error("the message is for member {to}, not for member {member}; check the peer's addresses")]
    WrongReceiver { to: u64, member: MemberId },
    #[error("peers must not send this kind of message")]
    ForbiddenType,
    #[error("a member without any data does not vote")]
    Uninitialized,
    #[error("member {0} is not a member here")]
    UnknownMember(MemberId),
    /// The message is valid, but this member must stop.
    #[error(
        "the other members know that member {member} had data up to entry {known}, but its \
         directory has {last}; its data was lost, so remove the directory and join again as a \
         new member"
    )]
    DataLost { member: MemberId, known: u64, last: u64 },
}

pub(super) struct RaftNode {
    raw: RawNode<DurableState>,
    member: MemberId,
    membership: Membership,
    ready: Option<Ready>,
}

impl RaftNode {
    /// `applied` is the index at which the state machine starts.
    pub(super) fn new(
        options: &RaftOptions,
        applied: u64,
        state: DurableState,
        members: Membership,
    ) -> raft::Result<RaftNode> {
        let timing = &options.timing;
        let raft_config = raft::Config {
            id: options.member.get(),
            election_tick: timing.election_ticks.start,
            min_election_tick: timing.election_ticks.start,
            max_election_tick: timing.election_ticks.end,
            heartbeat_tick: timing.heartbeat_ticks,
            applied,
            max_size_per_msg: RAFT_APPEND_BYTES_MAX,
            max_inflight_msgs: RAFT_INFLIGHT_APPENDS_MAX,
            max_uncommitted_size: RAFT_UNCOMMITTED_BYTES_MAX,
            max_committed_size_per_ready: RAFT_COMMITTED_BYTES_MAX,
            check_quorum: true,
            pre_vote: true,
            // Lease-based reads would depend on clocks.
            read_only_option: ReadOnlyOption::Safe,
            ..raft::Config::default()
        };
        let mut raw = RawNode::new(&raft_config, state, &logger())?;
        // A sole voter always wins, so skip the election timeout.
        let alone = members.conf_state.voters == [options.member.get()]
            && members.conf_state.voters_outgoing.is_empty();
        if alone {
            raw.campaign()?;
        }
        Ok(RaftNode { raw, member: options.member, membership: members, ready: None })
    }

    pub(super) fn tick(&mut self) {
        self.raw.tick();
        // raft 0.7 leaves a joint membership by itself only if the leader that entered it stays.
        let joint = !self.membership.conf_state.voters_outgoing.is_empty();
        if joint && self.is_leader() && !self.raw.raft.has_pending_conf() {
            // This fails only during a leadership transfer; the next tick retries.
            let _ = self.raw.propose_conf_change(Vec::new(), ConfChangeV2::default());
        }
    }

    /// `has_snapshot` is the position of the snapshot file that arrived with this message.
    pub(super) fn step(
        &mut self,
        from: MemberId,
        message: &[u8],
        has_snapshot: Option<LogPosition>,
    ) -> Result<(), StepError> {
        // The entries share one copy. The transport's buffer is too large to stay in the log.
        let message = Message::parse_from_carllerche_bytes(&Bytes::copy_from_slice(message));
        let message = message.map_err(|_| StepError::Unreadable)?;
        self.validate_message(from, &message, has_snapshot)?;
        let progress = self.raw.raft.prs().get(from.get());
        if message.reject || progress.is_some_and(|it| it.state == ProgressState::Probe) {
            self.raw.raft.max_msg_size = RAFT_PROBE_BYTES_MAX;
        }
        let stepped = self.raw.step(message);
        self.raw.raft.max_msg_size = RAFT_APPEND_BYTES_MAX;
        stepped.map_err(|_| StepError::UnknownMember(from))
    }

    /// Whether this node accepts proposals, and has entries that a quorum has not stored yet.
    pub(super) fn is_replicating(&self) -> bool {
        let raft = &self.raw.raft;
        self.is_leader()
            && raft.lead_transferee.is_none()
            && raft.raft_log.committed < raft.raft_log.last_index()
    }

    /// Appends the commands together, so that each follower gets them in one message. Returns the
    /// index that the first will have if it is committed under this leader.
    pub(super) fn propose(
        &mut self,
        commands: impl Iterator<Item = (RequestId, Bytes)>,
    ) -> Result<u64, Error> {
        if !self.is_leader() || self.raw.raft.lead_transferee.is_some() {
            return Err(self.not_leader());
        }
        let first = self.raw.raft.raft_log.last_index() + 1;
        let entries = commands.map(|(id, data)| Entry {
            context: id.to_bytes().into(),
            data,
            ..Entry::default()
        });
        let proposal = Message {
            msg_type: MessageType::MsgPropose,
            from: self.member.get(),
            entries: entries.collect(),
            ..Message::default()
        };
        if !proposal.entries.is_empty() {
            self.raw.raft.step(proposal).map_err(|_| Error::Overloaded)?;
        }
        Ok(first)
    }

    pub(super) fn propose_membership(
        &mut self,
        id: RequestId,
        change: &MembershipChange,
    ) -> Result<u64, MembershipError> {
        if !self.is_leader() {
            return Err(self.not_leader().into());
        }
        // raft would silently replace the proposal with an empty entry.
        let is_joint = !self.membership.conf_state.voters_outgoing.is_empty();
        if self.raw.raft.has_pending_conf() || is_joint {
            return Err(MembershipError::ChangePending);
        }
        let mut proposal = ConfChangeV2::default();
        // A single-member change takes one step, so a failure cannot leave it half done.
        proposal.set_transition(ConfChangeTransition::Auto);
        match change {
            MembershipChange::AddLearner(member) => {
                if is_member(&self.membership.conf_state, *member) {
                    return Err(MembershipError::AlreadyMember(*member));
                }
                proposal.mut_changes().push(conf_change(*member, ConfChangeType::AddLearnerNode));
            }
            MembershipChange::Promote(members) => {
                for member in members {
                    self.check_promotable(*member)?;
                    proposal.mut_changes().push(conf_change(*member, ConfChangeType::AddNode));
                }
            }
            MembershipChange::Remove(member)
                if !is_member(&self.membership.conf_state, *member) =>
            {
                return Err(MembershipError::NotMember(*member));
            }
            // Transfer leadership first. The caller retries the change at the new leader.
            MembershipChange::Remove(member) if *member == self.member => {
                self.transfer_leadership();
                return Err(self.not_leader().into());
            }
            MembershipChange::Remove(member) => {
                proposal.mut_changes().push(conf_change(*member, ConfChangeType::RemoveNode));
            }
        }
        self.raw.propose_conf_change(id.to_bytes(), proposal).map_err(|_| Error::Overloaded)?;
        Ok(self.raw.raft.raft_log.last_index())
    }

    /// A leader that is transferring leadership rejects requests, and must not name itself.
    fn not_leader(&self) -> Error {
        Error::NotLeader { leader: self.leader().filter(|leader| *leader != self.member) }
    }

    /// Transfers leadership to the most up-to-date other voter, if there is one.
    pub(super) fn transfer_leadership(&mut self) {
        let voters = self.membership.conf_state.voters.iter().filter_map(|id| MemberId::new(*id));
        let others = voters.filter(|voter| *voter != self.member);
        let next = others.max_by_key(|voter| self.match_index(*voter));
        if let (true, Some(next)) = (self.is_leader(), next) {
            self.raw.transfer_leader(next.get());
        }
    }

    /// Requests a read index. It arrives in `ReadyBatch::reads`, or never, so the caller must
    /// retry.
    pub(super) fn read_index(&mut self, id: RequestId) {
        self.raw.read_index(id.to_bytes());
    }

    pub(super) fn report_unreachable(&mut self, member: MemberId) {
        self.raw.report_unreachable(member.get());
    }

    pub(super) fn report_snapshot(&mut self, member: MemberId, delivered: bool) {
        let status = if delivered { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
        self.raw.report_snapshot(member.get(), status);
    }

    /// Returns `None` if there is nothing to do. Otherwise the next call must be `on_persisted`.
    pub(super) fn take_ready(&mut self) -> Option<ReadyBatch> {
        if self.ready.is_some() || !self.raw.has_ready() {
            return None;
        }
        let mut ready = self.raw.ready();
        let messages = encode_messages(ready.take_messages());
        let reads = ready
            .take_read_states()
            .into_iter()
            .filter_map(|read| Some((RequestId::from_bytes(&read.request_ctx)?, read.index)))
            .collect();
        let snapshot = (!ready.snapshot().is_empty()).then(|| {
            let metadata = ready.snapshot().get_metadata();
            SnapshotInfo {
                position: LogPosition { index: metadata.index, term: metadata.term },
                conf_state: metadata.get_conf_state().clone(),
            }
        });
        // A new commit index alone needs no flush: it is relearned after a restart.
        let hard_state = ready.must_sync().then(|| self.raw.raft.hard_state());
        let entries = ready.take_entries();
        self.ready = Some(ready);
        Some(ReadyBatch { messages, reads, snapshot, entries, hard_state })
    }

    /// Reports that the last `ReadyBatch` is durable.
    pub(super) fn on_persisted(&mut self, output: ReadyBatch) -> AfterFlush {
        let mut ready = self.ready.take().expect("an output is persisted once");
        if let Some(snapshot) = output.snapshot {
            self.membership = Membership {
                index: snapshot.position.index,
                conf_state: snapshot.conf_state.clone(),
            };
            self.raw.mut_store().install_snapshot(snapshot);
        }
        self.raw.mut_store().append(output.entries);
        let mut messages = ready.take_persisted_messages();
        let mut committed = ready.take_committed_entries();
        let mut light = self.raw.advance_append(ready);
        messages.extend(light.take_messages());
        committed.extend(light.take_committed_entries());
        AfterFlush {
            messages: encode_messages(messages),
            committed: committed.into_iter().map(committed_entry).collect(),
        }
    }

    /// Returns the new membership, which the caller must persist before anything else. Returns
    /// `None` if the membership was restored from a later index or the change is invalid.
    pub(super) fn apply_membership(
        &mut self,
        index: u64,
        change: &ConfChangeV2,
    ) -> Option<Membership> {
        if index <= self.membership.index {
            return None;
        }
        match self.raw.apply_conf_change(change) {
            Ok(conf_state) => {
                self.membership = Membership { index, conf_state };
                Some(self.membership.clone())
            }
            // Every member rejects it, because each validates it against the same membership.
            Err(error) => {
                tracing::warn!(index, %error, "membership change refused");
                None
            }
        }
    }

    pub(super) fn advance_apply(&mut self, index: u64) {
        self.raw.advance_apply_to(index);
    }

    /// Reports that a local snapshot is durable, so the log before `base` can be dropped.
    pub(super) fn set_snapshot(&mut self, snapshot: SnapshotInfo, base: LogPosition) {
        self.raw.mut_store().set_snapshot(snapshot, base);
    }

    pub(super) fn storage(&self) -> &DurableState {
        self.raw.store()
    }

    pub(super) fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Returns the hard state, with the commit index capped at the last entry that is flushed. The
    /// log on disk may be longer, with entries that a new leader's are about to replace.
    pub(super) fn hard_state(&self) -> HardState {
        let mut hard_state = self.raw.raft.hard_state();
        hard_state.commit = hard_state.commit.min(self.raw.raft.raft_log.persisted);
        hard_state
    }

    pub(super) fn is_leader(&self) -> bool {
        self.raw.raft.state == StateRole::Leader
    }

    pub(super) fn leader(&self) -> Option<MemberId> {
        MemberId::new(self.raw.raft.leader_id)
    }

    pub(super) fn term(&self) -> u64 {
        self.raw.raft.term
    }

    pub(super) fn commit_index(&self) -> u64 {
        self.raw.raft.raft_log.committed
    }

    pub(super) fn role(&self) -> RaftRole {
        match self.raw.raft.state {
            StateRole::Leader => RaftRole::Leader,
            StateRole::Candidate | StateRole::PreCandidate => RaftRole::Candidate,
            StateRole::Follower if self.raw.raft.promotable() => RaftRole::Follower,
            StateRole::Follower => RaftRole::Learner,
        }
    }

    /// The last index that the leader knows to be durable at `member`.
    pub(super) fn match_index(&self, member: MemberId) -> Option<u64> {
        if !self.is_leader() {
            return None;
        }
        self.raw.raft.prs().get(member.get()).map(|progress| progress.matched)
    }

    /// Whether the membership is known and excludes this member.
    pub(super) fn is_removed(&self) -> bool {
        !self.is_uninitialized() && !is_member(&self.membership.conf_state, self.member)
    }

    fn is_uninitialized(&self) -> bool {
        self.membership.conf_state.voters.is_empty()
    }

    fn validate_message(
        &self,
        from: MemberId,
        message: &Message,
        has_snapshot: Option<LogPosition>,
    ) -> Result<(), StepError> {
        if message.from != from.get() {
            return Err(StepError::WrongSender { stated: message.from, from });
        }
        if message.to != self.member.get() {
            return Err(StepError::WrongReceiver { to: message.to, member: self.member });
        }
        let current = message.term >= self.raw.raft.term;
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                // A member whose disk was emptied may have voted in this term before.
                if self.is_uninitialized() { Err(StepError::Uninitialized) } else { Ok(()) }
            }
            MessageType::MsgHeartbeat => {
                // The leader's commit index covers only what this member acknowledged, so a higher
                // one means data loss. raft would panic.
                let last = self.raw.raft.raft_log.last_index();
                if current && message.commit > last {
                    let known = message.commit;
                    return Err(StepError::DataLost { member: self.member, known, last });
                }
                Ok(())
            }
            MessageType::MsgSnapshot => self.check_snapshot(message, has_snapshot),
            MessageType::MsgAppend => {
                let follows = |(entry, index): (&Entry, u64)| entry.index == index;
                let contiguous = message.entries.iter().zip(message.index + 1..).all(follows);
                if contiguous { Ok(()) } else { Err(StepError::Unreadable) }
            }
            MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => {
                if message.entries.len() == 1 { Ok(()) } else { Err(StepError::Unreadable) }
            }
            MessageType::MsgAppendResponse
            | MessageType::MsgRequestVoteResponse
            | MessageType::MsgRequestPreVoteResponse
            | MessageType::MsgHeartbeatResponse
            | MessageType::MsgTimeoutNow => Ok(()),
            // Proposals and transfers go through the leader's own handle.
            MessageType::MsgPropose
            | MessageType::MsgTransferLeader
            | MessageType::MsgHup
            | MessageType::MsgBeat
            | MessageType::MsgUnreachable
            | MessageType::MsgSnapStatus
            | MessageType::MsgCheckQuorum => Err(StepError::ForbiddenType),
        }
    }

    fn check_snapshot(
        &self,
        message: &Message,
        has_snapshot: Option<LogPosition>,
    ) -> Result<(), StepError> {
        let metadata = message.get_snapshot().get_metadata();
        let position = LogPosition { index: metadata.index, term: metadata.term };
        if position.index == 0 || has_snapshot != Some(position) {
            return Err(StepError::ForbiddenType);
        }
        // Members join as learners, so a voter without data is one that lost it.
        let conf_state = metadata.get_conf_state();
        if self.is_uninitialized() && conf_state.voters.contains(&self.member.get()) {
            let last = self.raw.raft.raft_log.last_index();
            return Err(StepError::DataLost { member: self.member, known: position.index, last });
        }
        Ok(())
    }

    fn check_promotable(&self, member: MemberId) -> Result<(), MembershipError> {
        if !self.membership.conf_state.learners.contains(&member.get()) {
            return Err(MembershipError::NotLearner(member));
        }
        let Some(progress) = self.raw.raft.prs().get(member.get()) else {
            return Err(MembershipError::NotLearner(member));
        };
        let behind = self.commit_index().saturating_sub(progress.matched);
        if behind > RAFT_PROMOTE_LAG_MAX || progress.matched == 0 {
            return Err(MembershipError::Behind { member, entries: behind });
        }
        Ok(())
    }
}

fn conf_change(member: MemberId, kind: ConfChangeType) -> ConfChangeSingle {
    let mut single = ConfChangeSingle { node_id: member.get(), ..ConfChangeSingle::default() };
    single.set_change_type(kind);
    single
}

fn is_member(conf_state: &ConfState, member: MemberId) -> bool {
    let ids = [
        &conf_state.voters,
        &conf_state.learners,
        &conf_state.voters_outgoing,
        &conf_state.learners_next,
    ];
    ids.iter().any(|ids| ids.contains(&member.get()))
}
