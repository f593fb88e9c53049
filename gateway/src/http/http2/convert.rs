//! Heads and trailers between HTTP/2 and HTTP/1.1 (RFC 9113 section 8).

use ::http::header::{CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, TE, TRAILER};
use ::http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri};
use bytes::{BufMut, Bytes, BytesMut};

use crate::http::defect::Defect;
use crate::http::head::{FieldKind, RequestHead, ResponseHead};

/// What asks for a WebSocket over HTTP/2 (RFC 8441) as HTTP/1.1 asks for one.
const WEBSOCKET: &[u8] = b"connection: upgrade\r\nupgrade: websocket\r\n";
/// It only has to be there. Some clients of HTTP/2 send one as well, and look at what is made of
/// it.
const KEY: (&str, &[u8]) = ("sec-websocket-key", b"dGhlIHNhbXBsZSBub25jZQ==");

/// A request's head as HTTP/1.1 has it, to be read as strictly as any other.
pub(super) fn request_head<T>(request: &Request<T>, has_content: bool) -> Bytes {
    let is_websocket = asks_for_websocket(request);
    let uri = request.uri();
    let mut head = BytesMut::with_capacity(512);
    let method = if is_websocket { &Method::GET } else { request.method() };
    head.put_slice(method.as_str().as_bytes());
    head.put_u8(b' ');
    let target = match (uri.path_and_query(), uri.authority()) {
        (Some(path), _) => path.as_str(),
        (None, Some(authority)) => authority.as_str(),
        (None, None) => "/",
    };
    head.put_slice(target.as_bytes());
    head.put_slice(b" HTTP/1.1\r\n");
    if let Some(authority) = uri.authority() {
        put_field(b"host", authority.as_str().as_bytes(), &mut head);
    }
    if is_websocket {
        head.put_slice(WEBSOCKET);
        if !request.headers().contains_key(KEY.0) {
            put_field(KEY.0.as_bytes(), KEY.1, &mut head);
        }
    } else if has_content && !request.headers().contains_key(CONTENT_LENGTH) {
        put_field(b"transfer-encoding", b"chunked", &mut head);
    }
    for (name, value) in request.headers() {
        // Where both are given the authority is what was asked for; crumbs of cookies follow.
        if *name != COOKIE && !(*name == HOST && uri.authority().is_some()) {
            put_field(name.as_str().as_bytes(), value.as_bytes(), &mut head);
        }
    }
    let crumbs: Vec<&[u8]> =
        request.headers().get_all(COOKIE).iter().map(HeaderValue::as_bytes).collect();
    if !crumbs.is_empty() {
        put_field(b"cookie", &crumbs.join(&b"; "[..]), &mut head);
    }
    head.put_slice(b"\r\n");
    head.freeze()
}

/// In HTTP/1.1 nothing can follow content of a stated length. Of a stream `h2` still checks it.
pub(super) fn make_room_for_trailers(fields: &mut HeaderMap) {
    let is_grpc_web = |kind: &HeaderValue| kind.as_bytes().starts_with(b"application/grpc-web");
    let is_call = fields.get(CONTENT_TYPE).is_some_and(|kind| is_grpc(kind) && !is_grpc_web(kind));
    if is_call || fields.contains_key(TRAILER) {
        fields.remove(CONTENT_LENGTH);
    }
}

fn asks_for_websocket<T>(request: &Request<T>) -> bool {
    let protocol = request.extensions().get::<h2::ext::Protocol>();
    *request.method() == Method::CONNECT
        && protocol.is_some_and(|protocol| protocol.as_str().eq_ignore_ascii_case("websocket"))
}

/// A response's head as HTTP/1.1 has it.
pub(super) fn response_head<T>(
    response: &Response<T>,
    has_content: bool,
    answers_head_request: bool,
) -> Bytes {
    let mut head = BytesMut::with_capacity(512);
    head.put_slice(b"HTTP/1.1 ");
    head.put_slice(response.status().as_str().as_bytes());
    head.put_slice(b" \r\n");
    if !response.headers().contains_key(CONTENT_LENGTH) {
        if has_content {
            put_field(b"transfer-encoding", b"chunked", &mut head);
        } else if !answers_head_request && has_length(response.status()) {
            put_field(b"content-length", b"0", &mut head);
        }
    }
    for (name, value) in response.headers() {
        put_field(name.as_str().as_bytes(), value.as_bytes(), &mut head);
    }
    head.put_slice(b"\r\n");
    head.freeze()
}

fn has_length(status: StatusCode) -> bool {
    !matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
}

fn put_field(name: &[u8], value: &[u8], out: &mut BytesMut) {
    out.put_slice(name);
    out.put_slice(b": ");
    out.put_slice(value);
    out.put_slice(b"\r\n");
}

