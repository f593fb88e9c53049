//! The send and receive halves of a stream, as handles to the connection's multiplexer.

use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_transport::memory::ReceiveWindow;

use super::TlsConnection;
use crate::{ChunksWritten, ResetCode, StreamError};

#[derive(Debug)]
pub(crate) struct TlsSendStream {
    id: u32,
    connection: Arc<TlsConnection>,
    has_ended: bool,
}

impl TlsSendStream {
    pub(super) fn new(id: u32, connection: Arc<TlsConnection>) -> Self {
        Self { id, connection, has_ended: false }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id.into()
    }

    pub(crate) fn connection(&self) -> &Arc<TlsConnection> {
        &self.connection
    }

    pub(crate) fn poll_write_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<ChunksWritten, StreamError>> {
        self.connection.mux().poll_write(self.id, context, chunks)
    }

    pub(crate) fn finish(&mut self) -> Result<(), StreamError> {
        self.has_ended = true;
        self.connection.mux().finish(self.id)
    }

    pub(crate) fn reset(&mut self, code: ResetCode) {
        self.has_ended = true;
        self.connection.mux().reset(self.id, code);
    }
}

impl Drop for TlsSendStream {
    fn drop(&mut self) {
        let mut mux = self.connection.mux();
        if !self.has_ended {
            mux.reset(self.id, ResetCode::Cancelled);
        }
        mux.drop_sender(self.id);
    }
}

#[derive(Debug)]
pub(crate) struct TlsRecvStream {
    id: u32,
    connection: Arc<TlsConnection>,
}

impl TlsRecvStream {
    pub(super) fn new(id: u32, connection: Arc<TlsConnection>) -> Self {
        Self { id, connection }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id.into()
    }

    pub(crate) fn poll_read_chunks(
        &mut self,
        context: &mut Context<'_>,
        chunks: &mut [Bytes],
    ) -> Poll<Result<Option<usize>, StreamError>> {
        self.connection.mux().poll_read(self.id, context, chunks)
    }

    /// Reads nothing, and is ready only if the peer has reset the stream.
    pub(crate) fn poll_reset(&mut self, context: &Context<'_>) -> Poll<ResetCode> {
        self.connection.mux().poll_reset(self.id, context)
    }

    pub(crate) fn with_window<T>(&self, work: impl FnOnce(&mut ReceiveWindow) -> T) -> Option<T> {
        self.connection.mux().window(self.id).map(work)
    }

    pub(crate) fn stop(&mut self, code: ResetCode) {
        self.connection.mux().stop(self.id, code);
    }
}

impl Drop for TlsRecvStream {
    fn drop(&mut self) {
        self.connection.mux().drop_receiver(self.id);
    }
}
