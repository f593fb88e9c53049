//! When which connection has to be looked at next.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Instant;

use quinn_proto::ConnectionHandle;

/// A connection's deadline moves with nearly every packet, mostly further away. So it is noted once
/// and looked at when that moment has come, and the queue is left alone meanwhile.
#[derive(Debug, Default)]
pub(super) struct DeadlineQueue {
    queue: BinaryHeap<Reverse<(Instant, usize)>>,
    /// By connection, the entry that counts; earlier notes left others behind.
    scheduled: Vec<Option<Instant>>,
}

impl DeadlineQueue {
    /// Asks for a look at the connection at this time, unless one is due sooner.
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

    pub(super) fn next(&self) -> Option<Instant> {
        self.queue.peek().map(|Reverse((at, _))| *at)
    }

    /// One connection whose time has come. Its next deadline has to be noted again.
    pub(super) fn pop(&mut self, now: Instant) -> Option<ConnectionHandle> {
        while self.next().is_some_and(|at| at <= now) {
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
