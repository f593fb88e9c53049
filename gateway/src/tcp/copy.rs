//! Bytes both ways until both ends have ended, or one broke off.
//!
//! An end of one direction is passed on and leaves the other open; a break is passed on as a reset.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::time::sleep;

use crate::scratch::Scratch;
use crate::socket::{poll_send, reset};
use crate::throttle::Throttle;
use crate::tunnel::{CHUNKS_PER_READ, RecvStream, ResetCode, SendStream, StreamError};

mod resets;

use resets::{End, Owner, failure_of, reset_of, unless_sender_left};

/// Payload bytes, as seen from the socket that is named first.
#[derive(Debug, Default)]
pub(crate) struct Counts<'a> {
    pub(crate) read: Passed<'a>,
    pub(crate) written: Passed<'a>,
    /// After how long without a byte the flow ends.
    pub(crate) idle_max: Option<Duration>,
    /// Only next to the endpoint.
    pub(crate) throttle: Option<Throttle<'a>>,
}

impl Counts<'_> {
    fn throttle(&self) -> Option<&Throttle<'_>> {
        self.throttle.as_ref().filter(|throttle| throttle.is_on())
    }

    /// Takes of `chunk` what may pass next, and counts it for a direction.
    async fn next_of(&self, chunk: &mut Bytes, direction: &Passed<'_>) -> Bytes {
        let piece = match self.throttle() {
            Some(throttle) => chunk.split_to(throttle.wait(throttle.book(chunk.len())).await),
            None => std::mem::take(chunk),
        };
        direction.add(piece.len());
        piece
    }

    /// Resolves once nothing has passed for so long, or for up to twice as long.
    async fn quiet(&self) -> Broken {
        let Some(idle_max) = self.idle_max else { return std::future::pending().await };
        let passed = || self.read.total() + self.written.total();
        loop {
            let before = passed();
            sleep(idle_max).await;
            if passed() == before {
                return Broken::Idle;
            }
        }
    }
}

/// Bytes of one direction, counted as they pass: a flow may live for days.
#[derive(Debug, Default)]
pub(crate) struct Passed<'a> {
    total: Cell<u64>,
    /// Whoever else counts them.
    also: Option<&'a Cell<u64>>,
}

impl<'a> Passed<'a> {
    pub(crate) fn told_to(also: &'a Cell<u64>) -> Self {
        Self { total: Cell::new(0), also: Some(also) }
    }

    pub(crate) fn total(&self) -> u64 {
        self.total.get()
    }

    fn add(&self, bytes: usize) {
        let bytes = bytes as u64;
        self.total.set(self.total.get() + bytes);
        if let Some(also) = self.also {
            also.set(also.get() + bytes);
        }
    }
}

/// Why a flow ended before both directions had.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Broken {
    #[error("the client's connection broke")]
    Client(#[source] io::Error),
    #[error("the endpoint's connection broke")]
    Endpoint(#[source] io::Error),
    #[error("the flow's tunnel stream broke")]
    Tunnel(#[source] StreamError),
    #[error("nothing passed for as long as its service's policy allows")]
    Idle,
}

impl Broken {
    /// The counter's label.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Client(_) | Self::Endpoint(_) => "socket_broke",
            Self::Idle => "idle",
            Self::Tunnel(StreamError::Reset(_) | StreamError::Stopped(_)) => "reset_by_peer",
            Self::Tunnel(StreamError::ConnectionLost(_)) => "connection_lost",
            Self::Tunnel(StreamError::Closed) => "stream_closed",
        }
    }

    fn code(&self) -> ResetCode {
        match self {
            Self::Client(_) | Self::Endpoint(_) | Self::Idle => ResetCode::Reset,
            Self::Tunnel(error) => error.reset_code(),
        }
    }
}

/// Between a socket and a tunnel stream.
pub(crate) async fn through(
    scratch: &Scratch,
    (socket, owner): (&mut TcpStream, Owner),
    send: &mut SendStream,
    recv: &mut RecvStream,
    counts: &Counts<'_>,
) -> Result<(), Broken> {
    let (socket_ended, tunnel_ended) = (Cell::new(false), Cell::new(false));
    let end = &End::new(owner, send.round_trip());
    let (mut read, mut write) = socket.split();
    let both = async {
        tokio::try_join!(
            async {
                to_tunnel(scratch, (&mut read, end), send, counts).await?;
                socket_ended.set(true);
                Ok::<_, Broken>(())
            },
            async {
                to_socket(recv, (&mut write, end), counts).await?;
                tunnel_ended.set(true);
                Ok(())
            },
        )
    };
    let outcome = tokio::select! {
        biased;
        ended = both => ended.map(drop),
        idle = counts.quiet(), if counts.idle_max.is_some() => Err(idle),
    };
    let Err(broken) = outcome else { return Ok(()) };
    // What ended in order was handed over whole and must still arrive.
    if !socket_ended.get() {
        send.reset(broken.code());
    }
    if !tunnel_ended.get() {
        recv.stop(broken.code());
        reset(socket);
    }
    Err(broken)
}

