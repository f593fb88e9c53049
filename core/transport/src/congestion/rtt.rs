//! Tracks the round-trip time, and how much of it is queueing delay.

use std::time::Duration;

use crate::limits;

/// Number of RTT probes over which the minimum is kept, so a longer route is eventually accepted.
const PROBES: usize = 8;
/// The smallest windows of the four connections between two workers. On a slow link, they make a
/// long queue that no RTT probe can drain.
const OWN_QUEUE_PACKETS: u32 = 16;

#[derive(Debug, Clone)]
pub(super) struct RttTracker {
    last: Duration,
    minima: [Duration; PROBES],
    probe: usize,
    /// The minimum among full packets.
    full_packet_min: Option<Duration>,
    /// The slowly decaying maximum, which estimates the RTT at a full queue.
    longest: Duration,
    /// Consecutive packets that saw queueing delay.
    queued_streak: u32,
}

impl Default for RttTracker {
    fn default() -> Self {
        Self {
            last: Duration::ZERO,
            minima: [Duration::MAX; PROBES],
            probe: 0,
            full_packet_min: None,
            longest: Duration::ZERO,
            queued_streak: 0,
        }
    }
}

impl RttTracker {
    pub(super) fn observe(&mut self, rtt: Duration) {
        self.last = rtt;
        self.minima[self.probe] = self.minima[self.probe].min(rtt);
        self.longest = self.longest.max(rtt);
        let min_rtt = self.min_rtt();
        let threshold = limits::CONGESTION_QUEUE_THRESHOLD;
        let is_queued = rtt > min_rtt + (min_rtt / 8).clamp(threshold * 2, threshold * 8);
        self.queued_streak = if is_queued { self.queued_streak + 1 } else { 0 };
    }

    pub(super) fn observe_full_packet(&mut self, rtt: Duration) {
        self.full_packet_min = Some(self.full_packet_min.map_or(rtt, |min| min.min(rtt)));
    }

    /// How much longer a full packet takes than a small one. Zero if that is unknown.
    pub(super) fn transmission_time(&self) -> Duration {
        self.full_packet_min.unwrap_or_default().saturating_sub(self.min_rtt())
    }

    pub(super) fn is_queue_growing(&self) -> bool {
        self.queued_streak >= 8
    }

    pub(super) fn last(&self) -> Duration {
        self.last
    }

    /// The RTT without queueing.
    pub(super) fn min_rtt(&self) -> Duration {
        self.minima.iter().copied().min().unwrap_or(self.last).min(self.longest)
    }

    /// Whether this RTT includes more queueing than this sender's window should cause.
    pub(super) fn shows_queue(&self, rtt: Duration) -> bool {
        let min_rtt = self.min_rtt();
        let own_packets = OWN_QUEUE_PACKETS * self.transmission_time();
        rtt > min_rtt + (min_rtt / 4).max(limits::CONGESTION_QUEUE_THRESHOLD).max(own_packets)
    }

    pub(super) fn shows_empty_queue(&self, rtt: Duration) -> bool {
        let min_rtt = self.min_rtt();
        rtt <= min_rtt + min_rtt / 32
    }

    /// Whether the last packet saw more than half of the maximum queueing delay.
    pub(super) fn is_queue_full(&self) -> bool {
        let min_rtt = self.min_rtt();
        self.last > min_rtt + self.longest.saturating_sub(min_rtt) / 2
    }

    pub(super) fn end_round(&mut self) {
        let min_rtt = self.min_rtt();
        self.longest = min_rtt + self.longest.saturating_sub(min_rtt).mul_f64(0.99);
    }

    /// Drops the oldest minimum, after a probe found no queue.
    pub(super) fn rotate_minima(&mut self) {
        self.probe = (self.probe + 1) % PROBES;
        self.minima[self.probe] = Duration::MAX;
    }
}
