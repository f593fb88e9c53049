//! Sends small transmits twice to hide tail loss.
//!
//! A lost packet is detected when later ones arrive. The last packet of a request or response has
//! none after it, so its loss costs a probe timeout of more than two round trips. On a long path
//! with loss, such a transmit is therefore sent again unchanged a moment later. The peer drops the
//! second copy as a duplicate.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::limits;
use quinn_proto::Transmit;

/// A connection's recent loss rate, and its budget for duplicates.
#[derive(Debug, Default)]
pub(super) struct RecentLoss {
    sent: f64,
    lost: f64,
    totals: (u64, u64),
    /// Datagrams duplicated since the last tick.
    duplicated: usize,
}

impl RecentLoss {
    /// Updates the loss rate from the connection's packet totals. Called every `TUNNEL_TICK`.
    pub(super) fn update(&mut self, sent: u64, lost: u64) {
        let (sent_before, lost_before) = std::mem::replace(&mut self.totals, (sent, lost));
        let new = |now: u64, before: u64| {
            f64::from(u32::try_from(now.saturating_sub(before)).unwrap_or(u32::MAX))
        };
        self.sent = self.sent * DECAY + new(sent, sent_before);
        self.lost = self.lost * DECAY + new(lost, lost_before);
        self.duplicated = 0;
    }

    pub(super) fn is_lossy(&self) -> bool {
        self.lost > self.sent * limits::TUNNEL_DUPLICATE_LOSS
    }

    /// Whether to duplicate a transmit that was all the connection had to send. A full last
    /// datagram suggests a bulk transfer, which more packets will follow.
    pub(super) fn should_duplicate(&mut self, size: TransmitSize, round_trip: Duration) -> bool {
        let is_worth = round_trip >= limits::TUNNEL_SHORT_PATH
            && self.is_lossy()
            && size.datagrams <= 2
            && !size.is_full
            && self.duplicated + size.datagrams <= limits::TUNNEL_DUPLICATES_MAX;
        if is_worth {
            self.duplicated += size.datagrams;
        }
        is_worth
    }
}

/// Decay factor per tick, for a half-life of 23 s.
const DECAY: f64 = 0.997;

/// The size of a transmit.
#[derive(Debug, Clone, Copy)]
pub(super) struct TransmitSize {
    pub(super) datagrams: usize,
    /// Whether the last datagram is as large as the path allows.
    pub(super) is_full: bool,
}

impl TransmitSize {
    pub(super) fn new(transmit: &Transmit, mtu: u16) -> Self {
        let datagram = transmit.segment_size.unwrap_or(transmit.size).max(1);
        let last = transmit.size - (transmit.size - 1) / datagram * datagram;
        // Encryption and packet numbers can leave a few bytes of a full packet unused.
        let is_full = last + 64 > usize::from(mtu);
        Self { datagrams: transmit.size.div_ceil(datagram), is_full }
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
