//! Copies bytes in both directions until both have ended or one side fails.
//!
//! A half-close is forwarded and leaves the other direction open. A failure is forwarded as a
//! reset.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use futures::future::LocalBoxFuture;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_io::socket::{ResetGuard, poll_send};
use rialto_gateway_tunnel::{CHUNKS_PER_READ, RecvStream, ResetCode, SendStream, StreamError};
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::sleep;

mod resets;

use resets::{RelaySocket, WrapError, unless_sender_reset, wait_socket_error, wait_stream_reset};

/// The bytes that a relay has read from and written to its first socket. They are counted as they
/// pass, because a flow may last for days or be interrupted.
#[derive(Default)]
pub struct RelayBytes {
    pub read: Cell<u64>,
    pub written: Cell<u64>,
    /// The socket's peer closed its direction, and had been sent data by then.
    pub socket_closed_after_reply: Cell<bool>,
    /// The same for the relay's other end.
    pub other_closed_after_reply: Cell<bool>,
}

pub trait ByteCounter {
    fn add_bytes(&self, read: u64, written: u64);
}

pub trait BandwidthLimit {
    fn is_limited(&self) -> bool;

    /// Waits until some of the `ready` bytes may be sent, and returns how many.
    fn acquire(&self, ready: usize) -> LocalBoxFuture<'_, usize>;
}

/// The byte counters and limits of a relay.
pub struct RelayMeter<'a> {
    pub bytes: &'a RelayBytes,
    /// Only set at the source gateway, where the first socket is the client's.
    pub traffic: Option<&'a dyn ByteCounter>,
    pub idle_max: Option<Duration>,
    /// The bandwidth limit. Only set at the endpoint's gateway.
    pub throttle: Option<&'a dyn BandwidthLimit>,
}

#[derive(Clone, Copy)]
pub enum Direction {
    Read,
    Written,
}

impl RelayMeter<'_> {
    #[inline]
    pub fn count(&self, direction: Direction, bytes: usize) {
        let (read, written) = match direction {
            Direction::Read => (bytes as u64, 0),
            Direction::Written => (0, bytes as u64),
        };
        self.bytes.read.update(|total| total + read);
        self.bytes.written.update(|total| total + written);
        self.traffic.inspect(|traffic| traffic.add_bytes(read, written));
    }

    fn record_close(&self, direction: Direction) {
        let bytes = self.bytes;
        match direction {
            Direction::Read => bytes.socket_closed_after_reply.set(bytes.written.get() > 0),
            Direction::Written => bytes.other_closed_after_reply.set(bytes.read.get() > 0),
        }
    }

    fn throttle(&self) -> Option<&dyn BandwidthLimit> {
        self.throttle.filter(|throttle| throttle.is_limited())
    }

    /// Splits off as much of `chunk` as the bandwidth limit allows, and counts it for `direction`.
    async fn next_piece(&self, chunk: &mut Bytes, direction: Direction) -> Bytes {
        let piece = match self.throttle() {
            Some(throttle) => chunk.split_to(throttle.acquire(chunk.len()).await),
            None => std::mem::take(chunk),
        };
        self.count(direction, piece.len());
        piece
    }

    /// Resolves after an idle time between `idle_max` and twice that.
    async fn idle_timeout(&self) -> TcpRelayError {
        let Some(idle_max) = self.idle_max else { return std::future::pending().await };
        let total = || self.bytes.read.get() + self.bytes.written.get();
        loop {
            let before = total();
            sleep(idle_max).await;
            if total() == before {
                return TcpRelayError::Idle;
            }
        }
    }
}

