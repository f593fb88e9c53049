//! The lifecycle of one pooled connection: handshake, authentication, `Hello`, streams and control
//! messages.

use std::rc::Rc;
use std::time::Duration;

use rialto_types::error::Chain;
use rialto_types::format::Format;
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use super::slot::with_timeout;
use super::{Error, PeerConnection, PeerId, PeerState, PoolEvent, TunnelPool};
use crate::limits;
use crate::tunnel::message::{self, ConnectionOwner, ControlReader, PeerMessage};
use crate::tunnel::{ConnectionLost, SendStream, TransportKind, TunnelConnection, TunnelIncoming};

impl TunnelPool {
    /// Accepts connections, with a limited number of concurrent handshakes.
    pub(super) async fn accept_loop(self) {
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
                if let Err(reason) = pool.admit(incoming).await {
                    pool.emit(PoolEvent::Refused { address, reason });
                }
            });
        }
    }

    async fn admit(&self, incoming: TunnelIncoming) -> Result<(), Error> {
        let _permit = self.inner.handshakes.try_acquire().map_err(|_| Error::TooManyHandshakes)?;
        with_timeout(limits::HANDSHAKE_TIME_MAX, async {
            let connection = incoming.handshake().await.map_err(Error::Handshake)?;
            let peer = self.identify(&connection)?;
            let count =
                self.inner.peers.borrow().get(&peer).map_or(0, |peer| peer.connections.len());
            if count >= limits::PEER_CONNECTIONS_MAX {
                connection.close("too many connections");
                return Err(Error::TooMany(count));
            }
            self.exchange_hello(peer, connection, None).await
        })
        .await?;
        Ok(())
    }

    /// Identifies the peer from its certificate alone.
    pub(super) fn identify(&self, connection: &TunnelConnection) -> Result<PeerId, Error> {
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
    ) -> Result<TunnelConnection, Error> {
        let mut control = connection.open_control().await.map_err(Error::Handshake)?;
        let place =
            Some(ConnectionOwner { worker: self.inner.worker_id, connection: connection.id() });
        let gateway = self.inner.gateway.clone();
        let hello = PeerMessage::Hello { gateway, format: Format::CURRENT, place };
        message::write(&mut control, &hello).await.map_err(Error::Hello)?;
        let mut reader =
            ControlReader::new(connection.accept_control().await.map_err(Error::Handshake)?);
        let Some(PeerMessage::Hello { format, place, .. }) =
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
        let pooled = PeerConnection {
            connection: connection.clone(),
            dialled,
            format,
            remote: place,
            outbox,
            bytes_at_timeout: None,
            sampled_packets: (0, 0),
        };
        pooled.send(self.summary_message());
        pooled.send(self.dead_message());
        if self.inner.draining.get() {
            pooled.send(PeerMessage::Draining);
        }
        {
            let mut peers = self.inner.peers.borrow_mut();
            let entry = peers.entry(peer.clone()).or_insert_with(|| self.new_peer());
            entry.draining = false;
            entry.connections.push(pooled);
        }
        self.emit(PoolEvent::Up {
            peer: peer.clone(),
            connection: connection.id(),
            dialled,
            format,
        });
        self.end_dial(&peer);
        let channels = ControlChannels { control, messages, reader, renew };
        self.spawn(self.clone().serve(peer, connection.clone(), channels));
        Ok(connection)
    }

    /// Serves the connection until it is lost, or retired and empty.
    async fn serve(self, peer: PeerId, connection: TunnelConnection, channels: ControlChannels) {
        let ControlChannels { control, messages, reader, renew } = channels;
        let reason = tokio::select! {
            reason = connection.closed() => reason,
            () = self.accept_streams(&peer, &connection) => connection.closed().await,
            () = self.read_messages(&peer, &connection, reader, renew.as_deref()) => {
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
        {
            let mut peers = self.inner.peers.borrow_mut();
            if let Some(entry) = peers.get_mut(&peer) {
                entry.connections.retain(|pooled| pooled.connection.id() != connection.id());
                if let ConnectionLost::IdleTimeout(idle_time) = reason {
                    entry.close_idle_siblings(connection.transport(), idle_time);
                }
                if !entry.draining && !entry.connections.iter().any(PeerConnection::is_usable) {
                    entry.dial_deadline = Some(Instant::now() + limits::DIAL_WAIT_MAX);
                    entry.was_connected = true;
                    self.inner.has_suspects.set(true);
                }
                if entry.connections.is_empty() && entry.address.is_none() {
                    peers.remove(&peer);
                }
            }
        }
        self.inner.changed.notify_waiters();
        self.emit(PoolEvent::Down { peer, connection: connection.id(), reason });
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
            match message {
                PeerMessage::Dead { ports } => {
                    self.emit(PoolEvent::DeadPorts { peer: peer.clone(), ports });
                }
                PeerMessage::Summary { services } => {
                    self.emit(PoolEvent::Summary { peer: peer.clone(), services });
                    self.inner.changed.notify_waiters();
                }
                PeerMessage::Retiring => {
                    connection.load().retire();
                    if let Some(renew) = renew {
                        renew.notify_one();
                    }
                }
                PeerMessage::Draining => {
                    // Keep the connection: the peer may still open streams for its own flows.
                    if let Some(entry) = self.inner.peers.borrow_mut().get_mut(peer) {
                        entry.draining = true;
                    }
                    self.emit(PoolEvent::Draining { peer: peer.clone() });
                }
                PeerMessage::Hello { .. } | PeerMessage::Unknown => {}
            }
        }
    }
}

impl PeerState {
    /// After one connection has timed out, closes the others on the same transport that are almost
    /// as idle. They have most likely failed too, and flows should not try them one by one.
    fn close_idle_siblings(&self, transport: TransportKind, idle_time: Duration) {
        let connections = self.connections.iter().map(|pooled| &pooled.connection);
        for connection in connections.filter(|connection| connection.transport() == transport) {
            if connection.idle_time() > idle_time / 2 {
                connection.close("idle, and another connection to the same gateway timed out");
            }
        }
    }
}

/// Both directions of the control stream, and the signal that makes the dialling side reconnect.
struct ControlChannels {
    control: SendStream,
    messages: mpsc::Receiver<PeerMessage>,
    reader: ControlReader,
    renew: Option<Rc<Notify>>,
}

async fn write_messages(mut control: SendStream, mut messages: mpsc::Receiver<PeerMessage>) {
    while let Some(message) = messages.recv().await {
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
    connection.drained().await;
}
