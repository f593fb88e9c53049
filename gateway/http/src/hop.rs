//! Encodes heads for the next hop. End-to-end headers are forwarded unchanged and hop-by-hop
//! headers are removed.
//!
//! These headers are deliberately not added:
//!
//! - `Via`. RFC 9110 section 7.6.3 requires it of a gateway, but by default nginx stops compressing
//!   responses to requests that carry it, and an unconfigured gateway must not change a service's
//!   responses. Loop detection is not needed: a gateway forwards a peer's request to local
//!   endpoints only.
//! - `X-Forwarded-For` and related headers. They are forwarded unchanged, because an ingress in
//!   front of the caller may have set them. A caller's address is meaningless in another cluster,
//!   and its identity comes from its certificate, never from a header that it wrote. Only an edge
//!   replaces them.

use bytes::{BufMut, Bytes, BytesMut};
use rialto_types::resource::route::HeaderModifier;

use super::head::neutral::Flags;
use super::head::{
    Framing, HeaderKind, HeaderList, HttpVersion, RequestHead, ResponseHead, classify,
};

/// Encodes the request in the form in which it arrived. Shares the received bytes if they are
/// already what it would write.
pub fn encode_request(request: &RequestHead) -> Bytes {
    if is_canonical_request(request) {
        return request.bytes().clone();
    }
    write_request(request, None)
}

fn is_canonical_request(request: &RequestHead) -> bool {
    let Some(line) = request.headers().start_line_if_canonical() else { return false };
    let has_plain_start = match Flags::parse(line) {
        Some(flags) => !flags.is_last,
        None => request.version() == HttpVersion::Http11,
    };
    // The parser allows only single spaces, and the target is forwarded unless it is absolute.
    let target = line.iter().skip(1).skip_while(|byte| **byte != b' ').nth(1);
    has_plain_start && target == Some(&b'/')
}

/// Whether [`write_response`] would reproduce the head, for a connection that stays open.
#[inline]
pub fn is_canonical_response(response: &ResponseHead) -> bool {
    const PREFIX_BYTES: usize = b"HTTP/1.1 200 ".len();
    let has_plain_start = |line: &[u8]| line.len() == PREFIX_BYTES + response.reason().len() + 2;
    response.version() == HttpVersion::Http11
        && !matches!(response.status(), ..200 | 204)
        && response.headers().start_line_if_canonical().is_some_and(has_plain_start)
}

/// Writes the request with an origin-form target. With `as_http1`, one in the neutral form becomes
/// HTTP/1.1 with that framing.
pub fn write_request(request: &RequestHead, as_http1: Option<Framing>) -> Bytes {
    const ADDED_BYTES_MAX: usize = 64;
    let mut out = BytesMut::with_capacity(request.size() + ADDED_BYTES_MAX);
    let is_neutral = request.version() == HttpVersion::Http2 && as_http1.is_none();
    if is_neutral {
        Flags { has_body: request.framing() != Framing::None, is_last: false }.write(&mut out);
    }
    out.put_slice(request.method().as_bytes());
    out.put_u8(b' ');
    out.put_slice(request.path().as_bytes());
    if let Some(query) = request.query() {
        out.put_u8(b'?');
        out.put_slice(query.as_bytes());
    }
    out.put_slice(if is_neutral { b"\r\n" } else { b" HTTP/1.1\r\n" });
    if let Some(protocol) = request.upgrade() {
        write_upgrade(protocol, &mut out);
    }
    let becomes_chunked = as_http1 == Some(Framing::Chunked);
    if becomes_chunked {
        write_header(b"transfer-encoding", b"chunked", &mut out);
    }
    write_headers(request.headers(), None, &mut out, |kind, name| match kind {
        HeaderKind::EndToEnd => as_http1.is_none() || classify(name) == HeaderKind::EndToEnd,
        HeaderKind::ContentLength => !becomes_chunked,
        HeaderKind::Host | HeaderKind::TransferEncoding | HeaderKind::TraceParent => true,
        HeaderKind::Expect => is_neutral || request.expects_continue(),
        HeaderKind::HopByHop | HeaderKind::Connection | HeaderKind::Upgrade => false,
    });
    out.freeze()
}

