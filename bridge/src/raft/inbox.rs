//! The queue of events for the Raft thread.
//!
//! While a leader replicates one batch, further proposals wait for its commit. Waking the thread
//! for each of them would only cost context switches, so they stay here until it wakes anyway.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use super::RaftEvent;
use crate::limits::{
    RAFT_EVENTS_MAX, RAFT_EVENTS_PER_BATCH_MAX, RAFT_PAUSE_TIME_MAX, RAFT_PAUSE_YIELDS_MAX,
};
use crate::mutex::lock;

#[derive(Debug, Default)]
pub(super) struct Inbox {
    queue: Mutex<EventQueue>,
    woken: Condvar,
}

#[derive(Debug, Default)]
struct EventQueue {
    events: VecDeque<RaftEvent>,
    /// Set while the thread sleeps: how many more bytes of proposals it may sleep through.
    deferrable_bytes: Option<u64>,
    is_closed: bool,
}

/// Why an event was not queued.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum InboxError {
    Full,
    Closed,
}

impl EventQueue {
    /// Returns whether the thread must be woken.
    fn push(&mut self, event: RaftEvent) -> Result<bool, InboxError> {
        if self.is_closed {
            return Err(InboxError::Closed);
        }
        if self.events.len() >= RAFT_EVENTS_MAX {
            return Err(InboxError::Full);
        }
        let before = self.deferrable_bytes.take();
        if let (Some(left), RaftEvent::Propose { command, .. }) = (before, &event) {
            self.deferrable_bytes = left.checked_sub(command.len() as u64).filter(|left| *left > 0);
        }
        self.events.push_back(event);
        Ok(before.is_some() && self.deferrable_bytes.is_none())
    }

    fn take_batch(&mut self) -> Vec<RaftEvent> {
        let count = self.events.len().min(RAFT_EVENTS_PER_BATCH_MAX);
        self.events.drain(..count).collect()
    }
}

impl Inbox {
    pub(super) fn try_send(&self, event: RaftEvent) -> Result<(), InboxError> {
        let wakes = lock(&self.queue).push(event)?;
        if wakes {
            self.woken.notify_one();
        }
        Ok(())
    }

    /// Takes the queued events, or waits for some until the timeout. Proposals end the wait only
    /// once they add up to `deferrable_bytes`. The result may be empty.
    pub(super) fn receive(&self, timeout: Duration, deferrable_bytes: u64) -> Vec<RaftEvent> {
        let mut queue = lock(&self.queue);
        if queue.events.is_empty() {
            queue.deferrable_bytes = Some(deferrable_bytes);
            (queue, _) =
                self.woken.wait_timeout(queue, timeout).unwrap_or_else(PoisonError::into_inner);
            queue.deferrable_bytes = None;
        }
        queue.take_batch()
    }

    /// Lets other threads use this core until `expected` events are queued, and takes those that
    /// are. It never sleeps, so on an idle core it returns at once.
    pub(super) fn receive_after_yielding(&self, expected: usize) -> Vec<RaftEvent> {
        let deadline = Instant::now() + RAFT_PAUSE_TIME_MAX;
        for _ in 0..RAFT_PAUSE_YIELDS_MAX {
            if lock(&self.queue).events.len() >= expected || Instant::now() >= deadline {
                break;
            }
            std::thread::yield_now();
        }
        lock(&self.queue).take_batch()
    }

    /// Refuses further events. The queued ones are dropped, which their senders notice.
    pub(super) fn close(&self) {
        *lock(&self.queue) = EventQueue { is_closed: true, ..EventQueue::default() };
    }
}

#[cfg(test)]
mod tests;
