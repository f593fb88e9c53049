//! The write half of an HTTP/1.1 client's connection, with disconnect detection.
//!
//! A client that closes its connection and one that only half-closes it both send a FIN. The
//! difference shows when the gateway writes: a closed socket replies with a reset. Every response
//! begins with `HTTP/1.1`, so after a FIN the gateway sends the `H` early. A client that has
//! disconnected resets the connection immediately; one that half-closed gets its response as usual.

use std::io;
use std::time::Duration;

use bytes::Buf;
use futures::FutureExt;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_io::socket::{set_incomplete, try_send_with_fin};
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::WriteHalf;
use tokio::time::timeout;

use super::transport::{ChunkSink, send_all};

/// Ready when the peer has sent a FIN or a reset, whether or not data is unread. Sockets are not
/// registered for priority data, so only the closed state wakes this interest.
const READ_CLOSED: Interest = Interest::PRIORITY;

#[derive(Debug)]
pub(super) struct ClientSink<'a> {
    half: WriteHalf<'a>,
    tls: Option<&'a SocketTls>,
    position: WritePosition,
    fin: Fin,
    is_last_write: bool,
    half_close_time_max: Duration,
}

/// Where the next write starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WritePosition {
    BeforeHead,
    /// The first byte of the head was sent as a probe.
    AfterProbe,
    InResponse,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fin {
    NotSeen,
    Seen,
    /// Something was written after the FIN. A client that has disconnected replies with a reset.
    Probed,
}

impl<'a> ClientSink<'a> {
    pub(super) fn new(half: WriteHalf<'a>, half_close_time_max: Duration) -> Self {
        let position = WritePosition::BeforeHead;
        Self {
            half,
            tls: None,
            position,
            fin: Fin::NotSeen,
            is_last_write: false,
            half_close_time_max,
        }
    }

    /// Sets the TLS state with which to encrypt what is written.
    pub(super) fn with_tls(self, tls: Option<&'a SocketTls>) -> Self {
        Self { tls, ..self }
    }

    /// The next write starts a response.
    pub(super) fn expect_response(&mut self) {
        self.position = WritePosition::BeforeHead;
    }

    fn probe(&mut self) -> io::Result<()> {
        let sent = match self.tls {
            None => self.half.try_write(b"H"),
            Some(tls) => tls.try_send(self.half.as_ref(), b"H"),
        };
        match sent {
            Ok(_) => self.position = WritePosition::AfterProbe,
            // An earlier response is still being sent, which has the same effect.
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
        }
        self.fin = Fin::Probed;
        Ok(())
    }
}

impl ChunkSink for ClientSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if chunks.is_empty() {
            return Ok(());
        }
        let is_interim =
            self.position != WritePosition::InResponse && is_interim_head(chunks.chunk());
        if self.position == WritePosition::AfterProbe {
            chunks.advance(1);
        }
        self.position =
            if is_interim { WritePosition::BeforeHead } else { WritePosition::InResponse };
        if self.fin == Fin::Seen {
            self.fin = Fin::Probed;
        }
        if self.is_last_write && self.tls.is_none() {
            try_send_with_fin(self.half.as_ref(), chunks);
        }
        match self.tls {
            None => send_all(self.half.as_ref(), chunks).await,
            Some(tls) => tls.send_all(self.half.as_ref(), chunks).await,
        }
    }

    fn set_incomplete(&mut self, is_incomplete: bool) {
        set_incomplete(self.half.as_ref(), is_incomplete);
    }

    fn expect_last_write(&mut self) {
        self.is_last_write = true;
    }

    /// The response headers already announced that the connection closes.
    fn finish(&mut self) {}

    async fn shutdown(&mut self) -> io::Result<()> {
        if let Some(tls) = self.tls {
            tls.close(self.half.as_ref()).await?;
        }
        self.half.shutdown().await
    }

    fn is_closed(&mut self) -> bool {
        let interest = match self.fin {
            Fin::Probed => Interest::ERROR,
            Fin::NotSeen | Fin::Seen => READ_CLOSED | Interest::ERROR,
        };
        self.half.ready(interest).now_or_never().is_some()
    }

    async fn closed(&mut self) {
        if self.fin == Fin::NotSeen {
            // The calls below report any error again.
            let _ = self.half.ready(READ_CLOSED).await;
            self.fin = Fin::Seen;
        }
        if self.fin == Fin::Seen
            && self.position == WritePosition::BeforeHead
            && self.probe().is_err()
        {
            return;
        }
        let time_max = (self.fin == Fin::Seen).then_some(self.half_close_time_max);
        Box::pin(wait_for_reset(self.half.as_ref(), time_max)).await;
    }
}

/// Waits for the client's reset, or for `time_max` if no probe could be sent to provoke one.
async fn wait_for_reset(stream: &TcpStream, time_max: Option<Duration>) {
    let reset = stream.ready(Interest::ERROR).map(drop);
    let Some(time_max) = time_max else { return reset.await };
    if timeout(time_max, reset).await.is_err() {
        tracing::debug!(
            limit = "http.http1.halfCloseTimeMax",
            "a client half-closed its connection during a response, which then stayed idle"
        );
    }
}

/// Whether this chunk is a 1xx head, so that another head follows.
fn is_interim_head(chunk: &[u8]) -> bool {
    chunk.starts_with(b"HTTP/1.1 1")
        && !chunk.starts_with(b"HTTP/1.1 101")
        && chunk.ends_with(b"\r\n\r\n")
}

#[cfg(test)]
mod tests;
