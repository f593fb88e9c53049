//! The lifecycle of one pooled connection: handshake, authentication, `Hello`, streams and control
//! messages.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rialto_transport::keep_alive::PingSchedule;
use rialto_transport::limits::{
    QUIC_RESTING_PING_INTERVAL, RESTING_PING_OUTAGES_MAX, TCP_RESTING_PING_INTERVAL,
};
use rialto_types::error::Chain;
use rialto_types::format::Format;
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use super::shared_peer::SharedPeer;
use super::sharing::PeerStatus;
use super::slot::with_timeout;
use super::{ConnectionOrigin, Error, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::liveness::{MemberId, Membership, MembershipGuard, ProbePath};
use crate::message::{self, ConnectionOwner, ControlReader, PeerMessage};
use crate::{ConnectionLost, SendStream, TransportKind, TunnelConnection, TunnelIncoming};

impl TunnelPool {
    /// Accepts connections, with a limited number of concurrent handshakes.
    pub(super) async fn accept_loop(self) {
        rialto_wire::reload::owned().await;
        while let Some(incoming) = self.inner.endpoint.accept().await {
            let address = incoming.remote_address();
            let in_progress =
                limits::TUNNEL_HANDSHAKES_MAX - self.inner.handshakes.available_permits();
            if in_progress >= limits::TUNNEL_HANDSHAKES_UNVALIDATED && !incoming.is_validated() {
                incoming.request_validation();
                continue;
            }
            if self.inner.handshakes.available_permits() == 0 {
                drop(incoming);
                self.emit(PoolEvent::Refused { address, reason: Error::TooManyHandshakes });
                continue;
            }
            let pool = self.clone();
            self.spawn(async move {
                if let Err(reason) = pool.admit(incoming, None).await {
                    pool.emit(PoolEvent::Refused { address, reason });
                }
            });
        }
    }

    pub async fn admit(
        &self,
        incoming: TunnelIncoming,
        relay: Option<PeerId>,
    ) -> Result<(), Error> {
        let _permit = self.inner.handshakes.try_acquire().map_err(|_| Error::TooManyHandshakes)?;
        with_timeout(limits::HANDSHAKE_TIME_MAX, async {
            let connection = incoming.handshake().await.map_err(Error::Handshake)?;
            let peer = self.identify(&connection)?;
            let count =
                self.inner.peers.borrow().get(&peer).and_then(PeerState::excessive_connections);
            if let Some(count) = count {
                connection.close("too many connections");
                return Err(Error::TooMany(count));
            }
            self.exchange_hello(peer, connection, None, relay).await
        })
        .await?;
        Ok(())
    }

    /// Identifies the peer from its certificate alone.
    pub fn identify(&self, connection: &TunnelConnection) -> Result<PeerId, Error> {
        (self.inner.authenticate)(connection.peer_certificates()).map_err(|reason| {
            connection.close("certificate refused");
            Error::Identity(reason)
        })
    }

    /// Exchanges `Hello` messages and adds the connection to the pool. A TLS 1.3 client finishes
    /// its handshake before the server has verified its certificate, so only the peer's `Hello`
    /// confirms the connection.
    pub(super) async fn exchange_hello(
        &self,
        peer: PeerId,
        connection: TunnelConnection,
        renew: Option<Rc<Notify>>,
        relay: Option<PeerId>,
    ) -> Result<TunnelConnection, Error> {
        let control = self.send_hello(&connection).await?;
        let mut reader =
            ControlReader::new(connection.accept_control().await.map_err(Error::Handshake)?);
        let Some(PeerMessage::Hello { format, place, start, process, .. }) =
            reader.next().await.map_err(Error::Hello)?
        else {
            connection.close("no greeting");
            return Err(Error::NoHello);
        };
        // A peer of format 9 expects pings and summaries on every connection, all the time.
        let process = process.filter(|_| format >= Format::TENTH);
        let shared = self.inner.shared.get(&peer);
        let path = ProbePath {
            process,
            transport: connection.transport(),
            relay: relay.clone(),
            is_dialled: renew.is_some(),
        };
        let membership = self.join_probes(&shared, &connection, path);
        if place.is_some() {
            connection.load().migrations.enable(connection.id(), self.inner.migrations.clone());
        }
        let (outbox, messages) = mpsc::channel(limits::PEER_OUTBOX_MAX);
        let dialled = renew.is_some();
        let origin = if dialled {
            ConnectionOrigin::Dialled(outbox)
        } else {
            ConnectionOrigin::Accepted(outbox)
        };
        let pooled = PeerConnection::new(connection.clone(), origin, format, relay);
        let pooled = PeerConnection { remote: place, start_id: start, ..pooled };
        // Nobody calls an edge.
        let siblings = self.inner.siblings.as_ref().filter(|_| !dialled && peer.edge.is_none());
        let status = siblings.map(|siblings| siblings.offer(&peer, &pooled));
        self.send_notice(&pooled);
        // The relay or this gateway may have begun to stop during the handshake.
        if pooled.relay.as_ref().is_some_and(|relay| !self.is_open_relay(relay)) {
            pooled.retire();
        }
        {
            let mut peers = self.inner.peers.borrow_mut();
            peers.entry(peer.clone()).or_insert_with(|| self.new_peer(&peer)).add(pooled);
        }
        self.emit(PoolEvent::Up {
            peer: peer.clone(),
            connection: connection.id(),
            dialled,
            format,
        });
        self.end_dial(&peer);
        self.inner.upkeep_due.notify_one();
        let channels = ControlChannels { control, messages, reader, renew, status };
        let served = ServedConnection { peer, connection: connection.clone(), shared, process };
        self.spawn(self.clone().serve(served, channels, membership));
        Ok(connection)
    }

    /// Opens the control stream.
    async fn send_hello(&self, connection: &TunnelConnection) -> Result<SendStream, Error> {
        let mut control = connection.open_control().await.map_err(Error::Handshake)?;
        let hello = PeerMessage::Hello {
            gateway: self.inner.gateway.clone(),
            format: Format::CURRENT,
            place: Some(ConnectionOwner {
                worker: self.inner.worker_id,
                connection: connection.id(),
            }),
            start: Some(self.endpoint().start_id),
            process: Some(self.inner.shared.process_id),
        };
        let is_tcp = connection.transport() == TransportKind::Tcp;
        let bytes_min = if is_tcp { limits::TCP_HELLO_BYTES } else { 0 };
        message::write_padded(&mut control, &hello, bytes_min).await.map_err(Error::Hello)?;
        Ok(control)
    }

    fn join_probes(
        &self,
        peer: &SharedPeer,
        connection: &TunnelConnection,
        path: ProbePath,
    ) -> MembershipGuard {
        let interval_max = RESTING_PING_OUTAGES_MAX * self.endpoint().outage_max;
        let interval = match path.transport {
            _ if !path.is_dialled => interval_max,
            TransportKind::Quic => QUIC_RESTING_PING_INTERVAL.min(interval_max),
            TransportKind::Tcp => TCP_RESTING_PING_INTERVAL.min(interval_max),
        };
        // A worker pings on all its connections in one wake-up, and each worker at another time.
        let phase = Duration::from_secs(self.inner.worker_id % u64::from(u16::MAX));
        let membership = Membership {
            probes: Arc::clone(&peer.probes),
            id: MemberId { worker: self.inner.worker_number, connection: connection.id() },
            resting: path.process.map(|_| PingSchedule { interval, phase }),
            path,
            woke: Arc::clone(&self.inner.connection_woke),
        };
        membership.begin(connection.liveness())
    }

    /// Serves the connection until it is lost, or retired and empty.
    async fn serve(
        self,
        served: ServedConnection,
        channels: ControlChannels,
        membership: MembershipGuard,
    ) {
        let ControlChannels { control, messages, reader, renew, status } = channels;
        let ServedConnection { peer, connection, shared, .. } = &served;
        if let Some(renew) = renew.as_deref().filter(|_| connection.has_oversized_window()) {
            renew.notify_one();
        }
        let reading = self.read_messages(&served, reader, renew.as_deref(), status.as_ref());
        let (updates, queued_updates) = mpsc::channel(1);
        let reason = tokio::select! {
            reason = connection.closed() => reason,
            () = self.accept_streams(peer, connection) => connection.closed().await,
            () = reading => {
                // The connection cannot work without control messages.
                connection.close("control stream ended");
                connection.closed().await
            }
            () = self.send_updates(&served, updates) => connection.closed().await,
            () = write_messages(control, messages, queued_updates) => connection.closed().await,
            () = recycle_after_peak(connection, renew.as_deref()) => connection.closed().await,
            () = retired_and_empty(connection) => {
                connection.close("retired");
                connection.closed().await
            }
        };
        drop(membership);
        shared.reports.remove(connection.id());
        if let Some(siblings) = &self.inner.siblings {
            siblings.withdraw(peer, connection.id());
        }
        self.remove_connection(peer, connection, Some(&reason));
        self.emit(PoolEvent::Down { peer: peer.clone(), connection: connection.id(), reason });
    }

    /// Tells the peer of changes in this cluster's health, and of missed replies.
    async fn send_updates(&self, served: &ServedConnection, updates: mpsc::Sender<PeerMessage>) {
        let ServedConnection { connection, shared, process, .. } = served;
        let own_report = &self.inner.shared.own_report;
        let Some(process) = *process else { return own_report.repeat(self, updates).await };
        let reporter = shared.reporters.get_or_insert_with(process, Default::default);
        let alerts = async {
            loop {
                connection.liveness().alerted.notified().await;
                let Ok(()) = updates.send(PeerMessage::Wake).await else { return };
            }
        };
        tokio::join!(own_report.send_changes(connection, &reporter, updates.clone()), alerts);
    }

    /// Without a `reason`, the connection is still open for the flows that it has.
    pub(super) fn remove_connection(
        &self,
        peer: &PeerId,
        connection: &TunnelConnection,
        reason: Option<&ConnectionLost>,
    ) {
        let mut peers = self.inner.peers.borrow_mut();
        if let Some(entry) = peers.get_mut(peer) {
            let removed =
                entry.connections.extract_if(.., |it| it.connection.id() == connection.id());
            let was_direct = removed.filter(|it| it.relay.is_none()).count() > 0;
            // Flows have already waited for a silent peer.
            if !entry.draining && !entry.is_silent && entry.has_only_suspects() {
                entry.dial_deadline = Some(Instant::now() + limits::DIAL_WAIT_MAX);
                entry.was_connected = true;
                self.inner.has_suspects.set(true);
            }
            if was_direct {
                entry.relay.postpone();
            }
            if reason.is_none() {
                entry.expect_replacement();
            }
            if entry.connections.is_empty() && entry.address.is_none() {
                peers.remove(peer);
            }
        }
        self.inner.changed.notify_waiters();
        self.inner.upkeep_due.notify_one();
    }

    async fn accept_streams(&self, peer: &PeerId, connection: &TunnelConnection) {
        while let Ok((send, recv)) = connection.accept().await {
            self.emit(PoolEvent::Stream { peer: peer.clone(), send, recv });
        }
    }

    async fn read_messages(
        &self,
        ServedConnection { peer, connection, shared, .. }: &ServedConnection,
        mut reader: ControlReader,
        renew: Option<&Notify>,
        status: Option<&watch::Sender<PeerStatus>>,
    ) {
        loop {
            let message = match reader.next().await {
                Ok(Some(message)) => message,
                Ok(None) => return,
                Err(error) => {
                    tracing::debug!(%peer, error = %Chain(&error), "control stream ended");
                    return;
                }
            };
            let SharedPeer { reports, probes, .. } = &**shared;
            match message {
                PeerMessage::Health { version, delta } => {
                    reports.update(connection, Some(version), |report| report.apply(delta));
                }
                PeerMessage::Summary { services } => {
                    reports.update(connection, None, |report| report.set_summaries(services));
                }
                PeerMessage::Dead { ports } => {
                    reports.update(connection, None, |report| report.set_dead(ports));
                }
                PeerMessage::Wake => probes.wake_all(),
                PeerMessage::Retiring => {
                    connection.load().retire();
                    if let Some(renew) = renew {
                        renew.notify_one();
                    }
                    if let Some(entry) = self.inner.peers.borrow_mut().get_mut(peer) {
                        entry.expect_replacement();
                    }
                    self.inner.upkeep_due.notify_one();
                }
                PeerMessage::Replaced => {
                    connection.load().mark_peer_replaced();
                    reports.select_newest();
                    renew
                        .filter(|_| !connection.load().is_retired())
                        .into_iter()
                        .for_each(Notify::notify_one);
                    self.inner.upkeep_due.notify_one();
                }
                PeerMessage::Standby | PeerMessage::Serving => {
                    connection.load().set_peer_standby(message == PeerMessage::Standby);
                    reports.select_newest();
                    self.inner.upkeep_due.notify_one();
                }
                PeerMessage::Starved => self.handle_starved(peer, connection.transport()),
                PeerMessage::Stopping => {
                    status.inspect(|it| it.send_modify(|status| status.is_stopping = true));
                    self.handle_stopping(peer);
                }
                PeerMessage::Draining => {
                    status.inspect(|it| it.send_modify(|status| status.is_draining = true));
                    self.handle_draining(peer);
                }
                PeerMessage::Hello { .. } | PeerMessage::SameSummary | PeerMessage::Unknown => {}
            }
        }
    }

    pub(super) fn handle_stopping(&self, peer: &PeerId) {
        if let Some(entry) = self.inner.peers.borrow_mut().get_mut(peer) {
            entry.is_stopping = true;
        }
        self.inner.upkeep_due.notify_one();
        self.inner.has_suspects.set(true);
    }

    /// Keeps the connections: the peer may still open streams for its own flows.
    pub(super) fn handle_draining(&self, peer: &PeerId) {
        if let Some(entry) = self.inner.peers.borrow_mut().get_mut(peer) {
            entry.draining = true;
        }
        self.inner.upkeep_due.notify_one();
        self.emit(PoolEvent::Draining { peer: peer.clone() });
    }
}

struct ServedConnection {
    peer: PeerId,
    connection: TunnelConnection,
    shared: Arc<SharedPeer>,
    /// The peer's process. `None` for a peer of format 9.
    process: Option<u64>,
}

/// Both directions of the control stream, and the signal that makes the dialling side reconnect.
struct ControlChannels {
    control: SendStream,
    messages: mpsc::Receiver<PeerMessage>,
    reader: ControlReader,
    renew: Option<Rc<Notify>>,
    /// Set if other workers may borrow the connection.
    status: Option<watch::Sender<PeerStatus>>,
}

async fn write_messages(
    mut control: SendStream,
    mut messages: mpsc::Receiver<PeerMessage>,
    mut updates: mpsc::Receiver<PeerMessage>,
) {
    loop {
        let message = tokio::select! {
            biased;
            message = messages.recv() => message,
            update = updates.recv() => update,
        };
        let Some(message) = message else { return };
        if let Err(error) = message::write(&mut control, &message).await {
            tracing::debug!(error = %Chain(&error), "peer message not sent");
        }
    }
}

/// Makes the dialling side replace an idle QUIC connection that once had many streams, because only
/// closing it frees their memory. Never resolves.
async fn recycle_after_peak(connection: &TunnelConnection, renew: Option<&Notify>) {
    let load = connection.load();
    if let Some(renew) = renew.filter(|_| connection.transport() == TransportKind::Quic) {
        load.peaked().await;
        loop {
            tokio::time::sleep(limits::TUNNEL_REPLACE_INTERVAL).await;
            if load.halves() == 0 {
                break;
            }
        }
        if !load.is_retired() {
            renew.notify_one();
        }
    }
    std::future::pending().await
}

async fn retired_and_empty(connection: &TunnelConnection) {
    connection.load().retired().await;
    connection.load().idle().await;
    // During an outage, the peer has not heard of the retirement and may have opened streams.
    // The first reply shows that the path works; by the second, the peer has resent what was lost.
    connection.replied().await;
    connection.replied().await;
    connection.drained().await;
}
