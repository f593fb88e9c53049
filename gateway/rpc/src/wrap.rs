//! The source gateway's side: a call becomes a request, and its response becomes a reply.

use bytes::Bytes;
use rialto_gateway_http::body::{BodyDecoder, BodyOutput};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::{HeaderLimits, RequestHead, ResponseHead};
use rialto_gateway_http::head_reader::HeadReader;
use rialto_gateway_io::memory::MemoryBudget;
use rialto_types::error::Code;

use crate::buffer::Buffer;
use crate::message::{Call, Message, RpcError, percent_encode};
use crate::protocol::Protocol;

/// The head of the request whose body is the call's frame, of `size` bytes.
pub fn request_head(
    protocol: Protocol,
    call: &Call,
    size: usize,
    host: &str,
) -> Result<RequestHead, CodecError> {
    let (path, kind) = (call.path(), protocol.content_type());
    let mut head = format!(
        "POST {path} HTTP/1.1\r\nhost: {host}\r\ncontent-type: {kind}\r\ncontent-length: {size}\r\n"
    );
    if !call.version.is_empty() {
        head.push_str("dubbo-version: ");
        percent_encode(&call.version, &mut head);
        head.push_str("\r\n");
    }
    head.push_str("\r\n");
    RequestHead::parse(head.into())
}

/// Whether the request stands for a call.
pub fn is_call(head: &RequestHead) -> bool {
    let kind = head.headers().value(b"content-type");
    [Protocol::Dubbo, Protocol::Thrift].iter().any(|it| kind == Some(it.content_type().as_bytes()))
}

/// Collects the HTTP/1.1 response to a call.
#[derive(Debug)]
pub struct ResponseCollector<'a> {
    head: HeadReader,
    /// The final status, and the decoder of its body.
    response: Option<(u16, BodyDecoder)>,
    body: Buffer<'a>,
    error: Option<RpcError>,
}

impl<'a> ResponseCollector<'a> {
    pub fn new(budget: &'a MemoryBudget) -> Self {
        Self { head: head_reader(), response: None, body: Buffer::new(budget), error: None }
    }

    /// Consumes all of `chunks`.
    pub fn write(&mut self, chunks: &mut Chunks) -> Result<(), RpcError> {
        while let Some(chunk) = chunks.pop() {
            self.push(chunk).inspect_err(|error| self.error = Some(*error))?;
        }
        Ok(())
    }

    fn push(&mut self, mut chunk: Bytes) -> Result<(), RpcError> {
        let malformed = |_| RpcError::Malformed;
        while !chunk.is_empty() {
            if let Some((_, decoder)) = &mut self.response {
                return decode_body(decoder, chunk, &mut self.body);
            }
            let Some(head) = self.head.push(&mut chunk).map_err(malformed)? else { break };
            let head = ResponseHead::parse(head).map_err(malformed)?;
            self.head = head_reader();
            if !head.is_interim() {
                let decoder = BodyDecoder::prevalidated(head.framing(false), BodyOutput::DataOnly);
                self.response = Some((head.status(), decoder));
            }
        }
        Ok(())
    }

    /// The endpoint's reply, or else an exception that says why there is none.
    pub fn into_reply(mut self, protocol: Protocol, call: &Call) -> Bytes {
        let body = self.body.take_all();
        if matches!(protocol.decode(&body), Ok(Message::Reply(it)) if call.is_answered_by(&it)) {
            return body;
        }
        let status = self.response.map_or(502, |(status, _)| status);
        let text = match (self.error, str::from_utf8(&body)) {
            (Some(error), _) => format!("{} the reply is lost: {error}", Code::UpstreamFailed),
            (None, Ok(text)) if text.starts_with("RIA") => text.trim_end().into(),
            _ if matches!(status, 401 | 403) => {
                format!("{} an authorizer has denied the call", Code::ClientDenied)
            }
            _ => format!(
                "{} the call ended without a complete reply (HTTP status {status}); it may have \
                 been processed",
                Code::UpstreamFailed
            ),
        };
        protocol.exception(call, status, &text)
    }
}

/// The pipeline has applied the limits already.
fn head_reader() -> HeadReader {
    HeadReader::for_response().with_limits(HeaderLimits::NONE)
}

/// Appends the data in a chunk of an HTTP body to `body`.
pub(crate) fn decode_body(
    decoder: &mut BodyDecoder,
    mut chunk: Bytes,
    body: &mut Buffer<'_>,
) -> Result<(), RpcError> {
    let mut data = Chunks::default();
    decoder.decode(&mut chunk, &mut data).map_err(|_| RpcError::Malformed)?;
    std::iter::from_fn(|| data.pop()).try_for_each(|piece| body.push(piece))
}
