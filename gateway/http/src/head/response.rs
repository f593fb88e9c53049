//! Parses and validates a response head. Endpoints are trusted no more than clients: an ambiguous
//! response becomes a 502.

use ::http::StatusCode;
use bytes::Bytes;

use super::headers::{HeaderList, SpaceBeforeColon, diagnose};
use super::neutral::{self, Flags};
use super::{ByteRange, Framing, HttpVersion, as_http11};
use crate::error::CodecError;
use crate::grpc;

#[derive(Debug)]
pub struct ResponseHead {
    reason: ByteRange,
    status: u16,
    version: HttpVersion,
    headers: HeaderList,
}

impl ResponseHead {
    /// `head` is the output of [`crate::head_reader::HeadReader`].
    pub fn parse(head: Bytes) -> Result<Self, CodecError> {
        const VERSION_END: usize = b"HTTP/1.1".len();
        if let Some(flags) = Flags::parse(&head) {
            return Self::parse_neutral(head, flags);
        }
        let head = if head.len() > VERSION_END { as_http11(head, VERSION_END) } else { head };
        let (status, version, headers) = super::with_header_slots(&head, |slots| {
            let mut parsed = httparse::Response::new(&mut []);
            // A proxy removes such white space (RFC 9112 section 5.1).
            let outcome = httparse::ParserConfig::default()
                .allow_spaces_after_header_name_in_responses(true)
                .parse_response_with_uninit_headers(&mut parsed, &head, slots)
                .map_err(|error| convert_error(error, &head))?;
            let Some(status) = parsed.code else { return Err(CodecError::StatusLine) };
            if !matches!(outcome, httparse::Status::Complete(length) if length == head.len())
                || !(100..=599).contains(&status)
            {
                return Err(CodecError::StatusLine);
            }
            let version = HttpVersion::from_minor(parsed.version);
            Ok((status, version, HeaderList::from_http1(head.clone(), parsed.headers, version)?))
        })?;
        if status == 101 && headers.upgrade().is_none() {
            return Err(CodecError::UnexpectedUpgrade);
        }
        Ok(Self { reason: ByteRange::locate(reason(&head), &head), status, version, headers })
    }

    fn parse_neutral(head: Bytes, flags: Flags) -> Result<Self, CodecError> {
        let (line, lines) = neutral::split_line(&head[1..])?;
        let status = match line {
            b"101" => return Err(CodecError::UnexpectedUpgrade),
            [b'1'..=b'5', b'0'..=b'9', b'0'..=b'9'] => {
                line.iter().fold(0, |status, digit| status * 10 + u16::from(digit - b'0'))
            }
            _ => return Err(CodecError::StatusLine),
        };
        let mut headers = HeaderList::parse_neutral(&head, lines)?;
        headers.close = flags.is_last;
        let reason = ByteRange::default();
        Ok(Self { reason, status, version: HttpVersion::Http2, headers })
    }

    pub fn version(&self) -> HttpVersion {
        self.version
    }

    /// The head as received.
    pub fn bytes(&self) -> &Bytes {
        &self.headers.head
    }

    /// The status of a trailers-only gRPC response. Other responses have it in their trailers.
    #[inline]
    pub fn grpc_status(&self) -> Option<u16> {
        self.headers.value(b"grpc-status").and_then(grpc::parse_status)
    }

    pub fn status(&self) -> u16 {
        self.status
    }

    /// HTTP/2 has no reason phrase, and some HTTP/1.1 clients, such as h2load, need one.
    pub fn reason(&self) -> &[u8] {
        if self.version == HttpVersion::Http2 {
            return reason_phrase(self.status).as_bytes();
        }
        self.reason.get(self.bytes())
    }

    /// 1xx: another response to the same request follows.
    pub fn is_interim(&self) -> bool {
        self.status < 200 && !self.is_upgrade()
    }

    /// 101: the rest of the connection carries another protocol, such as WebSocket.
    pub fn is_upgrade(&self) -> bool {
        self.status == 101
    }

    /// The protocol of a 101 response.
    pub fn upgrade(&self) -> Option<&[u8]> {
        self.headers.upgrade().filter(|_| self.is_upgrade())
    }

    pub fn headers(&self) -> &HeaderList {
        &self.headers
    }

    /// RFC 9112 section 6.3. A 304 or a response to HEAD may declare the length that GET would
    /// have.
    #[inline]
    pub fn framing(&self, is_head_request: bool) -> Framing {
        if self.is_upgrade() {
            return Framing::UntilClose;
        }
        if is_head_request || self.status < 200 || matches!(self.status, 204 | 304) {
            return Framing::None;
        }
        if let Some(flags) = Flags::parse(self.bytes()) {
            let frames = Framing::Frames(self.headers.content_length);
            return if flags.has_body { frames } else { Framing::None };
        }
        match self.headers.content_length {
            _ if self.headers.chunked => Framing::Chunked,
            Some(0) => Framing::None,
            Some(length) => Framing::Length(length),
            None => Framing::UntilClose,
        }
    }

    /// Whether the headers describe a body, even if this response must not have one.
    pub fn announces_body(&self) -> bool {
        let by_status = !matches!(self.status, 204 | 304);
        self.headers.chunked || self.headers.content_length.map_or(by_status, |length| length > 0)
    }

    /// Whether the connection can be reused after the body has been read.
    pub fn is_persistent(&self) -> bool {
        self.version != HttpVersion::Http10
            && !self.headers.close
            && !self.declares_forbidden_body()
    }

    /// Whether a response that cannot have a body declares one. It ends with its head (RFC 9112
    /// section 6.3), but the endpoint may send a body anyway.
    fn declares_forbidden_body(&self) -> bool {
        let declares_body =
            self.headers.chunked || self.headers.content_length.is_some_and(|length| length > 0);
        (self.status < 200 || self.status == 204) && declares_body
    }
}

pub fn reason_phrase(status: u16) -> &'static str {
    StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason()).unwrap_or("")
}

/// Returns the reason phrase with any characters. `httparse` returns an empty one if it is not
/// ASCII.
fn reason(head: &[u8]) -> &[u8] {
    const CODE_END: usize = b"HTTP/1.1 200".len();
    let line = head.split(|&byte| byte == b'\r').next().unwrap_or(head);
    line.get(CODE_END + 1..).unwrap_or_default()
}

fn convert_error(error: httparse::Error, head: &[u8]) -> CodecError {
    match error {
        httparse::Error::TooManyHeaders => CodecError::TooManyHeaders,
        httparse::Error::HeaderName | httparse::Error::HeaderValue => {
            diagnose(head, SpaceBeforeColon::Removed)
        }
        httparse::Error::Version
        | httparse::Error::Token
        | httparse::Error::Status
        | httparse::Error::NewLine => CodecError::StatusLine,
    }
}
