//! One Raft replica: its node, log, snapshots, state machine and pending requests. It is driven by
//! events and reads no clock.

use std::io;

use crate::limits::{RAFT_TRAILING_BYTES, RAFT_TRAILING_ENTRIES};
use bytes::Bytes;
use raft::eraftpb::ConfState;
use tokio::sync::oneshot;

use super::bootstrap;
use super::disk::Disk;
use super::encoding::{Committed, CommittedKind, MessageKind, OutgoingRaftMessage};
use super::group_commit::GroupCommit;
use super::log::{
    self, InitialState, LogBatch, LogPosition, Membership, Recovered, SnapshotMark, Wal,
};
use super::node::{RaftNode, ReadyBatch, StepError};
use super::requests::{PendingRequests, ProposalOutcome, ProposalReply};
use super::snapshot::{self, RaftSnapshot};
use super::snapshot_job::{EncodedSnapshot, SnapshotJob};
use super::snapshot_schedule::SnapshotSchedule;
use super::storage::{DurableState, SnapshotInfo};
use super::transport::{NoPeers, Peers};
use super::{
    BoxError, Error, MemberId, MemberProgress, MembershipChange, MembershipError, RaftEvent,
    RaftOptions, RaftStatus, ReceivedSnapshot, SnapshotError, SnapshotRequest, StartMode,
    StateMachine,
};

/// A fatal error: the state on disk or in memory can no longer be trusted, so the process must
/// exit.
#[derive(Debug, thiserror::Error)]
pub enum FatalError {
    #[error("the raft log failed")]
    Log(#[from] log::Error),
    #[error("a snapshot failed")]
    Snapshot(#[from] snapshot::Error),
    #[error("{0}")]
    DataLost(String),
    #[error(
        "member {0} was removed from the control plane; remove its data directory, and join again \
         with a new token if it is still needed"
    )]
    Removed(MemberId),
    #[error("the state of a snapshot at entry {index} cannot be restored; start a newer version")]
    Restore { index: u64, source: BoxError },
    #[error("the command at entry {index} cannot be applied")]
    Apply { index: u64, source: BoxError },
    #[error("raft panicked: {0}")]
    Panic(String),
}

