//! Which carrier new flows to a peer gateway take, and why. Pure: what was dialled and measured
//! goes in, with the time.
//!
//! TCP costs half of what QUIC does on a short clean path, and passes where UDP does not; on any
//! other path QUIC serves better.

use std::time::{Duration, Instant};

use rialto_types::traffic::{TransportChoice, TransportReason as Reason, TunnelTransport};

use crate::limits;
use crate::tunnel::{ConnectionStats, TransportKind};

/// What was measured since the last look, on connections of the preferred carrier.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PathSample {
    pub(super) round_trip: Duration,
    pub(super) sent: u64,
    pub(super) lost: u64,
}

impl PathSample {
    /// Of a connection that had sent and lost so many packets at the last look.
    pub(super) fn since((sent, lost): (u64, u64), stats: &ConnectionStats) -> Self {
        Self {
            round_trip: stats.round_trip_min,
            sent: stats.packets_sent.saturating_sub(sent),
            lost: stats.packets_lost.saturating_sub(lost),
        }
    }

    fn is_lossy(self, per_mille: u64) -> bool {
        self.lost >= limits::TRANSPORT_LOST_MIN && self.lost * 1_000 > self.sent * per_mille
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct TransportPreference {
    transport: TransportKind,
    reason: Reason,
    /// The carrier that did not get through, while it is tried again.
    is_probing: bool,
    /// When that is due, and how long the next wait is.
    retry: Option<Instant>,
    retry_delay: Duration,
    /// Looks in a row that spoke for the other carrier.
    switch_votes: u32,
}

impl TransportPreference {
    pub(super) fn new(transport: TransportKind) -> Self {
        Self {
            transport,
            reason: Reason::Usual,
            is_probing: false,
            retry: None,
            retry_delay: limits::TRANSPORT_RETRY_MIN,
            switch_votes: 0,
        }
    }

    pub(super) fn transport(&self) -> TransportKind {
        self.transport
    }

    /// Whether nothing was measured or met yet.
    pub(super) fn is_undecided(&self) -> bool {
        self.reason == Reason::Usual
    }

    /// As people are told.
    pub(super) fn report(&self) -> TransportChoice {
        let by = match self.transport {
            TransportKind::Quic => TunnelTransport::Quic,
            TransportKind::Tcp => TunnelTransport::Tcp,
        };
        TransportChoice { by, because: self.reason }
    }

    /// What the one connection that tries things out should be carried by.
    pub(super) fn probe_transport(&self) -> TransportKind {
        if self.is_probing { self.transport.other() } else { self.transport }
    }

    /// The peer was reached by this carrier, before the other or without it. `first` was dialled
    /// first, which says nothing of the other if that has become the preferred one since.
    pub(super) fn handle_connected(
        &mut self,
        transport: TransportKind,
        first: TransportKind,
        now: Instant,
    ) {
        if transport == self.transport
            || (transport == first && transport != self.probe_transport())
        {
            return;
        }
        if self.is_probing {
            // What was blocked is open again.
            *self = Self::new(transport);
        } else {
            self.block(self.transport, now);
        }
    }

    /// The peer was not reached by this carrier, and a connection by the other stands.
    pub(super) fn handle_dial_failed(&mut self, transport: TransportKind, now: Instant) {
        if transport == self.probe_transport() {
            self.block(transport, now);
        }
    }

    fn block(&mut self, transport: TransportKind, now: Instant) {
        self.transport = transport.other();
        self.reason = match transport {
            TransportKind::Quic => Reason::UdpBlocked,
            TransportKind::Tcp => Reason::TcpBlocked,
        };
        self.is_probing = false;
        self.retry = Some(now + self.retry_delay);
        self.retry_delay = (2 * self.retry_delay).min(limits::TRANSPORT_RETRY_MAX);
        self.switch_votes = 0;
    }

    /// Judges by what was measured; called every `CARRIER_LOOK`.
    pub(super) fn evaluate(&mut self, path: PathSample, now: Instant) {
        let is_due = self.retry.is_none_or(|retry| retry <= now);
        match (self.transport, self.reason) {
            (TransportKind::Tcp, Reason::UdpBlocked) => self.is_probing |= is_due,
            (TransportKind::Quic, reason) => {
                let is_short = path.round_trip < limits::TRANSPORT_SHORT_PATH;
                let is_lossy = path.is_lossy(limits::TRANSPORT_CLEAN_PER_MILLE);
                if is_short && !is_lossy {
                    // The first look is enough where nothing was decided yet.
                    let votes_needed =
                        if reason == Reason::Usual { 1 } else { limits::TRANSPORT_SWITCH_CHECKS };
                    if is_due {
                        self.vote_to_switch(votes_needed, Reason::ShortPath);
                    }
                    return;
                }
                self.switch_votes = 0;
                if reason != Reason::TcpBlocked || is_due {
                    self.reason = if is_lossy { Reason::LossyPath } else { Reason::LongPath };
                }
            }
            (TransportKind::Tcp, _) => {
                let reason = if path.is_lossy(limits::TRANSPORT_LOSSY_PER_MILLE) {
                    Reason::LossyPath
                } else if path.round_trip >= limits::TUNNEL_SHORT_PATH {
                    Reason::LongPath
                } else {
                    self.switch_votes = 0;
                    return;
                };
                self.vote_to_switch(limits::TRANSPORT_SWITCH_CHECKS, reason);
            }
        }
    }

    fn vote_to_switch(&mut self, votes_needed: u32, reason: Reason) {
        self.switch_votes += 1;
        if self.switch_votes >= votes_needed {
            self.transport = self.transport.other();
            self.reason = reason;
            self.switch_votes = 0;
        }
    }
}

#[cfg(test)]
mod tests;
