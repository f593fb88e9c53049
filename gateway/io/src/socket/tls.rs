//! TLS on a TCP socket: the handshake, and the records of a client or an endpoint.
//!
//! The TLS state lives beside the socket instead of wrapping it. Both directions borrow it, and the
//! proxies still see the socket's FIN and reset.

use std::cell::RefCell;
use std::fmt;
use std::future::poll_fn;
use std::io::{self, BufRead as _, IoSlice, Write as _};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Buf;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncRead, Interest, ReadBuf};
use tokio::net::TcpStream;

use super::poll_send_slices;
use crate::limits;
use crate::memory::{MemoryBudget, Reservation};

/// The TLS state of one connection.
pub struct SocketTls {
    connection: RefCell<rustls::Connection>,
    buffered: RefCell<BufferedBytes>,
}

/// An estimate of what rustls buffers. It is charged to the memory budget only when a call leaves
/// bytes behind, so a request that never waits does not touch the shared counter.
struct BufferedBytes {
    /// Encrypted since the socket last took everything.
    unsent: usize,
    /// Read from the socket since the reader last took all plaintext.
    unread: usize,
    reservation: Reservation,
}

impl BufferedBytes {
    fn charge(&mut self) {
        self.reservation.resize(self.unsent + self.unread);
    }
}

impl SocketTls {
    pub async fn accept(
        config: Arc<rustls::ServerConfig>,
        socket: &TcpStream,
        budget: &MemoryBudget,
    ) -> io::Result<Self> {
        let server = rustls::ServerConnection::new(config).map_err(io::Error::other)?;
        let accepted = Self::establish(server.into(), socket, budget).await;
        if accepted.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
            // The handshake's own error is the one to report.
            let _ = tokio::time::timeout(limits::TLS_ALERT_LINGER_MAX, linger(socket)).await;
        }
        accepted
    }

    pub async fn connect(
        (config, name): (Arc<rustls::ClientConfig>, ServerName<'static>),
        socket: &TcpStream,
        budget: &MemoryBudget,
    ) -> io::Result<Self> {
        let client = rustls::ClientConnection::new(config, name).map_err(io::Error::other)?;
        Self::establish(client.into(), socket, budget).await
    }

    async fn establish(
        mut tls: rustls::Connection,
        socket: &TcpStream,
        budget: &MemoryBudget,
    ) -> io::Result<Self> {
        let mut reservation = budget.reserve(limits::EDGE_TLS_HANDSHAKE_BYTES);
        handshake(&mut tls, socket).await?;
        reservation.resize(0);
        let buffered = BufferedBytes { unsent: 0, unread: 0, reservation };
        Ok(Self { connection: RefCell::new(tls), buffered: RefCell::new(buffered) })
    }

    pub fn peer_certificates(&self) -> Vec<CertificateDer<'static>> {
        self.connection.borrow().peer_certificates().unwrap_or_default().to_vec()
    }

    /// The error that has ended the connection, such as the peer's alert. In TLS 1.3, a server
    /// refuses a client's certificate only after the handshake.
    pub fn failure(&self) -> Option<io::Error> {
        self.connection.borrow_mut().process_new_packets().err().map(invalid_data)
    }

    /// Waits for plaintext, and returns some without consuming it. It is empty at the end.
    pub async fn peek(&self, socket: &TcpStream) -> io::Result<Vec<u8>> {
        loop {
            match self.connection.borrow_mut().reader().fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                read => return read.map(<[u8]>::to_vec),
            }
            let read = || self.connection.borrow_mut().read_tls(&mut TryIo(socket));
            socket.async_io(Interest::READABLE, read).await?;
            self.failure().map_or(Ok(()), Err)?;
        }
    }

    /// Encrypts and sends all of `bytes`. If the future is cancelled, what it has taken from
    /// `bytes` is sent by the next write.
    pub fn send_all(
        &self,
        socket: &TcpStream,
        bytes: &mut impl Buf,
    ) -> impl Future<Output = io::Result<()>> {
        poll_fn(move |context| {
            while bytes.has_remaining() {
                let taken = {
                    let mut slices = [IoSlice::new(&[]); limits::EDGE_TLS_SLICES_MAX];
                    let count = bytes.chunks_vectored(&mut slices);
                    ready!(self.poll_encrypt(socket, context, &slices[..count]))?
                };
                bytes.advance(taken);
            }
            self.poll_flush(socket, context)
        })
    }

    /// Sends the earlier records, then encrypts some of `slices` and returns how many bytes. The
    /// new records wait for the next call or for [`Self::poll_flush`].
    pub fn poll_encrypt(
        &self,
        socket: &TcpStream,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_flush(socket, context))?;
        let tls = &mut *self.connection.borrow_mut();
        let buffered = &mut *self.buffered.borrow_mut();
        let usage = buffered.reservation.usage();
        tls.set_buffer_limit(Some(usage.read_size(limits::EDGE_TLS_UNSENT_BYTES_MAX)));
        let taken = tls.writer().write_vectored(slices)?;
        buffered.unsent += taken;
        Poll::Ready(if taken == 0 { Err(io::ErrorKind::WriteZero.into()) } else { Ok(taken) })
    }

    pub fn poll_flush(
        &self,
        socket: &TcpStream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let tls = &mut *self.connection.borrow_mut();
        let buffered = &mut *self.buffered.borrow_mut();
        while tls.wants_write() {
            match tls.write_tls(&mut PollWriter { socket, context }) {
                Ok(0) => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                Ok(_) => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    buffered.charge();
                    return Poll::Pending;
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
        }
        buffered.unsent = 0;
        buffered.charge();
        Poll::Ready(Ok(()))
    }

    /// Encrypts a few bytes and sends them if the socket has room, or else with the next write.
    pub fn try_send(&self, socket: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
        let tls = &mut *self.connection.borrow_mut();
        if tls.wants_write() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let taken = tls.writer().write(bytes)?;
        match tls.write_tls(&mut TryIo(socket)) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(error),
            Ok(_) | Err(_) => Ok(taken),
        }
    }

    /// Sends `close_notify`, once. The socket stays open.
    pub fn poll_close(
        &self,
        socket: &TcpStream,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        self.connection.borrow_mut().send_close_notify();
        self.poll_flush(socket, context)
    }

    pub fn close(&self, socket: &TcpStream) -> impl Future<Output = io::Result<()>> {
        poll_fn(move |context| self.poll_close(socket, context))
    }

    fn poll_read(
        &self,
        socket: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let tls = &mut *self.connection.borrow_mut();
        let buffered = &mut *self.buffered.borrow_mut();
        loop {
            let mut reader = tls.reader();
            match reader.fill_buf() {
                Ok(plain) => {
                    let count = plain.len().min(buffer.remaining());
                    buffer.put_slice(&plain[..count]);
                    if count == plain.len() {
                        buffered.unread = 0;
                    }
                    buffered.charge();
                    reader.consume(count);
                    return Poll::Ready(Ok(()));
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                // Many clients close without `close_notify`. HTTP's framing detects a truncation.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    return Poll::Ready(Ok(()));
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
            match tls.read_tls(&mut PollReader { socket: &mut *socket, context }) {
                // Records without plaintext, such as key updates, must not add up.
                Ok(count) => {
                    let unread = buffered.unread + count;
                    buffered.unread = unread.min(limits::EDGE_TLS_UNREAD_BYTES_MAX);
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    buffered.charge();
                    return Poll::Pending;
                }
                Err(error) => return Poll::Ready(Err(error)),
            }
            tls.process_new_packets().map_err(invalid_data)?;
        }
    }
}

/// A TLS 1.3 client sends its request before it learns that its certificate is refused. Closing
/// with those bytes unread would send a reset, which hides the alert.
async fn linger(socket: &TcpStream) -> io::Result<()> {
    socket2::SockRef::from(socket).shutdown(std::net::Shutdown::Write)?;
    while socket.async_io(Interest::READABLE, || socket.try_read(&mut [0; 4096])).await? > 0 {}
    Ok(())
}

impl fmt::Debug for SocketTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SocketTls")
    }
}

