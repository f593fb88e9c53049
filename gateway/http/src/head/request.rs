//! Parses, validates and edits a request head.

use std::time::Duration;

use bytes::Bytes;
use rialto_routing::authorize::Headers;

use super::headers::{HeaderKind, HeaderList, SpaceBeforeColon, WEBSOCKET, diagnose, is_token};
use super::neutral::{self, Flags};
use super::{ByteRange, Framing, HttpVersion};
use crate::error::CodecError;
use crate::grpc;
use crate::target;

/// A validated, unambiguous request head. A clone shares the received bytes.
#[derive(Debug, Clone)]
pub struct RequestHead {
    method: ByteRange,
    path: ByteRange,
    query: Option<ByteRange>,
    host: Option<ByteRange>,
    version: HttpVersion,
    expects_continue: bool,
    headers: HeaderList,
}

impl Headers for RequestHead {
    fn value(&self, wanted: &str) -> Option<&[u8]> {
        let mut headers = self.headers().end_to_end();
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }
}

impl RequestHead {
    /// Parses a head in HTTP/1.1 or the neutral form. `head` spans from the request line to the
    /// empty line, as [`crate::head_reader::HeadReader`] returns it.
    pub fn parse(head: Bytes) -> Result<Self, CodecError> {
        if let Some(flags) = Flags::parse(&head) {
            return Self::parse_neutral(&head, flags);
        }
        if head.starts_with(b"PRI * HTTP/2.0\r\n") {
            return Err(CodecError::Http2Preface);
        }
        let head = match head.iter().position(|&byte| byte == b'\r') {
            Some(end) => target::escape_invalid_utf8(super::as_http11(head, end), end),
            None => head,
        };
        super::with_header_slots(&head, |slots| {
            let mut parsed = httparse::Request::new(&mut []);
            let status = parsed
                .parse_with_uninit_headers(&head, slots)
                .map_err(|error| convert_error(error, &head))?;
            let (Some(method), Some(target)) = (parsed.method, parsed.path) else {
                return Err(CodecError::RequestLine);
            };
            if !matches!(status, httparse::Status::Complete(length) if length == head.len()) {
                return Err(CodecError::RequestLine);
            }
            if method == "CONNECT" {
                return Err(CodecError::Connect);
            }
            let version = HttpVersion::from_minor(parsed.version);
            let headers = HeaderList::from_http1(head.clone(), parsed.headers, version)?;
            Self::assemble(&head, method, target, version, headers)
        })
    }

    fn parse_neutral(head: &Bytes, flags: Flags) -> Result<Self, CodecError> {
        let (line, lines) = neutral::split_line(&head[1..])?;
        let line = std::str::from_utf8(line).map_err(|_| CodecError::RequestLine)?;
        let (method, target) = line.split_once(' ').ok_or(CodecError::RequestLine)?;
        if !is_token(method.as_bytes()) {
            return Err(CodecError::RequestLine);
        }
        if method == "CONNECT" {
            return Err(CodecError::Connect);
        }
        let headers = HeaderList::parse_neutral(head, lines)?;
        if !flags.has_body && headers.content_length.is_some_and(|length| length > 0) {
            return Err(CodecError::LengthMismatch);
        }
        Self::assemble(head, method, target, HttpVersion::Http2, headers)
    }

    /// `method` and `target` are parts of `head`.
    fn assemble(
        head: &Bytes,
        method: &str,
        target: &str,
        version: HttpVersion,
        mut headers: HeaderList,
    ) -> Result<Self, CodecError> {
        let target = target::parse(method.as_bytes(), target.as_bytes())?;
        check_host(&headers, version)?;
        if let Some(authority) = target.authority {
            headers.replace_host(authority);
        }
        let host = headers.of_kind(HeaderKind::Host).next();
        Ok(Self {
            method: ByteRange::locate(method.as_bytes(), head),
            path: ByteRange::locate(target.path, head),
            query: target.query.map(|query| ByteRange::locate(query, head)),
            host: host.map(|host| ByteRange::locate(host, head)),
            version,
            expects_continue: expects_continue(&headers, version)?,
            headers,
        })
    }

    /// The head as received.
    pub fn bytes(&self) -> &Bytes {
        &self.headers.head
    }

