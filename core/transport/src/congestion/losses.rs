//! Tells congestion loss from random loss, and limits the window after congestion loss.

use std::time::Instant;

use crate::limits;

/// A lower loss rate in one round is ignored.
const SMALL_LOSS: f64 = 0.01;
/// Loss rate in one round at which the window is cut again immediately.
const SEVERE_LOSS: f64 = 0.2;
/// Packets added to the delivered count, so the first loss does not give a rate of 100 %.
const PRIOR_PACKETS: f64 = 50.0;
/// Multiplicative decrease factor. Gentler than Cubic's 0.7, with at most one cut a second.
const BETA: f64 = 0.8;
/// The constant C of RFC 9438, in packets per second cubed.
const CUBIC: f64 = 0.4;

/// Counts losses separately for a full and a non-full queue. Random loss is independent of the
/// queue length, while overflow loss happens only when the queue is full.
#[derive(Debug, Clone, Default)]
pub(super) struct LossTracker {
    full: LossCount,
    not_full: LossCount,
}

#[derive(Debug, Clone, Copy, Default)]
struct LossCount {
    delivered: f64,
    lost: f64,
}

impl LossCount {
    fn rate(self, packet: f64) -> f64 {
        self.lost / (self.delivered + self.lost + PRIOR_PACKETS * packet)
    }
}

impl LossTracker {
    fn counts_for(&mut self, is_queue_full: bool) -> &mut LossCount {
        if is_queue_full { &mut self.full } else { &mut self.not_full }
    }

    pub(super) fn on_delivered(&mut self, bytes: f64, is_queue_full: bool) {
        self.counts_for(is_queue_full).delivered += bytes;
    }

    pub(super) fn on_lost(&mut self, bytes: f64, is_queue_full: bool) {
        self.counts_for(is_queue_full).lost += bytes;
    }

    /// Whether losses correlate with a full queue. `share` is this round's loss as a fraction of
    /// the window.
    pub(super) fn is_congestion(&self, packet: f64, share: f64) -> bool {
        share > SMALL_LOSS && self.full.rate(packet) > 2.0 * self.not_full.rate(packet) + SMALL_LOSS
    }

    /// Decays the counts, so they cover about twenty rounds.
    pub(super) fn end_round(&mut self) {
        for count in [&mut self.full, &mut self.not_full] {
            count.delivered *= 0.95;
            count.lost *= 0.95;
        }
    }
}

/// The upper limit of the window after congestion loss. It grows like Cubic's window (RFC 9438), so
/// this controller and Cubic share a shallow queue fairly.
#[derive(Debug, Clone)]
pub(super) struct WindowCeiling {
    bytes: f64,
    /// The window at which the loss occurred (Cubic's `W_max`).
    top: f64,
    cut_at: Instant,
}

impl WindowCeiling {
    pub(super) fn after_loss(window: f64, now: Instant) -> Self {
        Self { bytes: window * BETA, top: window, cut_at: now }
    }

    pub(super) fn at(window: f64, now: Instant) -> Self {
        Self { bytes: window, top: window, cut_at: now }
    }

    pub(super) fn bytes(&self) -> f64 {
        self.bytes
    }

    pub(super) fn may_cut(&self, sent: Instant, share: f64) -> bool {
        // Further cuts would only give the bandwidth to a competing flow that ignores loss.
        let is_spared =
            share < SEVERE_LOSS && sent <= self.cut_at + limits::CONGESTION_CUT_INTERVAL;
        sent > self.cut_at && !is_spared
    }

    /// Call once per round.
    pub(super) fn grow(&mut self, packet: f64, now: Instant) {
        let top = self.top / packet;
        let back_at = (top * (1.0 - BETA) / CUBIC).cbrt();
        let time = now.saturating_duration_since(self.cut_at).as_secs_f64();
        let cubic = (top + CUBIC * (time - back_at).powi(3)) * packet;
        // After a long time without loss, assume that the overflow was a brief burst.
        let is_calm = time > limits::CONGESTION_CALM_TIME.as_secs_f64();
        let faster = if is_calm { self.bytes * 1.05 } else { 0.0 };
        self.bytes = (self.bytes + packet / 2.0).max(cubic).max(faster);
    }
}
