//! The `ChunkSource` and `ChunkSink` traits that an exchange reads from and writes to, implemented
//! for TCP connections and tunnel streams.

use std::future::poll_fn;
use std::io;
use std::task::{Context, Poll, ready};

use bytes::{Buf as _, Bytes, BytesMut};
use futures::FutureExt;
use rialto_gateway_http::chunks::{Chunks, INLINE_CHUNKS};
use rialto_gateway_http::head::ResponseHead;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::socket::tls::{PlainReader, SocketTls};
use rialto_gateway_io::socket::{TcpStats, poll_send};
use rialto_gateway_tunnel::header::{self, HeaderReadError, OpenResponse, StreamRefusal};
use rialto_gateway_tunnel::{CHUNKS_PER_READ, RecvStream, SendStream, StreamError};
use tokio::net::TcpStream;
use tokio::net::tcp::ReadHalf;

use crate::limits;

/// The read half of one side of an exchange.
pub(crate) trait ChunkSource {
    /// Waits for bytes and appends them to `chunks`. Returns `false` on a clean EOF. Cancel safe.
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool>;

    /// Reads without waiting, while earlier data has not been forwarded yet.
    fn try_read(&mut self, chunks: &mut Chunks) -> Option<io::Result<bool>> {
        self.read(chunks).now_or_never()
    }

    /// Whether messages may be in the neutral form: from an HTTP/2 stream or a peer gateway.
    fn sends_neutral(&self) -> bool {
        false
    }

    /// Puts back bytes that were read too far.
    fn unread(&mut self, chunk: Bytes);

    /// Whether bytes were put back, so that a read returns immediately.
    fn has_unread(&self) -> bool {
        false
    }

    /// Whether EOF follows the message, as on a single-use stream.
    fn ends_with_message(&self) -> bool {
        false
    }

    /// Resolves when the sender cancels the request, if the transport signals that.
    async fn aborted(&mut self) {
        std::future::pending().await
    }

    /// Whether waiting is pointless, because the sender's host has not acknowledged the request.
    fn is_unreachable(&self) -> bool {
        false
    }

    /// Waits until the other side accepts the request, or refuses it without delivering it.
    async fn wait_accepted(&mut self) -> Result<(), AcceptError> {
        Ok(())
    }
}

#[derive(Debug)]
pub(crate) enum AcceptError {
    Refused(StreamRefusal),
    /// The transport failed first.
    Broken,
    /// The peer reset the stream. A peer refuses explicitly, so it must have accepted and the reset
    /// overtook the acceptance. The request may have been delivered.
    Reset,
}

/// The write half of one side of an exchange.
pub(crate) trait ChunkSink {
    /// Writes all of `chunks` and leaves it empty.
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()>;

    /// Hands over the response head as received. If the next write begins with the same bytes, a
    /// sink that converts heads need not parse them again.
    fn offer_parsed(&mut self, _: ResponseHead) {}

    /// Announces that the connection closes after the next write.
    fn expect_last_write(&mut self) {}

    /// While set, the receiver sees an error if the connection ends, even in a crash.
    fn set_incomplete(&mut self, _is_incomplete: bool) {}

    /// Signals that no further message follows, on transports that do not signal it by closing.
    fn finish(&mut self);

    /// Shuts down this direction.
    async fn shutdown(&mut self) -> io::Result<()> {
        self.finish();
        Ok(())
    }

    /// Whether the receiver has disconnected.
    fn is_closed(&mut self) -> bool;

    /// Resolves when the receiver disconnects, if the transport reports that as an event.
    async fn closed(&mut self) {
        std::future::pending().await
    }

    /// Whether a request may be written in the neutral form.
    fn accepts_neutral(&self) -> bool {
        false
    }

    /// Sends the bytes that were deferred to the next write. Returns `false` if there were none.
    async fn flush_deferred(&mut self) -> io::Result<bool> {
        Ok(false)
    }
}

/// Resolves when the receiver disconnects.
pub(crate) async fn wait_closed(sink: &mut impl ChunkSink) {
    loop {
        let closed = tokio::time::timeout(limits::HTTP_DELAYED_CHECK_INTERVAL, sink.closed()).await;
        if closed.is_ok() || sink.is_closed() {
            return;
        }
    }
}

