//! The writing half of a connection to an endpoint.

use std::io;
use std::time::Duration;

use futures::FutureExt;
use socket2::SockRef;
use tokio::io::{AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::net::tcp::WriteHalf;
use tokio::time::{Instant, timeout};

use crate::http::chunks::Chunks;
use crate::http::side::{Sink, send_all};
use crate::socket::{Facts, Silence};

/// The kernel cuts this connection once nothing that was sent on it is acknowledged for
/// `unheard_max`. It does the same to an endpoint that takes nothing because it is
/// busy, which may be so for as long as its host answers.
pub(super) struct EndpointSink<'a> {
    half: WriteHalf<'a>,
    unheard_max: Duration,
}

impl<'a> EndpointSink<'a> {
    pub(super) fn new(half: WriteHalf<'a>, unheard_max: Duration) -> Self {
        Self { half, unheard_max }
    }

    /// Writes to who is slow.
    async fn wait(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        let (mut is_patient, mut silence) = (false, Silence::default());
        let mut look = |stream: &TcpStream| match Facts::of(stream) {
            Some(facts) => silence.observe(&facts, Instant::now()),
            None => Duration::ZERO,
        };
        look(self.half.as_ref());
        loop {
            let written = timeout(self.unheard_max / 2, send_all(self.half.as_ref(), chunks)).await;
            let stream: &TcpStream = self.half.as_ref();
            match written {
                Ok(written) if is_patient => {
                    SockRef::from(stream).set_tcp_user_timeout(Some(self.unheard_max))?;
                    return written;
                }
                Ok(written) => return written,
                Err(_) => match look(stream) {
                    Duration::ZERO => {
                        SockRef::from(stream).set_tcp_user_timeout(None)?;
                        is_patient = true;
                    }
                    silence if silence >= self.unheard_max => {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    _ => {}
                },
            }
        }
    }
}

impl Sink for EndpointSink<'_> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        match send_all(self.half.as_ref(), chunks).now_or_never() {
            Some(written) => written,
            None => self.wait(chunks).await,
        }
    }

    fn finish(&mut self) {}

    async fn end(&mut self) -> io::Result<()> {
        self.half.shutdown().await
    }

    fn is_abandoned(&mut self) -> bool {
        let ready = self.half.ready(Interest::WRITABLE).now_or_never();
        matches!(ready, Some(Ok(ready)) if ready.is_write_closed())
    }
}

#[cfg(test)]
mod tests;
