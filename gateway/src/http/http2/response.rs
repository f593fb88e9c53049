//! Reads an HTTP/2 endpoint's response into the neutral form.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use ::http::header::CONTENT_TYPE;
use ::http::{HeaderMap, HeaderValue, StatusCode};
use bytes::Bytes;
use futures::FutureExt;
use h2::Reason;
use h2::client::ResponseFuture;
use tokio::time::Instant;

use super::message::{RecvBody, StreamEnd};
use super::{convert, io_error};
use crate::grpc;
use crate::http::chunks::Chunks;
use crate::http::error::CodecError;
use crate::http::exchange::ExchangeOptions;
use crate::http::frames;
use crate::http::head::{Framing, HttpVersion, RequestHead};
use crate::http::transport::ChunkSource;
use crate::memory::MemoryBudget;

/// Shared by the exchange, which reads it as a [`ChunkSource`], and by the future around the
/// exchange, which calls [`Self::poll_fill`].
pub(super) struct ResponseReader<'a> {
    state: RefCell<ResponseState<'a>>,
    budget: &'a MemoryBudget,
    options: &'a ExchangeOptions<'a>,
    is_grpc: bool,
    is_unprocessed: Cell<bool>,
}

#[expect(clippy::large_enum_variant, reason = "a box would cost every request an allocation")]
enum ResponseState<'a> {
    Head(ResponseFuture),
    Body(RecvBody<'a>),
    /// The stream was reset before its head.
    Ended,
}

impl<'a> ResponseReader<'a> {
    pub(super) fn new(
        response: ResponseFuture,
        request: &RequestHead,
        options: &'a ExchangeOptions<'a>,
        budget: &'a MemoryBudget,
    ) -> Self {
        let is_grpc = request.headers().value(b"content-type").is_some_and(grpc::is_native);
        let state = RefCell::new(ResponseState::Head(response));
        Self { state, budget, options, is_grpc, is_unprocessed: Cell::new(false) }
    }

    /// Whether the endpoint signalled that it did not process the request.
    pub(super) fn is_unprocessed(&self) -> bool {
        self.is_unprocessed.get()
    }

    pub(super) fn poll_fill(&self, context: &mut Context<'_>) {
        if let ResponseState::Body(body) = &mut *self.state.borrow_mut() {
            body.poll_fill(context);
        }
    }

    fn poll_read(&self, context: &mut Context<'_>, out: &mut Chunks) -> Poll<io::Result<bool>> {
        if self.is_past_deadline() {
            return Poll::Pending;
        }
        let state = &mut *self.state.borrow_mut();
        let response = match state {
            ResponseState::Head(response) => response,
            ResponseState::Body(body) => {
                return body.poll_read(context, out, |end, queue| self.queue_end(end, queue));
            }
            ResponseState::Ended => return Poll::Ready(Ok(false)),
        };
        // Polling the final response reports any error again.
        if let Some(Ok(interim)) = ready!(response.poll_informational(context)) {
            out.push(convert::encode_response_head(interim.status(), interim.headers(), false));
            return Poll::Ready(Ok(true));
        }
        match ready!(Pin::new(response).poll(context)) {
            Ok(response) => {
                let (head, stream) = response.into_parts();
                let is_bodiless = self.options.request.is_head_request
                    || matches!(head.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
                let has_body = !is_bodiless && !stream.is_end_stream();
                out.push(convert::encode_response_head(head.status, &head.headers, has_body));
                let framing = if has_body { Framing::Frames(None) } else { Framing::None };
                *state = ResponseState::Body(RecvBody::new(stream, framing, self.budget));
            }
            Err(error) => {
                *state = ResponseState::Ended;
                out.push(self.head_for_error(error)?);
            }
        }
        Poll::Ready(Ok(true))
    }

    /// Builds a trailers-only gRPC response for a stream that was reset before its head. Other
    /// failures are returned as errors.
    fn head_for_error(&self, error: h2::Error) -> io::Result<Bytes> {
        let is_refused = error.is_go_away() || error.reason() == Some(Reason::REFUSED_STREAM);
        self.is_unprocessed.set(error.is_remote() && is_refused);
        let trailers = self.grpc_trailers_for(&error).filter(|_| !is_refused);
        let mut headers = trailers.ok_or_else(|| io_error(error))?;
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
        Ok(convert::encode_response_head(StatusCode::OK, &headers, false))
    }

    fn queue_end(&self, end: StreamEnd, queue: &mut frames::FrameEncoder) -> io::Result<()> {
        let trailers = match end {
            Ok(trailers) => trailers.map(|trailers| self.limit_trailers(trailers)),
            Err(error) => match (self.grpc_trailers_for(&error), reset_code(&error)) {
                (Some(trailers), _) => Some(trailers),
                (None, Some(code)) if self.options.request.client_version == HttpVersion::Http2 => {
                    queue.push_reset(code);
                    return Ok(());
                }
                (None, _) => return Err(io_error(error)),
            },
        };
        queue.push_end(trailers.iter().flat_map(convert::header_pairs));
        Ok(())
    }

    /// Replaces oversized gRPC trailers with a status that names the limit. Other responses with
    /// oversized trailers are aborted later.
    fn limit_trailers(&self, trailers: HeaderMap) -> HeaderMap {
        let bytes: usize = convert::header_pairs(&trailers)
            .map(|(name, value)| name.len() + value.len() + 4)
            .sum();
        if !self.is_grpc || bytes <= self.options.request.limits.headers.http2.bytes {
            return trailers;
        }
        let error = CodecError::Http2TrailerTooLarge;
        convert::grpc_trailers(grpc::RESOURCE_EXHAUSTED, &format!("{} {error}", error.code()))
    }

    /// The status that a gRPC client would derive from the endpoint's reset. As trailers it reaches
    /// the client behind the messages before it, through gateways of any release.
    fn grpc_trailers_for(&self, error: &h2::Error) -> Option<HeaderMap> {
        let code = reset_code(error).filter(|_| self.is_grpc)?;
        let message = format!("the service reset the stream with {:?}", Reason::from(code));
        Some(convert::grpc_trailers(grpc::status_from_reset(code), &message))
    }

    /// After the deadline, the endpoint's own timeout races with the exchange's. The exchange's
    /// must win, so that the call ends as a timeout whatever the endpoint sends.
    fn is_past_deadline(&self) -> bool {
        self.options.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }
}

/// The code with which the endpoint reset the stream.
fn reset_code(error: &h2::Error) -> Option<u32> {
    error.reason().filter(|_| error.is_remote() && error.is_reset()).map(u32::from)
}

impl ChunkSource for &ResponseReader<'_> {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        if let ResponseState::Body(body) = &mut *self.state.borrow_mut() {
            body.release_capacity();
        }
        poll_fn(|context| self.poll_read(context, chunks)).await
    }

    fn try_read(&mut self, chunks: &mut Chunks) -> Option<io::Result<bool>> {
        poll_fn(|context| self.poll_read(context, chunks)).now_or_never()
    }

    /// A stream carries one response, so nothing is ever read too far.
    fn unread(&mut self, _: Bytes) {}

    fn sends_neutral(&self) -> bool {
        true
    }
}