/// Between two sockets.
pub(crate) async fn between(
    scratch: &Scratch,
    client: &mut TcpStream,
    endpoint: &mut TcpStream,
    counts: &Counts<'_>,
) -> Result<(), Broken> {
    let (client_read, client_write) = client.split();
    let (endpoint_read, endpoint_write) = endpoint.split();
    let of_client = &End::new(Broken::Client, Duration::ZERO);
    let of_endpoint = &End::new(Broken::Endpoint, Duration::ZERO);
    let both = async {
        tokio::try_join!(
            pass(
                scratch,
                (client_read, of_client),
                (endpoint_write, of_endpoint),
                counts,
                &counts.read
            ),
            pass(
                scratch,
                (endpoint_read, of_endpoint),
                (client_write, of_client),
                counts,
                &counts.written
            ),
        )
    };
    let outcome = tokio::select! {
        biased;
        ended = both => ended.map(drop),
        idle = counts.quiet(), if counts.idle_max.is_some() => Err(idle),
    };
    if outcome.is_err() {
        reset(client);
        reset(endpoint);
    }
    outcome
}

async fn to_tunnel(
    scratch: &Scratch,
    (socket, end): (&mut ReadHalf<'_>, &End),
    send: &mut SendStream,
    counts: &Counts<'_>,
) -> Result<(), Broken> {
    loop {
        let mut chunk = end.read(scratch, socket).await?;
        if chunk.is_empty() {
            return send.finish().map_err(Broken::Tunnel);
        }
        while !chunk.is_empty() {
            let piece = counts.next_of(&mut chunk, &counts.read).await;
            let written = pin!(send.write_chunk(piece));
            let written = unless_sender_left(written, || failure_of(socket.as_ref())).await;
            written.map_err(end.owner)?.map_err(Broken::Tunnel)?;
        }
    }
}

async fn to_socket(
    recv: &mut RecvStream,
    (socket, end): (&mut WriteHalf<'_>, &End),
    counts: &Counts<'_>,
) -> Result<(), Broken> {
    // Most flows wait most of the time, with little; there is more room where they come in bulk.
    let mut room = vec![Bytes::new(); 4];
    while let Some(taken) = recv.read_chunks(&mut room).await.map_err(Broken::Tunnel)? {
        let chunks = &mut room[..taken];
        if counts.throttle().is_some() {
            let mut all = Bytes::from(chunks.concat());
            chunks.fill(Bytes::new());
            while !all.is_empty() {
                let piece = counts.next_of(&mut all, &counts.written).await;
                let written = pin!(socket.write_all(&piece));
                let written = unless_sender_left(written, || reset_of(recv)).await;
                end.check_write(written.map_err(Broken::Tunnel)?).await?;
            }
        } else {
            counts.written.add(chunks.iter().map(Bytes::len).sum());
            let written = pin!(write_all(socket.as_ref(), chunks));
            let written = unless_sender_left(written, || reset_of(recv)).await;
            end.check_write(written.map_err(Broken::Tunnel)?).await?;
        }
        if taken == room.len() && taken < CHUNKS_PER_READ {
            room.resize(2 * taken, Bytes::new());
        }
    }
    end.check_write(socket.shutdown().await).await
}

/// One call for all chunks: each by itself would cost a system call per packet.
async fn write_all(socket: &TcpStream, mut chunks: &mut [Bytes]) -> io::Result<()> {
    while !chunks.is_empty() {
        let mut written = poll_fn(|context| poll_send(socket, context, chunks.iter())).await?;
        while let Some(first) = chunks.first_mut()
            && written >= first.len()
        {
            written -= first.len();
            // Given back at once: the carrier's credit and memory hang on it.
            *first = Bytes::new();
            chunks = &mut chunks[1..];
        }
        if let Some(first) = chunks.first_mut() {
            first.advance(written);
        }
    }
    Ok(())
}

async fn pass(
    scratch: &Scratch,
    (mut from, sender): (ReadHalf<'_>, &End),
    (mut to, reader): (WriteHalf<'_>, &End),
    counts: &Counts<'_>,
    direction: &Passed<'_>,
) -> Result<(), Broken> {
    loop {
        let mut chunk = sender.read(scratch, &mut from).await?;
        if chunk.is_empty() {
            return reader.check_write(to.shutdown().await).await;
        }
        while !chunk.is_empty() {
            let piece = counts.next_of(&mut chunk, direction).await;
            let written = pin!(to.write_all(&piece));
            let written = unless_sender_left(written, || failure_of(from.as_ref())).await;
            reader.check_write(written.map_err(sender.owner)?).await?;
        }
    }
}
