//! When a tunnel connection pings its peer, and when it gives up on it.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::limits;
use crate::memory::PathRtt;

mod quic;
mod tcp;

pub use quic::{QuicKeepAlive, QuicSample};
pub use tcp::{TcpKeepAlive, TcpSample};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepAliveAction {
    Wait,
    Ping,
    Close,
}

/// The peer addresses whose path was recently congested. All connections of a gateway share it.
///
/// When a link suddenly slows down, the measured round trips lag behind by seconds, and one
/// connection's packets in the queue starve the others. The first sign is that a connection still
/// receives while its own packets are overdue. A dead path or a frozen peer does not cause that.
#[derive(Debug, Default)]
pub struct CongestedPaths {
    until: BTreeMap<IpAddr, Instant>,
}

impl CongestedPaths {
    pub fn record(&mut self, peer: IpAddr, now: Instant) {
        if self.until.insert(peer.to_canonical(), now + limits::CONGESTED_IDLE_TIME_MAX).is_none() {
            self.until.retain(|_, until| now < *until);
        }
    }

    fn extends_timeout(&self, peer: IpAddr, idle_time: Duration, now: Instant) -> bool {
        idle_time < limits::CONGESTED_IDLE_TIME_MAX
            && self.until.get(&peer.to_canonical()).is_some_and(|until| now < *until)
    }
}

/// How long a connection may receive nothing. A full queue on the path adds time: a peer whose
/// congestion window is used up sends only probes, at doubling intervals, and the queue may drop
/// the first ones.
fn idle_timeout(path: PathRtt, probe_timeout: Duration) -> Duration {
    let queue = path.round_trip.saturating_sub(path.round_trip_min);
    let probes = limits::PEER_SILENCE_PTOS * probe_timeout;
    let with_queue = probes + limits::IDLE_QUEUE_DELAYS * queue;
    with_queue.clamp(limits::PEER_SILENCE_MIN, limits::CONGESTED_IDLE_TIME_MAX).max(probes)
}

/// Counts idle time in steps of `TUNNEL_TICK`.
#[derive(Debug)]
struct IdleTracker {
    received: u64,
    idle_time: Duration,
    last_tick: Instant,
}

impl IdleTracker {
    fn new(now: Instant) -> Self {
        Self { received: 0, idle_time: Duration::ZERO, last_tick: now }
    }

    fn idle_time(&self) -> Duration {
        self.idle_time
    }

    /// Takes the total of received datagrams or bytes, and returns how long it has not changed.
    fn update(&mut self, received: u64, now: Instant) -> Duration {
        // A longer gap means that this process was suspended, which says nothing about the peer.
        let elapsed = now.saturating_duration_since(self.last_tick);
        self.idle_time += elapsed.min(2 * limits::TUNNEL_TICK);
        self.last_tick = now;
        if received != self.received {
            self.received = received;
            self.idle_time = Duration::ZERO;
        }
        self.idle_time
    }
}

#[cfg(test)]
mod tests;