/// The end of a chunked content, with these trailers.
pub(super) fn last_chunk(trailers: Option<&HeaderMap>) -> Bytes {
    let Some(trailers) = trailers else { return Bytes::from_static(b"0\r\n\r\n") };
    let mut end = BytesMut::from(&b"0\r\n"[..]);
    for (name, value) in trailers {
        put_field(name.as_str().as_bytes(), value.as_bytes(), &mut end);
    }
    end.put_slice(b"\r\n");
    end.freeze()
}

/// A request for an endpoint that speaks HTTP/2.
pub(super) fn request(head: &RequestHead) -> Result<Request<()>, Defect> {
    let target = match (head.path(), head.query()) {
        (path, Some(query)) => format!("{path}?{query}"),
        (path, None) => path.to_owned(),
    };
    let uri = Uri::builder()
        .scheme("http")
        .authority(head.host().unwrap_or(&b"localhost"[..]))
        .path_and_query(target)
        .build()
        .map_err(|_| Defect::Target)?;
    let method = Method::from_bytes(head.method().as_bytes()).map_err(|_| Defect::RequestLine)?;
    let mut request = Request::new(());
    *request.method_mut() = method;
    *request.uri_mut() = uri;
    *request.headers_mut() = fields(head.fields().iter(), |kind| match kind {
        FieldKind::EndToEnd | FieldKind::ContentLength | FieldKind::TraceParent => true,
        // The gateway has sent the word to go on by itself.
        FieldKind::Expect
        | FieldKind::Host
        | FieldKind::TransferEncoding
        | FieldKind::HopByHop
        | FieldKind::Connection
        | FieldKind::Upgrade => false,
    })?;
    if head.is_grpc() {
        // By this servers find out about proxies that lose trailers, which we do not.
        request.headers_mut().insert(TE, HeaderValue::from_static("trailers"));
    }
    Ok(request)
}

/// A response for a client that speaks HTTP/2.
pub(super) fn response(head: &ResponseHead) -> Result<Response<()>, Defect> {
    let mut response = Response::new(());
    // A WebSocket begins with an ordinary success there.
    let status = if head.switches() { 200 } else { head.status() };
    *response.status_mut() = StatusCode::from_u16(status).map_err(|_| Defect::StatusLine)?;
    let states_length = !head.is_interim() && !head.switches() && head.status() != 204;
    *response.headers_mut() = fields(head.fields().iter(), |kind| match kind {
        FieldKind::EndToEnd | FieldKind::Host | FieldKind::Expect | FieldKind::TraceParent => true,
        FieldKind::ContentLength => states_length,
        FieldKind::TransferEncoding
        | FieldKind::HopByHop
        | FieldKind::Connection
        | FieldKind::Upgrade => false,
    })?;
    let is_grpc = response.headers().get(CONTENT_TYPE).is_some_and(is_grpc);
    if is_grpc && response.headers().get(CONTENT_LENGTH).is_some_and(|length| length == "0") {
        // Trailers alone have no length.
        response.headers_mut().remove(CONTENT_LENGTH);
    }
    Ok(response)
}

fn is_grpc(content_type: &HeaderValue) -> bool {
    content_type.as_bytes().starts_with(b"application/grpc")
}

fn fields<'a>(
    all: impl Iterator<Item = (FieldKind, &'a [u8], &'a [u8])>,
    is_forwarded: impl Fn(FieldKind) -> bool,
) -> Result<HeaderMap, Defect> {
    let mut fields = HeaderMap::new();
    for (_, name, value) in all.filter(|(kind, _, _)| is_forwarded(*kind)) {
        put(name, value, &mut fields)?;
    }
    Ok(fields)
}

fn put(name: &[u8], value: &[u8], fields: &mut HeaderMap) -> Result<(), Defect> {
    let name = HeaderName::from_bytes(name).map_err(|_| Defect::FieldName)?;
    let value = HeaderValue::from_bytes(value).map_err(|_| Defect::FieldValue)?;
    fields.append(name, value);
    Ok(())
}

/// The trailers of a section that was verified; `None` if it has none.
pub(super) fn trailers(section: &[u8]) -> Result<Option<HeaderMap>, Defect> {
    let mut trailers = HeaderMap::new();
    for line in section.split(|&byte| byte == b'\n').map(<[u8]>::trim_ascii) {
        let Some(colon) = line.iter().position(|&byte| byte == b':') else { continue };
        put(&line[..colon], line[colon + 1..].trim_ascii(), &mut trailers)?;
    }
    Ok((!trailers.is_empty()).then_some(trailers))
}

#[cfg(test)]
mod tests;
