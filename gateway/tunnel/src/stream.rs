//! The transport-independent send and receive halves of a tunnel stream.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use super::bulk::BulkDetector;
use super::load::{ConnectionLoad, HalfGuard};
use super::migration::MigrationSlot;
use super::{ByTransport, ResetCode, StreamError, TunnelConnection, quic, tls};
use crate::limits;

/// Chunks taken from a stream in one call; one `writev` carries as many.
pub const CHUNKS_PER_READ: usize = 128;

/// The result of `write_chunks`. `chunks` counts the whole chunks taken from the front. If the next
/// one was taken in part, it was shortened in place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ChunksWritten {
    pub bytes: usize,
    pub chunks: usize,
}

/// The sending half of a stream. Dropping it without `finish` resets the stream, so a truncated
/// flow never looks complete.
#[derive(Debug)]
pub struct SendStream {
    inner: SendInner,
    half: HalfGuard,
    bulk: BulkDetector,
    /// Yields the stream that replaces `inner` in a pending migration.
    next: Option<oneshot::Receiver<SendStream>>,
    has_migrated: bool,
    sends_datagrams: bool,
}

type SendInner = ByTransport<quic::QuicSendStream, tls::TlsSendStream>;

impl SendStream {
    pub(crate) fn new(inner: SendInner, load: &Arc<ConnectionLoad>) -> Self {
        let bulk = BulkDetector::new(Instant::now());
        Self {
            inner,
            half: load.open_half(),
            bulk,
            next: None,
            has_migrated: false,
            sends_datagrams: false,
        }
    }

    /// Whether the stream has migrated to another connection.
    pub fn has_migrated(&self) -> bool {
        self.has_migrated
    }

    pub fn round_trip(&self) -> Duration {
        dispatch!(&self.inner, stream => stream.connection().round_trip())
    }

    pub fn connection(&self) -> TunnelConnection {
        TunnelConnection(match &self.inner {
            ByTransport::Quic(stream) => ByTransport::Quic(Arc::clone(stream.connection())),
            ByTransport::Tls(stream) => ByTransport::Tls(Arc::clone(stream.connection())),
        })
    }

    pub(crate) fn load(&self) -> &Arc<ConnectionLoad> {
        self.half.load()
    }

    /// Writes as much as flow control allows, without copying. `chunks` must not be empty.
    pub fn poll_write_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<ChunksWritten, StreamError>> {
        self.migrate_if_ready();
        let poll = dispatch!(&mut self.inner, stream => stream.poll_write_chunks(context, chunks));
        let was_blocked = self.half.set_blocked(poll.is_pending());
        if let Poll::Ready(Ok(written)) = &poll
            && self.bulk.record_bytes(written.bytes, was_blocked, Instant::now)
        {
            self.request_migration();
        }
        poll
    }

    /// Requests a migration if this half is bulk, has just stopped being bulk, or is on a retired
    /// connection.
    fn request_migration(&mut self) {
        let is_bulk = self.bulk.is_bulk();
        let was_bulk = self.half.set_bulk(is_bulk);
        let is_due = match self.half.load().is_retired() {
            // After a move to QUIC, the peer would drop datagrams that overtake the old stream.
            true => !self.sends_datagrams,
            false => is_bulk || was_bulk,
        };
        if is_due && self.next.is_none() {
            let id = dispatch!(&self.inner, stream => stream.id());
            self.next = self.half.load().migrations.request(id, is_bulk);
        }
    }

    fn migrate_if_ready(&mut self) {
        let Some(next) = &mut self.next else { return };
        match next.try_recv() {
            Ok(next) => {
                self.next = None;
                self.migrate_to(next);
            }
            Err(TryRecvError::Closed) => self.next = None,
            Err(TryRecvError::Empty) => {}
        }
    }

    fn migrate_to(&mut self, mut next: Self) {
        // If this fails, the peer has stopped the stream, and the next write reports that.
        if dispatch!(&mut self.inner, stream => stream.finish()).is_ok() {
            next.half.set_bulk(self.bulk.is_bulk());
            (self.inner, self.half, self.has_migrated) = (next.inner, next.half, true);
        }
    }

