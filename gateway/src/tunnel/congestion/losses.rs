//! Which losses say that there is too much in flight, and what follows from them.

use std::time::Instant;

use crate::limits;

/// Of the losses in one round, less than this is never acted upon.
const SMALL_LOSS: f64 = 0.01;
/// Loss in one round after which the window is cut again at once.
const SEVERE_LOSS: f64 = 0.2;
/// Packets added to what was delivered, so that the first loss is no rate of 100 %.
const PRIOR_PACKETS: f64 = 50.0;
/// What is kept of the window after a loss: gentler than Cubic's 0.7, because it is cut once a
/// second at most.
const BETA: f64 = 0.8;
/// RFC 9438: packets a second cubed.
const CUBIC: f64 = 0.4;

/// Noise on the path does not care how long the queue is; an overflowing queue loses only what
/// comes while it is full. So losses are counted apart for both.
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
    fn count(&mut self, is_queue_full: bool) -> &mut LossCount {
        if is_queue_full { &mut self.full } else { &mut self.not_full }
    }

    pub(super) fn on_delivered(&mut self, bytes: f64, is_queue_full: bool) {
        self.count(is_queue_full).delivered += bytes;
    }

    pub(super) fn on_lost(&mut self, bytes: f64, is_queue_full: bool) {
        self.count(is_queue_full).lost += bytes;
    }

    /// `share` is this round's losses as a part of the window.
    pub(super) fn is_congestion(&self, packet: f64, share: f64) -> bool {
        share > SMALL_LOSS && self.full.rate(packet) > 2.0 * self.not_full.rate(packet) + SMALL_LOSS
    }

    /// Remembers some twenty rounds.
    pub(super) fn end_round(&mut self) {
        for count in [&mut self.full, &mut self.not_full] {
            count.delivered *= 0.95;
            count.lost *= 0.95;
        }
    }
}

/// What the window may be after losses. It grows as Cubic's window does (RFC 9438), so that both
/// take their turns at a queue too short for either.
#[derive(Debug, Clone)]
pub(super) struct WindowCeiling {
    bytes: f64,
    /// The window that was too much.
    top: f64,
    cut_at: Instant,
}

impl WindowCeiling {
    pub(super) fn below(window: f64, now: Instant) -> Self {
        Self { bytes: window * BETA, top: window, cut_at: now }
    }

    pub(super) fn at(window: f64, now: Instant) -> Self {
        Self { bytes: window, top: window, cut_at: now }
    }

    pub(super) fn bytes(&self) -> f64 {
        self.bytes
    }

    pub(super) fn may_cut(&self, sent: Instant, share: f64) -> bool {
        // Against a neighbour that ignores losses, more cuts would only give it the rest.
        let is_spared =
            share < SEVERE_LOSS && sent <= self.cut_at + limits::CONGESTION_CUT_INTERVAL;
        sent > self.cut_at && !is_spared
    }

    /// Once a round.
    pub(super) fn grow(&mut self, packet: f64, now: Instant) {
        let top = self.top / packet;
        let back_at = (top * (1.0 - BETA) / CUBIC).cbrt();
        let time = now.saturating_duration_since(self.cut_at).as_secs_f64();
        let cubic = (top + CUBIC * (time - back_at).powi(3)) * packet;
        // Nothing was lost in long: what overflowed may have been a moment's burst.
        let is_calm = time > limits::CONGESTION_CALM.as_secs_f64();
        let faster = if is_calm { self.bytes * 1.05 } else { 0.0 };
        self.bytes = (self.bytes + packet / 2.0).max(cubic).max(faster);
    }
}