/// Writes all of `chunks`. Written bytes are removed from it, even if the future is cancelled.
pub(crate) fn send_all(
    stream: &TcpStream,
    chunks: &mut Chunks,
) -> impl Future<Output = io::Result<()>> {
    poll_fn(move |context| {
        while !chunks.is_empty() {
            let sent = ready!(poll_send(stream, context, chunks.iter()))?;
            chunks.advance(sent);
        }
        Poll::Ready(Ok(()))
    })
}

/// The read half of a TCP connection.
#[derive(Debug)]
pub(crate) struct TcpSource<'a> {
    reader: PlainReader<'a, ReadHalf<'a>>,
    scratch: &'a ScratchBuffer,
    unread: Chunks,
    may_be_stale: bool,
}

impl<'a> TcpSource<'a> {
    pub(crate) fn new(half: ReadHalf<'a>, scratch: &'a ScratchBuffer) -> Self {
        let reader = PlainReader { socket: half, tls: None };
        Self { reader, scratch, unread: Chunks::default(), may_be_stale: false }
    }

    /// Sets the TLS state with which to decrypt what is read.
    pub(crate) fn with_tls(mut self, tls: Option<&'a SocketTls>) -> Self {
        self.reader.tls = tls;
        self
    }

    /// Sets whether to abandon the connection early if the peer's host does not acknowledge the
    /// request.
    pub(crate) fn with_stale_check(self, may_be_stale: bool) -> Self {
        Self { may_be_stale, ..self }
    }

    /// Returns all bytes read so far from a connection that began with the HTTP/2 preface.
    pub(crate) fn take_http2_prefix(&mut self) -> Bytes {
        let mut prefix = BytesMut::from(&b"PRI * HTTP/2.0\r\n\r\n"[..]);
        while let Some(chunk) = self.unread.pop() {
            prefix.extend_from_slice(&chunk);
        }
        prefix.freeze()
    }
}

impl ChunkSource for TcpSource<'_> {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        if let Some(chunk) = self.unread.pop() {
            chunks.push(chunk);
            return Ok(true);
        }
        let chunk = self.scratch.read(&mut self.reader, limits::HTTP_READ_BYTES_MAX).await?;
        let is_open = !chunk.is_empty();
        chunks.push(chunk);
        Ok(is_open)
    }

    fn unread(&mut self, chunk: Bytes) {
        self.unread.push(chunk);
    }

    fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    fn is_unreachable(&self) -> bool {
        let is_silent = |info: TcpStats| {
            info.awaits_ack && info.since_last_ack >= limits::HTTP_POOLED_ACK_TIME_MAX
        };
        self.may_be_stale
            && TcpStats::from_socket(self.reader.socket.as_ref()).is_some_and(is_silent)
    }
}

/// The read half of a tunnel stream.
#[derive(Debug)]
pub(crate) struct TunnelSource {
    pub(crate) stream: RecvStream,
    unread: Chunks,
    /// The buffer for one read. It is only allocated for bulk transfers.
    batch: Vec<Bytes>,
    /// Whether the peer accepts another request on this stream.
    pub(crate) is_reusable: bool,
    /// Whether a read has failed because the peer revoked the request's permit.
    pub(crate) is_revoked: bool,
}

impl TunnelSource {
    pub(crate) fn new(stream: RecvStream) -> Self {
        let unread = Chunks::default();
        Self { stream, unread, batch: Vec::new(), is_reusable: false, is_revoked: false }
    }

    /// Returns the stream, after putting unread bytes back into it.
    pub(crate) fn rewind(&mut self) -> &mut RecvStream {
        while let Some(chunk) = self.unread.pop_back() {
            self.stream.unread(chunk);
        }
        &mut self.stream
    }

    /// Whether the peer has reset the stream. Buffers any data that has arrived.
    pub(crate) fn is_reset(&mut self) -> bool {
        let mut inline = [const { Bytes::new() }; INLINE_CHUNKS];
        match self.stream.read_chunks(&mut inline).now_or_never() {
            Some(Ok(Some(count))) => {
                inline.into_iter().take(count).for_each(|chunk| self.unread.push(chunk));
                false
            }
            Some(Err(_)) => true,
            Some(Ok(None)) | None => false,
        }
    }

