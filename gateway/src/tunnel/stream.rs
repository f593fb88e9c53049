//! The two halves of a stream, whatever carries them.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use rialto_core::memory::ReceiveWindow;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::burst::Burst;
use super::load::{Half, Load};
use super::moves::Awaited;
use super::{ResetCode, StreamError, quic, tls};
use crate::limits;

/// Chunks taken from a stream in one call; one `writev` carries as many.
pub const CHUNKS_PER_READ: usize = 128;

/// How much one call of `write_chunks` took: so many whole chunks were taken from the front, and
/// the chunk after them was shortened if it was taken in part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written {
    pub bytes: usize,
    pub chunks: usize,
}

/// The writing half of a stream. Dropped without `finish`, it resets the stream: a flow cut short
/// must never look like one that ended.
#[derive(Debug)]
pub struct SendStream {
    inner: SendCarrier,
    half: Half,
    burst: Burst,
    /// Goes on instead of `inner`, once it is here.
    next: Option<oneshot::Receiver<SendStream>>,
    has_moved: bool,
}

#[derive(Debug)]
enum SendCarrier {
    Quic(quic::SendStream),
    Tls(tls::SendStream),
}

impl SendCarrier {
    fn id(&self) -> u64 {
        match self {
            Self::Quic(stream) => stream.id(),
            Self::Tls(stream) => stream.id(),
        }
    }

    fn finish(&mut self) -> Result<(), StreamError> {
        match self {
            Self::Quic(stream) => stream.finish(),
            Self::Tls(stream) => stream.finish(),
        }
    }
}

impl SendStream {
    pub(super) fn quic(stream: quic::SendStream, load: &Arc<Load>) -> Self {
        Self::new(SendCarrier::Quic(stream), load)
    }

    pub(super) fn tls(stream: tls::SendStream, load: &Arc<Load>) -> Self {
        Self::new(SendCarrier::Tls(stream), load)
    }

    fn new(inner: SendCarrier, load: &Arc<Load>) -> Self {
        let burst = Burst::new(Instant::now());
        Self { inner, half: load.open_half(), burst, next: None, has_moved: false }
    }

    /// Whether it went on over another connection than that on which it was opened.
    pub fn has_moved(&self) -> bool {
        self.has_moved
    }

    pub(crate) fn round_trip(&self) -> Duration {
        match &self.inner {
            SendCarrier::Quic(stream) => stream.round_trip(),
            SendCarrier::Tls(stream) => stream.round_trip(),
        }
    }

    /// Takes what there is room for, without copying. `chunks` must not be empty.
    pub fn poll_write_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Written, StreamError>> {
        self.move_if_due();
        let poll = match &mut self.inner {
            SendCarrier::Quic(stream) => stream.poll_write_chunks(context, chunks),
            SendCarrier::Tls(stream) => stream.poll_write_chunks(context, chunks),
        };
        let has_waited = self.half.set_blocked(poll.is_pending());
        if let Poll::Ready(Ok(written)) = &poll
            && self.burst.add(written.bytes, has_waited, Instant::now)
        {
            self.look_around();
        }
        poll
    }

    /// Asks for a better place where this half is bulk, or is no longer.
    fn look_around(&mut self) {
        let is_bulk = self.burst.is_bulk();
        let was_bulk = self.half.set_bulk(is_bulk);
        if (is_bulk || was_bulk) && self.next.is_none() {
            self.next = self.half.load().moves.wish(self.inner.id(), is_bulk);
        }
    }

    fn move_if_due(&mut self) {
        let Some(next) = &mut self.next else { return };
        match next.try_recv() {
            Ok(next) => {
                self.next = None;
                self.go_on(next);
            }
            Err(TryRecvError::Closed) => self.next = None,
            Err(TryRecvError::Empty) => {}
        }
    }

    fn go_on(&mut self, mut next: Self) {
        // Otherwise the peer wants no more, and the next write says so.
        if self.inner.finish().is_ok() {
            next.half.set_bulk(self.burst.is_bulk());
            (self.inner, self.half, self.has_moved) = (next.inner, next.half, true);
        }
    }

    pub fn write_chunks(
        &mut self,
        chunks: &mut [Bytes],
    ) -> impl Future<Output = Result<Written, StreamError>> {
        std::future::poll_fn(move |context| self.poll_write_chunks(context, chunks))
    }

