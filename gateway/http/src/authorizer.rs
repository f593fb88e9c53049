//! Envoy's two protocols for external authorization: the request to an authorizer, and the meaning
//! of its response.

use std::net::IpAddr;

use bytes::{BufMut as _, Bytes, BytesMut};
use percent_encoding::percent_decode_str;
use rialto_routing::normalize::is_same_header;
use rialto_types::authorizer::AuthorizerOptions;
use rialto_types::id::ServiceName;
use rialto_types::resource::policy::ExternalAuthorizer;
use rialto_types::resource::route::{HeaderField, HeaderModifier};

use crate::body::{BodyDecoder, BodyOutput};
use crate::chunks::Chunks;
use crate::error::CodecError;
use crate::grpc::status_from_http;
use crate::head::{Framing, HeaderKind, HeaderLimits, RequestHead, ResponseHead, classify};
use crate::head_reader::HeadReader;
use crate::hop::write_header;

mod grpc;

/// Names the caller, or the certificate of an edge's client, as Envoy does.
pub const CALLER_HEADER: &str = "x-forwarded-client-cert";
/// Marks a response that a gateway has sent because an authorizer did not approve.
pub const DENIED_HEADER: &str = "rialto-denied";

#[derive(Debug, PartialEq, Eq)]
pub enum Decision {
    /// With the changes to the headers of both directions.
    Allow {
        request: HeaderModifier,
        response: HeaderModifier,
    },
    Deny(Denial),
}

/// What the authorizer of an AccessPolicy has said about a request to `service`.
#[derive(Debug, Clone)]
pub struct Approval {
    pub authorizer: ExternalAuthorizer,
    pub service: ServiceName,
    pub request: HeaderModifier,
    pub response: HeaderModifier,
}

/// The response for a client whose request is denied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    pub status: u16,
    pub headers: Vec<HeaderField>,
    pub body: Vec<u8>,
}

impl Denial {
    /// The status and message for a gRPC client. The status is never OK.
    pub fn for_grpc(&self, message_chars_max: usize) -> (u16, String) {
        let header = |name: &str| {
            self.headers.iter().find(|it| it.name.eq_ignore_ascii_case(name)).map(|it| &it.value)
        };
        let named = header("grpc-status").and_then(|it| it.parse().ok());
        let derived = status_from_http(if self.status == 200 { 403 } else { self.status });
        let message = header("grpc-message").filter(|_| self.body.is_empty());
        let message = message.map_or_else(
            || String::from_utf8_lossy(&self.body),
            |it| percent_decode_str(it).decode_utf8_lossy(),
        );
        let status = named.filter(|it| (1..=16).contains(it)).unwrap_or(derived);
        (status, message.chars().take(message_chars_max).collect())
    }
}

/// Why a response is no decision.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReplyError {
    #[error("its response broke off or is too large")]
    Incomplete,
    #[error("it returned status {0}")]
    Status(u16),
    #[error("it returned gRPC status {0}")]
    GrpcStatus(u16),
    #[error("its response is not a CheckResponse with a decision")]
    Message,
    #[error("it changes query parameters, which is not supported")]
    Query,
    #[error("its response is not valid: {0}")]
    Codec(#[from] CodecError),
}

/// The request that asks about a client's `head` and `body`.
pub fn request(
    options: &AuthorizerOptions,
    head: &RequestHead,
    client: Option<IpAddr>,
    body: Vec<u8>,
) -> Result<(RequestHead, Bytes), CodecError> {
    let mut out = BytesMut::new();
    let body = if options.is_grpc {
        out.put_slice(grpc::REQUEST_START);
        grpc::request(options, head, client, body)
    } else {
        let (method, prefix) = (head.method(), &options.path_prefix);
        out.put_slice(format!("{method} {prefix}{} HTTP/1.1\r\n", target(head)).as_bytes());
        for (name, value) in own_headers(head) {
            if name.eq_ignore_ascii_case("authorization") || lists(&options.request_headers, name) {
                write_header(name.as_bytes(), value, &mut out);
            }
        }
        body
    };
    write_header(b"host", head.host().unwrap_or_default(), &mut out);
    out.put_slice(format!("content-length: {}\r\n\r\n", body.len()).as_bytes());
    Ok((RequestHead::parse(out.freeze())?, body.into()))
}