    /// The size of the head as received, and of the text that edits have added.
    pub fn size(&self) -> usize {
        self.headers.size()
    }

    #[inline]
    pub fn method(&self) -> &str {
        match self.headers.get(self.method) {
            b"GET" => "GET",
            b"POST" => "POST",
            _ => self.text(self.method),
        }
    }

    fn has_method(&self, method: &str) -> bool {
        self.method.get(self.bytes()) == method.as_bytes()
    }

    /// Starts with `/`, or is `*`.
    pub fn path(&self) -> &str {
        let path = self.text(self.path);
        if !path.is_empty() {
            return path;
        }
        // OPTIONS with an absolute-form target and no path applies to the whole server (RFC 9112
        // section 3.2.4).
        if self.has_method("OPTIONS") && self.query.is_none() { "*" } else { "/" }
    }

    #[inline]
    pub fn query(&self) -> Option<&str> {
        self.query.map(|query| self.text(query))
    }

    /// May be absent in HTTP/1.0 and HTTP/2.
    #[inline]
    pub fn host(&self) -> Option<&[u8]> {
        self.host.map(|host| self.headers.get(host))
    }

    pub fn version(&self) -> HttpVersion {
        self.version
    }

    pub fn headers(&self) -> &HeaderList {
        &self.headers
    }

    #[inline]
    pub fn framing(&self) -> Framing {
        match self.headers.content_length {
            length if Flags::parse(self.bytes()).is_some_and(|it| it.has_body) => {
                Framing::Frames(length)
            }
            _ if self.headers.chunked => Framing::Chunked,
            None | Some(0) => Framing::None,
            Some(length) => Framing::Length(length),
        }
    }

    /// Whether the client waits for `100 Continue`, or a short timeout, before it sends the body.
    pub fn expects_continue(&self) -> bool {
        self.expects_continue && self.framing() != Framing::None
    }

    /// Whether another request may follow on this connection. HTTP/1.0 connections close after one
    /// response: keep-alive was never part of that version, and few clients ask for it.
    pub fn is_persistent(&self) -> bool {
        self.version != HttpVersion::Http10 && !self.headers.close
    }

    /// Whether the method is idempotent (RFC 9110 section 9.2.2).
    pub fn is_idempotent(&self) -> bool {
        ["GET", "HEAD", "OPTIONS", "TRACE", "PUT", "DELETE"].iter().any(|it| self.has_method(it))
    }

    /// The protocol that the client asks to upgrade to, such as WebSocket. Unsupported offers are
    /// ignored (RFC 9110 section 7.8), so a client that offers `h2c` continues with HTTP/1.1.
    pub fn upgrade(&self) -> Option<&[u8]> {
        let may_upgrade = self.version == HttpVersion::Http11 && self.framing() == Framing::None;
        let protocol = self.headers.upgrade().filter(|_| may_upgrade)?;
        (protocol != WEBSOCKET || self.has_method("GET")).then_some(protocol)
    }

    #[inline]
    pub fn is_grpc(&self) -> bool {
        let is_grpc_type = |kind: &[u8]| kind.starts_with(b"application/grpc");
        self.has_method("POST") && self.headers.value(b"content-type").is_some_and(is_grpc_type)
    }

    /// The client's `grpc-timeout`, which covers the whole response.
    pub fn grpc_timeout(&self) -> Option<Duration> {
        self.headers.value(b"grpc-timeout").and_then(grpc::parse_timeout)
    }

    /// Whether the request uses connection-based authentication, which also covers later requests
    /// on the same connection: NTLM, and often Kerberos (RFC 4559).
    pub fn has_connection_auth(&self) -> bool {
        let login = self.headers.value(b"authorization").unwrap_or_default();
        let scheme = login.split(|byte| *byte == b' ').next().unwrap_or_default();
        scheme.eq_ignore_ascii_case(b"ntlm") || scheme.eq_ignore_ascii_case(b"negotiate")
    }

    #[inline]
    pub fn is_head_request(&self) -> bool {
        self.has_method("HEAD")
    }

    /// The unchanged `traceparent` header; `None` if it is repeated, as W3C Trace Context requires.
    #[inline]
    pub fn trace_parent(&self) -> Option<&str> {
        let mut values = self.headers.of_kind(HeaderKind::TraceParent);
        let value = std::str::from_utf8(values.next()?).ok()?;
        values.next().is_none().then_some(value)
    }

