//! Converts messages for a receiver that uses another HTTP version.

use bytes::BytesMut;
use rialto_gateway_http::body::{BodyDecoder, BodyOutput};
use rialto_gateway_http::chunks::Chunks;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::neutral::Flags;
use rialto_gateway_http::head::{Framing, HttpVersion, RequestHead, ResponseHead};
use rialto_gateway_http::hop::{self, ClientConnection};

use super::{ExchangeOptions, RequestOptions};
use crate::http::session::response_changes;

/// Appends the head to `out`. Returns the converter for the body, if the receiver needs one.
pub(super) fn encode_request_head(
    head: &RequestHead,
    accepts_neutral: bool,
    out: &mut Chunks,
) -> Option<Box<Http1Request>> {
    if accepts_neutral || head.version() != HttpVersion::Http2 {
        out.push(hop::encode_request(head));
        return None;
    }
    let framing = hop::http1_framing(head.framing(), head.headers());
    out.push(hop::write_request(head, Some(framing)));
    let output =
        if framing == Framing::Chunked { BodyOutput::Chunked } else { BodyOutput::DataOnly };
    let body = BodyDecoder::prevalidated(head.framing(), output);
    Some(Box::new(Http1Request { body, expects_head: true }))
}

/// Turns a request in the neutral form into HTTP/1.1, for an endpoint that speaks it or for a
/// gateway of an earlier release.
#[derive(Debug)]
pub(super) struct Http1Request {
    body: BodyDecoder,
    /// Whether the first chunk, which is the head, is still to come.
    expects_head: bool,
}

impl Http1Request {
    /// Converts the body in `chunks` in place.
    pub(super) fn convert(&mut self, chunks: &mut Chunks) -> Result<(), CodecError> {
        let mut neutral = std::mem::take(chunks);
        while let Some(mut chunk) = neutral.pop() {
            if std::mem::take(&mut self.expects_head) {
                chunks.push(chunk);
            } else {
                self.body.decode(&mut chunk, chunks)?;
            }
        }
        Ok(())
    }
}

/// Chooses the framing towards the client for a response that was received with `framing`.
pub(super) fn client_framing(
    head: &ResponseHead,
    framing: Framing,
    options: &RequestOptions<'_>,
) -> Framing {
    if options.client_version == HttpVersion::Http2 {
        return framing;
    }
    // HTTP/1.1 must declare an empty body, unless the response cannot have one.
    let may_have_body = !options.is_head_request && !matches!(head.status(), ..200 | 204 | 304);
    match hop::http1_framing(framing, head.headers()) {
        Framing::Chunked if options.client_version == HttpVersion::Http10 => Framing::UntilClose,
        Framing::None if may_have_body => Framing::Length(0),
        framing @ (Framing::None
        | Framing::Length(_)
        | Framing::Chunked
        | Framing::UntilClose
        | Framing::Frames(_)) => framing,
    }
}

/// Creates a decoder that converts a response body from the framing `from` to `to`.
pub(super) fn response_decoder(
    from: Framing,
    to: Framing,
    options: &RequestOptions<'_>,
) -> BodyDecoder {
    let output = match (from, to) {
        _ if from == to => BodyOutput::AsReceived,
        (_, Framing::Chunked) => BodyOutput::Chunked,
        _ => BodyOutput::DataOnly,
    };
    let mut body = BodyDecoder::for_response(from, output, &options.limits.headers);
    if matches!(to, Framing::Length(_)) {
        body.end_at_length();
    }
    body
}

/// Encodes the response head for the client. The body can be appended to the result.
pub(super) fn encode_response_head(
    head: &ResponseHead,
    client_framing: Framing,
    connection: ClientConnection,
    options: &ExchangeOptions<'_>,
) -> Chunks {
    let RequestOptions { changes, client_version, .. } = *options.request;
    let changes = response_changes(changes, options.session, head);
    let changes = changes.as_deref().filter(|_| !head.is_interim());
    let mut bytes = BytesMut::new();
    if head.version() == HttpVersion::Http2 && client_version == HttpVersion::Http2 {
        let has_body = client_framing != Framing::None;
        let flags = Flags { has_body, is_last: connection == ClientConnection::Close };
        if changes.is_none() && Flags::parse(head.bytes()) == Some(flags) {
            return head.bytes().clone().into();
        }
        hop::write_neutral_response(head, flags, changes, &mut bytes);
    } else if changes.is_none()
        && connection == ClientConnection::KeepAlive
        && hop::is_canonical_response(head)
    {
        return head.bytes().clone().into();
    } else {
        hop::write_response(head, client_framing, connection, changes, &mut bytes);
    }
    bytes.freeze().into()
}