/// Reads the whole `response` to the request `asked`.
pub fn decision(
    options: &AuthorizerOptions,
    asked: &RequestHead,
    mut response: Bytes,
) -> Result<Decision, ReplyError> {
    let head = loop {
        let mut reader = HeadReader::for_response().with_limits(HeaderLimits::NONE).allow_neutral();
        let head = ResponseHead::parse(reader.push(&mut response)?.ok_or(ReplyError::Incomplete)?)?;
        if !head.is_interim() {
            break head;
        }
    };
    let (body, grpc_status) = unframe(head.framing(asked.is_head_request()), response)?;
    let headers = || fields(head.headers().end_to_end());
    match (options.is_grpc, head.status()) {
        (true, 200) => match grpc_status.or(head.grpc_status()).ok_or(ReplyError::Message)? {
            0 => grpc::decision(&body),
            status => Err(ReplyError::GrpcStatus(status)),
        },
        (true, status) | (false, status @ (..200 | 500..)) => Err(ReplyError::Status(status)),
        (false, 200) => {
            let (remove, mut set) = (options.response_headers.clone(), headers()?);
            // A sign-in proxy renews its session this way.
            let add = set.extract_if(.., |it| it.name == "set-cookie").collect();
            // The type and encoding of the authorizer's own body say nothing about the client's.
            set.retain(|HeaderField { name, .. }| {
                lists(&remove, name) || (remove.is_empty() && !name.starts_with("content-"))
            });
            let request = HeaderModifier { set, remove, add: Vec::new() };
            Ok(Decision::Allow {
                request,
                response: HeaderModifier { add, ..HeaderModifier::default() },
            })
        }
        (false, status) => Ok(Decision::Deny(Denial { status, headers: headers()?, body })),
    }
}

/// Applies an authorizer's changes. Whatever a server may take for one of its headers is removed.
pub fn apply(HeaderModifier { set, add, remove }: &HeaderModifier, head: &mut RequestHead) {
    let replaced = || set.iter().map(|field| &field.name).chain(remove);
    head.remove_headers(|name| replaced().any(|it| is_same_header(name, it)));
    set.iter().chain(add).for_each(|it| head.add_header(&it.name, it.value.as_bytes()));
}

/// The data of a complete body, and the gRPC status in its trailers.
pub fn unframe(framing: Framing, mut body: Bytes) -> Result<(Vec<u8>, Option<u16>), CodecError> {
    let mut decoder = BodyDecoder::prevalidated(framing, BodyOutput::DataOnly);
    let mut data = Chunks::default();
    decoder.decode(&mut body, &mut data)?;
    decoder.on_eof()?;
    Ok((data.as_mut_slice().concat(), decoder.grpc_status()))
}

fn target(head: &RequestHead) -> String {
    head.query().map_or_else(|| head.path().into(), |query| format!("{}?{query}", head.path()))
}

fn lists(names: &[String], name: &str) -> bool {
    names.iter().any(|it| it.eq_ignore_ascii_case(name))
}

fn is_about_message(name: &str) -> bool {
    classify(name.as_bytes()) == HeaderKind::EndToEnd
}

fn own_headers(head: &RequestHead) -> impl Iterator<Item = (&str, &[u8])> {
    head.headers().end_to_end().filter(|(name, _)| is_about_message(name))
}

/// Validates an authorizer's headers, and leaves out those of framing and of the connection.
fn fields<'a>(
    headers: impl Iterator<Item = (&'a str, &'a [u8])>,
) -> Result<Vec<HeaderField>, CodecError> {
    let field = |(name, value): (&str, &[u8])| {
        let name = http::HeaderName::try_from(name).map_err(|_| CodecError::HeaderName)?;
        let value =
            str::from_utf8(value).ok().filter(|it| http::HeaderValue::try_from(*it).is_ok());
        Ok(HeaderField {
            name: name.to_string(),
            value: value.ok_or(CodecError::HeaderValue)?.into(),
        })
    };
    headers.filter(|(name, _)| is_about_message(name)).map(field).collect()
}