    pub fn write_chunks(
        &mut self,
        chunks: &mut [Bytes],
    ) -> impl Future<Output = Result<ChunksWritten, StreamError>> {
        poll_fn(move |context| self.poll_write_chunks(context, chunks))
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

    /// Sends an unreliable datagram for this stream's flow. Returns `false` if the transport has no
    /// datagrams or this one is too large.
    pub(crate) fn send_datagram(&mut self, datagram: &[u8]) -> bool {
        self.sends_datagrams = true;
        match &mut self.inner {
            ByTransport::Quic(stream) => stream.send_datagram(datagram),
            ByTransport::Tls(_) => false,
        }
    }

    /// Finishes this direction. The other stays open.
    pub fn finish(&mut self) -> Result<(), StreamError> {
        if let Some(mut next) = self.next.take() {
            // A replacement that arrives after this is finished by the task that opened it.
            next.close();
            if let Ok(next) = next.try_recv() {
                self.migrate_to(next);
            }
        }
        dispatch!(&mut self.inner, stream => stream.finish())
    }

    /// Aborts this direction. Data that the peer has not received yet may be lost.
    pub fn reset(&mut self, code: ResetCode) {
        dispatch!(&mut self.inner, stream => stream.reset(code))
    }
}

/// The receiving half of a stream. Dropping it before the end tells the peer to stop sending.
#[derive(Debug)]
pub struct RecvStream {
    /// Receives the stream that continues `inner`. `None` until the flow may become bulk.
    migration: Option<MigrationSlot>,
    inner: RecvInner,
    /// Buffered bytes that are read before the transport's.
    pub unread: Bytes,
    half: HalfGuard,
    bulk: BulkDetector,
    has_migrated: bool,
    expects_datagrams: bool,
}

type RecvInner = ByTransport<quic::QuicRecvStream, tls::TlsRecvStream>;

impl RecvStream {
    pub(crate) fn new(inner: RecvInner, load: &Arc<ConnectionLoad>) -> Self {
        Self {
            migration: None,
            inner,
            unread: Bytes::new(),
            half: load.open_half(),
            bulk: BulkDetector::new(Instant::now()),
            has_migrated: false,
            expects_datagrams: false,
        }
    }

    /// Whether the stream has migrated to another connection.
    pub fn has_migrated(&self) -> bool {
        self.has_migrated
    }

    /// Moves received data into `chunks` without copying, and returns the number of chunks. `None`
    /// means end of stream. `chunks` must not be empty.
    #[inline]
    pub fn poll_read_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        if let Some(first) = chunks.first_mut()
            && let Some(chunk) = self.take_unread()
        {
            *first = chunk;
            return Poll::Ready(Ok(Some(1)));
        }
        self.poll_transport(context, chunks)
    }

    fn poll_transport(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        loop {
            let polled = dispatch!(&mut self.inner, it => it.poll_read_chunks(context, chunks));
            let taken = ready!(polled)?;
            if let Some(count) = taken {
                self.record_read(&chunks[..count]);
                return Poll::Ready(Ok(taken));
            }
            let Some(next) = self.migration.as_mut().and_then(MigrationSlot::take) else {
                return Poll::Ready(Ok(None));
            };
            let first = self.migrate_to(next);
            if !first.is_empty() {
                chunks[0] = first;
                return Poll::Ready(Ok(Some(1)));
            }
        }
    }

    fn record_read(&mut self, chunks: &[Bytes]) {
        let bytes = chunks.iter().map(Bytes::len).sum();
        let was_evaluated = self.bulk.record_bytes(bytes, false, Instant::now);
        if was_evaluated {
            self.half.set_bulk(self.bulk.is_bulk());
        }
        // Register early, before the peer can classify the flow as bulk and migrate it.
        if self.migration.is_none()
            && (was_evaluated || self.bulk.bytes() >= limits::BULK_BYTES / 4)
        {
            self.register_migration();
        }
    }

