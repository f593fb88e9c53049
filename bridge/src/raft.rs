//! Raft: a handle to the one thread that owns the Raft node, its log and the state machine.
//!
//! ```text
//! propose, read_index, step --> events --> [ thread: Replica ] --> disk, peers, state machine
//!                                                  |
//!                       status (watch) <-----------+--> replies
//! ```
//!
//! Commands and state are opaque bytes here. `raft/OVERVIEW.md` has the write path, the read path
//! and the failure table. Types of the `raft` and `protobuf` crates stay inside this module.

use std::fmt;
use std::num::NonZeroU64;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits::{
    COMMIT_TIMEOUT, RAFT_COMMAND_BYTES_MAX, RAFT_ELECTION_TICKS_MAX, RAFT_ELECTION_TICKS_MIN,
    RAFT_HANDOVER_TIMEOUT, RAFT_HEARTBEAT_TICKS, RAFT_REQUESTS_MAX, RAFT_SNAPSHOT_INTERVAL_ENTRIES,
    RAFT_TICK,
};
use bytes::Bytes;
use rialto_wire::starvation;
use tokio::sync::{Semaphore, oneshot, watch};

use disk::Disk;
use event_loop::EventLoop;
use inbox::{Inbox, InboxError};
#[doc(hidden)]
pub use log::fuzz;
use member::Replica;
pub use member::{FatalError, RaftStartError};
pub use result::{AppliedEntry, CommandResult};
use snapshot_worker::SnapshotThread;

pub mod bootstrap;
pub mod disk;
mod encoding;
mod event_loop;
mod group_commit;
mod inbox;
mod log;
mod logger;
mod member;
mod node;
pub mod offline;
mod requests;
mod result;
mod snapshot;
mod snapshot_job;
mod snapshot_schedule;
mod snapshot_worker;
mod storage;
#[cfg(test)]
mod tests;
pub mod transport;

/// The Raft ID of a node. Never zero, and never reused after the node's data is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberId(NonZeroU64);

impl MemberId {
    pub fn new(id: u64) -> Option<MemberId> {
        NonZeroU64::new(id).map(MemberId)
    }

    pub fn get(self) -> u64 {
        self.0.get()
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Encodes a copy of the state, on any thread.
pub type StateEncoder = Box<dyn FnOnce() -> Vec<u8> + Send>;

/// When a state machine needs a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotRequest {
    /// Before the next batch of commands is applied.
    Immediate,
    /// Commands may be applied while it is encoded.
    Background,
}

/// The replicated state machine. It runs on the Raft thread, so it must not block. It must behave
/// the same on every node.
pub trait StateMachine: Send {
    /// Must be deterministic: the same commands in the same order give the same state and results.
    /// An error means that this node cannot read a command that others can, and must stop.
    fn apply(&mut self, index: u64, command: &[u8]) -> Result<Box<dyn CommandResult>, BoxError>;

    /// Copies the state, which must be quick. Later commands must not change the copy.
    fn snapshot(&self) -> StateEncoder;

    /// The snapshot that the commands applied since the last call require, if any.
    fn take_snapshot_request(&mut self) -> Option<SnapshotRequest> {
        None
    }

    /// Replaces the state with one that `snapshot` produced at `index`.
    fn restore(&mut self, index: u64, state: &[u8]) -> Result<(), BoxError>;

    /// Called after a batch has been applied up to `index`. This is the time to publish.
    fn batch_applied(&mut self, _index: u64) {}
}

#[derive(Debug, Clone)]
pub struct RaftOptions {
    pub member: MemberId,
    pub start: StartMode,
    pub timing: RaftTiming,
    pub snapshot_interval_entries: u64,
    log_sizes: log::Sizes,
}

/// How to start when the data directory is empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartMode {
    /// The first node: creates a federation.
    Bootstrap,
    /// A new node, already added as a learner: waits for a snapshot.
    Join,
    /// A restarted node: an empty directory is an error.
    Resume,
}

#[derive(Debug, Clone)]
pub struct RaftTiming {
    pub tick: Duration,
    /// The range from which each election timeout is chosen at random.
    pub election_ticks: Range<usize>,
    pub heartbeat_ticks: usize,
    /// A proposal or read that takes longer fails with an unknown outcome.
    pub request_timeout: Duration,
}

