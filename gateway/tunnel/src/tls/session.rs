//! Runs a `rustls` connection over a non-blocking socket.

use std::future::poll_fn;
use std::io::{self, IoSlice, Write as _};
use std::task::{Context, Poll};

use super::record::{RecordBuilder, SLICES};
use super::socket::{PollIo, TlsSocket};

/// Bytes that TLS 1.3 adds to a record: header, content type and tag.
const OVERHEAD_BYTES: usize = 22;

/// A TLS connection and the number of its unsent bytes.
#[derive(Debug)]
pub(super) struct TlsSession {
    tls: rustls::Connection,
    unsent: usize,
}

impl TlsSession {
    pub(super) fn new(mut tls: rustls::Connection) -> Self {
        // The driver enforces the limit.
        tls.set_buffer_limit(None);
        Self { tls, unsent: 0 }
    }

    pub(super) fn tls(&self) -> &rustls::Connection {
        &self.tls
    }

    /// Runs the handshake, as client or server. On a TLS error, it sends the alert before
    /// returning.
    pub(super) async fn handshake(&mut self, socket: &mut TlsSocket) -> io::Result<()> {
        poll_fn(|context| {
            while self.tls.is_handshaking() || self.tls.wants_write() {
                match self.tls.complete_io(&mut PollIo { socket, context }) {
                    Ok((0, 0)) => return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into())),
                    Ok(_) => {}
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                        return Poll::Pending;
                    }
                    Err(error) => return Poll::Ready(Err(error)),
                }
            }
            Poll::Ready(Ok(()))
        })
        .await
    }

    /// Decrypts `bytes` and passes the plaintext to `handle`.
    pub(super) fn receive<E: From<io::Error>>(
        &mut self,
        mut bytes: &[u8],
        mut handle: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        while !bytes.is_empty() {
            let taken = self.tls.read_tls(&mut bytes)?;
            let processed = self.tls.process_new_packets();
            processed.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            self.drain_plaintext(&mut handle)?;
            if taken == 0 {
                // `rustls` reads nothing after `close_notify`.
                return Ok(());
            }
        }
        Ok(())
    }

    /// Passes on already decrypted plaintext, such as data that arrived with the end of the
    /// handshake.
    pub(super) fn drain_plaintext<E: From<io::Error>>(
        &mut self,
        handle: &mut impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        use std::io::BufRead as _;
        loop {
            let mut reader = self.tls.reader();
            let count = match reader.fill_buf() {
                Ok(chunk) => {
                    handle(chunk)?;
                    chunk.len()
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
                Err(error) => return Err(error.into()),
            };
            if count == 0 {
                return Ok(());
            }
            reader.consume(count);
        }
    }

    pub(super) fn unsent(&self) -> usize {
        self.unsent
    }

    pub(super) fn write(&mut self, record: &RecordBuilder) -> io::Result<()> {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let count = record.fill_slices(&mut slices);
        let written = self.tls.writer().write_vectored(&slices[..count])?;
        if written != record.length() {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.unsent += written + OVERHEAD_BYTES;
        Ok(())
    }

    pub(super) fn close(&mut self) {
        self.tls.send_close_notify();
    }

    /// Ready when everything is written to the socket.
    pub(super) fn poll_flush(
        &mut self,
        socket: &mut TlsSocket,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while self.tls.wants_write() {
            let mut writer = PollIo { socket, context };
            match self.tls.write_tls(&mut writer) {
                Ok(count) => self.unsent = self.unsent.saturating_sub(count),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        self.unsent = 0;
        Poll::Ready(Ok(()))
    }
}
