//! How long a packet and its acknowledgement take, and how much of it is waiting in a queue.

use std::time::Duration;

use crate::limits;

/// Looks at the path over which the shortest round trip is remembered, so that a route that became
/// longer is believed in the end.
const PROBES: usize = 8;

#[derive(Debug, Clone)]
pub(super) struct RttTracker {
    last: Duration,
    minima: [Duration; PROBES],
    probe: usize,
    /// The longest, forgotten slowly: the queue when it is full.
    longest: Duration,
    /// Packets in a row that met a queue.
    queued: u32,
}

impl Default for RttTracker {
    fn default() -> Self {
        Self {
            last: Duration::ZERO,
            minima: [Duration::MAX; PROBES],
            probe: 0,
            longest: Duration::ZERO,
            queued: 0,
        }
    }
}

impl RttTracker {
    pub(super) fn observe(&mut self, rtt: Duration) {
        self.last = rtt;
        self.minima[self.probe] = self.minima[self.probe].min(rtt);
        self.longest = self.longest.max(rtt);
        let min_rtt = self.min_rtt();
        let is_queued = rtt
            > min_rtt
                + (min_rtt / 8).clamp(
                    limits::CONGESTION_QUEUE_THRESHOLD * 2,
                    limits::CONGESTION_QUEUE_THRESHOLD * 8,
                );
        self.queued = if is_queued { self.queued + 1 } else { 0 };
    }

    pub(super) fn is_queue_growing(&self) -> bool {
        self.queued >= 8
    }

    pub(super) fn last(&self) -> Duration {
        self.last
    }

    /// The path alone.
    pub(super) fn min_rtt(&self) -> Duration {
        self.minima.iter().copied().min().unwrap_or(self.last).min(self.longest)
    }

    /// Whether a round trip has more waiting in it than one window of ours leaves.
    pub(super) fn shows_queue(&self, rtt: Duration) -> bool {
        let min_rtt = self.min_rtt();
        rtt > min_rtt + (min_rtt / 4).max(limits::CONGESTION_QUEUE_THRESHOLD)
    }

    /// Whether the last packet found the queue longer than half of the longest.
    pub(super) fn is_queue_full(&self) -> bool {
        let min_rtt = self.min_rtt();
        self.last > min_rtt + self.longest.saturating_sub(min_rtt) / 2
    }

    pub(super) fn end_round(&mut self) {
        let min_rtt = self.min_rtt();
        self.longest = min_rtt + self.longest.saturating_sub(min_rtt).mul_f64(0.99);
    }

    /// The path was seen without a queue: the oldest look is forgotten.
    pub(super) fn rotate(&mut self) {
        self.probe = (self.probe + 1) % PROBES;
        self.minima[self.probe] = Duration::MAX;
    }
}
