//! Forwards TCP resets: after the data that preceded them, and even if the receiver has stalled.
//!
//! A server that replies and closes with unread input sends its reply and then a reset. Its client
//! must get both, but a reset discards whatever a tunnel stream or a socket still buffers.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::UrgentSafeReader;
use rialto_gateway_io::socket::tls::{PlainReader, SocketTls};
use rialto_gateway_tunnel::{RecvStream, StreamError, TunnelConnection};
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, sleep_until};

use super::TcpRelayError;
use crate::limits;

/// Wraps a socket's error as [`TcpRelayError::Client`] or [`TcpRelayError::Endpoint`].
pub(crate) type WrapError = fn(io::Error) -> TcpRelayError;

/// The state of one socket that both directions of a relay share.
pub(super) struct RelaySocket<'a> {
    pub(super) wrap_error: WrapError,
    pub(super) tls: Option<&'a SocketTls>,
    /// How long its data may take to reach the other end.
    delivery_time: Duration,
    last_read: Cell<Option<Instant>>,
    /// A write consumed the reset's error, so a read will report a normal EOF instead.
    is_reset: Cell<bool>,
}

impl<'a> RelaySocket<'a> {
    /// `round_trip` is the round-trip time to the other end of the relay.
    pub(super) fn new(
        wrap_error: WrapError,
        tls: Option<&'a SocketTls>,
        round_trip: Duration,
    ) -> Self {
        let delivery_time =
            limits::RELAY_RESET_DELAY + limits::RELAY_RESET_ROUND_TRIPS * round_trip;
        Self {
            wrap_error,
            tls,
            delivery_time,
            last_read: Cell::new(None),
            is_reset: Cell::new(false),
        }
    }

    /// Reads the next chunk, which is empty after a FIN. An error is delayed until earlier data has
    /// had time to arrive.
    pub(super) async fn read(
        &self,
        scratch: &ScratchBuffer,
        socket: &mut ReadHalf<'_>,
    ) -> Result<Bytes, TcpRelayError> {
        let mut reader = PlainReader { socket: UrgentSafeReader(socket.as_ref()), tls: self.tls };
        let error = match scratch.read(&mut reader, limits::RELAY_READ_BYTES_MAX).await {
            Ok(chunk) if chunk.is_empty() && self.is_reset.get() => {
                io::ErrorKind::ConnectionReset.into()
            }
            Ok(chunk) => {
                self.last_read.set(Some(Instant::now()));
                return Ok(chunk);
            }
            Err(error) => error,
        };
        self.wait_for_delivery().await;
        Err((self.wrap_error)(error))
    }

    pub(super) async fn write_all(
        &self,
        socket: &mut WriteHalf<'_>,
        mut bytes: &[u8],
    ) -> io::Result<()> {
        match self.tls {
            None => socket.write_all(bytes).await,
            Some(tls) => tls.send_all(socket.as_ref(), &mut bytes).await,
        }
    }

    /// Forwards the other side's half-close.
    pub(super) async fn shutdown(&self, socket: &mut WriteHalf<'_>) -> Result<(), TcpRelayError> {
        if let Some(tls) = self.tls {
            self.delay_write_error(tls.close(socket.as_ref()).await).await?;
        }
        self.delay_write_error(socket.shutdown().await).await
    }

    /// Delays a write error until the other direction has had time to forward what the socket
    /// received.
    pub(super) async fn delay_write_error(
        &self,
        written: io::Result<()>,
    ) -> Result<(), TcpRelayError> {
        let Err(error) = written else { return Ok(()) };
        // A failed shutdown leaves the socket's error for the next read.
        self.is_reset.set(!follows_fin(&error) && error.kind() != io::ErrorKind::NotConnected);
        Box::pin(sleep(self.delivery_time)).await;
        // If the thread was stalled meanwhile, the other direction has not run yet.
        yield_now().await;
        self.wait_for_delivery().await;
        Err((self.wrap_error)(error))
    }

    /// Delays a reset while an outage holds up the data before it.
    pub(super) async fn wait_for_tunnel(&self, tunnel: TunnelConnection) {
        let Some(last_read) = self.last_read.get() else { return };
        if last_read.elapsed()
            > tunnel.idle_time() + self.delivery_time + limits::RELAY_BROKEN_GRACE
        {
            return;
        }
        // After an outage, the peer's data can arrive long before ours is sent again.
        let (began, before) = (Instant::now(), tunnel.stats().acknowledgements);
        tunnel.ping();
        while tunnel.stats().acknowledgements == before && !tunnel.is_closed() {
            sleep(began.elapsed().min(limits::TUNNEL_KEEP_ALIVE)).await;
        }
        // Lost data is sent again only now.
        sleep(began.elapsed().min(limits::RELAY_BROKEN_GRACE)).await;
    }

    async fn wait_for_delivery(&self) {
        if let Some(last_read) = self.last_read.get() {
            Box::pin(sleep_until(last_read + self.delivery_time)).await;
        }
    }
}

/// Linux reports a reset that follows a FIN as a broken pipe. That sender's data is complete.
fn follows_fin(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::BrokenPipe
}

/// Runs `write`, and fails if the sender resets first. A blocked relay does not read, so it would
/// otherwise miss the reset.
pub(super) async fn unless_sender_reset<T, F: Future>(
    mut write: Pin<&mut impl Future<Output = T>>,
    failure: impl FnOnce() -> F,
) -> Result<T, F::Output> {
    if let Poll::Ready(written) = futures::poll!(&mut write) {
        return Ok(written);
    }
    // Boxed, so that the futures of flows that never block stay small.
    let failed = Box::pin(failure());
    tokio::select! {
        biased;
        written = write => Ok(written),
        failure = failed => Err(failure),
    }
}

/// Resolves shortly after the connection is reset or times out, even if data is unread.
pub(super) async fn wait_socket_error(socket: &TcpStream) -> io::Error {
    if let Err(error) = socket.ready(Interest::ERROR).await {
        return error;
    }
    sleep(limits::RELAY_BROKEN_GRACE).await;
    match socket.take_error() {
        Ok(Some(error)) | Err(error) if !follows_fin(&error) => error,
        Ok(_) | Err(_) => std::future::pending().await,
    }
}

/// Resolves shortly after the peer gateway resets the stream.
pub(super) async fn wait_stream_reset(recv: &mut RecvStream) -> StreamError {
    let error = recv.reset_by_peer().await;
    sleep(limits::RELAY_BROKEN_GRACE).await;
    error
}

#[cfg(test)]
mod tests;
