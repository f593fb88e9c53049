//! Measures the connections to each peer, and makes its slots switch to the better transport.

use std::time::Instant;

use rialto_transport::delivery::{Delivery, is_starved};
use rialto_types::traffic::TransportReason;
use rialto_wire::ticks::tick;
use tokio::time::timeout_at;

use super::preference::PathSample;
use super::{PeerConnection, PeerId, PeerState, TRANSPORTS, TunnelPool};
use crate::message::PeerMessage;
use crate::{TransportKind, limits};

impl TunnelPool {
    /// Pauses while all connections rest and no decision is pending.
    pub(super) async fn run_transport_checks(self) {
        loop {
            tick(limits::TRANSPORT_CHECK_INTERVAL).await;
            let now = tokio::time::Instant::now().into_std();
            let woke = self.inner.connection_woke.notified();
            match self.check_transports(now) {
                Some(next) if next <= now => {}
                Some(next) => drop(timeout_at(next.into(), woke).await),
                None => woke.await,
            }
        }
    }

    /// Returns when the next check is needed, unless a connection wakes earlier.
    fn check_transports(&self, now: Instant) -> Option<Instant> {
        let has_choice =
            TRANSPORTS.into_iter().all(|transport| self.endpoint().supports(transport));
        let mut next_check = None;
        for (id, peer) in self.inner.peers.borrow_mut().iter_mut() {
            if peer.is_silent {
                self.endpoint().paths.update(id, |path, _| path.record_outage());
            }
            let reason = self.record_delivery(id, TRANSPORTS.map(|it| peer.measure(it)));
            if has_choice {
                peer.preference.avoid_udp(reason);
                peer.evaluate_transport(now);
            }
            for entry in &mut peer.connections {
                entry.sampled = entry.connection.stats();
                entry.was_stalled = entry.connection.is_stalled();
            }
            let is_settled = self.endpoint().paths.update(id, |path, _| path.is_settled());
            let next = match is_settled && peer.is_at_rest() {
                true => peer.preference.next_evaluation(now),
                false => Some(now),
            };
            next_check = next_check.into_iter().chain(next).min();
        }
        next_check
    }

    /// Only the sender sees loss, but whoever dials chooses the transport.
    pub(super) fn handle_starved(&self, peer: &PeerId, transport: TransportKind) {
        let delivery = |it| Delivery { is_starved: it == transport, ..Delivery::default() };
        self.record_delivery(peer, TRANSPORTS.map(delivery));
    }

    /// Returns the reason to avoid UDP, if any.
    fn record_delivery(
        &self,
        peer: &PeerId,
        [quic, tcp]: [Delivery; 2],
    ) -> Option<TransportReason> {
        self.endpoint().paths.update(peer, |path, now| {
            path.record(quic, tcp, now);
            path.reason_to_avoid_udp()
        })
    }
}

impl PeerState {
    /// The transport that a slot should use.
    pub(super) fn slot_transport(&self, index: usize) -> TransportKind {
        if index == 0 { self.preference.probe_transport() } else { self.preference.transport() }
    }

    /// Whether its connections rest, and each slot has the transport that it should.
    fn is_at_rest(&self) -> bool {
        let mut slots = self.slots.iter().enumerate();
        self.connections.iter().all(|it| it.is_borrowed() || it.connection.liveness().is_resting())
            && slots.all(|(index, slot)| slot.has_transport(self.slot_transport(index)))
    }

    /// Evaluates immediately if the handshake shows a short path, because flows that start now may
    /// be long-lived. A long RTT is not trusted yet; the peer may only have been busy.
    pub(super) fn evaluate_if_short(&mut self, now: Instant) {
        let is_short = |entry: &PeerConnection| {
            entry.relay.is_none()
                && entry.connection.stats().round_trip_min < limits::TRANSPORT_SHORT_PATH
        };
        if self.preference.is_undecided() && self.connections.iter().any(is_short) {
            self.evaluate_transport(now);
        }
    }

    /// What a transport has delivered since the last check. Tells the peer if it starves.
    fn measure(&self, transport: TransportKind) -> Delivery {
        let mut total = Delivery::default();
        for entry in self.measurable(transport).filter(|it| !it.is_borrowed()) {
            let (stats, before) = (entry.connection.stats(), entry.sampled);
            let PathSample { sent, lost, .. } = entry.sample_path();
            let is_starved =
                is_starved(sent, lost, stats.bytes_sent.saturating_sub(before.bytes_sent));
            if is_starved {
                entry.send(PeerMessage::Starved);
            }
            // A resting connection has nothing in any queue, and its round trip is old.
            let is_resting = entry.connection.liveness().is_resting();
            let round_trip = if is_resting { stats.round_trip_min } else { stats.round_trip };
            total.add(Delivery {
                bytes: stats.bytes_delivered.saturating_sub(before.bytes_delivered),
                is_starved,
                queue_delay: round_trip.saturating_sub(stats.round_trip_min),
            });
        }
        total
    }

    /// The losses of an outage say nothing about a transport.
    fn measurable(&self, transport: TransportKind) -> impl Iterator<Item = &PeerConnection> {
        self.connections.iter().filter(move |it| {
            it.relay.is_none()
                && it.connection.transport() == transport
                && !it.was_stalled
                && !it.connection.is_stalled()
        })
    }

    fn evaluate_transport(&mut self, now: Instant) {
        let usable = self.measurable(self.preference.transport()).filter(|it| it.is_usable());
        let path = usable.map(PeerConnection::sample_path).reduce(|one, other| PathSample {
            round_trip: one.round_trip.min(other.round_trip),
            sent: one.sent + other.sent,
            lost: one.lost + other.lost,
        });
        if let Some(path) = path {
            self.preference.evaluate(path, now);
        }
        for (index, slot) in self.slots.iter().enumerate() {
            slot.switch_to(self.slot_transport(index));
        }
    }
}

impl PeerConnection {
    fn sample_path(&self) -> PathSample {
        PathSample::since(
            (self.sampled.packets_sent, self.sampled.packets_lost),
            &self.connection.stats(),
        )
    }
}
