//! Keep-alive for the TCP transport.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::{CongestedPaths, IdleTracker, KeepAliveAction, idle_timeout};
use crate::limits;
use crate::memory::PathRtt;

/// What the kernel knows about a TCP connection.
#[derive(Debug, Clone, Copy, Default)]
pub struct TcpSample {
    pub path: PathRtt,
    /// The retransmission timeout, without backoff.
    pub rto: Duration,
    /// Whether the retransmission timer has expired, and its data is still unacknowledged.
    pub has_timed_out: bool,
    pub segments_received: u32,
    /// Includes segments that wait for a lost one, but not mere acknowledgements.
    pub data_segments_received: u32,
}

/// A side also pings while it only receives. The sender's own pings wait behind its data, which can
/// take seconds on a slow link, and it would hear nothing in that time.
#[derive(Debug)]
pub struct TcpKeepAlive {
    peer: IpAddr,
    reads: u64,
    writes: u64,
    since_read: IdleTracker,
    since_received: IdleTracker,
    since_sent: IdleTracker,
    segments_received: u32,
}

impl TcpKeepAlive {
    pub fn new(peer: IpAddr, now: Instant) -> Self {
        Self {
            peer,
            reads: 0,
            writes: 0,
            since_read: IdleTracker::new(now),
            since_received: IdleTracker::new(now),
            since_sent: IdleTracker::new(now),
            segments_received: 0,
        }
    }

    pub fn handle_received(&mut self) {
        self.reads += 1;
    }

    pub fn handle_sent(&mut self) {
        self.writes += 1;
    }

    /// Time since anything was read. A peer that only retransmits is of no use to new calls.
    pub fn idle_time(&self) -> Duration {
        self.since_read.idle_time()
    }

    pub fn handle_tick(
        &mut self,
        sample: TcpSample,
        congested: &mut CongestedPaths,
        now: Instant,
    ) -> KeepAliveAction {
        if sample.has_timed_out && sample.segments_received != self.segments_received {
            congested.record(self.peer, now);
        }
        self.segments_received = sample.segments_received;
        // Segments behind a lost one cannot be read yet, but show that the peer is sending.
        // Acknowledgements do not, because a frozen peer's kernel sends them too.
        let received = self.reads + u64::from(sample.data_segments_received);
        let since_received = self.since_received.update(received, now);
        let since_read = self.since_read.update(self.reads, now);
        let since_sent = self.since_sent.update(self.writes, now);
        if since_received >= idle_timeout(sample.path, sample.rto)
            && !congested.extends_timeout(self.peer, since_received, now)
        {
            KeepAliveAction::Close
        } else if since_read.max(since_sent) >= limits::TUNNEL_KEEP_ALIVE {
            KeepAliveAction::Ping
        } else {
            KeepAliveAction::Wait
        }
    }
}

#[cfg(test)]
mod tests;
