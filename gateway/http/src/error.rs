//! HTTP protocol errors, each with its status code, metric label and message for the sender.

use rialto_types::error::Code;

/// A message that is malformed, ambiguous or unsupported.
///
/// The gateway never repairs such a message, because repairs enable request smuggling.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum CodecError {
    #[error("a line ends with a bare line feed; end every line with CR LF")]
    BareLineFeed,
    #[error("a carriage return is not followed by a line feed; end every line with CR LF")]
    BareCarriageReturn,
    #[error("the headers contain a NUL byte")]
    Nul,
    #[error("the headers contain a control character; send HTTP/1.1 in clear text on this port")]
    ControlCharacter,
    #[error("the message starts with empty lines")]
    EmptyStartLine,
    #[error("a header is folded onto the next line; send each header on one line")]
    FoldedHeader,
    #[error(
        "the headers are too large; send less, or raise the gateway's `http.http1.headerBytesMax`"
    )]
    HeadTooLarge,
    #[error(
        "there are too many headers; send fewer, or raise the gateway's `http.http1.headerCountMax`"
    )]
    TooManyHeaders,
    #[error(
        "the headers are too large; send less, or raise the gateway's `http.http2.headerBytesMax`"
    )]
    Http2HeadTooLarge,
    #[error(
        "there are too many headers; send fewer, or raise the gateway's `http.http2.headerCountMax`"
    )]
    Http2TooManyHeaders,
    #[error("the request line is not `METHOD TARGET HTTP/1.1`")]
    RequestLine,
    #[error("the status line is not `HTTP/1.1 CODE REASON`")]
    StatusLine,
    #[error("the request target is neither a path that starts with `/` nor an `http://` URL")]
    Target,
    #[error(
        "the request target has a `#`, white space, or a backslash in its path; percent-encode it"
    )]
    TargetCharacter,
    #[error("the request target is longer than 64 KiB, the most that can be sent by HTTP/2")]
    Http2TargetTooLong,
    #[error("the HTTP version is not supported here; send HTTP/1.1")]
    Version,
    #[error("HTTP/2 is not supported on this port; send HTTP/1.1")]
    Http2Preface,
    #[error("CONNECT is not supported; connect to the service itself")]
    Connect,
    #[error("a header has white space before its colon")]
    SpaceBeforeColon,
    #[error("a header name is empty or has an invalid character")]
    HeaderName,
    #[error("a header value has an invalid character")]
    HeaderValue,
    #[error("Host is missing; send the name of the service")]
    HostMissing,
    #[error("Host is given more than once")]
    HostRepeated,
    #[error("Host is empty or is not `NAME` or `NAME:PORT`")]
    HostInvalid,
    #[error("Content-Length is not one decimal number")]
    ContentLength,
    #[error("Content-Length is given more than once")]
    ContentLengthRepeated,
    #[error("both Content-Length and Transfer-Encoding are given; send one of them")]
    LengthWithChunked,
    #[error("Transfer-Encoding is not exactly `chunked`")]
    TransferEncoding,
    #[error("Transfer-Encoding is given in HTTP/1.0, which does not have it")]
    TransferEncodingInHttp10,
    #[error("Connection is not a short list of names, or names a header that must be forwarded")]
    Connection,
    #[error("Expect asks for something other than `100-continue`")]
    Expectation,
    #[error("the response switches protocols, but no such upgrade was requested")]
    UnexpectedUpgrade,
    #[error("there are too many interim responses; raise the gateway's `http.interimResponsesMax`")]
    TooManyInterim,
    #[error("a chunk's size is not a hexadecimal number of 1 to 15 digits")]
    ChunkSize,
    #[error("a chunk's extension is too long or has a control character")]
    ChunkExtension,
    #[error("a chunk's line or data does not end with CR LF")]
    ChunkEnd,
    #[error(
        "the trailers are too large; send less, or raise the gateway's `http.http1.headerBytesMax`"
    )]
    TrailerTooLarge,
    #[error(
        "the trailers are too large; send less, or raise the gateway's `http.http2.headerBytesMax`"
    )]
    Http2TrailerTooLarge,
    #[error("the body length does not match `content-length`")]
    LengthMismatch,
    #[error("the body is larger than the route allows")]
    BodyTooLarge,
    #[error("a peer gateway sent a body frame that is not valid")]
    Frame,
    #[error("a trailer is not `NAME: VALUE` on one line")]
    TrailerSyntax,
    #[error("a trailer has a name that is only allowed in the headers")]
    ForbiddenTrailer,
    #[error("the sender stopped before the end of its message")]
    Truncated,
}

impl CodecError {
    /// The response status for a request with this error (RFC 9110 section 15).
    pub fn status(self) -> u16 {
        self.status_and_label().0
    }

    /// The Rialto error code for the status.
    pub fn code(self) -> Code {
        match self.status() {
            431 => Code::RequestTooLarge,
            501 | 505 => Code::NotSupported,
            _ => Code::RequestMalformed,
        }
    }

    /// The `reason` in the refusal metric and the access log.
    pub fn label(self) -> &'static str {
        self.status_and_label().1
    }

    fn status_and_label(self) -> (u16, &'static str) {
        match self {
            Self::BareLineFeed => (400, "bare_line_feed"),
            Self::BareCarriageReturn => (400, "bare_carriage_return"),
            Self::Nul => (400, "nul"),
            Self::ControlCharacter => (400, "control_character"),
            Self::EmptyStartLine => (400, "empty_start_line"),
            Self::FoldedHeader => (400, "folded_field"),
            Self::HeadTooLarge | Self::Http2HeadTooLarge => (431, "head_too_large"),
            Self::TooManyHeaders | Self::Http2TooManyHeaders => (431, "too_many_fields"),
            Self::RequestLine => (400, "request_line"),
            Self::StatusLine => (400, "status_line"),
            Self::Target | Self::TargetCharacter | Self::Http2TargetTooLong => (400, "target"),
            Self::LengthMismatch => (400, "length_mismatch"),
            Self::BodyTooLarge => (413, "body_too_large"),
            Self::Frame => (400, "frame"),
            Self::Version => (505, "version"),
            Self::Http2Preface => (505, "http2_preface"),
            Self::Connect => (501, "connect"),
            Self::SpaceBeforeColon => (400, "space_before_colon"),
            Self::HeaderName => (400, "field_name"),
            Self::HeaderValue => (400, "field_value"),
            Self::HostMissing => (400, "host_missing"),
            Self::HostRepeated => (400, "host_repeated"),
            Self::HostInvalid => (400, "host_invalid"),
            Self::ContentLength => (400, "content_length"),
            Self::ContentLengthRepeated => (400, "content_length_repeated"),
            Self::LengthWithChunked => (400, "length_with_chunked"),
            Self::TransferEncoding => (400, "transfer_encoding"),
            Self::TransferEncodingInHttp10 => (400, "transfer_encoding_in_http10"),
            Self::Connection => (400, "connection"),
            Self::Expectation => (417, "expectation"),
            Self::UnexpectedUpgrade => (400, "unasked_switch"),
            Self::TooManyInterim => (400, "too_many_interim"),
            Self::ChunkSize => (400, "chunk_size"),
            Self::ChunkExtension => (400, "chunk_extension"),
            Self::ChunkEnd => (400, "chunk_end"),
            Self::TrailerTooLarge | Self::Http2TrailerTooLarge => (431, "trailer_too_large"),
            Self::TrailerSyntax => (400, "trailer_syntax"),
            Self::ForbiddenTrailer => (400, "trailer_field"),
            Self::Truncated => (400, "truncated"),
        }
    }
}
