//! The write half of an HTTP/1.1 connection to an endpoint.

use std::io;
use std::time::Duration;

use futures::FutureExt;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_io::prefetch::rarely;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_io::socket::{AckTimer, TcpStats, set_incomplete};
use socket2::SockRef;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::WriteHalf;
use tokio::time::{Instant, timeout};

use crate::http::transport::{ChunkSink, send_all};

/// `TCP_USER_TIMEOUT` closes the connection when sent data stays unacknowledged for `ack_timeout`.
/// It would also close the connection to a busy endpoint with a zero window, so this sink lifts it
/// while the endpoint's host still responds.
pub(super) struct EndpointSink<'a> {
    half: WriteHalf<'a>,
    tls: Option<&'a SocketTls>,
    ack_timeout: Duration,
}

impl<'a> EndpointSink<'a> {
    pub(super) fn new(
        half: WriteHalf<'a>,
        tls: Option<&'a SocketTls>,
        ack_timeout: Duration,
    ) -> Self {
        Self { half, tls, ack_timeout }
    }

    /// Cancel safe.
    async fn send(&self, chunks: &mut Chunks) -> io::Result<()> {
        match self.tls {
            None => send_all(self.half.as_ref(), chunks).await,
            Some(tls) => tls.send_all(self.half.as_ref(), chunks).await,
        }
    }

    /// The slow path, for a write that blocks.
    async fn write_blocked(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        let mut is_timeout_lifted = false;
        let mut silence = AckTimer::default();
        let mut unacked_for = |stream: &TcpStream| match TcpStats::from_socket(stream) {
            Some(info) => silence.observe(&info, Instant::now()),
            None => Duration::ZERO,
        };
        unacked_for(self.half.as_ref());
        loop {
            let written = timeout(self.ack_timeout / 2, self.send(chunks)).await;
            let stream: &TcpStream = self.half.as_ref();
            match written {
                Ok(written) if is_timeout_lifted => {
                    SockRef::from(stream).set_tcp_user_timeout(Some(self.ack_timeout))?;
                    return written;
                }
                Ok(written) => return written,
                Err(_) => match unacked_for(stream) {
                    Duration::ZERO => {
                        SockRef::from(stream).set_tcp_user_timeout(None)?;
                        is_timeout_lifted = true;
                    }
                    silence if silence >= self.ack_timeout => {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    _ => {}
                },
            }
        }
    }
}

impl ChunkSink for EndpointSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        match self.send(chunks).now_or_never() {
            Some(written) => written,
            None => rarely(|| self.write_blocked(chunks)).await,
        }
    }

    fn set_incomplete(&mut self, is_incomplete: bool) {
        set_incomplete(self.half.as_ref(), is_incomplete);
    }

    fn finish(&mut self) {}

    async fn shutdown(&mut self) -> io::Result<()> {
        if let Some(tls) = self.tls {
            tls.close(self.half.as_ref()).await?;
        }
        self.half.shutdown().await
    }

    fn is_closed(&mut self) -> bool {
        let ready = self.half.ready(Interest::WRITABLE).now_or_never();
        matches!(ready, Some(Ok(ready)) if ready.is_write_closed())
    }
}

#[cfg(test)]
mod tests;
