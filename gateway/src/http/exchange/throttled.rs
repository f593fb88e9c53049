//! One direction of an attempt, no faster than the limits of its service allow.

use std::io;

use bytes::Buf;
use rialto_core::rate::bytes::Turn;

use super::Progress;
use crate::http::chunks::Chunks;
use crate::http::side::Sink;
use crate::throttle::Throttle;

pub(super) struct Throttled<'a, S> {
    pub(super) sink: &'a mut S,
    pub(super) throttle: Option<&'a Throttle<'a>>,
    pub(super) progress: &'a Progress,
}

impl<S: Sink> Throttled<'_, S> {
    async fn write_in_turns(
        &mut self,
        throttle: &Throttle<'_>,
        mut turn: Turn,
        chunks: &mut Chunks,
    ) -> io::Result<()> {
        // A peer that waits for its acceptance would take the pause for silence.
        self.sink.release().await?;
        let mut piece = Chunks::default();
        loop {
            piece.push(chunks.copy_to_bytes(throttle.wait(turn).await));
            self.sink.write(&mut piece).await?;
            if chunks.is_empty() {
                return Ok(());
            }
            self.progress.move_on();
            turn = throttle.book(chunks.remaining());
        }
    }
}

impl<S: Sink> Sink for Throttled<'_, S> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        if let Some(throttle) = self.throttle.filter(|throttle| throttle.is_on()) {
            let turn = throttle.book(chunks.remaining());
            if turn.bytes < chunks.remaining() || !turn.wait.is_zero() {
                return Box::pin(self.write_in_turns(throttle, turn, chunks)).await;
            }
        }
        self.sink.write(chunks).await
    }

    fn finish(&mut self) {
        self.sink.finish();
    }

    async fn end(&mut self) -> io::Result<()> {
        self.sink.end().await
    }

    fn is_abandoned(&mut self) -> bool {
        self.sink.is_abandoned()
    }

    async fn closed(&mut self) {
        self.sink.closed().await;
    }

    fn takes_neutral(&self) -> bool {
        self.sink.takes_neutral()
    }

    async fn release(&mut self) -> io::Result<bool> {
        self.sink.release().await
    }
}