#[derive(Debug, thiserror::Error)]
pub enum RaftStartError {
    #[error("the raft log cannot be used")]
    Log(#[from] log::Error),
    #[error("the last snapshot cannot be used")]
    Snapshot(#[from] snapshot::Error),
    #[error(
        "the data directory belongs to member {found}, but this is member {expected}; point it at \
         its own directory"
    )]
    OtherMember { found: u64, expected: MemberId },
    #[error(
        "member {0} ran before, but its data directory is empty; its votes are lost with it, so \
         join again as a new member"
    )]
    DataLost(MemberId),
    #[error(
        "member {0} was removed from the control plane; remove its data directory, and join again \
         with a new token if it is still needed"
    )]
    Removed(MemberId),
    #[error(
        "the data directory holds snapshots but no log; restore the log, or move the directory \
         away and join again as a new member"
    )]
    LogLost,
    #[error("the state of the last snapshot cannot be restored; start a newer version")]
    Restore { index: u64, source: BoxError },
    #[error("raft rejected its configuration")]
    Raft(#[source] BoxError),
    #[error("cannot start the raft thread")]
    Thread(#[source] io::Error),
}

pub(super) struct Replica {
    id: MemberId,
    node: RaftNode,
    log: Wal,
    disk: Box<dyn Disk>,
    machine: Box<dyn StateMachine>,
    peers: Box<dyn Peers>,
    requests: PendingRequests,
    batch: GroupCommit,
    applied: u64,
    snapshot_schedule: SnapshotSchedule,
    /// A received snapshot whose message raft is about to process.
    pending_snapshot: Option<PendingSnapshot>,
}

struct PendingSnapshot {
    snapshot: RaftSnapshot,
    file: Bytes,
}

/// The position of every federation's initial snapshot. A new member therefore always starts from a
/// snapshot, which distinguishes it from a member that lost its data.
const INITIAL_POSITION: LogPosition = LogPosition { index: 1, term: 1 };

impl Replica {
    pub(super) fn open(
        options: &RaftOptions,
        mut disk: Box<dyn Disk>,
        mut machine: Box<dyn StateMachine>,
    ) -> Result<Replica, RaftStartError> {
        let id = options.member;
        let sizes = options.log_sizes;
        let (log, recovered) = match Wal::open(disk.as_mut(), sizes)? {
            Some(opened) => opened,
            None => init_storage(options, disk.as_mut(), machine.as_ref(), sizes)?,
        };
        if recovered.owner.member != id.get() {
            return Err(RaftStartError::OtherMember {
                found: recovered.owner.member,
                expected: id,
            });
        }
        if let Some((path, offset)) = &recovered.torn_write {
            tracing::warn!(path = %path.display(), offset, "truncated a torn write");
        }
        let info = restore_snapshot(disk.as_mut(), machine.as_mut(), &recovered)?;
        let applied = info.position.index;
        let members = if recovered.membership.index < applied {
            Membership { index: applied, conf_state: info.conf_state.clone() }
        } else {
            recovered.membership.clone()
        };
        let state = DurableState::new(recovered, info, members.conf_state.clone());
        let node = RaftNode::new(options, applied, state, members)
            .map_err(|error| RaftStartError::Raft(error.into()))?;
        if node.is_removed() {
            return Err(RaftStartError::Removed(id));
        }
        Ok(Replica {
            id,
            node,
            requests: PendingRequests::new(id, log.owner().boot_count),
            batch: GroupCommit::default(),
            log,
            disk,
            machine,
            peers: Box::new(NoPeers),
            applied,
            snapshot_schedule: SnapshotSchedule::new(options.snapshot_interval_entries),
            pending_snapshot: None,
        })
    }

    pub(super) fn set_peers(&mut self, peers: Box<dyn Peers>) {
        self.peers = peers;
    }

    pub(super) fn tick(&mut self) -> Result<(), FatalError> {
        self.propose_batch();
        self.node.tick();
        self.requests.tick();
        self.snapshot_schedule.tick();
        // Raft does not need a durable commit index, but it lets a node that restarts without a
        // quorum serve what it knows.
        let hard_state = self.node.hard_state();
        if hard_state.commit > self.log.commit_index() {
            let batch = LogBatch { hard_state: Some(hard_state), ..LogBatch::default() };
            self.log.append(self.disk.as_mut(), batch)?;
        }
        Ok(())
    }

    pub(super) fn handle(&mut self, event: RaftEvent) -> Result<(), FatalError> {
        match event {
            RaftEvent::Propose { command, reply } => self.propose(command, reply),
            RaftEvent::Read { reply } => self.requests.queue_read(reply),
            RaftEvent::ChangeMembership { change, reply } => self.change_members(&change, reply),
            RaftEvent::Removed => return Err(FatalError::Removed(self.id)),
            RaftEvent::Message { from, message } => {
                if let Err(error) = self.node.step(from, &message, None) {
                    return handle_step_error(from, error);
                }
            }
            RaftEvent::Snapshot(received) => return self.receive_snapshot(received),
            RaftEvent::Unreachable { member } => self.node.report_unreachable(member),
            RaftEvent::SnapshotSent { member, delivered } => {
                self.node.report_snapshot(member, delivered);
                if !delivered && self.snapshot_schedule.start_check() {
                    self.replace_damaged_snapshot()?;
                }
            }
            RaftEvent::TransferLeadership => {
                self.propose_batch();
                self.node.transfer_leadership();
            }
            RaftEvent::Stop => {}
        }
        Ok(())
    }

    /// Processes all of raft's pending output: send, persist, apply. Nothing else handles that
    /// output.
    pub(super) fn process_ready(&mut self) -> Result<(), FatalError> {
        if let Some(id) = self.requests.start_read_batch() {
            self.node.read_index(id);
        }
        let applied_before = self.applied;
        let is_idle_leader = self.node.is_leader() && !self.node.is_replicating();
        let committed = if is_idle_leader { self.node.commit_index() - self.applied } else { 0 };
        self.batch.begin_round(committed as usize);
        while let Some(mut output) = self.next_ready() {
            let mut dropped = self.send(std::mem::take(&mut output.messages));
            for (id, index) in std::mem::take(&mut output.reads) {
                self.requests.confirm_reads(id, index);
            }
            self.persist(&output)?;
            let allowed = self.node.on_persisted(output);
            dropped.extend(self.send(allowed.messages));
            self.apply(allowed.committed)?;
            for member in dropped {
                self.node.report_unreachable(member);
            }
        }
        // If a pause has ended without a new append, the commit still has to be announced.
        for member in self.send(Vec::new()) {
            self.node.report_unreachable(member);
        }
        if self.applied > applied_before {
            self.machine.batch_applied(self.applied);
        }
        self.requests.complete_reads(self.applied);
        match self.machine.take_snapshot_request() {
            Some(SnapshotRequest::Immediate) => self.take_snapshot()?,
            Some(SnapshotRequest::Background) => self.snapshot_schedule.request(),
            None => {}
        }
        if self.node.storage().snapshot_wanted() {
            self.take_snapshot()?;
        }
        Ok(())
    }

    /// How many bytes of proposals would only be added to the waiting batch.
    pub(super) fn deferrable_bytes(&self) -> u64 {
        if self.node.is_replicating() { self.batch.room() } else { 0 }
    }

    /// Set during a [pause](super::group_commit), which the next `process_ready` ends.
    pub(super) fn awaited_writers(&self) -> Option<usize> {
        self.batch.awaited_writers()
    }

    fn next_ready(&mut self) -> Option<ReadyBatch> {
        if !self.node.is_replicating() && self.awaited_writers().is_none() {
            self.propose_batch();
        }
        self.node.take_ready()
    }

    pub(super) fn status(&self) -> RaftStatus {
        let ConfState { voters, learners, voters_outgoing, .. } =
            &self.node.membership().conf_state;
        let mut members: Vec<MemberProgress> = voters
            .iter()
            .chain(voters_outgoing.iter().filter(|id| !voters.contains(id)))
            .map(|id| (id, true))
            .chain(learners.iter().map(|id| (id, false)))
            .filter_map(|(id, voter)| {
                let member = MemberId::new(*id)?;
                Some(MemberProgress { member, voter, matched: self.node.match_index(member) })
            })
            .collect();
        members.sort_by_key(|member| member.member);
        RaftStatus {
            member: self.id,
            role: self.node.role(),
            term: self.node.term(),
            leader: self.node.leader(),
            commit: self.node.commit_index(),
            applied: self.applied,
            lag: self.requests.last_read_index().saturating_sub(self.applied),
            snapshot_index: self.snapshot_index(),
            members,
        }
    }

    fn propose(
        &mut self,
        command: Bytes,
        reply: oneshot::Sender<Result<super::AppliedEntry, Error>>,
    ) {
        let id = self.requests.next_id();
        self.batch.push(id, command, ProposalReply::Command(reply));
        if self.batch.room() == 0 {
            self.propose_batch();
        }
    }

    fn propose_batch(&mut self) {
        let proposals = self.batch.take();
        let commands = proposals.iter().map(|(id, command, _)| (*id, command.clone()));
        match self.node.propose(commands) {
            Ok(first) => {
                for (index, (id, _, reply)) in (first..).zip(proposals) {
                    self.requests.track_proposal(index, self.node.term(), id, reply);
                }
            }
            Err(error) => proposals.into_iter().for_each(|(_, _, reply)| reply.fail(error.clone())),
        }
    }

    fn change_members(
        &mut self,
        change: &MembershipChange,
        reply: oneshot::Sender<Result<u64, MembershipError>>,
    ) {
        self.propose_batch();
        let id = self.requests.next_id();
        let error = match self.node.propose_membership(id, change) {
            Ok(index) => {
                let term = self.node.term();
                let reply = ProposalReply::Membership(reply);
                return self.requests.track_proposal(index, term, id, reply);
            }
            Err(error) => error,
        };
        // The caller may have given up.
        let _ = reply.send(Err(error));
    }

    fn receive_snapshot(&mut self, received: ReceivedSnapshot) -> Result<(), FatalError> {
        let ReceivedSnapshot { from, message, file, reply } = received;
        let snapshot = match RaftSnapshot::decode(&file) {
            Ok(snapshot) => snapshot,
            Err(snapshot::Corruption { offset, what }) => {
                let _ = reply.send(Err(SnapshotError::Damaged { offset, what }));
                return Ok(());
            }
        };
        // Process pending output first, so that the next output belongs to this snapshot.
        self.process_ready()?;
        let position = snapshot.position;
        self.pending_snapshot = Some(PendingSnapshot { snapshot, file });
        let stepped = self.node.step(from, &message, Some(position));
        if let Err(error) = stepped {
            self.pending_snapshot = None;
            let _ = reply.send(Err(SnapshotError::Refused));
            return handle_step_error(from, error);
        }
        self.process_ready()?;
        // raft ignores what is older than its own log.
        self.pending_snapshot = None;
        let _ = reply.send(Ok(()));
        Ok(())
    }

    /// Sends the messages. Returns the members whose messages were dropped.
    fn send(&mut self, messages: Vec<OutgoingRaftMessage>) -> Vec<MemberId> {
        let mut dropped = Vec::new();
        for OutgoingRaftMessage { to, message, kind } in self.batch.coalesce(messages) {
            if let MessageKind::Snapshot(position) = kind {
                let file = snapshot::file_path(self.disk.as_ref(), position);
                self.peers.send_snapshot(to, message, file);
            } else if self.peers.send(to, message).is_err() && !dropped.contains(&to) {
                dropped.push(to);
            }
        }
        dropped
    }

    fn persist(&mut self, output: &ReadyBatch) -> Result<(), FatalError> {
        let Some(hard_state) = output.hard_state.clone() else { return Ok(()) };
        let entries = output.entries.clone();
        let mut batch = LogBatch { entries, hard_state: Some(hard_state), ..LogBatch::default() };
        let Some(info) = &output.snapshot else {
            return Ok(self.log.append(self.disk.as_mut(), batch)?);
        };
        let arrived =
            self.pending_snapshot.take().expect("a snapshot message is stepped with its file");
        let position = info.position;
        snapshot::save(self.disk.as_mut(), position, &arrived.file)?;
        batch.snapshot_mark = Some(SnapshotMark { snapshot: position, base: position });
        batch.membership =
            Some(Membership { index: position.index, conf_state: info.conf_state.clone() });
        self.log.append(self.disk.as_mut(), batch)?;
        self.log.compact(self.disk.as_mut())?;
        snapshot::remove_old(self.disk.as_mut(), position)?;
        self.machine
            .restore(position.index, &arrived.snapshot.state)
            .map_err(|source| FatalError::Restore { index: position.index, source })?;
        self.applied = position.index;
        self.snapshot_schedule.restart();
        self.snapshot_schedule.record_size(arrived.file.len());
        self.requests.fail_proposals_up_to(position.index);
        tracing::info!(index = position.index, "restored a snapshot from the leader");
        Ok(())
    }

    fn apply(&mut self, committed: Vec<Committed>) -> Result<(), FatalError> {
        let leader = self.node.leader();
        for Committed { index, id, kind } in committed {
            let outcome = match kind {
                CommittedKind::Noop => ProposalOutcome::without_result(),
                CommittedKind::Command(command) => {
                    self.snapshot_schedule.record_command(command.len());
                    let applied = self.machine.apply(index, &command);
                    ProposalOutcome::Applied(
                        applied.map_err(|source| FatalError::Apply { index, source })?,
                    )
                }
                CommittedKind::Membership(change) => {
                    match self.node.apply_membership(index, &change) {
                        Some(membership) => {
                            let batch = LogBatch {
                                membership: Some(membership),
                                hard_state: Some(self.node.hard_state()),
                                ..LogBatch::default()
                            };
                            self.log.append(self.disk.as_mut(), batch)?;
                            if self.node.is_removed() {
                                return Err(FatalError::Removed(self.id));
                            }
                            ProposalOutcome::without_result()
                        }
                        None => ProposalOutcome::Refused,
                    }
                }
            };
            self.applied = index;
            self.requests.complete_proposal(index, id, outcome, leader);
        }
        self.node.advance_apply(self.applied);
        Ok(())
    }

    /// The caller runs the job and passes its result to `save_snapshot`, before it asks again.
    pub(super) fn start_due_snapshot(&mut self) -> Option<SnapshotJob> {
        let entries = self.applied - self.snapshot_index();
        if self.snapshot_schedule.is_due(entries) { self.start_snapshot() } else { None }
    }

    /// Encodes and saves a snapshot on this thread.
    pub(super) fn take_snapshot(&mut self) -> Result<(), FatalError> {
        self.start_snapshot().map_or(Ok(()), |job| self.save_snapshot(job.run()))
    }

    fn start_snapshot(&mut self) -> Option<SnapshotJob> {
        self.snapshot_schedule.restart();
        let position = self.node.storage().position(self.applied)?;
        (position.index > self.snapshot_index()).then(|| SnapshotJob {
            info: SnapshotInfo { position, conf_state: self.node.membership().conf_state.clone() },
            encode_state: self.machine.snapshot(),
        })
    }

    pub(super) fn save_snapshot(&mut self, snapshot: EncodedSnapshot) -> Result<(), FatalError> {
        let EncodedSnapshot { info, file } = snapshot;
        let position = info.position;
        // Another snapshot was taken or received while this one was encoded.
        if position.index <= self.snapshot_index() {
            return Ok(());
        }
        let storage = self.node.storage();
        let base =
            storage.compaction_point(position.index, RAFT_TRAILING_ENTRIES, RAFT_TRAILING_BYTES);
        snapshot::save(self.disk.as_mut(), position, &file)?;
        let batch = LogBatch {
            snapshot_mark: Some(SnapshotMark { snapshot: position, base }),
            hard_state: Some(self.node.hard_state()),
            ..LogBatch::default()
        };
        self.log.append(self.disk.as_mut(), batch)?;
        self.log.compact(self.disk.as_mut())?;
        snapshot::remove_old(self.disk.as_mut(), position)?;
        self.snapshot_schedule.record_size(file.len());
        self.node.set_snapshot(info, base);
        tracing::debug!(index = position.index, "took a snapshot");
        Ok(())
    }

    /// No peer can catch up from a damaged or missing file, but the state in memory is intact.
    fn replace_damaged_snapshot(&mut self) -> Result<(), FatalError> {
        let info = self.node.storage().snapshot_info().clone();
        let position = info.position;
        let path = match snapshot::load(self.disk.as_ref(), position) {
            Err(snapshot::Error::Damaged { path, .. } | snapshot::Error::Missing { path }) => path,
            // An I/O error may be temporary, and a write that failed too would stop the node.
            Ok(_) | Err(snapshot::Error::Io { .. }) => return Ok(()),
        };
        tracing::warn!(path = %path.display(), "replacing a damaged or missing snapshot file");
        if self.applied > position.index {
            return self.take_snapshot();
        }
        let encoded = SnapshotJob { info, encode_state: self.machine.snapshot() }.run();
        Ok(snapshot::save(self.disk.as_mut(), position, &encoded.file)?)
    }

    fn snapshot_index(&self) -> u64 {
        self.node.storage().snapshot_info().position.index
    }
}

/// Initializes an empty directory according to `options.start`.
fn init_storage(
    options: &RaftOptions,
    disk: &mut dyn Disk,
    machine: &dyn StateMachine,
    sizes: log::Sizes,
) -> Result<(Wal, Recovered), RaftStartError> {
    // A crash during bootstrap can leave the initial snapshot without a log.
    let leftover = snapshot::list(disk)?;
    if leftover.iter().any(|position| *position != INITIAL_POSITION) {
        return Err(RaftStartError::LogLost);
    }
    let member = options.member;
    let initial = match options.start {
        StartMode::Resume => return Err(RaftStartError::DataLost(member)),
        StartMode::Join => InitialState::default(),
        StartMode::Bootstrap => {
            bootstrap::initial_state(disk, member, INITIAL_POSITION, machine.snapshot()())?
        }
    };
    let recovered = Recovered {
        owner: log::LogOwner { member: member.get(), boot_count: 1 },
        snapshot_mark: initial.snapshot_mark,
        membership: initial.membership.clone(),
        hard_state: initial.hard_state.clone(),
        ..Recovered::default()
    };
    let log = Wal::create(disk, sizes, member.get(), initial)?;
    Ok((log, recovered))
}

fn restore_snapshot(
    disk: &mut dyn Disk,
    machine: &mut dyn StateMachine,
    recovered: &Recovered,
) -> Result<SnapshotInfo, RaftStartError> {
    let position = recovered.snapshot_mark.snapshot;
    if position.index == 0 {
        return Ok(SnapshotInfo::default());
    }
    let snapshot = snapshot::load(disk, position)?;
    snapshot::remove_old(disk, position)?;
    machine
        .restore(position.index, &snapshot.state)
        .map_err(|source| RaftStartError::Restore { index: position.index, source })?;
    Ok(SnapshotInfo { position, conf_state: snapshot.conf_state })
}

/// Drops an invalid message. A message that proves this member lost data is fatal.
fn handle_step_error(from: MemberId, error: StepError) -> Result<(), FatalError> {
    if let StepError::DataLost { .. } = error {
        return Err(FatalError::DataLost(error.to_string()));
    }
    tracing::debug!(%from, %error, "dropped a raft message");
    Ok(())
}
