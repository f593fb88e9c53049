//! Keep-alive for the QUIC transport. `quinn-proto` itself pings while nothing is received.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::{CongestedPaths, IdleTracker, KeepAliveAction, idle_timeout};
use crate::limits;
use crate::memory::PathRtt;

/// A connection's statistics. The counts are totals.
#[derive(Debug, Clone, Copy, Default)]
pub struct QuicSample {
    pub path: PathRtt,
    pub probe_timeout: Duration,
    pub bytes_received: u64,
    pub pings_sent: u64,
    /// This side's packets that the peer has acknowledged.
    pub packets_acked: u64,
}

#[derive(Debug)]
pub struct QuicKeepAlive {
    previous: QuicSample,
    since_received: IdleTracker,
    since_acked: IdleTracker,
    /// The time of the first ping since the last acknowledgement.
    pinged_at: Option<Instant>,
}

impl QuicKeepAlive {
    pub fn new(now: Instant) -> Self {
        Self {
            previous: QuicSample::default(),
            since_received: IdleTracker::new(now),
            since_acked: IdleTracker::new(now),
            pinged_at: None,
        }
    }

    pub fn idle_time(&self) -> Duration {
        self.since_received.idle_time()
    }

    /// `peer` is the current address, which changes when the connection migrates.
    pub fn handle_tick(
        &mut self,
        peer: IpAddr,
        sample: QuicSample,
        congested: &mut CongestedPaths,
        now: Instant,
    ) -> KeepAliveAction {
        let previous = std::mem::replace(&mut self.previous, sample);
        let received = sample.bytes_received.saturating_sub(previous.bytes_received);
        let idle_time = self.since_received.update(sample.bytes_received, now);
        let since_acked = self.since_acked.update(sample.packets_acked, now);
        if sample.packets_acked != previous.packets_acked {
            self.pinged_at = None;
        } else if sample.pings_sent != previous.pings_sent {
            self.pinged_at.get_or_insert(now);
        }
        let ack_timeout =
            limits::PING_OVERDUE_MIN.max(limits::PING_OVERDUE_PTOS * sample.probe_timeout);
        if received > 0 && self.pinged_at.is_some_and(|at| now >= at + ack_timeout) {
            congested.record(peer, now);
        }
        if idle_time >= idle_timeout(sample.path, sample.probe_timeout)
            && !congested.extends_timeout(peer, idle_time, now)
        {
            return KeepAliveAction::Close;
        }
        // A side that only receives sends nothing that is acknowledged, so it would not notice a
        // growing queue.
        if received >= limits::BUSY_TICK_BYTES_MIN
            && since_acked >= limits::TUNNEL_KEEP_ALIVE
            && self.pinged_at.is_none()
        {
            self.pinged_at = Some(now);
            return KeepAliveAction::Ping;
        }
        KeepAliveAction::Wait
    }
}

#[cfg(test)]
mod tests;
