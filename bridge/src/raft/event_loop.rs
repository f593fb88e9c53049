//! One turn of the Raft thread's loop. The caller supplies the events and the time, so that the
//! simulation runs the same code as the thread.

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use super::member::{FatalError, Replica};
use super::snapshot_worker::SnapshotWorker;
use super::{RaftEvent, RaftRole, RaftStatus};
use crate::limits::RAFT_TICK_ALONE;

pub(super) struct EventLoop<W> {
    pub(super) replica: Replica,
    pub(super) snapshots: W,
    pub(super) next_tick: Instant,
    tick: Duration,
    /// Whether the last turn had nothing but a tick.
    is_idle: bool,
}

impl<W: SnapshotWorker> EventLoop<W> {
    /// The first turn applies the committed entries of the log.
    pub(super) fn new(replica: Replica, snapshots: W, tick: Duration, now: Instant) -> Self {
        Self { replica, snapshots, next_tick: now + tick, tick, is_idle: false }
    }

    /// When the next turn is due, unless an event arrives first.
    pub(super) fn poll_timeout(&self, status: &RaftStatus) -> Instant {
        let is_alone = status.role == RaftRole::Leader && status.members.len() == 1;
        let is_settled =
            self.is_idle && status.applied == status.commit && !self.snapshots.is_busy();
        if is_alone && is_settled { self.next_tick + RAFT_TICK_ALONE } else { self.next_tick }
    }

    /// Group commit: all events of one turn share a flush. Breaks after [`RaftEvent::Stop`].
    pub(super) fn turn(
        &mut self,
        events: Vec<RaftEvent>,
        now: Instant,
    ) -> Result<ControlFlow<()>, FatalError> {
        let is_stopping = events.iter().any(|event| matches!(event, RaftEvent::Stop));
        self.is_idle = events.is_empty() && now >= self.next_tick;
        for event in events {
            self.replica.handle(event)?;
        }
        if now >= self.next_tick {
            self.replica.tick()?;
            // Skip ticks missed during a process pause or slow disk. Catching up would start an
            // election against a healthy leader.
            self.next_tick = now + self.tick;
        }
        self.replica.process_ready()?;
        if is_stopping {
            // This ends a pause, so that the followers learn of the last commit.
            return self.replica.process_ready().map(ControlFlow::Break);
        }
        if self.replica.awaited_writers().is_none() {
            self.advance_snapshot()?;
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Saves the result of a finished job, and starts the next one if it is due. Does not wait.
    fn advance_snapshot(&mut self) -> Result<(), FatalError> {
        if let Some(finished) = self.snapshots.take_finished() {
            self.replica.save_snapshot(finished)?;
        }
        if !self.snapshots.is_busy()
            && let Some(job) = self.replica.start_due_snapshot()
            && let Err(error) = self.snapshots.start(job)
        {
            tracing::warn!(%error, "cannot start a thread; writes wait for this snapshot");
            self.replica.take_snapshot()?;
        }
        Ok(())
    }
}
