//! `envoy.service.auth.v3.Authorization`, with the fields that Rialto uses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use prost::Message;
use rialto_types::authorizer::AuthorizerOptions;
use rialto_types::resource::route::{HeaderField, HeaderModifier};

use super::{CALLER_HEADER, Decision, Denial, ReplyError, fields, lists, target};
use crate::error::CodecError;
use crate::head::{HttpVersion, RequestHead};

pub(super) const REQUEST_START: &[u8] = b"POST /envoy.service.auth.v3.Authorization/Check \
    HTTP/1.1\r\ncontent-type: application/grpc\r\n";

/// The framed `CheckRequest`.
pub(super) fn request(
    options: &AuthorizerOptions,
    head: &RequestHead,
    client: Option<IpAddr>,
    body: Vec<u8>,
) -> Vec<u8> {
    let text =
        |value: Option<&[u8]>| String::from_utf8_lossy(value.unwrap_or_default()).into_owned();
    let header = |name: &[u8]| text(head.headers().value(name));
    let buffered = (options.body_bytes_max > 0).then_some(body.len() as u64);
    // A rule that reads only `body` must not be evaded with one invalid byte.
    let (body, raw_body) = String::from_utf8(body)
        .map_or_else(|it| (text(Some(it.as_bytes())), it.into_bytes()), |it| (it, Vec::new()));
    let protocol = match head.version() {
        HttpVersion::Http10 => "HTTP/1.0",
        HttpVersion::Http11 => "HTTP/1.1",
        HttpVersion::Http2 => "HTTP/2",
    };
    let mut http = HttpRequest {
        id: header(b"x-request-id"),
        method: head.method().into(),
        headers: BTreeMap::new(),
        path: target(head),
        host: text(head.host()),
        scheme: text(head.headers().value(b"x-forwarded-proto").or(Some(b"http"))),
        size: head.framing().length().or(buffered).and_then(|it| it.try_into().ok()).unwrap_or(-1),
        protocol: protocol.into(),
        body,
        raw_body,
    };
    let pseudo = [
        (":authority", &http.host),
        (":method", &http.method),
        (":path", &http.path),
        (":scheme", &http.scheme),
    ];
    let own = head.headers().end_to_end().filter(|(name, _)| !name.eq_ignore_ascii_case("host"));
    let all = pseudo.into_iter().map(|(name, value)| (name, value.as_bytes())).chain(own);
    let wanted = &options.request_headers;
    for (name, value) in all.filter(|(name, _)| wanted.is_empty() || lists(wanted, name)) {
        let (name, value) = (name.to_ascii_lowercase(), text(Some(value)));
        let separator = if name == "cookie" { "; " } else { "," };
        http.headers.entry(name).and_modify(|it| it.extend([separator, &value])).or_insert(value);
    }
    let address = client
        .map(|it| Address { socket_address: Some(SocketAddress { address: it.to_string() }) });
    let principal = principal(&header(CALLER_HEADER.as_bytes()));
    let attributes = AttributeContext {
        source: Some(Peer { address, principal }),
        request: Some(Request { http: Some(http) }),
    };
    let message = CheckRequest { attributes: Some(attributes) }.encode_to_vec();
    [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat()
}

/// The gateway has written `caller`, so no value in it has a semicolon.
fn principal(caller: &str) -> String {
    let find = |key| caller.split(';').find_map(|pair| pair.strip_prefix(key));
    ["URI=", "DNS=", "Subject="].into_iter().find_map(find).unwrap_or("").trim_matches('"').into()
}

/// Unlike Envoy, it does not take an empty message for an approval.
pub(super) fn decision(body: &[u8]) -> Result<Decision, ReplyError> {
    let Some(([0, length @ ..], message)) = body.split_first_chunk::<5>() else {
        return Err(ReplyError::Message);
    };
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    let response = CheckResponse::decode(message)
        .ok()
        .filter(|it| is_whole && *it != CheckResponse::default());
    let CheckResponse { status, denied_response, ok_response } =
        response.ok_or(ReplyError::Message)?;
    if status.is_some_and(|it| it.code != 0) || denied_response.is_some() {
        let DeniedResponse { status, headers, body } = denied_response.unwrap_or_default();
        let status =
            status.and_then(|it| u16::try_from(it.code).ok()).filter(|it| (200..600).contains(it));
        return Ok(Decision::Deny(Denial {
            status: status.unwrap_or(403),
            headers: convert(headers.iter())?,
            body,
        }));
    }
    let mut ok = ok_response.unwrap_or_default();
    ok.headers.retain(|it| it.header.iter().all(|it| !lists(&ok.headers_to_remove, &it.key)));
    if !ok.query_to_set.is_empty() || !ok.query_to_remove.is_empty() {
        return Err(ReplyError::Query);
    }
    let split = |headers: &[HeaderOption], appends: fn(&HeaderOption) -> bool, remove| {
        let set = convert(headers.iter().filter(|it| !appends(it)))?;
        convert(headers.iter().filter(|it| appends(it))).map(|add| HeaderModifier {
            set,
            add,
            remove,
        })
    };
    // By default, a request's header replaces the client's, and a response's is added.
    let request = split(&ok.headers, |it| it.append == Some(true), ok.headers_to_remove)?;
    let response =
        split(&ok.response_headers, |it| it.append.unwrap_or(it.append_action == 0), Vec::new())?;
    Ok(Decision::Allow { request, response })
}

fn convert<'a>(
    options: impl Iterator<Item = &'a HeaderOption>,
) -> Result<Vec<HeaderField>, CodecError> {
    let headers = options.flat_map(|option| &option.header);
    fields(headers.map(|it| {
        (it.key.as_str(), if it.value.is_empty() { &it.raw_value[..] } else { &it.value[..] })
    }))
}

