//! A priority queue of connection timeouts.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Instant;

use quinn_proto::ConnectionHandle;

/// A connection's deadline changes with nearly every packet, usually to a later time. So the queue
/// is updated only for an earlier deadline, and the real one is checked when the entry expires.
#[derive(Debug, Default)]
pub(super) struct DeadlineQueue {
    queue: BinaryHeap<Reverse<(Instant, usize)>>,
    /// The valid entry of each connection. Other entries in `queue` are stale.
    scheduled: Vec<Option<Instant>>,
}

impl DeadlineQueue {
    /// Schedules a check of the connection at this time, unless an earlier one is scheduled.
    pub(super) fn schedule(&mut self, ConnectionHandle(index): ConnectionHandle, at: Instant) {
        if self.scheduled.len() <= index {
            self.scheduled.resize(index + 1, None);
        }
        let scheduled = &mut self.scheduled[index];
        if scheduled.is_none_or(|earlier| at < earlier) {
            *scheduled = Some(at);
            self.queue.push(Reverse((at, index)));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.queue.peek().map(|Reverse((at, _))| *at)
    }

    /// Pops one connection that is due. The caller must schedule its next deadline.
    pub(super) fn pop_due(&mut self, now: Instant) -> Option<ConnectionHandle> {
        while self.next_deadline().is_some_and(|at| at <= now) {
            let Reverse((at, index)) = self.queue.pop()?;
            if self.scheduled[index] == Some(at) {
                self.scheduled[index] = None;
                return Some(ConnectionHandle(index));
            }
        }
        None
    }
}

#[cfg(test)]
mod tests;
