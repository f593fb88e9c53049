//! A request's handle to its HTTP/2 stream.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::frames::FrameEncoder;
use rialto_gateway_http::http2::error::{ErrorCode, StreamFailure};
use rialto_gateway_http::http2::session::{Http2Session, MessageEnd, StreamKey};

/// Shared by a connection's task and the tasks of its requests.
pub(super) type SharedSession = Rc<RefCell<Http2Session>>;

/// Dropping the handle resets a stream that is still open.
#[derive(Debug)]
pub(super) struct Http2Stream {
    session: SharedSession,
    key: StreamKey,
}

impl Http2Stream {
    pub(super) fn new(session: &SharedSession, key: StreamKey) -> Self {
        Self { session: Rc::clone(session), key }
    }

    pub(super) fn poll_read(
        &self,
        context: &Context<'_>,
        on_end: impl FnOnce(MessageEnd, &mut FrameEncoder) -> Result<(), StreamFailure>,
        out: &mut Chunks,
    ) -> Poll<io::Result<bool>> {
        self.session.borrow_mut().poll_read(self.key, context, on_end, out).map_err(Into::into)
    }

    pub(super) fn try_read(
        &self,
        on_end: impl FnOnce(MessageEnd, &mut FrameEncoder) -> Result<(), StreamFailure>,
        out: &mut Chunks,
    ) -> Option<io::Result<bool>> {
        match self.session.borrow_mut().try_read(self.key, on_end, out) {
            Poll::Ready(read) => Some(read.map_err(Into::into)),
            Poll::Pending => None,
        }
    }

    pub(super) fn unread(&self, chunk: Bytes) {
        self.session.borrow_mut().unread(self.key, chunk);
    }

    pub(super) fn send_headers(
        &self,
        ends_stream: bool,
        encode: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), StreamFailure> {
        self.session.borrow_mut().send_headers(self.key, ends_stream, encode)
    }

    /// Takes all of `data`. Wait for [`Self::sent`] before sending more.
    pub(super) fn send_data(
        &self,
        data: &mut Chunks,
        ends_stream: bool,
    ) -> Result<(), StreamFailure> {
        self.session.borrow_mut().send_data(self.key, data, ends_stream)
    }

    pub(super) fn sent(&self) -> impl Future<Output = Result<(), StreamFailure>> {
        poll_fn(|context| self.session.borrow_mut().poll_sent(self.key, context))
    }

    pub(super) fn reset(&self, code: ErrorCode) {
        self.session.borrow_mut().reset(self.key, code);
    }

    /// Whether the peer may still send on it.
    pub(super) fn is_receiving(&self) -> bool {
        self.session.borrow().is_receiving(self.key)
    }

    pub(super) fn has_failed(&self) -> bool {
        self.session.borrow().failure(self.key).is_some()
    }

    pub(super) fn failed(&self) -> impl Future<Output = ()> {
        poll_fn(|context| self.session.borrow_mut().poll_failure(self.key, context))
    }
}

impl Drop for Http2Stream {
    fn drop(&mut self) {
        self.session.borrow_mut().release(self.key);
    }
}
