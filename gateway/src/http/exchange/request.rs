//! A request as it is read from its client, and kept to be sent again.

use bytes::Bytes;

use crate::http::body::{BodyDecoder, BodyOutput};
use crate::http::chunks::Chunks;
use crate::http::error::CodecError;
use crate::http::head::{Framing, HeaderLimits, RequestHead};
use crate::http::head_reader::HeadReader;
use crate::http::replay::ReplayBuffer;
use crate::http::transport::{ChunkSink, ChunkSource, wait_cancelled};
use crate::memory::MemoryBudget;

/// A request on its way; lives over all attempts at it.
#[derive(Debug)]
pub(crate) struct ProxyRequest<'a, C> {
    pub(super) source: &'a mut C,
    /// As it is sent on.
    pub(super) head: Bytes,
    pub(super) is_traced: bool,
    pub(super) body: BodyDecoder,
    pub(super) replay: ReplayBuffer,
    /// What its client sent after a switch of protocols.
    pub(super) upgraded_bytes: u64,
    /// Whether its connection carries a WebSocket from here on.
    pub(super) is_upgraded: bool,
}

impl<'a, C: ChunkSource> ProxyRequest<'a, C> {
    /// `source` stands behind the head.
    pub(crate) fn new(source: &'a mut C, head: Bytes, framing: Framing) -> Self {
        let body = BodyDecoder::new(framing, BodyOutput::AsReceived);
        Self {
            source,
            head,
            is_traced: false,
            body,
            replay: ReplayBuffer::default(),
            upgraded_bytes: 0,
            is_upgraded: false,
        }
    }

    /// For watching the sender while the request is held back.
    pub(crate) fn source(&mut self) -> &mut C {
        self.source
    }

    /// Whether all of it can be sent again.
    pub(crate) fn can_replay(&self) -> bool {
        self.replay.can_replay()
    }

    /// Keeps a larger body than usual, for an endpoint that may refuse it unprocessed.
    pub(crate) fn extend_buffer(&mut self, budget: &MemoryBudget) {
        self.replay.allow_excess(budget);
    }

    /// Whether all of it is kept, even if only because of [`Self::keep_more`].
    pub(crate) fn is_buffered(&self) -> bool {
        self.replay.chunks().is_some()
    }

    /// Whether `source` stands at the next request.
    pub(crate) fn is_consumed(&self) -> bool {
        self.body.is_complete() && !self.is_upgraded
    }

    /// Head and content, if all of it came and is kept.
    pub(crate) fn copy(&self) -> Option<(Bytes, Vec<Bytes>)> {
        let body = self.replay.chunks().filter(|_| self.can_replay() && self.is_consumed())?;
        Some((self.head.clone(), body.to_vec()))
    }

    /// Bytes of content read so far.
    pub(crate) fn body_bytes(&self) -> u64 {
        self.body.body_bytes() + self.upgraded_bytes
    }

    /// Takes content that has been read already, so that an answer of our own to a small request
    /// need not end the connection.
    pub(crate) async fn consume_unread(&mut self) {
        let mut inbox = Chunks::default();
        let mut discarded = Chunks::default();
        while !self.body.is_complete() && self.source.has_unread() {
            // Content that breaks the rules is not complete, and so ends the connection.
            let is_valid = matches!(self.source.read(&mut inbox).await, Ok(true))
                && self.decode(&mut inbox, &mut discarded).is_ok();
            if !is_valid {
                return;
            }
        }
    }

    /// Resolves when its client wants no answer any more.
    pub(crate) async fn cancelled(&mut self, client: &mut impl ChunkSink) {
        wait_cancelled(self.source, client).await;
    }

    pub(super) fn decode(
        &mut self,
        inbox: &mut Chunks,
        out: &mut Chunks,
    ) -> Result<(), CodecError> {
        while let Some(mut chunk) = inbox.pop() {
            let mut decoded = Chunks::default();
            self.body.decode(&mut chunk, &mut decoded)?;
            while let Some(piece) = decoded.pop() {
                self.replay.record(&piece);
                out.push(piece);
            }
            self.source.unread(chunk);
        }
        Ok(())
    }
}

/// Reads a request's head; content stays in `source`. `None` if the sender ended before it began.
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