#[derive(Clone, PartialEq, Message)]
struct CheckRequest {
    #[prost(message, optional, tag = "1")]
    attributes: Option<AttributeContext>,
}

#[derive(Clone, PartialEq, Message)]
struct AttributeContext {
    #[prost(message, optional, tag = "1")]
    source: Option<Peer>,
    #[prost(message, optional, tag = "4")]
    request: Option<Request>,
}

#[derive(Clone, PartialEq, Message)]
struct Peer {
    #[prost(message, optional, tag = "1")]
    address: Option<Address>,
    #[prost(string, tag = "4")]
    principal: String,
}

#[derive(Clone, PartialEq, Message)]
struct Address {
    #[prost(message, optional, tag = "1")]
    socket_address: Option<SocketAddress>,
}

#[derive(Clone, PartialEq, Message)]
struct SocketAddress {
    #[prost(string, tag = "2")]
    address: String,
}

#[derive(Clone, PartialEq, Message)]
struct Request {
    #[prost(message, optional, tag = "2")]
    http: Option<HttpRequest>,
}

#[derive(Clone, PartialEq, Message)]
struct HttpRequest {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    method: String,
    #[prost(btree_map = "string, string", tag = "3")]
    headers: BTreeMap<String, String>,
    #[prost(string, tag = "4")]
    path: String,
    #[prost(string, tag = "5")]
    host: String,
    #[prost(string, tag = "6")]
    scheme: String,
    #[prost(int64, tag = "9")]
    size: i64,
    #[prost(string, tag = "10")]
    protocol: String,
    #[prost(string, tag = "11")]
    body: String,
    #[prost(bytes = "vec", tag = "12")]
    raw_body: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct CheckResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<Status>,
    #[prost(message, optional, tag = "2")]
    denied_response: Option<DeniedResponse>,
    #[prost(message, optional, tag = "3")]
    ok_response: Option<OkResponse>,
}

/// Of gRPC or of HTTP.
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(int32, tag = "1")]
    code: i32,
}

#[derive(Clone, PartialEq, Message)]
struct DeniedResponse {
    #[prost(message, optional, tag = "1")]
    status: Option<Status>,
    #[prost(message, repeated, tag = "2")]
    headers: Vec<HeaderOption>,
    #[prost(bytes = "vec", tag = "3")]
    body: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct OkResponse {
    #[prost(message, repeated, tag = "2")]
    headers: Vec<HeaderOption>,
    #[prost(string, repeated, tag = "5")]
    headers_to_remove: Vec<String>,
    #[prost(message, repeated, tag = "6")]
    response_headers: Vec<HeaderOption>,
    #[prost(bytes = "vec", repeated, tag = "7")]
    query_to_set: Vec<Vec<u8>>,
    #[prost(string, repeated, tag = "8")]
    query_to_remove: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct HeaderOption {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(message, optional, tag = "2")]
    append: Option<bool>,
    #[prost(int32, tag = "3")]
    append_action: i32,
}

#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
    #[prost(bytes = "vec", tag = "3")]
    raw_value: Vec<u8>,
}
