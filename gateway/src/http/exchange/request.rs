//! Reads a request from the client and buffers it for retries.

use bytes::Bytes;
use rialto_gateway_http::body::{BodyDecoder, BodyOutput};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::{Framing, HeaderLimits, RequestHead};
use rialto_gateway_http::head_reader::HeadReader;
use rialto_gateway_io::memory::MemoryBudget;

use crate::http::replay::ReplayBuffer;
use crate::http::transport::{ChunkSink, ChunkSource, wait_closed};
use crate::limits;

/// The body of a request that is being proxied. It outlives its attempts.
#[derive(Debug)]
pub(crate) struct ProxyRequest<'a, C> {
    pub(crate) source: &'a mut C,
    pub(super) body: BodyDecoder,
    pub(super) replay: ReplayBuffer,
    /// Bytes that the client sent after a protocol upgrade.
    pub(super) upgraded_bytes: u64,
    /// Whether the connection was upgraded, for example to WebSocket.
    pub(super) is_upgraded: bool,
    pub(crate) body_bytes_max: u64,
}

impl<'a, C: ChunkSource> ProxyRequest<'a, C> {
    /// `source` must be positioned after the head.
    pub(crate) fn new(source: &'a mut C, framing: Framing) -> Self {
        let body = BodyDecoder::new(framing, BodyOutput::AsReceived);
        Self {
            source,
            body,
            replay: ReplayBuffer::default(),
            upgraded_bytes: 0,
            is_upgraded: false,
            body_bytes_max: u64::MAX,
        }
    }

    pub(crate) fn can_replay(&self) -> bool {
        self.replay.can_replay()
    }

    /// Raises the replay buffer limit, for an endpoint that may refuse the request unprocessed.
    pub(crate) fn raise_replay_limit(&mut self, budget: &MemoryBudget) {
        self.replay.allow_excess(budget);
    }

    /// Whether the request is fully buffered, including under [`Self::raise_replay_limit`].
    pub(crate) fn is_buffered(&self) -> bool {
        self.replay.chunks().is_some()
    }

    /// Whether `source` is positioned at the next request.
    pub(crate) fn is_consumed(&self) -> bool {
        self.body.is_complete() && !self.is_upgraded && !self.is_too_large()
    }

    pub(crate) fn is_too_large(&self) -> bool {
        self.body.content_bytes() > self.body_bytes_max
    }

    /// The body, if it is complete and buffered.
    pub(crate) fn buffered_body(&self) -> Option<&[Bytes]> {
        self.replay.chunks().filter(|_| self.can_replay() && self.is_consumed())
    }

    /// Reads the whole body ahead of the first attempt, and returns it as it was framed.
    pub(crate) async fn read_ahead(&mut self) -> Result<Bytes, CodecError> {
        let mut inbox = Chunks::default();
        while !self.body.is_complete() && self.can_replay() {
            if !matches!(self.source.read(&mut inbox).await, Ok(true)) {
                return Err(CodecError::Truncated);
            }
            self.decode(&mut inbox, &mut Chunks::default())?;
        }
        Ok(self.buffered_body().ok_or(CodecError::BodyTooLarge)?.concat().into())
    }

    /// Body bytes read so far.
    pub(crate) fn body_bytes(&self) -> u64 {
        self.body.body_bytes() + self.upgraded_bytes
    }

    /// Consumes body bytes that have already arrived, so that a local response to a small request
    /// does not have to close the connection.
    pub(crate) async fn consume_unread(&mut self) {
        let mut inbox = Chunks::default();
        let mut discarded = Chunks::default();
        while !self.body.is_complete() && self.source.has_unread() {
            // An invalid body stays incomplete, which closes the connection.
            let is_valid = matches!(self.source.read(&mut inbox).await, Ok(true))
                && self.decode(&mut inbox, &mut discarded).is_ok();
            if !is_valid {
                return;
            }
        }
    }

    /// Discards the rest of a body that the service has stopped reading. Returns whether it has
    /// ended in time.
    pub(super) async fn discard_rest(&mut self) -> bool {
        let discard = async {
            let mut inbox = Chunks::default();
            while !self.body.is_complete()
                && matches!(self.source.read(&mut inbox).await, Ok(true))
                && self.decode(&mut inbox, &mut Chunks::default()).is_ok()
            {}
            self.body.is_complete()
        };
        tokio::time::timeout(limits::HTTP1_LINGER_PAUSE_MAX, discard).await == Ok(true)
    }

    /// Resolves when the client cancels a delayed request.
    pub(crate) async fn cancelled(&mut self, client: &mut impl ChunkSink) {
        tokio::select! {
            () = self.source.aborted() => {}
            () = wait_closed(client) => {}
        }
    }

    pub(super) fn decode(
        &mut self,
        inbox: &mut Chunks,
        out: &mut Chunks,
    ) -> Result<(), CodecError> {
        while let Some(mut chunk) = inbox.pop() {
            let mut decoded = Chunks::default();
            self.body.decode(&mut chunk, &mut decoded)?;
            if self.is_too_large() {
                return Err(CodecError::BodyTooLarge);
            }
            while let Some(piece) = decoded.pop() {
                self.replay.record(&piece);
                out.push(piece);
            }
            self.source.unread(chunk);
        }
        Ok(())
    }
}

/// Reads a request head and leaves the body in `source`. Returns `None` on EOF before the first
/// byte.
pub(crate) async fn read_request_head(
    source: &mut impl ChunkSource,
    inbox: &mut Chunks,
    limits: HeaderLimits,
) -> Result<Option<RequestHead>, CodecError> {
    let mut reader = HeadReader::for_request().with_limits(limits);
    if source.sends_neutral() {
        reader = reader.allow_neutral();
    }
    loop {
        while let Some(mut chunk) = inbox.pop() {
            let Some(head) = reader.push(&mut chunk)? else { continue };
            source.unread(chunk);
            while let Some(chunk) = inbox.pop() {
                source.unread(chunk);
            }
            return RequestHead::parse(head).map(Some);
        }
        match source.read(inbox).await {
            Ok(true) => {}
            Ok(false) | Err(_) if reader.is_idle() => return Ok(None),
            Ok(false) | Err(_) => return Err(CodecError::Truncated),
        }
    }
}