    pub async fn write_all_chunks(&mut self, mut chunks: &mut [Bytes]) -> Result<(), StreamError> {
        while !chunks.is_empty() {
            let written = self.write_chunks(chunks).await?;
            chunks = &mut chunks[written.chunks..];
        }
        Ok(())
    }

    pub async fn write_chunk(&mut self, chunk: Bytes) -> Result<(), StreamError> {
        self.write_all_chunks(&mut [chunk]).await
    }

    /// Sends a datagram beside the stream, and does not repeat it; `false` if that is not possible
    /// on this way, or not at this length.
    pub(super) fn send_beside(&mut self, datagram: &[u8]) -> bool {
        match &mut self.inner {
            SendCarrier::Quic(stream) => stream.send_datagram(datagram),
            SendCarrier::Tls(_) => false,
        }
    }

    /// States the end of this direction; the other stays open.
    pub fn finish(&mut self) -> Result<(), StreamError> {
        if let Some(mut next) = self.next.take() {
            // What comes later is ended by who made it.
            next.close();
            if let Ok(next) = next.try_recv() {
                self.go_on(next);
            }
        }
        self.inner.finish()
    }

    /// Breaks this direction off; what was written and not yet received may be lost.
    pub fn reset(&mut self, code: ResetCode) {
        match &mut self.inner {
            SendCarrier::Quic(stream) => stream.reset(code),
            SendCarrier::Tls(stream) => stream.reset(code),
        }
    }
}

/// The reading half of a stream. Dropped before its end, it tells the peer to stop.
#[derive(Debug)]
pub struct RecvStream {
    /// Where what goes on after `inner` arrives; absent while little was received.
    awaited: Option<Awaited>,
    inner: RecvCarrier,
    /// What comes before what the carrier has.
    pub(super) unread: Bytes,
    half: Half,
    burst: Burst,
    has_moved: bool,
    takes_beside: bool,
}

#[derive(Debug)]
enum RecvCarrier {
    Quic(quic::RecvStream),
    Tls(tls::RecvStream),
}

impl RecvCarrier {
    fn id(&self) -> u64 {
        match self {
            Self::Quic(stream) => stream.id(),
            Self::Tls(stream) => stream.id(),
        }
    }

    fn with_window<T>(&self, work: impl FnOnce(&mut ReceiveWindow) -> T) -> Option<T> {
        match self {
            Self::Quic(stream) => stream.with_window(work),
            Self::Tls(stream) => stream.with_window(work),
        }
    }
}

impl RecvStream {
    pub(super) fn quic(stream: quic::RecvStream, load: &Arc<Load>) -> Self {
        Self::new(RecvCarrier::Quic(stream), load)
    }

    pub(super) fn tls(stream: tls::RecvStream, load: &Arc<Load>) -> Self {
        Self::new(RecvCarrier::Tls(stream), load)
    }

    fn new(inner: RecvCarrier, load: &Arc<Load>) -> Self {
        Self {
            awaited: None,
            inner,
            unread: Bytes::new(),
            half: load.open_half(),
            burst: Burst::new(Instant::now()),
            has_moved: false,
            takes_beside: false,
        }
    }

    /// Whether it went on over another connection than that on which it was opened.
    pub fn has_moved(&self) -> bool {
        self.has_moved
    }