/// Reads a socket, and decrypts what it reads if the connection has TLS.
#[derive(Debug)]
pub struct PlainReader<'a, S> {
    pub socket: S,
    pub tls: Option<&'a SocketTls>,
}

impl<S: AsyncRead + Unpin> AsyncRead for PlainReader<'_, S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { socket, tls } = self.get_mut();
        match tls {
            None => Pin::new(socket).poll_read(context, buffer),
            Some(tls) => tls.poll_read(socket, context, buffer),
        }
    }
}

/// On a TLS error, it sends the alert before returning.
async fn handshake(tls: &mut rustls::Connection, socket: &TcpStream) -> io::Result<()> {
    while tls.is_handshaking() || tls.wants_write() {
        let done = if tls.wants_write() {
            socket.writable().await?;
            tls.write_tls(&mut TryIo(socket))
        } else {
            socket.readable().await?;
            tls.read_tls(&mut TryIo(socket))
        };
        match done {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(error) => return Err(error),
        }
        if let Err(error) = tls.process_new_packets() {
            // Best effort: the peer may be gone.
            let _ = tls.write_tls(&mut TryIo(socket));
            return Err(invalid_data(error));
        }
    }
    Ok(())
}

fn invalid_data(error: rustls::Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Adapts the socket to `Read`, and registers the task's waker if a read would block.
struct PollReader<'a, 'b, S> {
    socket: &'a mut S,
    context: &'a mut Context<'b>,
}

impl<S: AsyncRead + Unpin> io::Read for PollReader<'_, '_, S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut read = ReadBuf::new(buffer);
        match Pin::new(&mut *self.socket).poll_read(self.context, &mut read) {
            Poll::Ready(result) => result.map(|()| read.filled().len()),
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }
}

/// Adapts the socket to `Read` and `Write`; returns `WouldBlock` without registering a waker.
struct TryIo<'a>(&'a TcpStream);

impl io::Read for TryIo<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(buffer)
    }
}

impl io::Write for TryIo<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.try_write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Adapts the socket to `Write`, and registers the task's waker if a write would block.
struct PollWriter<'a, 'b, 'c> {
    socket: &'a TcpStream,
    context: &'b mut Context<'c>,
}

impl io::Write for PollWriter<'_, '_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match poll_send_slices(self.socket, self.context, slices) {
            Poll::Ready(result) => result,
            Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
