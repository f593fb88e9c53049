//! Which carrier new flows to a peer gateway take, and why. Pure: what was dialled and measured
//! goes in, with the time.
//!
//! TCP costs half of what QUIC does on a short clean path, and passes where UDP does not; on any
//! other path QUIC serves better.

use std::time::{Duration, Instant};

use rialto_types::traffic::{Carried, Carrier, CarrierReason as Reason};

use crate::limits;
use crate::tunnel::{CarrierKind, ConnectionStats};

/// What was measured since the last look, on connections of the preferred carrier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Path {
    pub(super) round_trip: Duration,
    pub(super) sent: u64,
    pub(super) lost: u64,
}

impl Path {
    /// Of a connection that had sent and lost so many packets at the last look.
    pub(super) fn since((sent, lost): (u64, u64), stats: &ConnectionStats) -> Self {
        Self {
            round_trip: stats.round_trip_min,
            sent: stats.packets_sent.saturating_sub(sent),
            lost: stats.packets_lost.saturating_sub(lost),
        }
    }

    fn is_lossy(self, per_mille: u64) -> bool {
        self.lost >= limits::CARRIER_LOST_MIN && self.lost * 1_000 > self.sent * per_mille
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Preference {
    carrier: CarrierKind,
    reason: Reason,
    /// The carrier that did not get through, while it is tried again.
    trying: bool,
    /// When that is due, and how long the next wait is.
    retry: Option<Instant>,
    retry_delay: Duration,
    /// Looks in a row that spoke for the other carrier.
    doubts: u32,
}

impl Preference {
    pub(super) fn new(carrier: CarrierKind) -> Self {
        Self {
            carrier,
            reason: Reason::Usual,
            trying: false,
            retry: None,
            retry_delay: limits::CARRIER_RETRY_MIN,
            doubts: 0,
        }
    }

    pub(super) fn carrier(&self) -> CarrierKind {
        self.carrier
    }

    /// Whether nothing was measured or met yet.
    pub(super) fn is_undecided(&self) -> bool {
        self.reason == Reason::Usual
    }

    /// As people are told.
    pub(super) fn told(&self) -> Carried {
        let by = match self.carrier {
            CarrierKind::Quic => Carrier::Quic,
            CarrierKind::Tcp => Carrier::Tcp,
        };
        Carried { by, because: self.reason }
    }

    /// What the one connection that tries things out should be carried by.
    pub(super) fn tried(&self) -> CarrierKind {
        if self.trying { self.carrier.other() } else { self.carrier }
    }

    /// The peer was reached by this carrier, before the other or without it. `first` was dialled
    /// first, which says nothing of the other if that has become the preferred one since.
    pub(super) fn handle_reached(
        &mut self,
        carrier: CarrierKind,
        first: CarrierKind,
        now: Instant,
    ) {
        if carrier == self.carrier || (carrier == first && carrier != self.tried()) {
            return;
        }
        if self.trying {
            // What was blocked is open again.
            *self = Self::new(carrier);
        } else {
            self.block(self.carrier, now);
        }
    }

    /// The peer was not reached by this carrier, and a connection by the other stands.
    pub(super) fn handle_unreached(&mut self, carrier: CarrierKind, now: Instant) {
        if carrier == self.tried() {
            self.block(carrier, now);
        }
    }

    fn block(&mut self, carrier: CarrierKind, now: Instant) {
        self.carrier = carrier.other();
        self.reason = match carrier {
            CarrierKind::Quic => Reason::UdpBlocked,
            CarrierKind::Tcp => Reason::TcpBlocked,
        };
        self.trying = false;
        self.retry = Some(now + self.retry_delay);
        self.retry_delay = (2 * self.retry_delay).min(limits::CARRIER_RETRY_MAX);
        self.doubts = 0;
    }

    /// Judges by what was measured; called every `CARRIER_LOOK`.
    pub(super) fn look(&mut self, path: Path, now: Instant) {
        let is_due = self.retry.is_none_or(|retry| retry <= now);
        match (self.carrier, self.reason) {
            (CarrierKind::Tcp, Reason::UdpBlocked) => self.trying |= is_due,
            (CarrierKind::Quic, reason) => {
                let is_short = path.round_trip < limits::CARRIER_SHORT_PATH;
                let is_lossy = path.is_lossy(limits::CARRIER_CLEAN_PER_MILLE);
                if is_short && !is_lossy {
                    // The first look is enough where nothing was decided yet.
                    let looks = if reason == Reason::Usual { 1 } else { limits::CARRIER_LOOKS };
                    if is_due {
                        self.doubt(looks, Reason::ShortPath);
                    }
                    return;
                }
                self.doubts = 0;
                if reason != Reason::TcpBlocked || is_due {
                    self.reason = if is_lossy { Reason::LossyPath } else { Reason::LongPath };
                }
            }
            (CarrierKind::Tcp, _) => {
                let reason = if path.is_lossy(limits::CARRIER_LOSSY_PER_MILLE) {
                    Reason::LossyPath
                } else if path.round_trip >= limits::TUNNEL_SHORT_PATH {
                    Reason::LongPath
                } else {
                    self.doubts = 0;
                    return;
                };
                self.doubt(limits::CARRIER_LOOKS, reason);
            }
        }
    }

    fn doubt(&mut self, looks: u32, reason: Reason) {
        self.doubts += 1;
        if self.doubts >= looks {
            self.carrier = self.carrier.other();
            self.reason = reason;
            self.doubts = 0;
        }
    }
}

#[cfg(test)]
mod tests;