    /// Moves what has arrived into `chunks`, without copying, and says how many there are.
    /// `None` is the end of this direction. `chunks` must not be empty.
    pub fn poll_read_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        if let Some(first) = chunks.first_mut()
            && !self.unread.is_empty()
        {
            *first = std::mem::take(&mut self.unread);
            return Poll::Ready(Ok(Some(1)));
        }
        self.poll_carrier(context, chunks)
    }

    fn poll_carrier(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        loop {
            let taken = ready!(match &mut self.inner {
                RecvCarrier::Quic(stream) => stream.poll_read_chunks(context, chunks),
                RecvCarrier::Tls(stream) => stream.poll_read_chunks(context, chunks),
            })?;
            if let Some(count) = taken {
                self.count(&chunks[..count]);
                return Poll::Ready(Ok(taken));
            }
            let Some(next) = self.awaited.as_mut().and_then(Awaited::take) else {
                return Poll::Ready(Ok(None));
            };
            let first = self.go_on(next);
            if !first.is_empty() {
                chunks[0] = first;
                return Poll::Ready(Ok(Some(1)));
            }
        }
    }

    fn count(&mut self, chunks: &[Bytes]) {
        let bytes = chunks.iter().map(Bytes::len).sum();
        let is_judged = self.burst.add(bytes, false, Instant::now);
        if is_judged {
            self.half.set_bulk(self.burst.is_bulk());
        }
        // In time before the peer may find that it is bulk.
        if self.awaited.is_none() && (is_judged || self.burst.bytes() >= limits::BULK_BYTES / 4) {
            self.awaited = Awaited::enter(self.half.load(), self.inner.id());
        }
    }

    /// Returns what was read of `next` already.
    fn go_on(&mut self, mut next: Self) -> Bytes {
        next.half.set_bulk(self.burst.is_bulk());
        if let Some(previous) = self.inner.with_window(|window| window.clone()) {
            next.inner.with_window(|window| window.continue_from(&previous));
        }
        if self.takes_beside {
            next.expect_beside();
        }
        self.awaited = Awaited::enter(next.half.load(), next.inner.id());
        (self.inner, self.half, self.has_moved) = (next.inner, next.half, true);
        next.unread
    }

    pub fn read_chunks(
        &mut self,
        chunks: &mut [Bytes],
    ) -> impl Future<Output = Result<Option<usize>, StreamError>> {
        std::future::poll_fn(move |context| self.poll_read_chunks(context, chunks))
    }

    pub async fn read_chunk(&mut self) -> Result<Option<Bytes>, StreamError> {
        let mut chunk = [Bytes::new()];
        let count = self.read_chunks(&mut chunk).await?;
        Ok(count.map(|_| std::mem::take(&mut chunk[0])))
    }

    /// Resolves if the peer resets this direction, for a reader that is not reading.
    pub(crate) async fn reset_by_peer(&mut self) -> StreamError {
        let code = std::future::poll_fn(|context| match &mut self.inner {
            RecvCarrier::Quic(stream) => stream.poll_reset(context),
            RecvCarrier::Tls(stream) => stream.poll_reset(context),
        });
        StreamError::Reset(code.await)
    }

    /// To be called before the peer can send any: what nobody expects is dropped.
    pub(crate) fn expect_beside(&mut self) {
        self.takes_beside = true;
        match &mut self.inner {
            RecvCarrier::Quic(stream) => stream.expect_datagrams(),
            RecvCarrier::Tls(_) => {}
        }
    }

    /// Takes what came beside the stream. Whoever waits for the stream is woken for it, too.
    pub(super) fn take_beside(&mut self, into: &mut Vec<Bytes>) {
        match &mut self.inner {
            RecvCarrier::Quic(stream) => stream.take_datagrams(into),
            RecvCarrier::Tls(_) => {}
        }
    }

    /// Puts back, in front of everything else, what was read too far.
    pub fn unread(&mut self, chunk: Bytes) {
        self.unread = join(chunk, std::mem::take(&mut self.unread));
    }

    /// Waits for one more chunk and keeps it unread; `false` at the end of this direction.
    pub(super) async fn gather(&mut self) -> Result<bool, StreamError> {
        let mut chunk = [Bytes::new()];
        let count = std::future::poll_fn(|context| self.poll_carrier(context, &mut chunk));
        let is_open = count.await?.is_some();
        let [chunk] = chunk;
        self.unread = join(std::mem::take(&mut self.unread), chunk);
        Ok(is_open)
    }

    /// Tells the peer that nothing more will be read, and why.
    pub fn stop(&mut self, code: ResetCode) {
        self.unread.clear();
        if let Some(mut next) = self.awaited.take().and_then(|mut awaited| awaited.take()) {
            next.stop(code);
        }
        match &mut self.inner {
            RecvCarrier::Quic(stream) => stream.stop(code),
            RecvCarrier::Tls(stream) => stream.stop(code),
        }
    }
}

/// Headers are small, and seldom come in more than one piece.
fn join(first: Bytes, second: Bytes) -> Bytes {
    if second.is_empty() {
        return first;
    }
    if first.is_empty() {
        return second;
    }
    let mut joined = BytesMut::with_capacity(first.len() + second.len());
    joined.extend_from_slice(&first);
    joined.extend_from_slice(&second);
    joined.freeze()
}
