//! Encodes the gateway's heads and trailers as header blocks (RFC 9113 section 8).

use std::time::Duration;

use smallvec::SmallVec;

use super::decode::is_connection_specific;
use super::hpack::encode_header;
use crate::error::CodecError;
use crate::head::{HeaderKind, HttpVersion, RequestHead, ResponseHead};
use crate::target::percent_encoded;
use crate::{grpc, limits};

/// The value of `:path`.
pub type Path = SmallVec<[u8; 128]>;

/// Percent-encodes the few characters that clients send and many HTTP/2 servers refuse.
#[inline]
pub fn path(head: &RequestHead) -> Result<Path, CodecError> {
    let mut path = Path::new();
    append_escaped(head.path(), |byte| matches!(byte, b'<' | b'>' | b'`'), &mut path);
    if let Some(query) = head.query() {
        path.push(b'?');
        append_escaped(query, |byte| matches!(byte, b'<' | b'>' | b'"'), &mut path);
    }
    if path.len() > limits::HTTP2_PATH_BYTES_MAX {
        return Err(CodecError::Http2TargetTooLong);
    }
    Ok(path)
}

fn append_escaped(text: &str, is_refused: impl Fn(&u8) -> bool, out: &mut Path) {
    let mut rest = text.as_bytes();
    while let Some(index) = rest.iter().position(&is_refused) {
        out.extend_from_slice(&rest[..index]);
        out.extend_from_slice(&percent_encoded(rest[index]));
        rest = &rest[index + 1..];
    }
    out.extend_from_slice(rest);
}

/// Encodes a request for an endpoint. `time_left` returns the time until its deadline.
pub fn request(
    head: &RequestHead,
    scheme: &str,
    path: &Path,
    time_left: impl FnOnce() -> Option<Duration>,
    out: &mut Vec<u8>,
) {
    encode_header(b":method", head.method().as_bytes(), out);
    encode_header(b":scheme", scheme.as_bytes(), out);
    encode_header(b":authority", head.host().unwrap_or(b"localhost"), out);
    encode_header(b":path", path, out);
    let is_grpc = head.is_grpc();
    if is_grpc {
        // gRPC servers use this header to detect proxies that drop trailers. This gateway forwards
        // them.
        encode_header(b"te", b"trailers", out);
    }
    let timeout = head.grpc_timeout().and_then(|asked| time_left().filter(|left| *left < asked));
    if let Some(timeout) = timeout {
        encode_header(b"grpc-timeout", grpc::format_timeout(timeout).as_bytes(), out);
    }
    let is_replaced = |name: &[u8]| {
        (is_grpc && name.eq_ignore_ascii_case(b"te"))
            || (timeout.is_some() && name.eq_ignore_ascii_case(b"grpc-timeout"))
    };
    let forwarded = head.headers().iter().filter(|(kind, name, _)| match kind {
        HeaderKind::EndToEnd => !is_replaced(name),
        HeaderKind::ContentLength | HeaderKind::TraceParent => true,
        HeaderKind::Expect => head.expects_continue() || head.version() == HttpVersion::Http2,
        HeaderKind::Host
        | HeaderKind::TransferEncoding
        | HeaderKind::HopByHop
        | HeaderKind::Connection
        | HeaderKind::Upgrade => false,
    });
    headers(forwarded.map(|(_, name, value)| (name, value)), out);
}

#[inline]
pub fn response(head: &ResponseHead, is_websocket: bool, out: &mut Vec<u8>) {
    let status = match head.status() {
        101 => 200,
        // Any 2xx would tell this client that its WebSocket is open (RFC 8441 section 5).
        200..=299 if is_websocket => 502,
        status => status,
    };
    encode_header(b":status", itoa::Buffer::new().format(status).as_bytes(), out);
    headers(response_headers(head), out);
}

/// The headers of a response that do not belong to an HTTP/1.1 connection.
#[inline]
pub fn response_headers(head: &ResponseHead) -> impl Iterator<Item = (&[u8], &[u8])> {
    // Only HTTP/1.1 needs a length for a trailers-only response.
    let is_translated_status = head.version() != HttpVersion::Http2
        && head.grpc_status().is_some()
        && head.headers().value(b"content-type").is_some_and(grpc::is_native);
    let allows_length = head.status() >= 200 && head.status() != 204 && !is_translated_status;
    let forwarded = head.headers().iter().filter(move |(kind, _, _)| match kind {
        HeaderKind::EndToEnd | HeaderKind::Host | HeaderKind::Expect | HeaderKind::TraceParent => {
            true
        }
        HeaderKind::ContentLength => allows_length,
        HeaderKind::TransferEncoding
        | HeaderKind::HopByHop
        | HeaderKind::Connection
        | HeaderKind::Upgrade => false,
    });
    forwarded.map(|(_, name, value)| (name, value))
}

/// Encodes headers or trailers, except those that HTTP/2 forbids.
pub fn headers<'a>(entries: impl Iterator<Item = (&'a [u8], &'a [u8])>, out: &mut Vec<u8>) {
    for (name, value) in entries.filter(|(name, value)| !is_connection_specific(name, value)) {
        encode_header(name, value, out);
    }
}

/// Encodes the trailers that end a gRPC call with `status`.
pub fn grpc_trailers(status: u16, message: &str, out: &mut Vec<u8>) {
    encode_header(b"grpc-status", status.to_string().as_bytes(), out);
    encode_header(b"grpc-message", grpc::encode_message(message).as_bytes(), out);
}

#[cfg(test)]
mod tests;
