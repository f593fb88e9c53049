//! Selects the transport for new flows to a peer gateway. Does no I/O: the caller supplies dial
//! results, measurements and the time.
//!
//! TCP costs half as much as QUIC on a short path without loss, and works where UDP is blocked.
//! QUIC is better on every other path.

use std::time::{Duration, Instant};

use rialto_types::traffic::{TransportChoice, TransportReason as Reason, TunnelTransport};

use crate::limits;
use crate::{ConnectionStats, TransportKind};

/// Measurements since the last evaluation, from connections of the preferred transport.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct PathSample {
    pub(super) round_trip: Duration,
    pub(super) sent: u64,
    pub(super) lost: u64,
}

impl PathSample {
    /// The sample for a connection that had these packet totals at the last evaluation.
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
    /// Whether the blocked transport is being retried.
    is_probing: bool,
    /// When the next retry is due, and the backoff after it.
    retry_at: Option<Instant>,
    retry_delay: Duration,
    /// Consecutive evaluations that favoured the other transport.
    switch_votes: u32,
}

impl TransportPreference {
    pub(super) fn new(transport: TransportKind) -> Self {
        Self {
            transport,
            reason: Reason::Usual,
            is_probing: false,
            retry_at: None,
            retry_delay: limits::TRANSPORT_RETRY_MIN,
            switch_votes: 0,
        }
    }

    pub(super) fn transport(&self) -> TransportKind {
        self.transport
    }

    /// Whether there has been no measurement or dial failure yet.
    pub(super) fn is_undecided(&self) -> bool {
        self.reason == Reason::Usual
    }

    /// When `evaluate` may next change something, although the path carries no data.
    pub(super) fn next_evaluation(&self, now: Instant) -> Option<Instant> {
        if self.switch_votes > 0 { Some(now) } else { self.retry_at.filter(|at| now < *at) }
    }

    /// The transport and the reason for it, as shown to users.
    pub(super) fn report(&self) -> TransportChoice {
        let by = match self.transport {
            TransportKind::Quic => TunnelTransport::Quic,
            TransportKind::Tcp => TunnelTransport::Tcp,
        };
        TransportChoice { by, because: self.reason }
    }

    /// The transport for the first slot, which probes a blocked transport.
    pub(super) fn probe_transport(&self) -> TransportKind {
        if self.is_probing { self.transport.other() } else { self.transport }
    }

    /// Records that `transport` connected. `first` is the transport that was dialled first. Its
    /// success says nothing about the other one, if that has become preferred in the meantime.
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
            // The blocked transport works again.
            *self = Self::new(transport);
        } else {
            self.mark_blocked(self.transport, now);
        }
    }

    /// Records a completed handshake, even one that has lost the race against the other transport.
    /// If QUIC was only slow, as with a busy peer, it is tried again without the backoff.
    pub(super) fn handle_handshake(&mut self, transport: TransportKind) {
        self.is_probing |= transport == TransportKind::Quic && self.reason == Reason::UdpBlocked;
    }

    /// Records that `transport` failed to connect while the other one has a connection.
    pub(super) fn handle_dial_failed(&mut self, transport: TransportKind, now: Instant) {
        if transport == self.probe_transport() {
            self.mark_blocked(transport, now);
        }
    }

    fn mark_blocked(&mut self, transport: TransportKind, now: Instant) {
        self.transport = transport.other();
        self.reason = match transport {
            TransportKind::Quic => Reason::UdpBlocked,
            TransportKind::Tcp => Reason::TcpBlocked,
        };
        self.is_probing = false;
        self.retry_at = Some(now + self.retry_delay);
        self.retry_delay = (2 * self.retry_delay).min(limits::TRANSPORT_RETRY_MAX);
        self.switch_votes = 0;
    }

    /// Prefers TCP while UDP delivers too little, unless TCP is blocked.
    pub(super) fn avoid_udp(&mut self, reason: Option<Reason>) {
        if let Some(reason) = reason
            && self.reason != Reason::TcpBlocked
        {
            self.transport = TransportKind::Tcp;
            self.reason = reason;
            self.is_probing = false;
        } else if self.transport == TransportKind::Tcp
            && matches!(self.reason, Reason::LossyPath | Reason::UdpThrottled)
        {
            *self = Self::new(TransportKind::Quic);
        }
    }

    /// Re-evaluates the preference. Called every `TRANSPORT_CHECK_INTERVAL`.
    pub(super) fn evaluate(&mut self, path: PathSample, now: Instant) {
        let is_due = self.retry_at.is_none_or(|retry| retry <= now);
        match (self.transport, self.reason) {
            (TransportKind::Tcp, Reason::UdpBlocked) => self.is_probing |= is_due,
            (TransportKind::Tcp, Reason::LossyPath | Reason::UdpThrottled) => {}
            (TransportKind::Quic, reason) => {
                let is_short = path.round_trip < limits::TRANSPORT_SHORT_PATH;
                let is_lossy = path.is_lossy(limits::TRANSPORT_CLEAN_PER_MILLE);
                if is_short && !is_lossy {
                    // One sample is enough for the initial decision.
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
