//! Small sends that go out twice.
//!
//! A lost packet is found missing when later ones arrive. The last packet of a question or an
//! answer has none behind it, and its loss costs a probe timeout: twice the round trip and more.
//! While a long path loses packets, such a send is therefore repeated a moment later, as it is:
//! whichever copy comes second is dropped as known.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use crate::limits;
use quinn_proto::Transmit;

/// What one connection's path has lost lately, and what it may repeat.
#[derive(Debug, Default)]
pub(super) struct RecentLoss {
    sent: f64,
    lost: f64,
    totals: (u64, u64),
    /// Datagrams repeated since the last look.
    duplicated: usize,
}

impl RecentLoss {
    /// Takes in how many packets were sent and lost so far, every `TUNNEL_WATCH_INTERVAL`.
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

    /// Whether a send should be repeated that is all the connection had to say. A full datagram at
    /// its end is the beginning of bulk, which others follow.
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

/// Of what was counted, this share is left after one look: half of it after 23 s.
const DECAY: f64 = 0.997;

/// What is known of a send.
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
        // Encryption and numbers leave some bytes of a full packet unused.
        let is_full = last + 64 > usize::from(mtu);
        Self { datagrams: transmit.size.div_ceil(datagram), is_full }
    }
}

/// Sends that wait for their second time.
#[derive(Debug, Default)]
pub(super) struct DuplicateQueue(VecDeque<(Instant, Transmit, Vec<u8>)>);

impl DuplicateQueue {
    pub(super) fn push(&mut self, transmit: Transmit, packets: Vec<u8>, now: Instant) {
        self.0.push_back((now + limits::TUNNEL_DUPLICATE_DELAY, transmit, packets));
    }

    pub(super) fn next(&self) -> Option<Instant> {
        self.0.front().map(|(at, ..)| *at)
    }

    pub(super) fn pop(&mut self, now: Instant) -> Option<(Transmit, Vec<u8>)> {
        self.next().filter(|at| *at <= now)?;
        self.0.pop_front().map(|(_, transmit, packets)| (transmit, packets))
    }
}

#[cfg(test)]
mod tests;
