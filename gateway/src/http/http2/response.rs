//! Reads an HTTP/2 endpoint's response, and translates a reset for the client.

use std::cell::Cell;
use std::future::poll_fn;
use std::io;
use std::task::Poll;

use bytes::Bytes;
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::frames::FrameEncoder;
use rialto_gateway_http::grpc;
use rialto_gateway_http::head::neutral::Flags;
use rialto_gateway_http::head::{HttpVersion, RequestHead};
use rialto_gateway_http::http2::decode;
use rialto_gateway_http::http2::error::{ErrorCode, StreamFailure};
use rialto_gateway_http::http2::session::MessageEnd;
use tokio::time::Instant;

use super::stream::Http2Stream;
use crate::http::exchange::ExchangeOptions;
use crate::http::transport::ChunkSource;

pub(super) struct ResponseReader<'a> {
    stream: &'a Http2Stream,
    request: &'a RequestHead,
    options: &'a ExchangeOptions<'a>,
    is_unprocessed: Cell<bool>,
}

impl<'a> ResponseReader<'a> {
    pub(super) fn new(
        stream: &'a Http2Stream,
        request: &'a RequestHead,
        options: &'a ExchangeOptions<'a>,
    ) -> Self {
        Self { stream, request, options, is_unprocessed: Cell::new(false) }
    }

    /// Whether the endpoint signalled that it did not process the request.
    pub(super) fn is_unprocessed(&self) -> bool {
        self.is_unprocessed.get()
    }

    fn queue_end(&self, end: MessageEnd, queue: &mut FrameEncoder) -> Result<(), StreamFailure> {
        use MessageEnd::{FailedBeforeHead, FailedInBody, Trailers};
        use StreamFailure::ResetByPeer;
        let request = self.options.request;
        match end {
            // Other responses with oversized trailers are aborted later.
            Trailers(lines)
                if lines.len() > request.limits.headers.http2.bytes && self.is_grpc() =>
            {
                let error = CodecError::Http2TrailerTooLarge;
                let message = format!("{} {error}", error.code());
                queue.push_end(status_lines(grpc::RESOURCE_EXHAUSTED, &message).as_bytes());
            }
            Trailers(lines) => queue.push_end(&lines),
            FailedBeforeHead(failure @ StreamFailure::REFUSED) => {
                self.is_unprocessed.set(true);
                return Err(failure);
            }
            FailedBeforeHead(ResetByPeer(code)) if self.is_grpc() => {
                let lines = status_lines_for_reset(code) + "content-type: application/grpc\r\n";
                let flags = Flags { has_body: false, is_last: false };
                decode::write_response(b"200", lines.as_bytes(), flags, queue.unframed(0));
            }
            FailedInBody(ResetByPeer(code)) if self.is_grpc() => {
                queue.push_end(status_lines_for_reset(code).as_bytes());
            }
            // The response has begun, so the client must not conclude that a retry is safe.
            FailedInBody(failure @ StreamFailure::REFUSED) => return Err(failure),
            FailedInBody(ResetByPeer(code)) if request.client_version == HttpVersion::Http2 => {
                queue.push_reset(code.0);
            }
            FailedBeforeHead(failure) | FailedInBody(failure) => return Err(failure),
        }
        Ok(())
    }

    fn is_grpc(&self) -> bool {
        self.request.headers().value(b"content-type").is_some_and(grpc::is_native)
    }

    /// After the deadline, the endpoint's own timeout races with the exchange's. The exchange's
    /// must win, so that the call ends as a timeout whatever the endpoint sends.
    fn is_past_deadline(&self) -> bool {
        self.options.deadline.is_some_and(|deadline| deadline <= Instant::now())
    }
}

/// The status that a gRPC client would derive from the endpoint's reset. As trailers it reaches the
/// client behind the messages before it, through gateways of any release.
fn status_lines_for_reset(code: ErrorCode) -> String {
    let message = format!("the service reset the stream with {code}");
    status_lines(grpc::status_from_reset(code.0), &message)
}

fn status_lines(status: u16, message: &str) -> String {
    format!("grpc-status: {status}\r\ngrpc-message: {}\r\n", grpc::encode_message(message))
}

impl ChunkSource for ResponseReader<'_> {
    async fn read(&mut self, chunks: &mut Chunks) -> io::Result<bool> {
        poll_fn(|context| {
            if self.is_past_deadline() {
                return Poll::Pending;
            }
            self.stream.poll_read(context, |end, queue| self.queue_end(end, queue), chunks)
        })
        .await
    }

    fn try_read(&mut self, chunks: &mut Chunks) -> Option<io::Result<bool>> {
        if self.is_past_deadline() {
            return None;
        }
        self.stream.try_read(|end, queue| self.queue_end(end, queue), chunks)
    }

    /// A stream carries one response, so nothing is ever read too far.
    fn unread(&mut self, _: Bytes) {}

    fn sends_neutral(&self) -> bool {
        true
    }
}
