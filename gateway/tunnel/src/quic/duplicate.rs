//! Sends small transmits and short bursts twice, so that a lost packet does not delay a request.
//!
//! A lost packet costs its request a round trip. If no later packet reveals the loss, it costs a
//! probe timeout of more than two. On a long path with loss, the last packets of a message and
//! those of a short burst are therefore sent again unchanged a moment later. The peer drops the
//! second copy as a duplicate.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::limits;
use quinn_proto::Transmit;

/// Decides which transmits to duplicate, from a connection's recent loss rate and two budgets.
#[derive(Debug, Default)]
pub(super) struct DuplicatePolicy {
    sent: f64,
    lost: f64,
    totals: (u64, u64),
    /// Datagrams duplicated since the last tick.
    duplicated: usize,
    /// When the last large transmit was sent.
    last_large: Option<Instant>,
    /// Bytes of the current burst that may still be duplicated.
    burst_bytes_left: u64,
    /// Bytes of bursts duplicated since the last tick.
    burst_bytes_duplicated: u64,
}

/// What the connection knows about its path.
#[derive(Debug, Clone, Copy)]
pub(super) struct PathState {
    pub(super) round_trip: Duration,
    pub(super) round_trip_min: Duration,
    pub(super) window_bytes: u64,
}

impl DuplicatePolicy {
    /// Updates the loss rate from the connection's packet totals. Called every `TUNNEL_TICK`.
    pub(super) fn update(&mut self, sent: u64, lost: u64) {
        let (sent_before, lost_before) = std::mem::replace(&mut self.totals, (sent, lost));
        let new = |now: u64, before: u64| {
            f64::from(u32::try_from(now.saturating_sub(before)).unwrap_or(u32::MAX))
        };
        self.sent = self.sent * DECAY + new(sent, sent_before);
        self.lost = self.lost * DECAY + new(lost, lost_before);
        self.duplicated = 0;
        self.burst_bytes_duplicated = 0;
    }

    pub(super) fn is_lossy(&self) -> bool {
        self.lost > self.sent * limits::TUNNEL_DUPLICATE_LOSS
    }

    /// Whether to duplicate a transmit with stream data.
    pub(super) fn should_duplicate(
        &mut self,
        size: TransmitSize,
        path: PathState,
        now: Instant,
    ) -> bool {
        if path.round_trip < limits::TUNNEL_SHORT_PATH || !self.is_lossy() {
            return false;
        }
        // A full last datagram suggests that more packets will follow.
        if size.datagrams > 2 || size.is_full || size.follows_another {
            return self.fits_burst(size, path, now);
        }
        let fits = self.duplicated + size.datagrams <= limits::TUNNEL_DUPLICATES_MAX;
        if fits {
            self.duplicated += size.datagrams;
        }
        fits
    }

    /// A burst begins after a pause in large transmits, which a transfer at full speed does not
    /// have. The copies are not congestion controlled, so they add at most half a window.
    fn fits_burst(&mut self, size: TransmitSize, path: PathState, now: Instant) -> bool {
        let pause = limits::TUNNEL_BURST_PAUSE_ROUND_TRIPS * path.round_trip;
        if self.last_large.replace(now).is_none_or(|last| now >= last + pause) {
            let left_in_tick =
                limits::TUNNEL_BURST_BYTES_MAX.saturating_sub(self.burst_bytes_duplicated);
            self.burst_bytes_left = left_in_tick.min(path.window_bytes / 2);
        }
        // A queue or heavy loss suggests congestion, which copies would make worse.
        let is_congested = path.round_trip > path.round_trip_min.mul_f64(QUEUED_ROUND_TRIP)
            || self.lost > self.sent * CONGESTED_LOSS;
        let bytes = size.bytes as u64;
        if is_congested || bytes > self.burst_bytes_left {
            self.burst_bytes_left = 0;
            return false;
        }
        self.burst_bytes_left -= bytes;
        self.burst_bytes_duplicated += bytes;
        true
    }
}

/// The loss rate that shows congestion without a queue, as behind a policer.
const CONGESTED_LOSS: f64 = 0.03;

/// The multiple of the shortest round trip that shows a queue.
const QUEUED_ROUND_TRIP: f64 = 1.5;

/// Decay factor per tick, for a half-life of 23 s.
const DECAY: f64 = 0.997;

/// The size of a transmit.
#[derive(Debug, Clone, Copy)]
pub(super) struct TransmitSize {
    pub(super) bytes: usize,
    pub(super) datagrams: usize,
    /// Whether the last datagram is as large as the path allows.
    pub(super) is_full: bool,
    /// Whether the connection has already sent something in this turn.
    pub(super) follows_another: bool,
}

impl TransmitSize {
    pub(super) fn new(transmit: &Transmit, mtu: u16, sent_before: usize) -> Self {
        let datagram = transmit.segment_size.unwrap_or(transmit.size).max(1);
        let last = transmit.size - (transmit.size - 1) / datagram * datagram;
        // Encryption and packet numbers can leave a few bytes of a full packet unused.
        let is_full = last + 64 > usize::from(mtu);
        Self {
            bytes: transmit.size,
            datagrams: transmit.size.div_ceil(datagram),
            is_full,
            follows_another: sent_before > 0,
        }
    }
}

/// Transmits waiting to be sent a second time.
#[derive(Debug, Default)]
pub(super) struct DuplicateQueue(VecDeque<(Instant, Transmit, Vec<u8>)>);

impl DuplicateQueue {
    pub(super) fn push(&mut self, transmit: Transmit, packets: Vec<u8>, now: Instant) {
        self.0.push_back((now + limits::TUNNEL_DUPLICATE_DELAY, transmit, packets));
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.0.front().map(|(at, ..)| *at)
    }

    pub(super) fn pop_due(&mut self, now: Instant) -> Option<(Transmit, Vec<u8>)> {
        self.next_deadline().filter(|at| *at <= now)?;
        self.0.pop_front().map(|(_, transmit, packets)| (transmit, packets))
    }
}

#[cfg(test)]
mod tests;
