//! A sink that applies the service's bandwidth limits to one direction of an attempt.

use std::io;

use bytes::Buf;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::head::ResponseHead;
use rialto_routing::admission::rate::bytes::ByteGrant;

use super::ExchangeProgress;
use crate::http::transport::ChunkSink;
use crate::throttle::Throttle;

pub(super) struct Throttled<'a, S> {
    pub(super) sink: &'a mut S,
    pub(super) throttle: Option<&'a Throttle<'a>>,
    pub(super) progress: &'a ExchangeProgress,
}

impl<S: ChunkSink> Throttled<'_, S> {
    async fn write_paced(
        &mut self,
        throttle: &Throttle<'_>,
        mut turn: ByteGrant,
        chunks: &mut Chunks,
    ) -> io::Result<()> {
        // Flush a deferred acceptance first, or the peer would time out during the pause.
        self.sink.flush_deferred().await?;
        let mut piece = Chunks::default();
        loop {
            piece.push(chunks.copy_to_bytes(throttle.wait(turn).await));
            self.sink.write(&mut piece).await?;
            if chunks.is_empty() {
                return Ok(());
            }
            self.progress.record_activity();
            turn = throttle.reserve(chunks.remaining());
        }
    }
}

impl<S: ChunkSink> ChunkSink for Throttled<'_, S> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if let Some(throttle) = self.throttle.filter(|throttle| throttle.is_limited()) {
            let turn = throttle.reserve(chunks.remaining());
            if turn.bytes < chunks.remaining() || !turn.wait.is_zero() {
                return Box::pin(self.write_paced(throttle, turn, chunks)).await;
            }
        }
        self.sink.write(chunks).await
    }

    fn offer_parsed(&mut self, head: ResponseHead) {
        self.sink.offer_parsed(head);
    }

    fn expect_last_write(&mut self) {
        // A limit may split the write.
        if !self.throttle.is_some_and(Throttle::is_limited) {
            self.sink.expect_last_write();
        }
    }

    fn set_incomplete(&mut self, is_incomplete: bool) {
        self.sink.set_incomplete(is_incomplete);
    }

    fn finish(&mut self) {
        self.sink.finish();
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        self.sink.shutdown().await
    }

    fn is_closed(&mut self) -> bool {
        self.sink.is_closed()
    }

    fn closed(&mut self) -> impl Future<Output = ()> {
        self.sink.closed()
    }

    fn accepts_neutral(&self) -> bool {
        self.sink.accepts_neutral()
    }

    async fn flush_deferred(&mut self) -> io::Result<bool> {
        self.sink.flush_deferred().await
    }
}
