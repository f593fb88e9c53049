//! Converts heads and trailers between the types of `h2` and the gateway's (RFC 9113 section 8).

use std::time::Duration;

use ::http::header::{CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, TE};
use ::http::uri::{PathAndQuery, Scheme};
use ::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use bytes::{BufMut, Bytes, BytesMut};

use crate::http::error::CodecError;
use crate::http::head::neutral::Flags;
use crate::http::head::{HeaderKind, HttpVersion, RequestHead, ResponseHead};
use crate::http::hop::write_header;
use crate::http::target::percent_encoded;
use crate::{grpc, limits};

/// The HTTP/1.1 upgrade headers that correspond to a WebSocket request over HTTP/2 (RFC 8441).
const WEBSOCKET: &[u8] = b"connection: upgrade\r\nupgrade: websocket\r\n";
/// HTTP/1.1 requires a key, but any value works. An HTTP/2 client's own key is kept, because some
/// clients verify the response against it.
const WEBSOCKET_KEY: (&str, &[u8]) = ("sec-websocket-key", b"dGhlIHNhbXBsZSBub25jZQ==");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// Encodes a request head in the neutral form. A WebSocket request is encoded as HTTP/1.1, which is
/// how every endpoint gets it.
pub(super) fn encode_request_head<T>(request: &Request<T>, has_body: bool) -> Bytes {
    let uri = request.uri();
    let headers = request.headers();
    let target = match (uri.path_and_query(), uri.authority()) {
        (Some(path), _) => path.as_str(),
        (None, Some(authority)) => authority.as_str(),
        (None, None) => "/",
    };
    let mut head = BytesMut::with_capacity(512);
    if is_websocket(request) {
        for part in [b"GET ", target.as_bytes(), b" HTTP/1.1\r\n", WEBSOCKET] {
            head.put_slice(part);
        }
        if !headers.contains_key(WEBSOCKET_KEY.0) {
            write_header(WEBSOCKET_KEY.0.as_bytes(), WEBSOCKET_KEY.1, &mut head);
        }
    } else {
        Flags { has_body, is_last: false }.write(&mut head);
        for part in [request.method().as_str(), " ", target, "\r\n"] {
            head.put_slice(part.as_bytes());
        }
    }
    if let Some(authority) = uri.authority() {
        write_header(b"host", authority.as_str().as_bytes(), &mut head);
    }
    let mut crumbs = Vec::new();
    for (name, value) in headers {
        // Routes match on all cookies together. In gRPC, each value of a name is its own entry.
        if name == COOKIE && !is_grpc(headers) {
            crumbs.push(value.as_bytes());
        } else if name != HOST || uri.authority().is_none() {
            write_header(name.as_str().as_bytes(), value.as_bytes(), &mut head);
        }
    }
    if !crumbs.is_empty() {
        write_header(b"cookie", &crumbs.join(&b"; "[..]), &mut head);
    }
    head.put_slice(b"\r\n");
    head.freeze()
}

pub(super) fn is_websocket<T>(request: &Request<T>) -> bool {
    let is_websocket = |it: &h2::ext::Protocol| it.as_str().eq_ignore_ascii_case("websocket");
    *request.method() == Method::CONNECT && request.extensions().get().is_some_and(is_websocket)
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| grpc::is_native(kind.as_bytes()))
}

/// Encodes a response head in the neutral form.
pub(super) fn encode_response_head(
    status: StatusCode,
    headers: &HeaderMap,
    has_body: bool,
) -> Bytes {
    let mut head = BytesMut::with_capacity(512);
    Flags { has_body, is_last: false }.write(&mut head);
    head.put_slice(status.as_str().as_bytes());
    head.put_slice(b"\r\n");
    header_pairs(headers).for_each(|(name, value)| write_header(name, value, &mut head));
    head.put_slice(b"\r\n");
    head.freeze()
}

pub(super) fn header_pairs(headers: &HeaderMap) -> impl Iterator<Item = (&[u8], &[u8])> {
    headers.iter().map(|(name, value)| (name.as_str().as_bytes(), value.as_bytes()))
}

/// Trailers that end a gRPC call with `status`.
pub(super) fn grpc_trailers(status: u16, message: &str) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", status.into());
    if let Ok(message) = HeaderValue::try_from(grpc::encode_message(message)) {
        trailers.insert("grpc-message", message);
    }
    trailers
}

