//! The headers that start a tunnel stream: the open header and the response to it.
//!
//! ```text
//! open, response:  kind u8 | length u16 | fields
//! field:           type u8 (top bit: critical) | length u16 | value
//! ```
//!
//! Numbers are big-endian. An unknown field is skipped, unless it is critical, in which case the
//! stream is refused. Each field appears at most once. In HTTP mode, the request headers follow the
//! open header as ordinary stream data.

use std::str::FromStr;

use bytes::{Buf, Bytes};
use rialto_types::id::{ResourceName, ServiceName, SpiffeId};
use rialto_types::resource::service::Transport;
use smallvec::SmallVec;

use super::{RecvStream, StreamError};
use crate::limits;

mod migration;
mod next;
mod refusal;
mod relay;

pub use migration::MigrationHeader;
pub use next::{NextRequestHeader, read_next};
pub use refusal::StreamRefusal;
pub use relay::{RELAYED_HEADER, RelayHeader};
pub use rialto_routing::failure::refusal::RefusalCode;

const KIND_OPEN: u8 = 1;
const KIND_ACCEPTED: u8 = 2;
const KIND_REFUSED: u8 = 3;
const KIND_NEXT: u8 = 4;
const KIND_MIGRATION: u8 = 5;
const KIND_RELAY: u8 = 6;
const KIND_RELAYED: u8 = 7;

/// Bytes before the fields.
const PREFIX_BYTES: usize = 3;
const FIELD_PREFIX_BYTES: usize = 3;

/// The top bit of a field's type. A receiver that does not know such a field must refuse the
/// stream.
const CRITICAL: u8 = 0x80;

const FIELD_MODE: u8 = 1 | CRITICAL;
const FIELD_SERVICE: u8 = 2 | CRITICAL;
const FIELD_PORT: u8 = 3 | CRITICAL;
const FIELD_BACKEND: u8 = 4 | CRITICAL;
const FIELD_CALLER: u8 = 5 | CRITICAL;
const FIELD_HOPS: u8 = 6 | CRITICAL;
const FIELD_OFFSET: u8 = 7 | CRITICAL;
const FIELD_FLOW: u8 = 8;
const FIELD_TRACE: u8 = 9;
const FIELD_DEADLINE: u8 = 10;
const FIELD_AFFINITY: u8 = 11;
const FIELD_KEEP_ALIVE: u8 = 12;
const FIELD_HTTP2: u8 = 13;
const FIELD_HOSTNAME: u8 = 14 | CRITICAL;
const FIELD_CERTIFICATE: u8 = 15;

const FIELD_CODE: u8 = 1 | CRITICAL;
const FIELD_REASON: u8 = 2;
const FIELD_REUSABLE: u8 = 3;
const FIELD_RETRY_AFTER: u8 = 4;

/// The payload of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamMode {
    /// Bytes in both directions, until both have ended.
    Tcp,
    /// One HTTP/1.1 request and its response.
    Http,
    /// Like `Http`, but further requests may follow if the destination gateway's response allows
    /// it.
    HttpReusable,
    /// Like `HttpReusable`, for a client that speaks HTTP/2.
    Http2Reusable,
    /// Datagrams in both directions, until one side finishes. Each is framed as `length u16 |
    /// payload`, unless it is sent as a QUIC datagram.
    Udp,
}

impl StreamMode {
    fn number(self) -> u8 {
        match self {
            Self::Tcp => 1,
            Self::Http | Self::HttpReusable | Self::Http2Reusable => 2,
            Self::Udp => 3,
        }
    }

    pub fn is_reusable(self) -> bool {
        matches!(self, Self::HttpReusable | Self::Http2Reusable)
    }

    pub fn transport(self) -> Transport {
        match self {
            Self::Tcp | Self::Http | Self::HttpReusable | Self::Http2Reusable => Transport::Tcp,
            Self::Udp => Transport::Udp,
        }
    }
}

/// A service port that a route chose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    pub service: ServiceName,
    pub port: u16,
}

