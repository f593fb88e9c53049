//! One direction of an attempt, no faster than the limits of its service allow.

use std::io;

use bytes::Buf;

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
    async fn write_in_turns(&mut self, by: &Throttle<'_>, chunks: &mut Chunks) -> io::Result<()> {
        // A peer that waits for its acceptance would take the pause for silence.
        self.sink.release().await?;
        let mut piece = Chunks::default();
        while !chunks.is_empty() {
            let bytes = by.turn(chunks.remaining()).await;
            piece.push(chunks.copy_to_bytes(bytes));
            self.sink.write(&mut piece).await?;
            self.progress.move_on();
        }
        Ok(())
    }
}

impl<S: Sink> Sink for Throttled<'_, S> {
    async fn write(&mut self, chunks: &mut Chunks) -> io::Result<()> {
        match self.throttle.filter(|throttle| throttle.is_on()) {
            Some(throttle) => Box::pin(self.write_in_turns(throttle, chunks)).await,
            None => self.sink.write(chunks).await,
        }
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

    async fn release(&mut self) -> io::Result<bool> {
        self.sink.release().await
    }
}