/// Why a flow ended before both directions were closed.
#[derive(Debug, thiserror::Error)]
pub enum TcpRelayError {
    #[error("the client's connection broke")]
    Client(#[source] io::Error),
    #[error("the endpoint's connection broke")]
    Endpoint(#[source] io::Error),
    #[error("the flow's tunnel stream broke")]
    Tunnel(#[source] StreamError),
    #[error("the idle timeout of the service's policy expired")]
    Idle,
}

impl TcpRelayError {
    /// The `reason` metric label.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Client(_) | Self::Endpoint(_) => "socket_broke",
            Self::Idle => "idle",
            Self::Tunnel(StreamError::Reset(_) | StreamError::Stopped(_)) => "reset_by_peer",
            Self::Tunnel(StreamError::ConnectionLost(_)) => "connection_lost",
            Self::Tunnel(StreamError::Closed) => "stream_closed",
        }
    }

    /// Whether the endpoint reset the connection, here or behind the tunnel.
    pub fn is_endpoint_reset(&self) -> bool {
        matches!(
            self,
            Self::Endpoint(_)
                | Self::Tunnel(
                    StreamError::Reset(ResetCode::Reset) | StreamError::Stopped(ResetCode::Reset)
                )
        )
    }

    fn reset_code(&self) -> ResetCode {
        match self {
            Self::Client(_) | Self::Endpoint(_) | Self::Idle => ResetCode::Reset,
            Self::Tunnel(error) => error.reset_code(),
        }
    }
}

pub async fn relay_tunnel(
    scratch: &ScratchBuffer,
    (socket, tls, owner): (&mut TcpStream, Option<&SocketTls>, WrapError),
    send: &mut SendStream,
    recv: &mut RecvStream,
    meter: &RelayMeter<'_>,
) -> Result<(), TcpRelayError> {
    let socket_ended = Cell::new(false);
    let end = &RelaySocket::new(owner, tls, send.round_trip());
    let mut socket = ResetGuard::armed(socket);
    let (mut read, mut write) = socket.stream.split();
    let both = async {
        tokio::try_join!(
            async {
                copy_to_tunnel(scratch, (&mut read, end), send, meter).await?;
                socket_ended.set(true);
                Ok::<_, TcpRelayError>(())
            },
            async {
                copy_to_socket(recv, (&mut write, end), meter).await?;
                socket.is_complete = true;
                Ok(())
            },
        )
    };
    let outcome = tokio::select! {
        biased;
        ended = both => ended.map(drop),
        idle = meter.idle_timeout(), if meter.idle_max.is_some() => Err(idle),
    };
    let Err(error) = outcome else { return Ok(()) };
    // A direction that ended cleanly was handed over completely, and its data must still arrive.
    if !socket_ended.get() {
        if matches!(error, TcpRelayError::Client(_) | TcpRelayError::Endpoint(_)) {
            Box::pin(end.wait_for_tunnel(send.connection())).await;
        }
        send.reset(error.reset_code());
    }
    if !socket.is_complete {
        recv.stop(error.reset_code());
    }
    Err(error)
}

pub async fn relay_sockets(
    scratch: &ScratchBuffer,
    (client, tls): (&mut TcpStream, Option<&SocketTls>),
    (endpoint, endpoint_tls): (&mut TcpStream, Option<&SocketTls>),
    meter: &RelayMeter<'_>,
) -> Result<(), TcpRelayError> {
    let (mut client, mut endpoint) = (ResetGuard::armed(client), ResetGuard::armed(endpoint));
    let (client_read, client_write) = client.stream.split();
    let (endpoint_read, endpoint_write) = endpoint.stream.split();
    let client_end = &RelaySocket::new(TcpRelayError::Client, tls, Duration::ZERO);
    let endpoint_end = &RelaySocket::new(TcpRelayError::Endpoint, endpoint_tls, Duration::ZERO);
    let both = async {
        tokio::try_join!(
            copy_socket(
                scratch,
                (client_read, client_end),
                (endpoint_write, endpoint_end),
                meter,
                Direction::Read
            ),
            copy_socket(
                scratch,
                (endpoint_read, endpoint_end),
                (client_write, client_end),
                meter,
                Direction::Written
            ),
        )
    };
    let outcome = tokio::select! {
        biased;
        ended = both => ended.map(drop),
        idle = meter.idle_timeout(), if meter.idle_max.is_some() => Err(idle),
    };
    client.is_complete = outcome.is_ok();
    endpoint.is_complete = outcome.is_ok();
    outcome
}

async fn copy_to_tunnel(
    scratch: &ScratchBuffer,
    (socket, end): (&mut ReadHalf<'_>, &RelaySocket<'_>),
    send: &mut SendStream,
    meter: &RelayMeter<'_>,
) -> Result<(), TcpRelayError> {
    loop {
        let mut chunk = end.read(scratch, socket).await?;
        if chunk.is_empty() {
            meter.record_close(Direction::Read);
            return send.finish().map_err(TcpRelayError::Tunnel);
        }
        while !chunk.is_empty() {
            let piece = meter.next_piece(&mut chunk, Direction::Read).await;
            let written = pin!(send.write_chunk(piece));
            let written = unless_sender_reset(written, || wait_socket_error(socket.as_ref())).await;
            written.map_err(end.wrap_error)?.map_err(TcpRelayError::Tunnel)?;
        }
    }
}

async fn copy_to_socket(
    recv: &mut RecvStream,
    (socket, end): (&mut WriteHalf<'_>, &RelaySocket<'_>),
    meter: &RelayMeter<'_>,
) -> Result<(), TcpRelayError> {
    // Start small, because most flows are mostly idle. The batch grows for bulk transfers.
    let mut batch = vec![Bytes::new(); 4];
    while let Some(count) = recv.read_chunks(&mut batch).await.map_err(TcpRelayError::Tunnel)? {
        let chunks = &mut batch[..count];
        if meter.throttle().is_some() || end.tls.is_some() {
            let mut all = Bytes::from(chunks.concat());
            chunks.fill(Bytes::new());
            while !all.is_empty() {
                let piece = meter.next_piece(&mut all, Direction::Written).await;
                let written = pin!(end.write_all(socket, &piece));
                let written = unless_sender_reset(written, || wait_stream_reset(recv)).await;
                end.delay_write_error(written.map_err(TcpRelayError::Tunnel)?).await?;
            }
        } else {
            meter.count(Direction::Written, chunks.iter().map(Bytes::len).sum());
            let written = pin!(write_all(socket.as_ref(), chunks));
            let written = unless_sender_reset(written, || wait_stream_reset(recv)).await;
            end.delay_write_error(written.map_err(TcpRelayError::Tunnel)?).await?;
        }
        if count == batch.len() && count < CHUNKS_PER_READ {
            batch.resize(2 * count, Bytes::new());
        }
    }
    meter.record_close(Direction::Written);
    end.shutdown(socket).await
}

/// Uses vectored writes; writing each chunk separately would cost a system call per packet.
async fn write_all(socket: &TcpStream, mut chunks: &mut [Bytes]) -> io::Result<()> {
    while !chunks.is_empty() {
        let mut written = poll_fn(|context| poll_send(socket, context, chunks.iter())).await?;
        while let Some(first) = chunks.first_mut()
            && written >= first.len()
        {
            written -= first.len();
            // Free it immediately, because it holds the transport's flow control credit and memory.
            *first = Bytes::new();
            chunks = &mut chunks[1..];
        }
        if let Some(first) = chunks.first_mut() {
            first.advance(written);
        }
    }
    Ok(())
}

async fn copy_socket(
    scratch: &ScratchBuffer,
    (mut from, sender): (ReadHalf<'_>, &RelaySocket<'_>),
    (mut to, reader): (WriteHalf<'_>, &RelaySocket<'_>),
    meter: &RelayMeter<'_>,
    direction: Direction,
) -> Result<(), TcpRelayError> {
    loop {
        let mut chunk = sender.read(scratch, &mut from).await?;
        if chunk.is_empty() {
            meter.record_close(direction);
            return reader.shutdown(&mut to).await;
        }
        while !chunk.is_empty() {
            let piece = meter.next_piece(&mut chunk, direction).await;
            let written = pin!(reader.write_all(&mut to, &piece));
            let written = unless_sender_reset(written, || wait_socket_error(from.as_ref())).await;
            reader.delay_write_error(written.map_err(sender.wrap_error)?).await?;
        }
    }
}
