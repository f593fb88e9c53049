//! When a connection pings its peer, and when it gives up on it.
//!
//! A side also pings while it only receives. The sender's own pings wait behind its data, which can
//! take seconds on a slow link, and it would hear nothing in that time.

use std::time::{Duration, Instant};

use crate::limits;
use crate::socket::TcpStats;
use crate::tunnel::liveness::IdleTracker;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeepAliveAction {
    Wait,
    Ping,
    Close,
}

#[derive(Debug)]
pub(super) struct KeepAlive {
    reads: u64,
    writes: u64,
    since_read: IdleTracker,
    since_received: IdleTracker,
    since_sent: IdleTracker,
}

impl KeepAlive {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            reads: 0,
            writes: 0,
            since_read: IdleTracker::new(now),
            since_received: IdleTracker::new(now),
            since_sent: IdleTracker::new(now),
        }
    }

    pub(super) fn handle_received(&mut self) {
        self.reads += 1;
    }

    pub(super) fn handle_sent(&mut self) {
        self.writes += 1;
    }

    /// Time since anything was read. A peer that only retransmits is of no use to new calls.
    pub(super) fn idle_time(&self) -> Duration {
        self.since_read.idle_time()
    }

    pub(super) fn handle_tick(&mut self, stats: &TcpStats, now: Instant) -> KeepAliveAction {
        // Segments behind a lost one cannot be read yet, but show that the peer is sending.
        // Acknowledgements do not, because a frozen peer's kernel sends them too.
        let received = self.reads + u64::from(stats.data_segments_received);
        let since_received = self.since_received.update(received, now);
        let since_read = self.since_read.update(self.reads, now);
        let since_sent = self.since_sent.update(self.writes, now);
        if since_received >= idle_timeout(stats) {
            KeepAliveAction::Close
        } else if since_read.max(since_sent) >= limits::TUNNEL_KEEP_ALIVE {
            KeepAliveAction::Ping
        } else {
            KeepAliveAction::Wait
        }
    }
}

/// A full queue on the path may drop several retransmissions, whose intervals double.
fn idle_timeout(stats: &TcpStats) -> Duration {
    let queue = stats.round_trip.saturating_sub(stats.round_trip_min);
    let queueing = (limits::TUNNEL_SILENCE_QUEUE_DELAYS * queue).min(limits::TLS_QUEUE_SILENCE_MAX);
    limits::PEER_SILENCE_MIN.max(limits::PEER_SILENCE_PTOS * stats.rto).max(queueing)
}

#[cfg(test)]
mod tests;