/// Builds the request for an HTTP/2 endpoint. `time_left` returns the time until its deadline.
pub(super) fn to_h2_request(
    head: &RequestHead,
    time_left: impl FnOnce() -> Option<Duration>,
) -> Result<Request<()>, CodecError> {
    let uri = Uri::builder()
        .scheme(Scheme::HTTP)
        .authority(head.host().unwrap_or(&b"localhost"[..]))
        .path_and_query(escape_target(head)?)
        .build()
        .map_err(|_| CodecError::HostInvalid)?;
    let method =
        Method::from_bytes(head.method().as_bytes()).map_err(|_| CodecError::RequestLine)?;
    let mut headers = HeaderMap::try_with_capacity(head.headers().count()).unwrap_or_default();
    let mut values = ValueBuffer::for_head(head.bytes());
    for (kind, name, value) in head.headers().iter() {
        let is_forwarded = match kind {
            HeaderKind::EndToEnd | HeaderKind::ContentLength | HeaderKind::TraceParent => true,
            HeaderKind::Expect => head.expects_continue() || head.version() == HttpVersion::Http2,
            HeaderKind::Host
            | HeaderKind::TransferEncoding
            | HeaderKind::HopByHop
            | HeaderKind::Connection
            | HeaderKind::Upgrade => false,
        };
        if is_forwarded {
            append_header(name, values.copy(value), &mut headers)?;
        }
    }
    if head.is_grpc() {
        // gRPC servers use this header to detect proxies that drop trailers. This gateway forwards
        // them.
        headers.try_insert(TE, HeaderValue::from_static("trailers")).map_err(too_many_headers)?;
    }
    if let (Some(requested), Some(left)) = (head.grpc_timeout(), time_left())
        && left < requested
        && let Ok(value) = HeaderValue::try_from(grpc::format_timeout(left))
    {
        headers.try_insert(GRPC_TIMEOUT, value).map_err(too_many_headers)?;
    }
    let mut request = Request::new(());
    *request.method_mut() = method;
    *request.uri_mut() = uri;
    *request.headers_mut() = headers;
    Ok(request)
}

/// Percent-encodes the few characters that HTTP/1.1 clients send and the `http` crate refuses.
fn escape_target(head: &RequestHead) -> Result<PathAndQuery, CodecError> {
    let mut target =
        Vec::with_capacity(head.path().len() + head.query().map_or(0, |it| it.len() + 1));
    let mut append = |part: &str, is_refused: fn(u8) -> bool| {
        for byte in part.bytes() {
            if is_refused(byte) {
                target.extend(percent_encoded(byte));
            } else {
                target.push(byte);
            }
        }
    };
    append(head.path(), |byte| matches!(byte, b'<' | b'>' | b'`'));
    if let Some(query) = head.query() {
        append("?", |_| false);
        append(query, |byte| matches!(byte, b'<' | b'>' | b'"'));
    }
    PathAndQuery::from_maybe_shared(Bytes::from(target)).map_err(|_| CodecError::Http2TargetTooLong)
}

pub(super) fn to_h2_response(
    head: &ResponseHead,
    is_websocket: bool,
) -> Result<Response<()>, CodecError> {
    let status = match head.status() {
        101 => 200,
        // Any 2xx would tell this client that its WebSocket is open (RFC 8441 section 5).
        200..=299 if is_websocket => 502,
        status => status,
    };
    let allows_length = head.status() >= 200 && head.status() != 204;
    let mut headers = HeaderMap::try_with_capacity(head.headers().count()).unwrap_or_default();
    let mut values = ValueBuffer::for_head(head.bytes());
    for (kind, name, value) in head.headers().iter() {
        let is_forwarded = match kind {
            HeaderKind::EndToEnd
            | HeaderKind::Host
            | HeaderKind::Expect
            | HeaderKind::TraceParent => true,
            HeaderKind::ContentLength => allows_length,
            HeaderKind::TransferEncoding
            | HeaderKind::HopByHop
            | HeaderKind::Connection
            | HeaderKind::Upgrade => false,
        };
        if is_forwarded {
            append_header(name, values.copy(value), &mut headers)?;
        }
    }
    if head.version() != HttpVersion::Http2 && head.grpc_status().is_some() && is_grpc(&headers) {
        // Only HTTP/1.1 needs a length for a trailers-only response.
        headers.remove(CONTENT_LENGTH);
    }
    let mut response = Response::new(());
    *response.status_mut() = StatusCode::from_u16(status).map_err(|_| CodecError::StatusLine)?;
    *response.headers_mut() = headers;
    Ok(response)
}

pub(super) fn to_h2_trailers<'a>(
    entries: impl Iterator<Item = (&'a [u8], &'a [u8])>,
) -> Result<HeaderMap, CodecError> {
    let mut trailers = HeaderMap::new();
    for (name, value) in entries {
        append_header(name, Bytes::copy_from_slice(value), &mut trailers)?;
    }
    Ok(trailers)
}

/// Gives short header values one allocation. They are copied, because the HPACK table keeps
/// values for the life of a connection and must not keep whole read buffers with them.
struct ValueBuffer(BytesMut);

impl ValueBuffer {
    fn for_head(head: &[u8]) -> Self {
        Self(BytesMut::with_capacity(head.len().min(limits::HTTP2_SHARED_VALUES_BYTES_MAX)))
    }

    fn copy(&mut self, value: &[u8]) -> Bytes {
        if value.len() > self.0.capacity() {
            return Bytes::copy_from_slice(value);
        }
        self.0.extend_from_slice(value);
        self.0.split().freeze()
    }
}

fn append_header(name: &[u8], value: Bytes, headers: &mut HeaderMap) -> Result<(), CodecError> {
    let name = HeaderName::from_bytes(name).map_err(|_| CodecError::HeaderName)?;
    let value = HeaderValue::from_maybe_shared(value).map_err(|_| CodecError::HeaderValue)?;
    headers.try_append(name, value).map_err(too_many_headers)?;
    Ok(())
}

fn too_many_headers(_: ::http::header::MaxSizeReached) -> CodecError {
    CodecError::Http2TooManyHeaders
}

#[cfg(test)]
mod tests;