/// The request to open a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenHeader {
    pub mode: StreamMode,
    /// The service that the caller dialled.
    pub service: ServiceName,
    pub port: u16,
    /// The backend that the source gateway's routes chose. `None` if it is the dialled service.
    pub backend: Option<Backend>,
    /// The caller's identity, if the source gateway knows it.
    pub caller: Option<SpiffeId>,
    /// Whether the caller has proven that identity with a certificate.
    pub has_certificate: bool,
    /// Gateways passed so far. `TUNNEL_HOPS_MAX` ends forwarding loops.
    pub hops: u8,
    /// The flow ID for logs, the same on every gateway.
    pub flow: u128,
    /// Milliseconds left until the request's deadline.
    pub deadline_ms: Option<u32>,
    /// The session affinity key. A gateway that does not know the field picks an endpoint without
    /// affinity.
    pub affinity: Option<u64>,
    /// The host name of the one endpoint that may serve the call. The field is critical, so a
    /// gateway that does not know it refuses the call rather than pick another endpoint.
    pub hostname: Option<ResourceName>,
}

impl OpenHeader {
    /// The destination: the backend if there is one, otherwise the dialled service.
    pub fn target(&self) -> (&ServiceName, u16) {
        match &self.backend {
            Some(backend) => (&backend.service, backend.port),
            None => (&self.service, self.port),
        }
    }

    pub fn encode(&self) -> Bytes {
        let mut writer = FieldWriter::new(KIND_OPEN);
        writer.field(FIELD_MODE, &[self.mode.number()]);
        writer.field(FIELD_SERVICE, self.service.to_string().as_bytes());
        writer.field(FIELD_PORT, &self.port.to_be_bytes());
        if let Some(backend) = &self.backend {
            let mut value = backend.port.to_be_bytes().to_vec();
            value.extend_from_slice(backend.service.to_string().as_bytes());
            writer.field(FIELD_BACKEND, &value);
        }
        if let Some(caller) = &self.caller {
            writer.field(FIELD_CALLER, caller.as_str().as_bytes());
        }
        if self.has_certificate {
            writer.field(FIELD_CERTIFICATE, &[]);
        }
        writer.field(FIELD_HOPS, &[self.hops]);
        writer.field(FIELD_FLOW, &self.flow.to_be_bytes());
        if let Some(deadline_ms) = self.deadline_ms {
            writer.field(FIELD_DEADLINE, &deadline_ms.to_be_bytes());
        }
        if let Some(affinity) = self.affinity {
            writer.field(FIELD_AFFINITY, &affinity.to_be_bytes());
        }
        if let Some(hostname) = &self.hostname {
            writer.field(FIELD_HOSTNAME, hostname.as_str().as_bytes());
        }
        if self.mode.is_reusable() {
            writer.field(FIELD_KEEP_ALIVE, &[]);
        }
        if self.mode == StreamMode::Http2Reusable {
            writer.field(FIELD_HTTP2, &[]);
        }
        writer.finish()
    }

    /// Decodes the fields of an open header, without the prefix.
    fn decode(mut fields: &[u8]) -> Result<Self, Error> {
        let mut seen = 0u128;
        let mut mode = None;
        let mut service = None;
        let mut port = None;
        let mut backend = None;
        let mut caller = None;
        let mut deadline_ms = None;
        let mut affinity = None;
        let mut hostname = None;
        let mut hops = 0;
        let mut flow = 0;
        let mut is_reusable = false;
        let mut is_http2 = false;
        let mut has_certificate = false;
        while let Some((field, value)) = next_field(&mut fields, &mut seen)? {
            match field {
                FIELD_MODE => mode = Some(parse_mode(u8_value("mode", value)?)?),
                FIELD_KEEP_ALIVE => is_reusable = true,
                FIELD_HTTP2 => is_http2 = true,
                FIELD_CERTIFICATE => has_certificate = true,
                FIELD_SERVICE => service = Some(name_value("service", value)?),
                FIELD_PORT => port = Some(port_value("port", value)?),
                FIELD_BACKEND => backend = Some(parse_backend(value)?),
                FIELD_CALLER => caller = Some(name_value("caller", value)?),
                FIELD_HOSTNAME => hostname = Some(name_value("hostname", value)?),
                FIELD_HOPS => hops = u8_value("hops", value)?,
                FIELD_FLOW => flow = u128::from_be_bytes(fixed_value("flow", value)?),
                FIELD_DEADLINE => {
                    deadline_ms = Some(u32::from_be_bytes(fixed_value("deadline", value)?));
                }
                FIELD_AFFINITY => {
                    affinity = Some(u64::from_be_bytes(fixed_value("affinity", value)?))
                }
                // Earlier releases may send these two. They are validated, but nothing reads them.
                FIELD_OFFSET => _ = fixed_value::<8>("offset", value)?,
                FIELD_TRACE if !is_traceparent(text_value("trace", value)?) => {
                    return Err(Error::Trace);
                }
                unknown if unknown & CRITICAL != 0 => return Err(Error::NotUnderstood(unknown)),
                _ => {}
            }
        }
        if hops > limits::TUNNEL_HOPS_MAX {
            return Err(Error::TooManyHops(hops));
        }
        Ok(Self {
            mode: match mode.ok_or(Error::Missing("mode"))? {
                mode @ (StreamMode::Tcp | StreamMode::Udp) => mode,
                _ if is_reusable && is_http2 => StreamMode::Http2Reusable,
                _ if is_reusable => StreamMode::HttpReusable,
                StreamMode::Http | StreamMode::HttpReusable | StreamMode::Http2Reusable => {
                    StreamMode::Http
                }
            },
            service: service.ok_or(Error::Missing("service"))?,
            port: port.ok_or(Error::Missing("port"))?,
            backend,
            caller,
            has_certificate,
            hops,
            flow,
            deadline_ms,
            affinity,
            hostname,
        })
    }
}