/// The HTTP/1.1 equivalent of `framing`. Trailers require chunked encoding.
#[inline]
pub fn http1_framing(framing: Framing, headers: &HeaderList) -> Framing {
    match framing {
        Framing::Frames(Some(length)) if !headers.expects_trailers() => Framing::Length(length),
        Framing::Frames(_) => Framing::Chunked,
        Framing::None | Framing::Length(_) | Framing::Chunked | Framing::UntilClose => framing,
    }
}

/// Writes the upgrade headers, which are the same in a request and a response.
fn write_upgrade(protocol: &[u8], out: &mut BytesMut) {
    write_header(b"connection", b"upgrade", out);
    write_header(b"upgrade", protocol, out);
}

/// Whether the client's connection stays open after this response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientConnection {
    KeepAlive,
    Close,
}

impl ClientConnection {
    /// The `connection` header line, or an empty string.
    pub fn header(self) -> &'static str {
        match self {
            Self::KeepAlive => "",
            Self::Close => "connection: close\r\n",
        }
    }
}

pub fn write_neutral_response(
    response: &ResponseHead,
    flags: Flags,
    changes: Option<&HeaderModifier>,
    out: &mut BytesMut,
) {
    out.reserve(response.bytes().len());
    flags.write(out);
    if changes.is_none() {
        return out.put_slice(&response.bytes()[1..]);
    }
    out.put_slice(itoa::Buffer::new().format(response.status()).as_bytes());
    out.put_slice(b"\r\n");
    write_headers(response.headers(), changes, out, |_, _| true);
}

/// Encodes a response as HTTP/1.1, with its body framed as `framing`.
pub fn write_response(
    response: &ResponseHead,
    framing: Framing,
    connection: ClientConnection,
    changes: Option<&HeaderModifier>,
    out: &mut BytesMut,
) {
    const ADDED_BYTES_MAX: usize = 64;
    out.reserve(response.bytes().len() + ADDED_BYTES_MAX);
    out.put_slice(b"HTTP/1.1 ");
    out.put_slice(itoa::Buffer::new().format(response.status()).as_bytes());
    out.put_u8(b' ');
    out.put_slice(response.reason());
    out.put_slice(b"\r\n");
    if let Some(protocol) = response.upgrade() {
        write_upgrade(protocol, out);
    } else if connection == ClientConnection::Close && !response.is_interim() {
        write_header(b"connection", b"close", out);
    }
    let allows_length = response.status() >= 200 && response.status() != 204;
    let allows_coding = allows_length && framing != Framing::UntilClose;
    let is_neutral = response.version() == HttpVersion::Http2;
    let mut keeps_length = allows_length;
    if is_neutral && allows_length {
        keeps_length = matches!(framing, Framing::None | Framing::Length(1..));
        if framing == Framing::Chunked {
            write_header(b"transfer-encoding", b"chunked", out);
        } else if framing == Framing::Length(0) {
            write_header(b"content-length", b"0", out);
        }
    }
    write_headers(response.headers(), changes, out, |kind, name| match kind {
        HeaderKind::EndToEnd => !is_neutral || classify(name) == HeaderKind::EndToEnd,
        HeaderKind::Host | HeaderKind::Expect | HeaderKind::TraceParent => true,
        HeaderKind::ContentLength => keeps_length,
        HeaderKind::TransferEncoding => allows_coding,
        HeaderKind::HopByHop | HeaderKind::Connection | HeaderKind::Upgrade => false,
    });
}

fn write_headers(
    headers: &HeaderList,
    changes: Option<&HeaderModifier>,
    out: &mut BytesMut,
    is_forwarded: impl Fn(HeaderKind, &[u8]) -> bool,
) {
    for (kind, name, value) in headers.iter() {
        if is_forwarded(kind, name) && !changes.is_some_and(|changes| changes.replaces(name)) {
            write_header(name, value, out);
        }
    }
    for header in changes.into_iter().flat_map(HeaderModifier::headers_to_write) {
        write_header(header.name.as_bytes(), header.value.as_bytes(), out);
    }
    out.put_slice(b"\r\n");
}

pub(crate) fn write_header(name: &[u8], value: &[u8], out: &mut BytesMut) {
    out.put_slice(name);
    out.put_slice(b": ");
    out.put_slice(value);
    out.put_slice(b"\r\n");
}

#[cfg(test)]
mod tests;
