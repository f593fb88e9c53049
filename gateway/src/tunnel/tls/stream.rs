//! The halves of a stream, as handles on the connection's flows.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use rialto_core::memory::ReceiveWindow;

use super::Connection;
use crate::tunnel::{ResetCode, StreamError, Written};

#[derive(Debug)]
pub(in crate::tunnel) struct SendStream {
    id: u32,
    connection: Arc<Connection>,
    has_ended: bool,
}

impl SendStream {
    pub(super) fn new(id: u32, connection: Arc<Connection>) -> Self {
        Self { id, connection, has_ended: false }
    }

    pub(in crate::tunnel) fn id(&self) -> u64 {
        self.id.into()
    }

    pub(in crate::tunnel) fn round_trip(&self) -> Duration {
        self.connection.round_trip()
    }

    pub(in crate::tunnel) fn poll_write_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Written, StreamError>> {
        self.connection.flows().poll_write(self.id, context, chunks)
    }

    pub(in crate::tunnel) fn finish(&mut self) -> Result<(), StreamError> {
        self.has_ended = true;
        self.connection.flows().finish(self.id)
    }

    pub(in crate::tunnel) fn reset(&mut self, code: ResetCode) {
        self.has_ended = true;
        self.connection.flows().reset(self.id, code);
    }
}

impl Drop for SendStream {
    fn drop(&mut self) {
        let mut flows = self.connection.flows();
        if !self.has_ended {
            flows.reset(self.id, ResetCode::Cancelled);
        }
        flows.drop_sender(self.id);
    }
}

#[derive(Debug)]
pub(in crate::tunnel) struct RecvStream {
    id: u32,
    connection: Arc<Connection>,
}

impl RecvStream {
    pub(super) fn new(id: u32, connection: Arc<Connection>) -> Self {
        Self { id, connection }
    }

    pub(in crate::tunnel) fn id(&self) -> u64 {
        self.id.into()
    }

    pub(in crate::tunnel) fn poll_read_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        self.connection.flows().poll_read(self.id, context, chunks)
    }

    /// Reads nothing, and is ready only if the peer has reset the stream.
    pub(in crate::tunnel) fn poll_reset(&mut self, context: &Context<'_>) -> Poll<ResetCode> {
        self.connection.flows().poll_reset(self.id, context)
    }

    pub(in crate::tunnel) fn with_window<T>(
        &self,
        work: impl FnOnce(&mut ReceiveWindow) -> T,
    ) -> Option<T> {
        self.connection.flows().window(self.id).map(work)
    }

    pub(in crate::tunnel) fn stop(&mut self, code: ResetCode) {
        self.connection.flows().stop(self.id, code);
    }
}

impl Drop for RecvStream {
    fn drop(&mut self) {
        self.connection.flows().drop_receiver(self.id);
    }
}
