//! Maintains one dialled connection. Redials when it is lost, stalls, must be renewed, or should
//! switch transports.

use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rand::RngExt;
use rialto_transport::limits::LARGE_PACKET_TEST_INTERVAL;
use rialto_types::resource::cluster::{GatewayAddress, trust_domain};
use rialto_types::traffic::TransportReason;
use rialto_wire::starvation::timeout;
use tokio::sync::{Notify, oneshot};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::{Error, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::quic::DialError;
use crate::tls::SegmentSize;
use crate::{ConnectionLost, TransportKind, TunnelConnection};

/// A task that maintains one dialled connection.
pub(super) struct DialSlot {
    pub(super) task: AbortHandle,
    pub(super) signals: Rc<SlotSignals>,
}

impl DialSlot {
    pub(super) fn has_transport(&self, wanted: TransportKind) -> bool {
        self.signals.transport.get() == Some(wanted)
    }

    pub(super) fn switch_to(&self, wanted: TransportKind) {
        if self.signals.transport.get().is_some_and(|transport| transport != wanted) {
            self.signals.switch.notify_one();
        }
    }
}

/// Why a slot dials.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DialReason {
    /// It needs a new connection, on any transport.
    Required,
    /// The same, unless the current connection responds again.
    Stalled,
    SwitchTransport,
    /// The current connection has small segments, which the path may not need.
    TestLargePackets,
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

impl SlotSignals {
    /// `test` is the time until large packets are tried, if the connection avoids them.
    async fn next_reason(&self, current: &TunnelConnection, test: Option<Duration>) -> DialReason {
        tokio::select! {
            biased;
            lost = current.closed() => {
                if lost != ConnectionLost::ClosedLocally {
                    sleep(limits::DIAL_DELAY_MIN.mul_f64(rand::random())).await;
                }
                DialReason::Required
            }
            () = self.renew.notified() => DialReason::Required,
            () = current.stalled() => DialReason::Stalled,
            () = self.switch.notified() => DialReason::SwitchTransport,
            () = sleep(test.unwrap_or_default()), if test.is_some() => DialReason::TestLargePackets,
        }
    }
}

/// What a slot dials.
#[derive(Clone)]
struct DialTarget {
    /// The slot's index. Slot 0 probes a blocked transport.
    index: usize,
    peer: PeerId,
    address: GatewayAddress,
    renew: Rc<Notify>,
    segments: SegmentSize,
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
        let renew = Rc::clone(&signals.renew);
        let target = DialTarget { index, peer, address, renew, segments: SegmentSize::Full };
        let task = self.spawn(self.clone().run_slot(target, Rc::clone(&signals)));
        DialSlot { task, signals }
    }

    async fn run_slot(self, mut target: DialTarget, signals: Rc<SlotSignals>) {
        let mut current = self.dial_until_connected(&mut target).await;
        let mut test_delay = Duration::ZERO;
        loop {
            signals.transport.set(Some(current.transport()));
            if self.endpoint().supports(current.transport().other()) {
                let now = Instant::now().into_std();
                self.with_peer(&target, |peer| peer.evaluate_if_short(now));
            }
            if current.transport() == TransportKind::Quic {
                target.segments = SegmentSize::Full;
            }
            let test = (target.segments == SegmentSize::Small).then_some(test_delay);
            let reason = signals.next_reason(&current, test).await;
            signals.transport.set(None);
            let has_tested = reason == DialReason::TestLargePackets;
            test_delay = if has_tested { LARGE_PACKET_TEST_INTERVAL } else { Duration::ZERO };
            let next = match reason {
                DialReason::Required => Some(self.dial_until_connected(&mut target).await),
                DialReason::Stalled => self.replace_stalled(&mut target, &current).await,
                DialReason::SwitchTransport => {
                    let dialled = self.switch_with_any_size(&mut target, &current).await;
                    dialled.map_err(|reason| self.report_failure(&target, reason)).ok()
                }
                DialReason::TestLargePackets => {
                    self.test_large_packets(&mut target, &current).await
                }
            };
            if let Some(next) = next {
                self.retire(&target.peer, &std::mem::replace(&mut current, next));
            }
        }
    }

    async fn dial_until_connected(&self, target: &mut DialTarget) -> TunnelConnection {
        let mut delay = limits::DIAL_DELAY_MIN;
        loop {
            let reason = match self.dial(target).await {
                Ok(connection) => return connection,
                Err(reason) => reason,
            };
            if matches!(reason, Error::TimedOut(_)) {
                target.segments = SegmentSize::Small;
            }
            self.report_failure(target, reason);
            // Jitter, so two gateways that lost each other do not redial in lockstep.
            sleep(delay.mul_f64(rand::rng().random_range(0.5..1.0))).await;
            delay = (2 * delay).min(limits::DIAL_DELAY_MAX);
        }
    }

    fn report_failure(&self, target: &DialTarget, reason: Error) {
        self.emit(PoolEvent::DialFailed { peer: target.peer.clone(), reason });
        self.handle_dial_failed(&target.peer);
    }

    /// A new connection finds a peer that has restarted, and passes a path that has lost its NAT
    /// mapping, blocks one transport, or drops large packets.
    async fn replace_stalled(
        &self,
        target: &mut DialTarget,
        stalled: &TunnelConnection,
    ) -> Option<TunnelConnection> {
        let mut cautious = target.clone();
        if stalled.transport() == TransportKind::Tcp {
            cautious.segments = SegmentSize::Small;
        }
        let recovered = async {
            while stalled.is_closed() || stalled.is_unresponsive() {
                sleep(limits::TUNNEL_TICK).await;
            }
        };
        let connection = tokio::select! {
            connection = self.dial_until_connected(&mut cautious) => connection,
            () = recovered => return None,
        };
        *target = cautious;
        Some(connection)
    }

    async fn test_large_packets(
        &self,
        target: &mut DialTarget,
        existing: &TunnelConnection,
    ) -> Option<TunnelConnection> {
        let full = DialTarget { segments: SegmentSize::Full, ..target.clone() };
        let dialled = tokio::select! {
            dialled = self.dial_with(TransportKind::Tcp, &full) => dialled,
            _ = existing.closed() => return None,
            () = existing.stalled() => return None,
        };
        // On a slow path, a handshake times out whatever its size.
        let is_fast = existing.stats().round_trip < limits::TRANSPORT_HEAD_START;
        if dialled.is_ok() || (is_fast && matches!(dialled, Err(Error::TimedOut(_)))) {
            let paths = &self.endpoint().paths;
            paths.update(&target.peer, |path, now| path.record_large_packets(dialled.is_ok(), now));
        }
        dialled.ok().inspect(|_| *target = full)
    }

    /// Dials with the preferred transport, and races the other if the first is slow or fails.
    async fn dial(&self, target: &DialTarget) -> Result<TunnelConnection, Error> {
        let first = self.slot_transport(target);
        let other = first.other();
        let mut primary = pin!(self.dial_with(first, target));
        if !self.endpoint().supports(other) {
            return primary.await;
        }
        let has_failed = match timeout(limits::TRANSPORT_HEAD_START, &mut primary).await {
            Ok(Ok(connection)) => return Ok(self.record_connected(target, first, connection)),
            Ok(Err(reason)) => Some(reason),
            Err(_) => None,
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

    /// TCP is not blocked if only its large packets are dropped.
    async fn switch_with_any_size(
        &self,
        target: &mut DialTarget,
        existing: &TunnelConnection,
    ) -> Result<TunnelConnection, Error> {
        let dialled = self.switch_transport(target, existing).await;
        if existing.transport() == TransportKind::Tcp || !matches!(dialled, Err(Error::TimedOut(_)))
        {
            return dialled;
        }
        target.segments = SegmentSize::Small;
        self.switch_transport(target, existing).await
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
            () = existing.stalled() => return Err(Error::TimedOut(existing.idle_time())),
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
        let host = address.tcp_host.as_ref().map(|it| it.as_str());
        let address = match transport {
            TransportKind::Quic => address.address,
            TransportKind::Tcp => address.tcp_address(),
        };
        let dialled = self
            .inner
            .endpoint
            .dial_sized(transport, address, host, name.as_str(), target.segments)
            .await;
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
            Some(entry) if self.may_retire(connection) => entry.retire(),
            Some(_) => {}
            None => connection.close("replaced"),
        }
    }
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(limit, work).await.unwrap_or(Err(Error::TimedOut(limit)))
}
