//! Maintains one dialled connection. Redials when it is lost, must be renewed, or should switch
//! transports.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt;
use rialto_types::resource::cluster::{GatewayAddress, trust_domain};
use rialto_types::traffic::TransportReason;
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::preference::PathSample;
use super::{Error, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::quic::DialError;
use crate::{ConnectionLost, TransportKind, TunnelConnection};

/// A task that maintains one dialled connection.
pub(super) struct DialSlot {
    pub(super) task: AbortHandle,
    pub(super) signals: Rc<SlotSignals>,
}

/// Signals to a slot's task.
#[derive(Default)]
pub(super) struct SlotSignals {
    /// Replace the current connection.
    pub(super) renew: Rc<Notify>,
    /// Replace the current connection if the other transport connects.
    switch: Notify,
    /// The current connection's transport. `None` while there is none or a new one is being
    /// dialled.
    transport: Cell<Option<TransportKind>>,
}

/// What a slot dials.
#[derive(Clone)]
struct DialTarget {
    /// The slot's index. Slot 0 probes a blocked transport.
    index: usize,
    peer: PeerId,
    address: GatewayAddress,
    renew: Rc<Notify>,
}

/// A connection in transit from the dialling task to its slot. It is retired if the slot does not
/// take it.
struct RetireOnDrop {
    pool: TunnelPool,
    peer: PeerId,
    connection: Option<TunnelConnection>,
}

impl Drop for RetireOnDrop {
    fn drop(&mut self) {
        if let Some(connection) = &self.connection {
            self.pool.retire(&self.peer, connection);
        }
    }
}

impl TunnelPool {
    pub(super) fn start_slot(
        &self,
        index: usize,
        peer: PeerId,
        address: GatewayAddress,
    ) -> DialSlot {
        let signals = Rc::new(SlotSignals::default());
        let target = DialTarget { index, peer, address, renew: Rc::clone(&signals.renew) };
        let task = self.spawn(self.clone().run_slot(target, Rc::clone(&signals)));
        DialSlot { task, signals }
    }

    async fn run_slot(self, target: DialTarget, signals: Rc<SlotSignals>) {
        let peer = &target.peer;
        let mut current: Option<TunnelConnection> = None;
        // Whether a new connection is required, on any transport.
        let mut is_due = true;
        let mut delay = limits::DIAL_DELAY_MIN;
        loop {
            signals.transport.set(None);
            let dialled = match &current {
                Some(existing) if !is_due => self.switch_transport(&target, existing).await,
                _ => self.dial(&target).await,
            };
            match dialled {
                Ok(connection) => {
                    if let Some(old) = current.replace(connection) {
                        self.retire(peer, &old);
                    }
                    delay = limits::DIAL_DELAY_MIN;
                }
                Err(reason) => {
                    self.emit(PoolEvent::DialFailed { peer: peer.clone(), reason });
                    self.handle_dial_failed(peer);
                    if is_due {
                        // Jitter, so two gateways that lost each other do not redial in lockstep.
                        sleep(delay.mul_f64(rand::rng().random_range(0.5..1.0))).await;
                        delay = (2 * delay).min(limits::DIAL_DELAY_MAX);
                        if current.as_ref().is_none_or(TunnelConnection::is_closed) {
                            current = None;
                        }
                        continue;
                    }
                }
            }
            let Some(connection) = &current else { continue };
            signals.transport.set(Some(connection.transport()));
            if self.endpoint().supports(connection.transport().other()) {
                let now = Instant::now().into_std();
                self.with_peer(&target, |peer| peer.evaluate_if_short(now));
            }
            is_due = tokio::select! {
                lost = connection.closed() => {
                    current = None;
                    if lost != ConnectionLost::ClosedLocally {
                        sleep(limits::DIAL_DELAY_MIN.mul_f64(rand::rng().random_range(0.0..1.0)))
                            .await;
                    }
                    true
                }
                () = signals.renew.notified() => true,
                () = signals.switch.notified() => false,
            };
        }
    }

    /// Dials with the preferred transport, and races the other if the first is slow or fails.
    async fn dial(&self, target: &DialTarget) -> Result<TunnelConnection, Error> {
        let first = self.slot_transport(target);
        let other = first.other();
        let mut primary = pin!(self.dial_with(first, target));
        if !self.endpoint().supports(other) {
            return primary.await;
        }
        let has_failed = tokio::select! {
            dialled = &mut primary => match dialled {
                Ok(connection) => return Ok(self.record_connected(target, first, connection)),
                Err(reason) => Some(reason),
            },
            () = sleep(limits::TRANSPORT_HEAD_START) => None,
        };
        let fallback = pin!(self.dial_with(other, target));
        let connection = match has_failed {
            // The preferred transport's error is more informative.
            Some(reason) => fallback.await.map_err(|_| reason)?,
            None => {
                let both: [std::pin::Pin<&mut dyn Future<Output = _>>; 2] = [primary, fallback];
                futures::future::select_ok(both).await?.0
            }
        };
        Ok(self.record_connected(target, first, connection))
    }

    /// Dials with only the other transport. The existing connection keeps serving meanwhile.
    async fn switch_transport(
        &self,
        target: &DialTarget,
        existing: &TunnelConnection,
    ) -> Result<TunnelConnection, Error> {
        let transport = existing.transport().other();
        let dialled = tokio::select! {
            dialled = self.dial_with(transport, target) => dialled,
            lost = existing.closed() => return Err(Error::Handshake(lost)),
        };
        match dialled {
            Ok(connection) => Ok(self.record_connected(target, transport, connection)),
            Err(reason) => {
                let now = Instant::now().into_std();
                self.with_peer(target, |peer| peer.preference.handle_dial_failed(transport, now));
                Err(reason)
            }
        }
    }

    fn record_connected(
        &self,
        target: &DialTarget,
        first: TransportKind,
        connection: TunnelConnection,
    ) -> TunnelConnection {
        let now = Instant::now().into_std();
        let transport = connection.transport();
        self.with_peer(target, |peer| peer.preference.handle_connected(transport, first, now));
        connection
    }

    fn slot_transport(&self, target: &DialTarget) -> TransportKind {
        let wanted = self.with_peer(target, |peer| peer.slot_transport(target.index));
        wanted.unwrap_or(TransportKind::Quic)
    }

    fn with_peer<T>(
        &self,
        target: &DialTarget,
        work: impl FnOnce(&mut PeerState) -> T,
    ) -> Option<T> {
        self.inner.peers.borrow_mut().get_mut(&target.peer).map(work)
    }

    /// Cancel-safe, because the loser of a race is dropped. The peer uses a connection as soon as
    /// it receives `Hello`, so from then on the connection is retired gracefully instead of
    /// dropped.
    async fn dial_with(
        &self,
        transport: TransportKind,
        target: &DialTarget,
    ) -> Result<TunnelConnection, Error> {
        let closed = || Error::Handshake(ConnectionLost::ClosedLocally);
        let (mut result, dialled) = oneshot::channel();
        let reason = self.with_peer(target, |peer| peer.preference.report().because);
        let time_max = match (transport, reason) {
            (TransportKind::Quic, Some(TransportReason::UdpBlocked)) => {
                limits::BLOCKED_HANDSHAKE_TIME_MAX
            }
            (TransportKind::Quic | TransportKind::Tcp, _) => limits::HANDSHAKE_TIME_MAX,
        };
        let pool = self.clone();
        let target = target.clone();
        self.spawn(async move {
            let established = with_timeout(time_max, async {
                let connection = tokio::select! {
                    connection = pool.connect(transport, &target) => connection?,
                    () = result.closed() => return Err(closed()),
                };
                pool.exchange_hello(
                    target.peer.clone(),
                    connection,
                    Some(Rc::clone(&target.renew)),
                    None,
                )
                .await
            });
            let established = established.await.map(Some);
            if established.is_ok() {
                pool.with_peer(&target, |peer| peer.preference.handle_handshake(transport));
            }
            let unclaimed = |connection| RetireOnDrop { pool, peer: target.peer, connection };
            let _ = result.send(established.map(unclaimed));
        });
        dialled.await.map_err(|_| closed())??.connection.take().ok_or_else(closed)
    }

    async fn connect(
        &self,
        transport: TransportKind,
        target: &DialTarget,
    ) -> Result<TunnelConnection, Error> {
        let DialTarget { peer, address, .. } = target;
        let name = trust_domain(&peer.cluster);
        let address = match transport {
            TransportKind::Quic => address.address,
            TransportKind::Tcp => address.tcp_address(),
        };
        let dialled = self.inner.endpoint.dial(transport, address, name.as_str()).await;
        self.verify_dialled(peer, dialled)
    }

    /// Checks that a dial has reached `peer`.
    pub(super) fn verify_dialled(
        &self,
        peer: &PeerId,
        dialled: Result<TunnelConnection, DialError>,
    ) -> Result<TunnelConnection, Error> {
        let connection = dialled.map_err(|error| match error {
            DialError::Handshake { source, .. } => Error::Handshake(source),
            DialError::Start { .. } => Error::Dial(error),
        })?;
        let found = self.identify(&connection)?;
        if found != *peer {
            connection.close("another peer was dialled");
            return Err(Error::WrongPeer { expected: peer.clone(), found });
        }
        Ok(connection)
    }

    /// Retires a connection and notifies the peer. Closes it if it is not in the pool.
    fn retire(&self, peer: &PeerId, connection: &TunnelConnection) {
        let peers = self.inner.peers.borrow();
        let entries = peers.get(peer).map_or(&[][..], |peer| &peer.connections);
        match entries.iter().find(|entry| entry.connection.id() == connection.id()) {
            Some(entry) => entry.retire(),
            None => connection.close("replaced"),
        }
    }

    /// Periodically evaluates each peer's transport and makes its slots switch accordingly.
    pub(super) async fn run_transport_checks(self) {
        let mut ticks = interval(limits::TRANSPORT_CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let now = ticks.tick().await.into_std();
            for peer in self.inner.peers.borrow_mut().values_mut() {
                peer.evaluate_transport(now);
            }
        }
    }
}

impl PeerState {
    /// The transport that a slot should use.
    fn slot_transport(&self, index: usize) -> TransportKind {
        if index == 0 { self.preference.probe_transport() } else { self.preference.transport() }
    }

    /// Evaluates immediately if the handshake shows a short path, because flows that start now may
    /// be long-lived. A long RTT is not trusted yet; the peer may only have been busy.
    fn evaluate_if_short(&mut self, now: std::time::Instant) {
        let is_short = |entry: &PeerConnection| {
            entry.relay.is_none()
                && entry.connection.stats().round_trip_min < limits::TRANSPORT_SHORT_PATH
        };
        if self.preference.is_undecided() && self.connections.iter().any(is_short) {
            self.evaluate_transport(now);
        }
    }

    fn evaluate_transport(&mut self, now: std::time::Instant) {
        let preferred = self.preference.transport();
        let entries = self.connections.iter_mut().filter(|entry| entry.is_direct());
        let on_preferred = entries.filter(|entry| entry.connection.transport() == preferred);
        let path = on_preferred.map(PeerConnection::sample_path).reduce(|one, other| PathSample {
            round_trip: one.round_trip.min(other.round_trip),
            sent: one.sent + other.sent,
            lost: one.lost + other.lost,
        });
        if let Some(path) = path {
            self.preference.evaluate(path, now);
        }
        for (index, slot) in self.slots.iter().enumerate() {
            let transport = slot.signals.transport.get();
            if transport.is_some_and(|transport| transport != self.slot_transport(index)) {
                slot.signals.switch.notify_one();
            }
        }
    }
}

impl PeerConnection {
    /// Samples the path since the previous call.
    fn sample_path(&mut self) -> PathSample {
        let stats = self.connection.stats();
        let packets = (stats.packets_sent, stats.packets_lost);
        PathSample::since(std::mem::replace(&mut self.sampled_packets, packets), &stats)
    }
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(limit, work).await.unwrap_or(Err(Error::TimedOut(limit)))
}
