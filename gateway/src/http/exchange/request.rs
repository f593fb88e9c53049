//! A request as it is read from its client, and kept to be sent again.

use bytes::Bytes;

use crate::http::body::{Body, Output};
use crate::http::chunks::Chunks;
use crate::http::collect::Collector;
use crate::http::defect::Defect;
use crate::http::head::{Framing, HeaderLimits, RequestHead};
use crate::http::replay::Replay;
use crate::http::side::{Sink, Source, given_up};
use crate::memory::MemoryBudget;

/// A request on its way; lives over all attempts at it.
#[derive(Debug)]
pub(crate) struct Request<'a, C> {
    pub(super) source: &'a mut C,
    /// As it is sent on.
    pub(super) head: Bytes,
    pub(super) is_traced: bool,
    pub(super) body: Body,
    pub(super) replay: Replay,
    /// What its client sent after a switch of protocols.
    pub(super) switched_bytes: u64,
    /// Whether its connection carries a WebSocket from here on.
    pub(super) has_switched: bool,
}

impl<'a, C: Source> Request<'a, C> {
    /// `source` stands behind the head.
    pub(crate) fn new(source: &'a mut C, head: Bytes, framing: Framing) -> Self {
        let body = Body::new(framing, Output::AsReceived);
        Self {
            source,
            head,
            is_traced: false,
            body,
            replay: Replay::default(),
            switched_bytes: 0,
            has_switched: false,
        }
    }

    /// For watching the sender while the request is held back.
    pub(crate) fn source(&mut self) -> &mut C {
        self.source
    }

    /// Whether all of it can be sent again.
    pub(crate) fn can_repeat(&self) -> bool {
        self.replay.is_whole()
    }

    /// Keeps a larger body than usual, for an endpoint that may refuse it unprocessed.
    pub(crate) fn keep_more(&mut self, budget: &MemoryBudget) {
        self.replay.allow_excess(budget);
    }

    /// Whether all of it is kept, even if only because of [`Self::keep_more`].
    pub(crate) fn is_kept(&self) -> bool {
        self.replay.chunks().is_some()
    }

    /// Whether `source` stands at the next request.
    pub(crate) fn is_consumed(&self) -> bool {
        self.body.is_complete() && !self.has_switched
    }

    /// Head and content, if all of it came and is kept.
    pub(crate) fn copy(&self) -> Option<(Bytes, Vec<Bytes>)> {
        let content = self.replay.chunks().filter(|_| self.can_repeat() && self.is_consumed())?;
        Some((self.head.clone(), content.to_vec()))
    }

    /// Bytes of content read so far.
    pub(crate) fn content_bytes(&self) -> u64 {
        self.body.content_bytes() + self.switched_bytes
    }

    /// Takes content that has been read already, so that an answer of our own to a small request
    /// need not end the connection.
    pub(crate) async fn consume_unread(&mut self) {
        let mut inbox = Chunks::default();
        let mut nowhere = Chunks::default();
        while !self.body.is_complete() && self.source.has_unread() {
            // Content that breaks the rules is not complete, and so ends the connection.
            let is_valid = matches!(self.source.read(&mut inbox).await, Ok(true))
                && self.take(&mut inbox, &mut nowhere).is_ok();
            if !is_valid {
                return;
            }
        }
    }

    /// Resolves when its client wants no answer any more.
    pub(crate) async fn given_up(&mut self, client: &mut impl Sink) {
        given_up(self.source, client).await;
    }

    pub(super) fn take(&mut self, inbox: &mut Chunks, out: &mut Chunks) -> Result<(), Defect> {
        while let Some(mut chunk) = inbox.pop() {
            let mut taken = Chunks::default();
            self.body.take(&mut chunk, &mut taken)?;
            while let Some(piece) = taken.pop() {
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
    source: &mut impl Source,
    inbox: &mut Chunks,
    limits: HeaderLimits,
) -> Result<Option<RequestHead>, Defect> {
    let mut collector = Collector::for_request().within(limits);
    if source.sends_neutral() {
        collector = collector.or_neutral();
    }
    loop {
        while let Some(mut chunk) = inbox.pop() {
            let Some(head) = collector.push(&mut chunk)? else { continue };
            source.unread(chunk);
            while let Some(chunk) = inbox.pop() {
                source.unread(chunk);
            }
            return RequestHead::parse(head).map(Some);
        }
        match source.read(inbox).await {
            Ok(true) => {}
            Ok(false) | Err(_) if collector.is_idle() => return Ok(None),
            Ok(false) | Err(_) => return Err(Defect::Truncated),
        }
    }
}