    fn poll_read(&mut self, context: &mut Context<'_>, out: &mut Chunks) -> Poll<io::Result<bool>> {
        if let Some(chunk) = self.unread.pop().or_else(|| self.stream.take_unread()) {
            out.push(chunk);
            return Poll::Ready(Ok(true));
        }
        let mut inline = [const { Bytes::new() }; INLINE_CHUNKS];
        let batch = if self.batch.is_empty() { &mut inline[..] } else { &mut self.batch[..] };
        let read = ready!(self.stream.poll_read_chunks(context, batch));
        let read = read.inspect_err(|error| self.is_revoked = error.is_revocation());
        let Some(count) = read? else { return Poll::Ready(Ok(false)) };
        batch[..count].iter_mut().for_each(|chunk| out.push(std::mem::take(chunk)));
        if count == batch.len() && count < CHUNKS_PER_READ {
            self.batch.resize(2 * count, Bytes::new());
        }
        Poll::Ready(Ok(true))
    }

    /// Buffers incoming data for later reads until it exceeds `bytes`. Returns `false` on an
    /// earlier EOF.
    pub(crate) async fn read_ahead(&mut self, bytes: usize) -> io::Result<bool> {
        let mut buffered = self.unread.remaining();
        while buffered <= bytes {
            let mut one = [Bytes::new()];
            if self.stream.read_chunks(&mut one).await?.is_none() {
                return Ok(false);
            }
            buffered += one[0].len();
            // Copy, because a slice would keep the transport's whole buffer alive.
            self.unread.push(Bytes::copy_from_slice(&one[0]));
        }
        Ok(true)
    }
}

impl ChunkSource for TunnelSource {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        poll_fn(|context| self.poll_read(context, chunks)).await
    }

    fn unread(&mut self, chunk: Bytes) {
        self.unread.push(chunk);
    }

    fn has_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    fn sends_neutral(&self) -> bool {
        true
    }

    fn ends_with_message(&self) -> bool {
        !self.is_reusable
    }

    async fn aborted(&mut self) {
        match self.stream.read_chunk().await {
            Err(_) => return,
            // The next request came early.
            Ok(Some(chunk)) => self.unread(chunk),
            Ok(None) => {}
        }
        std::future::pending().await
    }

    async fn wait_accepted(&mut self) -> Result<(), AcceptError> {
        match header::read_response(&mut self.stream).await {
            Ok(OpenResponse::Accepted) => Ok(()),
            Ok(OpenResponse::Reusable) => {
                self.is_reusable = true;
                Ok(())
            }
            Ok(OpenResponse::Refused(refusal)) => Err(AcceptError::Refused(refusal)),
            Err(HeaderReadError::Stream(StreamError::Reset(_))) => Err(AcceptError::Reset),
            Err(_) => Err(AcceptError::Broken),
        }
    }
}

/// The write half of a tunnel stream.
#[derive(Debug)]
pub(crate) struct TunnelSink {
    pub(crate) stream: SendStream,
    /// Bytes that are prepended to the next write.
    deferred: Bytes,
    /// Whether the peer supports the neutral form. A gateway of an earlier release does not.
    pub(crate) accepts_neutral: bool,
}

impl TunnelSink {
    pub(crate) fn new(stream: SendStream) -> Self {
        Self { stream, deferred: Bytes::new(), accepts_neutral: false }
    }

    /// Defers `chunk` until the next write.
    pub(crate) fn defer(&mut self, chunk: Bytes) {
        self.deferred = chunk;
    }
}

impl ChunkSink for TunnelSink {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        chunks.push_front(std::mem::take(&mut self.deferred));
        self.stream.write_all_chunks(chunks.as_mut_slice()).await?;
        chunks.clear();
        Ok(())
    }

    fn finish(&mut self) {
        // This only fails on a broken stream, whose receiver already sees an error.
        let _ = self.stream.finish();
    }

    fn is_closed(&mut self) -> bool {
        // Even an empty write fails once the receiver has stopped the stream.
        let written = self.stream.write_chunks(&mut [Bytes::new()]).now_or_never();
        matches!(written, Some(Err(_)))
    }

    fn accepts_neutral(&self) -> bool {
        self.accepts_neutral
    }

    async fn flush_deferred(&mut self) -> io::Result<bool> {
        if self.deferred.is_empty() {
            return Ok(false);
        }
        self.stream.write_chunk(std::mem::take(&mut self.deferred)).await?;
        Ok(true)
    }
}