    /// Keeps the query. A query within `path` goes before it.
    pub fn set_path(&mut self, path: &str) -> Result<(), CodecError> {
        let target = target::parse(self.method().as_bytes(), path.as_bytes())?;
        if target.authority.is_some() {
            return Err(CodecError::Target);
        }
        self.path = self.headers.store(target.path);
        if let Some(first) = target.query {
            let parts: Vec<_> =
                [first].into_iter().chain(self.query().map(str::as_bytes)).collect();
            let query = parts.join(&b'?');
            self.query = Some(self.headers.store(&query));
        }
        Ok(())
    }

    /// `host` must be a valid host name.
    pub fn set_host(&mut self, host: &str) {
        self.host = Some(self.headers.set_host(host.as_bytes()));
    }

    /// `name` and `value` must be valid. Like [`Self::remove_headers`], it ignores Host and the
    /// headers of framing and of the connection, so no edit changes where the request ends.
    pub fn add_header(&mut self, name: &str, value: &[u8]) {
        self.headers.add(name.as_bytes(), value.trim_ascii());
    }

    pub fn remove_headers(&mut self, is_removed: impl Fn(&[u8]) -> bool) {
        self.headers.remove(is_removed);
    }

    /// For a gateway that has sent `100 Continue` itself.
    pub fn remove_expectation(&mut self) {
        self.expects_continue = false;
        self.headers.remove_kind(HeaderKind::Expect);
    }

    fn text(&self, range: ByteRange) -> &str {
        str::from_utf8(self.headers.get(range))
            .expect("methods and targets are checked to be UTF-8")
    }
}

fn check_host(headers: &HeaderList, version: HttpVersion) -> Result<(), CodecError> {
    let mut hosts = headers.of_kind(HeaderKind::Host);
    let Some(host) = hosts.next() else {
        // The authority of an absolute form would do, but RFC 9112 section 3.2 demands Host.
        return match version {
            HttpVersion::Http10 | HttpVersion::Http2 => Ok(()),
            HttpVersion::Http11 => Err(CodecError::HostMissing),
        };
    };
    if hosts.next().is_some() {
        return Err(CodecError::HostRepeated);
    }
    target::check_host(host)
}

/// HTTP/1.0 has no interim responses: there the expectation is ignored (RFC 9110 section 10.1.1).
fn expects_continue(headers: &HeaderList, version: HttpVersion) -> Result<bool, CodecError> {
    let mut expected = false;
    for value in headers.of_kind(HeaderKind::Expect) {
        if version == HttpVersion::Http10 {
            continue;
        }
        let is_continue = value.eq_ignore_ascii_case(b"100-continue");
        if !is_continue && version == HttpVersion::Http11 {
            return Err(CodecError::Expectation);
        }
        expected |= is_continue;
    }
    Ok(expected)
}

fn convert_error(error: httparse::Error, head: &[u8]) -> CodecError {
    let line = head.split(|&byte| byte == b'\r').next().unwrap_or(head);
    match error {
        httparse::Error::TooManyHeaders => CodecError::TooManyHeaders,
        httparse::Error::HeaderName | httparse::Error::HeaderValue => {
            diagnose(head, SpaceBeforeColon::Refused)
        }
        httparse::Error::Version
        | httparse::Error::Token
        | httparse::Error::Status
        | httparse::Error::NewLine => diagnose_request_line(line),
    }
}

fn diagnose_request_line(line: &[u8]) -> CodecError {
    let mut words = line.split(|&byte| byte == b' ');
    let (Some(method), Some(target), Some(version), None) =
        (words.next(), words.next(), words.next(), words.next())
    else {
        return CodecError::RequestLine;
    };
    let version_is_other = matches!(
        version,
        [b'H', b'T', b'T', b'P', b'/', major, b'.', minor]
            if major.is_ascii_digit() && minor.is_ascii_digit()
    );
    if !is_token(method) {
        CodecError::RequestLine
    } else if target.is_empty() || target.iter().any(u8::is_ascii_control) {
        CodecError::Target
    } else if version_is_other {
        CodecError::Version
    } else {
        CodecError::RequestLine
    }
}