    /// Switches to `next` and returns the bytes already buffered from it.
    fn migrate_to(&mut self, mut next: Self) -> Bytes {
        next.half.set_bulk(self.bulk.is_bulk());
        if let Some(old) = dispatch!(&self.inner, it => it.with_window(|window| window.clone())) {
            dispatch!(&next.inner, it => it.with_window(|window| window.continue_from(&old)));
        }
        if self.expects_datagrams {
            next.expect_datagrams();
        }
        (self.inner, self.half, self.has_migrated) = (next.inner, next.half, true);
        self.register_migration();
        next.unread
    }

    fn register_migration(&mut self) {
        let id = dispatch!(&self.inner, stream => stream.id());
        self.migration = MigrationSlot::register(self.half.load(), id);
    }

    pub fn read_chunks(
        &mut self,
        chunks: &mut [Bytes],
    ) -> impl Future<Output = Result<Option<usize>, StreamError>> {
        poll_fn(move |context| self.poll_read_chunks(context, chunks))
    }

    pub async fn read_chunk(&mut self) -> Result<Option<Bytes>, StreamError> {
        let mut chunk = [Bytes::new()];
        let count = self.read_chunks(&mut chunk).await?;
        Ok(count.map(|_| std::mem::take(&mut chunk[0])))
    }

    /// Resolves if the peer resets this direction, for a reader that is not reading.
    pub async fn reset_by_peer(&mut self) -> StreamError {
        StreamError::Reset(poll_fn(|context| self.poll_reset(context)).await)
    }

    fn poll_reset(&mut self, context: &mut Context<'_>) -> Poll<ResetCode> {
        match (dispatch!(&mut self.inner, it => it.poll_reset(context)), &mut self.migration) {
            // A sender that has migrated resets only the stream that this half has not reached.
            (Poll::Pending, Some(slot)) => ready!(slot.poll_next(context)).poll_reset(context),
            (polled, _) => polled,
        }
    }

    /// Starts queueing datagrams. Call it before the peer can send any; until then they are
    /// dropped.
    pub fn expect_datagrams(&mut self) {
        self.expects_datagrams = true;
        if let ByTransport::Quic(stream) = &mut self.inner {
            stream.expect_datagrams();
        }
    }

    /// Takes the received datagrams. Their arrival wakes the stream's reader.
    pub(crate) fn take_datagrams(&mut self, into: &mut Vec<Bytes>) {
        if let ByTransport::Quic(stream) = &mut self.inner {
            stream.take_datagrams(into);
        }
    }

    /// Pushes bytes back, so the next read returns them first.
    pub fn unread(&mut self, chunk: Bytes) {
        self.unread = concat_chunks(chunk, std::mem::take(&mut self.unread));
    }

    /// Takes the bytes that were pushed back, if there are any.
    pub fn take_unread(&mut self) -> Option<Bytes> {
        (!self.unread.is_empty()).then(|| std::mem::take(&mut self.unread))
    }

    /// Reads one more chunk into the buffer. Returns `false` at the end of the stream.
    pub(crate) async fn fill_buffer(&mut self) -> Result<bool, StreamError> {
        let mut chunk = [Bytes::new()];
        let count = poll_fn(|context| self.poll_transport(context, &mut chunk));
        let is_open = count.await?.is_some();
        let [chunk] = chunk;
        self.unread = concat_chunks(std::mem::take(&mut self.unread), chunk);
        Ok(is_open)
    }

    /// Tells the peer that nothing more will be read, and why.
    pub fn stop(&mut self, code: ResetCode) {
        self.unread.clear();
        if let Some(mut next) = self.migration.take().and_then(|mut slot| slot.take()) {
            next.stop(code);
        }
        dispatch!(&mut self.inner, stream => stream.stop(code))
    }
}

/// Concatenates two chunks. Copying is cheap, because headers are small and rarely split.
fn concat_chunks(first: Bytes, second: Bytes) -> Bytes {
    if second.is_empty() {
        return first;
    }
    if first.is_empty() {
        return second;
    }
    [first, second].concat().into()
}