impl Default for RaftTiming {
    fn default() -> RaftTiming {
        RaftTiming {
            tick: RAFT_TICK,
            election_ticks: RAFT_ELECTION_TICKS_MIN..RAFT_ELECTION_TICKS_MAX,
            heartbeat_ticks: RAFT_HEARTBEAT_TICKS,
            request_timeout: COMMIT_TIMEOUT,
        }
    }
}

impl RaftOptions {
    pub fn new(member: MemberId, start: StartMode) -> RaftOptions {
        RaftOptions {
            member,
            start,
            timing: RaftTiming::default(),
            snapshot_interval_entries: RAFT_SNAPSHOT_INTERVAL_ENTRIES,
            log_sizes: log::Sizes::default(),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The request had no effect.
    #[error("this node is not the leader{}", leader_hint(*.leader))]
    NotLeader { leader: Option<MemberId> },
    /// The command may yet be applied.
    #[error("the request timed out; the change may still take effect, so read before trying again")]
    Timeout,
    #[error("too many changes are waiting; try again in a second")]
    Overloaded,
    #[error("the command has {size} bytes, more than {max}; split it")]
    TooLarge { size: usize, max: usize },
    /// The request had no effect.
    #[error("this node is shutting down; use another one")]
    Shutdown,
}

/// A Raft membership change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a member that receives the log but does not count towards the quorum.
    AddLearner(MemberId),
    /// Promotes learners to voters in a single change.
    Promote(Vec<MemberId>),
    /// Removes a member permanently. A node that returns gets a new ID.
    Remove(MemberId),
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    #[error(transparent)]
    Request(#[from] Error),
    #[error("another membership change is in progress; try again in a second")]
    ChangePending,
    #[error("member {0} is a member already; ids are never used twice, so join with a new one")]
    AlreadyMember(MemberId),
    #[error("member {0} is not a learner; add it as a learner first")]
    NotLearner(MemberId),
    #[error("member {0} is not a member")]
    NotMember(MemberId),
    #[error("member {member} is {entries} entries behind; promote it when it has caught up")]
    Behind { member: MemberId, entries: u64 },
    #[error("the change was refused because the membership had already changed")]
    Refused,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    #[error("the snapshot is damaged at byte {offset}: {what}")]
    Damaged { offset: u64, what: &'static str },
    #[error("the snapshot does not match its message or this node")]
    Refused,
    #[error("this node cannot accept a snapshot now")]
    Unavailable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RaftRole {
    Leader,
    Follower,
    Candidate,
    Learner,
}

/// This node's Raft status. What it knows about other members may be stale.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RaftStatus {
    pub member: MemberId,
    pub role: RaftRole,
    pub term: u64,
    pub leader: Option<MemberId>,
    pub commit: u64,
    pub applied: u64,
    /// Entries that the leader had committed at the last read, and that are not applied here.
    pub lag: u64,
    pub snapshot_index: u64,
    pub members: Vec<MemberProgress>,
}

impl RaftStatus {
    fn has_other_voters(&self) -> bool {
        self.members.iter().any(|other| other.voter && other.member != self.member)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberProgress {
    pub member: MemberId,
    pub voter: bool,
    /// The last index that is durable there. Known to the leader only.
    pub matched: Option<u64>,
}

/// Every input of the Raft thread except ticks.
#[derive(Debug)]
enum RaftEvent {
    Propose {
        command: Bytes,
        reply: oneshot::Sender<Result<AppliedEntry, Error>>,
    },
    Read {
        reply: oneshot::Sender<Result<u64, Error>>,
    },
    ChangeMembership {
        change: MembershipChange,
        reply: oneshot::Sender<Result<u64, MembershipError>>,
    },
    /// A peer reports that this member was removed.
    Removed,
    Message {
        from: MemberId,
        message: Bytes,
    },
    Snapshot(ReceivedSnapshot),
    Unreachable {
        member: MemberId,
    },
    SnapshotSent {
        member: MemberId,
        delivered: bool,
    },
    TransferLeadership,
    Stop,
}

#[derive(Debug)]
struct ReceivedSnapshot {
    from: MemberId,
    message: Bytes,
    file: Bytes,
    reply: oneshot::Sender<Result<(), SnapshotError>>,
}

/// A handle to the Raft thread. Clones share the thread.
#[derive(Debug, Clone)]
pub struct Raft {
    events: Arc<Inbox>,
    request_permits: Arc<Semaphore>,
    status: watch::Receiver<RaftStatus>,
    ended: watch::Receiver<bool>,
    request_timeout: Duration,
}

impl Raft {
    /// Reads the log on `disk`, restores the state machine and starts the thread.
    ///
    /// `peers` receives the handle so that it can report back. `on_failure` runs once, on the Raft
    /// thread, after a fatal error. It must end the process, because the state on disk is then
    /// unknown.
    pub fn start<S, P>(
        disk: Box<dyn Disk>,
        options: RaftOptions,
        machine: S,
        peers: impl FnOnce(&Raft) -> P,
        on_failure: impl FnOnce(FatalError) + Send + 'static,
    ) -> Result<Raft, RaftStartError>
    where
        S: StateMachine + 'static,
        P: transport::Peers + 'static,
    {
        let member = Replica::open(&options, disk, Box::new(machine))?;
        let inbox = Arc::<Inbox>::default();
        let (status_sender, status) = watch::channel(member.status());
        let (ended_sender, ended) = watch::channel(false);
        let raft = Raft {
            events: inbox.clone(),
            request_permits: Arc::new(Semaphore::new(RAFT_REQUESTS_MAX)),
            status,
            ended,
            request_timeout: options.timing.request_timeout,
        };
        let peers = Box::new(peers(&raft));
        let tick = options.timing.tick;
        let body = move || {
            let mut member = member;
            member.set_peers(peers);
            let mut running =
                EventLoop::new(member, SnapshotThread::default(), tick, Instant::now());
            let run = AssertUnwindSafe(|| run(&mut running, &inbox, &status_sender));
            match catch_unwind(run) {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => on_failure(failure),
                // raft panics when its storage contradicts it.
                Err(panic) => on_failure(FatalError::Panic(panic_text(panic.as_ref()))),
            }
            inbox.close();
            drop(running);
            ended_sender.send_replace(true);
        };
        std::thread::Builder::new()
            .name("raft".to_owned())
            .spawn(body)
            .map_err(RaftStartError::Thread)?;
        Ok(raft)
    }

    /// Resolves when the command is durable on a quorum and applied on this node.
    pub async fn propose(&self, command: Bytes) -> Result<AppliedEntry, Error> {
        if command.len() > RAFT_COMMAND_BYTES_MAX {
            return Err(Error::TooLarge { size: command.len(), max: RAFT_COMMAND_BYTES_MAX });
        }
        self.request(|reply| RaftEvent::Propose { command, reply }).await?
    }

    /// Resolves when this node has applied every write acknowledged anywhere before the call.
    pub async fn read_index(&self) -> Result<u64, Error> {
        self.request(|reply| RaftEvent::Read { reply }).await?
    }

    /// Resolves when the membership change is applied.
    pub async fn change_membership(
        &self,
        change: MembershipChange,
    ) -> Result<u64, MembershipError> {
        self.request(|reply| RaftEvent::ChangeMembership { change, reply }).await?
    }

    /// Reports that an authenticated peer says this member was removed.
    pub fn report_removed(&self) {
        self.send_event(RaftEvent::Removed);
    }

    /// Delivers a message from the authenticated peer `from`. Drops it if the thread is busy,
    /// because raft retransmits.
    pub fn step(&self, from: MemberId, message: Bytes) {
        self.send_event(RaftEvent::Message { from, message });
    }

    /// Delivers a snapshot from a peer. Resolves when it is durable and restored.
    pub async fn step_snapshot(
        &self,
        from: MemberId,
        message: Bytes,
        file: Bytes,
    ) -> Result<(), SnapshotError> {
        let (reply, response) = oneshot::channel();
        let event = RaftEvent::Snapshot(ReceivedSnapshot { from, message, file, reply });
        self.events.try_send(event).map_err(|_| SnapshotError::Unavailable)?;
        response.await.unwrap_or(Err(SnapshotError::Unavailable))
    }

    pub fn report_unreachable(&self, member: MemberId) {
        self.send_event(RaftEvent::Unreachable { member });
    }

    /// Reports the result of a `Peers::send_snapshot` transfer. Waits for queue space, because the
    /// member gets no entries until raft has this report.
    pub async fn report_snapshot(&self, member: MemberId, delivered: bool) {
        let event = || RaftEvent::SnapshotSent { member, delivered };
        while let Err(InboxError::Full) = self.events.try_send(event()) {
            tokio::time::sleep(RAFT_TICK).await;
        }
    }

    pub fn status(&self) -> watch::Receiver<RaftStatus> {
        self.status.clone()
    }

    /// Resolves when entry `index` is applied here.
    pub async fn wait_applied(&self, index: u64) -> Result<(), Error> {
        let mut status = self.status.clone();
        let applied = status.wait_for(|status| status.applied >= index);
        applied.await.map(|_| ()).map_err(|_| Error::Shutdown)
    }

    pub fn request_timeout(&self) -> Duration {
        self.request_timeout
    }

    /// Transfers leadership if this node leads, and waits for in-flight requests. Gives up after a
    /// timeout, because no node can take over without a quorum.
    pub async fn transfer_leadership(&self) {
        let mut status = self.status.clone();
        let handed_over = async {
            if status.borrow().role == RaftRole::Leader && status.borrow().has_other_voters() {
                self.send_event(RaftEvent::TransferLeadership);
                // An error means that the thread has ended.
                let _ = status.wait_for(|status| status.role != RaftRole::Leader).await;
            }
            let all = u32::try_from(RAFT_REQUESTS_MAX).unwrap_or(u32::MAX);
            drop(self.request_permits.acquire_many(all).await);
        };
        if tokio::time::timeout(RAFT_HANDOVER_TIMEOUT, handed_over).await.is_err() {
            tracing::info!("stopping with requests or a leadership transfer still in progress");
        }
    }

    /// Stops the thread. Resolves when the data directory is unlocked.
    pub async fn stop(&self) {
        while !*self.ended.borrow() {
            match self.events.try_send(RaftEvent::Stop) {
                Ok(()) | Err(InboxError::Closed) => self.wait_stopped().await,
                Err(InboxError::Full) => tokio::task::yield_now().await,
            }
        }
    }

    /// Resolves when the thread has ended, by `stop` or by a failure.
    pub async fn wait_stopped(&self) {
        // An error means that the sender was dropped, so the thread has ended too.
        let _ = self.ended.clone().wait_for(|ended| *ended).await;
    }

    async fn request<T>(
        &self,
        event: impl FnOnce(oneshot::Sender<T>) -> RaftEvent,
    ) -> Result<T, Error> {
        let waiting = async {
            let _permit = self.request_permits.acquire().await.map_err(|_| Error::Shutdown)?;
            let (reply, response) = oneshot::channel();
            match self.events.try_send(event(reply)) {
                Ok(()) => {}
                Err(InboxError::Full) => return Err(Error::Overloaded),
                Err(InboxError::Closed) => return Err(Error::Shutdown),
            }
            // The thread ended while it held the request.
            response.await.map_err(|_| Error::Timeout)
        };
        starvation::timeout(self.request_timeout, waiting).await.unwrap_or(Err(Error::Timeout))
    }

    fn send_event(&self, event: RaftEvent) {
        if let Err(InboxError::Full) = self.events.try_send(event) {
            tracing::debug!("raft is busy, an event was dropped");
        }
    }
}

/// Only waits for events. Whatever the thread does with them belongs in [`EventLoop::turn`].
fn run(
    running: &mut EventLoop<SnapshotThread>,
    inbox: &Arc<Inbox>,
    status: &watch::Sender<RaftStatus>,
) -> Result<(), FatalError> {
    let mut events = Vec::new();
    while running.turn(events, Instant::now())?.is_continue() {
        let member = &running.replica;
        publish_status(member, status);
        let wait = running.poll_timeout(&status.borrow()).saturating_duration_since(Instant::now());
        events = match member.awaited_writers() {
            Some(count) => inbox.receive_after_yielding(count),
            None => inbox.receive(wait, member.deferrable_bytes()),
        };
        // Without a handle, nobody could stop the thread.
        if Arc::strong_count(inbox) == 1 {
            events.push(RaftEvent::Stop);
        }
    }
    Ok(())
}

fn publish_status(member: &Replica, status: &watch::Sender<RaftStatus>) {
    let current = member.status();
    status.send_if_modified(|published| {
        let changed = *published != current;
        *published = current;
        changed
    });
}

fn leader_hint(leader: Option<MemberId>) -> String {
    leader.map_or(", and no leader is known now; try again in a second".to_owned(), |leader| {
        format!("; member {leader} is")
    })
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no text")
        .to_owned()
}
