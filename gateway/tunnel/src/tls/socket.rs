//! What a TLS tunnel connection runs over: a TCP socket, or a stream of a connection to a relay.

use std::io::{self, IoSlice};
use std::net::{Shutdown, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use rialto_gateway_io::socket::{TcpStats, limit_backoff, poll_send_slices, reset_on_drop};
use rialto_transport::limits::RESTING_FLOWS_PING_INTERVAL;
use rialto_transport::send_queue::SendQueueLimit;
use rialto_wire::proxy::OutboundStream;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead as _, AsyncWrite as _, ReadBuf};
use tokio::net::TcpStream;

use crate::limits;
use crate::{RecvStream, SendStream};

#[derive(Debug)]
pub enum TlsSocket {
    Direct(TcpStream),
    /// A connection to an HTTP proxy, after CONNECT.
    Proxied(OutboundStream),
    Relayed(Box<RelayedStream>),
}

/// A stream that a relay has joined to one of another gateway.
#[derive(Debug)]
pub struct RelayedStream {
    pub send: SendStream,
    pub recv: RecvStream,
    pub(crate) relay_address: SocketAddr,
}

impl TlsSocket {
    fn tcp(&self) -> Option<&TcpStream> {
        match self {
            Self::Direct(stream) => Some(stream),
            Self::Proxied(stream) => Some(stream.tcp()),
            Self::Relayed(_) => None,
        }
    }

    pub fn configure(&self, outage_max: Duration) -> io::Result<()> {
        let Some(stream) = self.tcp() else { return Ok(()) };
        stream.set_nodelay(true)?;
        // The kernel keeps a resting connection in the tables of firewalls without waking a worker.
        let interval = RESTING_FLOWS_PING_INTERVAL;
        let keepalive = TcpKeepalive::new().with_time(interval).with_interval(interval);
        SockRef::from(stream).set_tcp_keepalive(&keepalive)?;
        // With a limited backoff, the kernel would use up its retransmissions during an outage.
        SockRef::from(stream)
            .set_tcp_user_timeout(Some(limits::OUTAGE_BACKSTOP_FACTOR * outage_max))?;
        self.limit_unsent(SendQueueLimit::MAX)
    }

    /// Makes the kernel retransmit at least this often, and returns whether that is possible.
    pub(super) fn limit_backoff(&self, time_max: Duration) -> bool {
        match self {
            Self::Direct(stream) => limit_backoff(stream, time_max).is_ok(),
            Self::Proxied(_) => false,
            // The connections to the relay recover by themselves.
            Self::Relayed(_) => true,
        }
    }

    /// Limits the data that waits in the kernel (`TCP_NOTSENT_LOWAT`).
    pub(super) fn limit_unsent(&self, limit: SendQueueLimit) -> io::Result<()> {
        let bytes = u32::try_from(limit.bytes()).unwrap_or(u32::MAX);
        self.tcp().map_or(Ok(()), |stream| SockRef::from(stream).set_tcp_notsent_lowat(bytes))
    }

    /// Whether [`Self::stats`] describes the whole path, and not only that to a proxy or relay.
    pub(super) fn is_direct(&self) -> bool {
        matches!(self, Self::Direct(_))
    }

    pub fn stats(&self) -> Option<TcpStats> {
        match self {
            Self::Direct(_) | Self::Proxied(_) => TcpStats::from_socket(self.tcp()?),
            Self::Relayed(stream) => {
                let round_trip = stream.send.round_trip();
                Some(TcpStats { round_trip, round_trip_min: round_trip, ..TcpStats::default() })
            }
        }
    }

    /// Reads into `buffer`. Zero bytes mean EOF.
    pub fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let mut read = ReadBuf::new(buffer);
        match self {
            Self::Direct(stream) => ready!(Pin::new(stream).poll_read(context, &mut read))?,
            Self::Proxied(stream) => ready!(Pin::new(stream).poll_read(context, &mut read))?,
            Self::Relayed(stream) => return stream.poll_read(context, buffer),
        }
        Poll::Ready(Ok(read.filled().len()))
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self {
            Self::Direct(stream) => poll_send_slices(stream, context, slices),
            Self::Proxied(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            Self::Relayed(stream) => stream.poll_write(context, slices),
        }
    }

    /// Ends the sending direction.
    pub fn shut_down(&mut self) -> io::Result<()> {
        match self {
            Self::Direct(stream) => SockRef::from(&*stream).shutdown(Shutdown::Write),
            Self::Proxied(stream) => SockRef::from(stream.tcp()).shutdown(Shutdown::Write),
            Self::Relayed(stream) => Ok(stream.send.finish()?),
        }
    }

    /// A dropped stream is always reset.
    pub fn reset_on_drop(&self) {
        self.tcp().into_iter().for_each(reset_on_drop);
    }
}

impl RelayedStream {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let mut chunks = [Bytes::new()];
        while chunks[0].is_empty() {
            if ready!(self.recv.poll_read_chunks(context, &mut chunks))?.is_none() {
                return Poll::Ready(Ok(0));
            }
        }
        let [mut chunk] = chunks;
        let taken = chunk.split_to(chunk.len().min(buffer.len()));
        buffer[..taken.len()].copy_from_slice(&taken);
        self.recv.unread(chunk);
        Poll::Ready(Ok(taken.len()))
    }

    fn poll_write(
        &mut self,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut chunk = BytesMut::with_capacity(slices.iter().map(|slice| slice.len()).sum());
        slices.iter().for_each(|slice| chunk.extend_from_slice(slice));
        let written = ready!(self.send.poll_write_chunks(context, &mut [chunk.freeze()]))?;
        Poll::Ready(Ok(written.bytes))
    }
}

/// Adapts the socket to `Read` and `Write`, and registers the task's waker if either would block.
pub(super) struct PollIo<'a, 'b> {
    pub(super) socket: &'a mut TlsSocket,
    pub(super) context: &'a mut Context<'b>,
}

impl io::Read for PollIo<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        or_would_block(self.socket.poll_read(self.context, buffer))
    }
}

impl io::Write for PollIo<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_vectored(&[IoSlice::new(bytes)])
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        or_would_block(self.socket.poll_write(self.context, slices))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn or_would_block(polled: Poll<io::Result<usize>>) -> io::Result<usize> {
    match polled {
        Poll::Ready(result) => result,
        Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
    }
}