/// The destination gateway's response to an open header, sent before any payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenResponse {
    /// The endpoint is connected and payload follows.
    Accepted,
    /// Accepted, and the stream can carry another request after the HTTP response is complete.
    Reusable,
    Refused(StreamRefusal),
}

impl OpenResponse {
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Accepted => Bytes::from_static(&[KIND_ACCEPTED, 0, 0]),
            Self::Reusable => Bytes::from_static(&[KIND_ACCEPTED, 0, 3, FIELD_REUSABLE, 0, 0]),
            Self::Refused(refusal) => {
                let mut writer = FieldWriter::new(KIND_REFUSED);
                writer.field(FIELD_CODE, &refusal.code.number().to_be_bytes());
                writer.field(FIELD_REASON, truncate(&refusal.reason).as_bytes());
                if let Some(milliseconds) = refusal.retry_after_ms {
                    writer.field(FIELD_RETRY_AFTER, &milliseconds.to_be_bytes());
                }
                writer.finish()
            }
        }
    }

    fn decode(kind: u8, mut fields: &[u8]) -> Result<Self, Error> {
        let mut seen = 0u128;
        let mut code = None;
        let mut reason = String::new();
        let mut is_reusable = false;
        let mut retry_after_ms = None;
        while let Some((field, value)) = next_field(&mut fields, &mut seen)? {
            match field {
                FIELD_CODE if kind == KIND_REFUSED => {
                    code = Some(u16::from_be_bytes(fixed_value("code", value)?));
                }
                FIELD_REASON if kind == KIND_REFUSED => {
                    reason = truncate(text_value("reason", value)?).to_owned();
                }
                FIELD_RETRY_AFTER if kind == KIND_REFUSED => {
                    retry_after_ms = Some(u32::from_be_bytes(fixed_value("retry after", value)?));
                }
                FIELD_REUSABLE if kind == KIND_ACCEPTED => is_reusable = true,
                unknown if unknown & CRITICAL != 0 => return Err(Error::NotUnderstood(unknown)),
                _ => {}
            }
        }
        if kind == KIND_ACCEPTED {
            return Ok(if is_reusable { Self::Reusable } else { Self::Accepted });
        }
        let code = RefusalCode::from_number(code.ok_or(Error::Missing("code"))?);
        Ok(Self::Refused(StreamRefusal { code, reason, retry_after_ms }))
    }
}

