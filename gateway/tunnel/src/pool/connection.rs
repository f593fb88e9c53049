//! The lifecycle of one pooled connection: handshake, authentication, `Hello`, streams and control
//! messages.

use std::rc::Rc;

use rialto_types::error::Chain;
use rialto_types::format::Format;
use rialto_types::report::{DeadPort, HealthSummary};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;

use super::sharing::PeerStatus;
use super::slot::with_timeout;
use super::{ConnectionOrigin, Error, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::message::{self, ConnectionOwner, ControlReader, ControlWriter, PeerMessage};
use crate::{ConnectionLost, TransportKind, TunnelConnection, TunnelIncoming};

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
        let mut control = connection.open_control().await.map_err(Error::Handshake)?;
        let place =
            Some(ConnectionOwner { worker: self.inner.worker_id, connection: connection.id() });
        let gateway = self.inner.gateway.clone();
        let start = Some(self.endpoint().start_id);
        let hello = PeerMessage::Hello { gateway, format: Format::CURRENT, place, start };
        let is_tcp = connection.transport() == TransportKind::Tcp;
        let bytes_min = if is_tcp { limits::TCP_HELLO_BYTES } else { 0 };
        message::write_padded(&mut control, &hello, bytes_min).await.map_err(Error::Hello)?;
        let mut reader =
            ControlReader::new(connection.accept_control().await.map_err(Error::Handshake)?);
        let Some(PeerMessage::Hello { format, place, start, .. }) =
            reader.next().await.map_err(Error::Hello)?
        else {
            connection.close("no greeting");
            return Err(Error::NoHello);
        };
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
        if !self.is_replaced() {
            pooled.send(self.summary_message());
            pooled.send(self.dead_message());
        }
        // The relay or this gateway may have begun to stop during the handshake.
        if pooled.relay.as_ref().is_some_and(|relay| !self.is_open_relay(relay)) {
            pooled.retire();
        }
        {
            let mut peers = self.inner.peers.borrow_mut();
            peers.entry(peer.clone()).or_insert_with(|| self.new_peer()).add(pooled);
        }
        self.emit(PoolEvent::Up {
            peer: peer.clone(),
            connection: connection.id(),
            dialled,
            format,
        });
        self.end_dial(&peer);
        self.inner.upkeep_due.notify_one();
        let control = ControlWriter::new(control, format);
        let channels = ControlChannels { control, messages, reader, renew, status };
        self.spawn(self.clone().serve(peer, connection.clone(), channels));
        Ok(connection)
    }

    /// Serves the connection until it is lost, or retired and empty.
    async fn serve(self, peer: PeerId, connection: TunnelConnection, channels: ControlChannels) {
        let ControlChannels { control, messages, reader, renew, status } = channels;
        if let Some(renew) = renew.as_deref().filter(|_| connection.has_oversized_window()) {
            renew.notify_one();
        }
        let reading =
            self.read_messages(&peer, &connection, reader, renew.as_deref(), status.as_ref());
        let reason = tokio::select! {
            reason = connection.closed() => reason,
            () = self.accept_streams(&peer, &connection) => connection.closed().await,
            () = reading => {
                // The connection cannot work without control messages.
                connection.close("control stream ended");
                connection.closed().await
            }
            () = write_messages(control, messages) => connection.closed().await,
            () = recycle_after_peak(&connection, renew.as_deref()) => connection.closed().await,
            () = retired_and_empty(&connection) => {
                connection.close("retired");
                connection.closed().await
            }
        };
        if let Some(siblings) = &self.inner.siblings {
            siblings.withdraw(&peer, connection.id());
        }
        self.remove_connection(&peer, &connection, Some(&reason));
        self.emit(PoolEvent::Down { peer, connection: connection.id(), reason });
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
        peer: &PeerId,
        connection: &TunnelConnection,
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
            if let Some(status) = status {
                self.share_status(peer, &message, status);
            }
            match message {
                PeerMessage::Dead { ports } => self.handle_dead_ports(peer, ports),
                PeerMessage::Summary { services } => self.handle_summary(peer, services.to_vec()),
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
                    renew
                        .filter(|_| !connection.load().is_retired())
                        .into_iter()
                        .for_each(Notify::notify_one);
                    self.inner.upkeep_due.notify_one();
                }
                PeerMessage::Standby | PeerMessage::Serving => {
                    connection.load().set_peer_standby(message == PeerMessage::Standby);
                    self.inner.upkeep_due.notify_one();
                }
                PeerMessage::Starved => self.handle_starved(peer, connection.transport()),
                PeerMessage::Stopping => self.handle_stopping(peer),
                PeerMessage::Draining => self.handle_draining(peer),
                PeerMessage::Hello { .. } | PeerMessage::SameSummary | PeerMessage::Unknown => {}
            }
        }
    }

    /// Passes a report on to the workers that borrow the connection. Summaries are large, so they
    /// are copied only if a worker is likely to need them.
    fn share_status(
        &self,
        peer: &PeerId,
        message: &PeerMessage,
        status: &watch::Sender<PeerStatus>,
    ) {
        let has_dialled = self.inner.peers.borrow().get(peer).is_some_and(PeerState::has_dialled);
        status.send_modify(|shared| match message {
            PeerMessage::Summary { .. } if has_dialled && status.is_closed() => {
                shared.services = Vec::new()
            }
            PeerMessage::Summary { services } => shared.services = services.to_vec(),
            PeerMessage::Dead { ports } => shared.dead_ports.clone_from(ports),
            PeerMessage::Stopping => shared.is_stopping = true,
            PeerMessage::Draining => shared.is_draining = true,
            PeerMessage::Hello { .. }
            | PeerMessage::SameSummary
            | PeerMessage::Retiring
            | PeerMessage::Standby
            | PeerMessage::Serving
            | PeerMessage::Replaced
            | PeerMessage::Starved
            | PeerMessage::Unknown => {}
        });
    }

    pub(super) fn handle_dead_ports(&self, peer: &PeerId, ports: Vec<DeadPort>) {
        self.emit(PoolEvent::DeadPorts { peer: peer.clone(), ports });
    }

    pub(super) fn handle_summary(&self, peer: &PeerId, services: Vec<HealthSummary>) {
        self.emit(PoolEvent::Summary { peer: peer.clone(), services });
        self.inner.changed.notify_waiters();
    }

    pub(super) fn handle_stopping(&self, peer: &PeerId) {
        if let Some(entry) = self.inner.peers.borrow_mut().get_mut(peer) {
            entry.is_stopping = true;
        }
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

/// Both directions of the control stream, and the signal that makes the dialling side reconnect.
struct ControlChannels {
    control: ControlWriter,
    messages: mpsc::Receiver<PeerMessage>,
    reader: ControlReader,
    renew: Option<Rc<Notify>>,
    /// Set if other workers may borrow the connection.
    status: Option<watch::Sender<PeerStatus>>,
}

async fn write_messages(mut control: ControlWriter, mut messages: mpsc::Receiver<PeerMessage>) {
    while let Some(message) = messages.recv().await {
        if let Err(error) = control.write(&message).await {
            tracing::debug!(error = %Chain(&error), "peer message not sent");
        }
    }
}

/// Makes the dialling side replace an idle QUIC connection that once had many streams, because only
/// closing it frees their memory. Never resolves.
async fn recycle_after_peak(connection: &TunnelConnection, renew: Option<&Notify>) {
    let load = connection.load();
    if let Some(renew) = renew.filter(|_| connection.transport() == TransportKind::Quic) {
        while load.halves() > 0 || load.halves_peak() < limits::TUNNEL_REPLACE_HALVES_MIN {
            tokio::time::sleep(limits::TUNNEL_REPLACE_INTERVAL).await;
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