/// Why the bytes at the start of a stream are not a header.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("a header of kind {0} was not expected here")]
    Kind(u8),
    #[error(
        "header has {0} bytes of fields, at most {max} are allowed",
        max = limits::TUNNEL_HEADER_BYTES_MAX
    )]
    TooLong(usize),
    #[error("the stream ended inside the header")]
    Truncated,
    #[error("a field is truncated at the end of the header")]
    FieldTruncated,
    #[error("field {0} appears twice")]
    Duplicate(u8),
    #[error("critical field {0} is unknown; the peer may run a newer release")]
    NotUnderstood(u8),
    #[error("field `{0}` is missing")]
    Missing(&'static str),
    #[error("field `{field}` has an invalid length of {length} bytes")]
    Length { field: &'static str, length: usize },
    #[error("field `{0}` is not UTF-8")]
    NotText(&'static str),
    #[error("field `{0}` is not a valid name")]
    Name(&'static str, #[source] rialto_types::id::Error),
    #[error("field `{0}` is port 0")]
    PortZero(&'static str),
    #[error("mode {0} is unknown; the peer may run a newer release")]
    Mode(u8),
    #[error("field `trace` is not a traceparent")]
    Trace,
    #[error(
        "the flow has passed {0} gateways, at most {max} are allowed",
        max = limits::TUNNEL_HOPS_MAX
    )]
    TooManyHops(u8),
}

impl Error {
    /// The refusal to send to the peer.
    pub fn refusal(&self) -> StreamRefusal {
        let code = match self {
            Self::NotUnderstood(_) | Self::Mode(_) => RefusalCode::NotUnderstood,
            Self::TooManyHops(_) => RefusalCode::Loop,
            Self::Kind(_)
            | Self::TooLong(_)
            | Self::Truncated
            | Self::FieldTruncated
            | Self::Duplicate(_)
            | Self::Missing(_)
            | Self::Length { .. }
            | Self::NotText(_)
            | Self::Name(..)
            | Self::PortZero(_)
            | Self::Trace => RefusalCode::BadHeader,
        };
        StreamRefusal::new(code, self.to_string())
    }
}

/// Why no header was read from a stream.
#[derive(Debug, Clone, thiserror::Error)]
pub enum HeaderReadError {
    #[error("the stream broke before its header was complete")]
    Stream(#[source] StreamError),
    #[error("the stream's header is not valid")]
    Header(#[source] Error),
}

/// The first header of a stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FirstHeader {
    Flow(OpenHeader),
    Migration(MigrationHeader),
    /// The peer asks this gateway to relay a connection.
    Relay(RelayHeader),
    /// The peer relays a connection to this gateway.
    Relayed,
}

/// Reads the first header and leaves the following bytes in the stream.
pub async fn read_first(stream: &mut RecvStream) -> Result<FirstHeader, HeaderReadError> {
    let decode = |kind, fields: &[u8]| match kind {
        KIND_OPEN => OpenHeader::decode(fields).map(FirstHeader::Flow),
        KIND_MIGRATION => MigrationHeader::decode(fields).map(FirstHeader::Migration),
        KIND_RELAY => RelayHeader::decode(fields).map(FirstHeader::Relay),
        KIND_RELAYED => relay::check_relayed(fields).map(|()| FirstHeader::Relayed),
        other => Err(Error::Kind(other)),
    };
    read_frame(stream, decode).await
}

/// Reads the response to an open header and leaves the following bytes in the stream.
pub async fn read_response(stream: &mut RecvStream) -> Result<OpenResponse, HeaderReadError> {
    let decode = |kind, fields: &[u8]| match kind {
        KIND_ACCEPTED | KIND_REFUSED => OpenResponse::decode(kind, fields),
        _ => Err(Error::Kind(kind)),
    };
    read_frame(stream, decode).await
}

/// Cancel-safe: the bytes of an incomplete header stay in the stream.
async fn read_frame<T>(
    stream: &mut RecvStream,
    decode: impl FnOnce(u8, &[u8]) -> Result<T, Error>,
) -> Result<T, HeaderReadError> {
    loop {
        let buffered = &mut stream.unread;
        if let Some((kind, length)) = decode_prefix(buffered).map_err(HeaderReadError::Header)?
            && buffered.len() >= PREFIX_BYTES + length
        {
            let decoded = decode(kind, &buffered[PREFIX_BYTES..][..length]);
            buffered.advance(PREFIX_BYTES + length);
            if buffered.is_empty() {
                // An empty slice would still keep its buffer allocated.
                *buffered = Bytes::new();
            }
            return decoded.map_err(HeaderReadError::Header);
        }
        match stream.fill_buffer().await {
            Ok(true) => {}
            Ok(false) => return Err(HeaderReadError::Header(Error::Truncated)),
            Err(error) => return Err(HeaderReadError::Stream(error)),
        }
    }
}

/// Fuzz target: any header that decodes must survive a round trip through `encode`.
pub(crate) fn fuzz_decode(bytes: &[u8]) {
    let Ok(Some((kind, length))) = decode_prefix(bytes) else { return };
    let fields = &bytes[PREFIX_BYTES..];
    let fields = &fields[..length.min(fields.len())];
    if let Ok(open) = OpenHeader::decode(fields) {
        assert_eq!(OpenHeader::decode(&open.encode()[PREFIX_BYTES..]), Ok(open));
    }
    if let Ok(relay) = RelayHeader::decode(fields) {
        assert_eq!(RelayHeader::decode(&relay.encode()[PREFIX_BYTES..]), Ok(relay));
    }
    if let Ok(response) = OpenResponse::decode(kind, fields) {
        assert_eq!(OpenResponse::decode(kind, &response.encode()[PREFIX_BYTES..]), Ok(response));
    }
}

/// Returns the kind and the length of the fields, or `None` until three bytes have arrived.
fn decode_prefix(bytes: &[u8]) -> Result<Option<(u8, usize)>, Error> {
    let &[kind, high, low, ..] = bytes else {
        return Ok(None);
    };
    let length = usize::from(u16::from_be_bytes([high, low]));
    if length > limits::TUNNEL_HEADER_BYTES_MAX {
        return Err(Error::TooLong(length));
    }
    Ok(Some((kind, length)))
}

/// Splits the next field off the front and records its number in `seen`.
fn next_field<'a>(bytes: &mut &'a [u8], seen: &mut u128) -> Result<Option<(u8, &'a [u8])>, Error> {
    if bytes.is_empty() {
        return Ok(None);
    }
    if bytes.len() < FIELD_PREFIX_BYTES {
        return Err(Error::FieldTruncated);
    }
    let field = bytes.get_u8();
    let length = usize::from(bytes.get_u16());
    if bytes.len() < length {
        return Err(Error::FieldTruncated);
    }
    let bit = 1u128 << (field & !CRITICAL);
    if *seen & bit != 0 {
        return Err(Error::Duplicate(field));
    }
    *seen |= bit;
    let (value, rest) = bytes.split_at(length);
    *bytes = rest;
    Ok(Some((field, value)))
}

fn fixed_value<const N: usize>(field: &'static str, value: &[u8]) -> Result<[u8; N], Error> {
    value.try_into().map_err(|_| Error::Length { field, length: value.len() })
}

fn u8_value(field: &'static str, value: &[u8]) -> Result<u8, Error> {
    Ok(fixed_value::<1>(field, value)?[0])
}

fn port_value(field: &'static str, value: &[u8]) -> Result<u16, Error> {
    match u16::from_be_bytes(fixed_value(field, value)?) {
        0 => Err(Error::PortZero(field)),
        port => Ok(port),
    }
}

fn text_value<'a>(field: &'static str, value: &'a [u8]) -> Result<&'a str, Error> {
    std::str::from_utf8(value).map_err(|_| Error::NotText(field))
}

fn name_value<T>(field: &'static str, value: &[u8]) -> Result<T, Error>
where
    T: FromStr<Err = rialto_types::id::Error>,
{
    text_value(field, value)?.parse().map_err(|source| Error::Name(field, source))
}

fn parse_mode(number: u8) -> Result<StreamMode, Error> {
    match number {
        1 => Ok(StreamMode::Tcp),
        2 => Ok(StreamMode::Http),
        3 => Ok(StreamMode::Udp),
        other => Err(Error::Mode(other)),
    }
}

fn parse_backend(value: &[u8]) -> Result<Backend, Error> {
    let Some((port, service)) = value.split_at_checked(2) else {
        return Err(Error::Length { field: "backend", length: value.len() });
    };
    Ok(Backend { service: name_value("backend", service)?, port: port_value("backend", port)? })
}

/// W3C Trace Context 3.2: lower-case hex in groups; later versions may be longer.
fn is_traceparent(text: &str) -> bool {
    (55..=128).contains(&text.len())
        && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f' | b'-'))
}

fn truncate(text: &str) -> &str {
    &text[..text.floor_char_boundary(limits::REFUSAL_REASON_BYTES_MAX)]
}

struct FieldWriter {
    /// Has room for the header that precedes each request on a reusable stream.
    bytes: SmallVec<[u8; 32]>,
}

impl FieldWriter {
    fn new(kind: u8) -> Self {
        Self { bytes: SmallVec::from_slice(&[kind, 0, 0]) }
    }

    fn field(&mut self, field: u8, value: &[u8]) {
        let length = u16::try_from(value.len()).expect("every value is bounded by its type");
        self.bytes.push(field);
        self.bytes.extend_from_slice(&length.to_be_bytes());
        self.bytes.extend_from_slice(value);
    }

    fn finish(mut self) -> Bytes {
        let length = self.bytes.len() - PREFIX_BYTES;
        assert!(length <= limits::TUNNEL_HEADER_BYTES_MAX, "a header exceeds its own bound");
        let length = u16::try_from(length).expect("the bound is below 64 KiB");
        self.bytes[1..PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
        Bytes::copy_from_slice(&self.bytes)
    }
}

#[cfg(test)]
mod tests;
