//! Responses that the gateway generates itself: an error code and a short text that says what to
//! do.

use bytes::Bytes;
use rialto_gateway_http::authorizer::Denial;
use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::grpc;
use rialto_gateway_http::head::{RequestHead, reason_phrase};
use rialto_gateway_http::hop::ClientConnection;
use rialto_gateway_tunnel::header::StreamRefusal;
use rialto_routing::authorize::CallerInfo;
use rialto_routing::failure::refusal::{RefusalCode, Rejection};
use rialto_types::error::Code;
use rialto_types::id::SpiffeId;
use rialto_types::resource::policy::FixedResponse;
use rialto_types::resource::route::HeaderField;

use crate::limits;

/// A response that the gateway sends instead of the service's (a "local reply" in Envoy).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalResponse {
    pub(crate) status: u16,
    pub(crate) code: Code,
    /// The `reason` metric label.
    pub(crate) reason: &'static str,
    pub(crate) text: String,
    pub(crate) retry_after_s: Option<u32>,
    /// A fallback's static response, which replaces the code and text.
    pub(crate) fallback: Option<Box<FixedResponse>>,
    /// An authorizer's response, which does so too.
    pub(crate) denial: Option<Box<Denial>>,
    /// Headers that the route adds.
    pub(crate) headers: Vec<HeaderField>,
}

impl LocalResponse {
    pub(crate) fn new(code: Code, reason: &'static str, text: impl Into<String>) -> Self {
        let is_busy = code == Code::Overloaded;
        Self {
            status: code.status(),
            code,
            reason,
            text: text.into(),
            retry_after_s: is_busy.then_some(limits::OVERLOADED_RETRY_AFTER_S),
            fallback: None,
            denial: None,
            headers: Vec::new(),
        }
    }

    /// The response to an invalid request.
    pub(crate) fn from_error(error: CodecError) -> Self {
        let response = Self::new(error.code(), error.label(), error.to_string());
        Self { status: error.status(), ..response }
    }

    /// The response that replaces an invalid one from the service.
    pub(crate) fn bad_response(error: CodecError) -> Self {
        let text = format!("the service's response is not valid: {error}");
        Self::new(Code::UpstreamFailed, error.label(), text)
    }

    /// Replaces the error with a fallback's static response.
    pub(crate) fn with_fallback(self, configured: &FixedResponse) -> Self {
        let status = configured.status;
        let fallback = Some(Box::new(configured.clone()));
        Self { status, reason: "fallback", retry_after_s: None, fallback, ..self }
    }

    /// The refusal for a request that got no further than a missing filter, and so may be retried.
    pub(crate) fn as_missing_filter(&self) -> Option<StreamRefusal> {
        let code = RefusalCode::FilterNotLoaded;
        (self.reason == code.label()).then(|| StreamRefusal::new(code, &self.text))
    }

    pub(crate) fn request_timeout() -> Self {
        let text = "the request did not arrive within the gateway's `http.headerTimeMax` or \
                    `http.http1.bodyIdleTimeMax`; check the client's network, or raise the limit";
        Self { status: 408, ..Self::new(Code::RequestMalformed, "slow_request", text) }
    }

    /// The client of an edge gets only the code and the reason phrase, because the text names
    /// services, policies, clusters and settings.
    pub(crate) fn for_caller(self, caller: &CallerInfo) -> Self {
        if !caller.identity.as_ref().is_some_and(SpiffeId::is_edge_caller) {
            return self;
        }
        Self { text: reason_phrase(self.status).into(), ..self }
    }

    /// Encodes the response as HTTP/1.1. `request` is `None` if it could not be parsed.
    pub(crate) fn encode(
        &self,
        connection: ClientConnection,
        request: Option<&RequestHead>,
    ) -> Bytes {
        if let Some(call) = request.filter(|request| request.is_grpc()) {
            return self.encode_for_grpc(connection.header(), call);
        }
        if let Some((denial, request)) = self.denial.as_deref().zip(request) {
            let Denial { status, mut headers, body } = denial.clone();
            if !body.is_empty() && headers.iter().all(|it| it.name != "content-type") {
                headers
                    .push(HeaderField { name: "content-type".into(), value: "text/plain".into() });
            }
            headers.extend(self.headers.iter().cloned());
            return RouteResponse { status, headers, body }.encode(connection, request);
        }
        let (kind, body) = match &self.fallback {
            Some(configured) => (&*configured.content_type, configured.body.clone()),
            None => ("text/plain; charset=utf-8", format!("{} {}\n", self.code, self.text)),
        };
        let closing = connection.header();
        let mut added = self.route_headers();
        if let Some(seconds) = self.retry_after_s {
            added.push_str(&format!("retry-after: {seconds}\r\n"));
        }
        if self.code == Code::JwtRequired {
            // RFC 6750, 3.1: a request without a token gets no error code.
            let is_invalid = self.reason == RefusalCode::TokenInvalid.label();
            let error = if is_invalid { ", error=\"invalid_token\"" } else { "" };
            added.push_str(&format!("www-authenticate: Bearer realm=\"rialto\"{error}\r\n"));
        }
        let head = format!(
            "HTTP/1.1 {} {}\r\n{closing}content-type: {kind}\r\n\
             {added}cache-control: no-store\r\ncontent-length: {}\r\n\r\n",
            self.status,
            reason_phrase(self.status),
            body.len(),
        );
        let is_head = request.is_some_and(RequestHead::is_head_request);
        Bytes::from(if is_head { head } else { head + &body })
    }

    /// Encodes a trailers-only gRPC response.
    fn encode_for_grpc(&self, closing: &str, call: &RequestHead) -> Bytes {
        let (status, text) = match &self.denial {
            Some(denial) => denial.for_grpc(limits::DENIAL_MESSAGE_CHARS_MAX),
            None => (grpc::status_from_http(self.status), format!("{} {}", self.code, self.text)),
        };
        let text = grpc::encode_message(&text);
        // gRPC-Web clients reject a response whose content type differs from their request's.
        let mut headers = call.headers().end_to_end();
        let kind = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        let kind = kind.and_then(|(_, value)| std::str::from_utf8(value).ok());
        let kind = kind.filter(|kind| kind.starts_with("application/grpc-web"));
        let head = format!(
            "HTTP/1.1 200 OK\r\n{closing}content-type: {}\r\n{}\
             grpc-status: {status}\r\ngrpc-message: {text}\r\ncontent-length: 0\r\n\r\n",
            kind.unwrap_or("application/grpc"),
            self.route_headers(),
        );
        head.into()
    }

    /// A route's headers must not mislabel an error or have it cached.
    fn route_headers(&self) -> String {
        const OWN: [&str; 5] =
            ["cache-control", "content-encoding", "content-type", "grpc-message", "grpc-status"];
        let is_own = |name: &str| OWN.iter().any(|own| own.eq_ignore_ascii_case(name));
        let of_denial = self.denial.iter().flat_map(|it| &it.headers);
        format_headers(of_denial.chain(&self.headers).filter(|field| !is_own(&field.name)))
    }
}

impl From<Rejection> for LocalResponse {
    fn from(rejection: Rejection) -> Self {
        let response = Self::new(rejection.code, rejection.reason, rejection.text);
        let milliseconds = rejection.retry_after.map(|wait| wait.as_millis());
        let seconds = milliseconds.map(|ms| u32::try_from(ms.div_ceil(1_000)).unwrap_or(u32::MAX));
        Self { retry_after_s: seconds.or(response.retry_after_s), ..response }
    }
}

impl From<Box<Denial>> for LocalResponse {
    fn from(denial: Box<Denial>) -> Self {
        Self {
            status: denial.status,
            denial: Some(denial),
            ..Self::new(Code::ClientDenied, "authorizer_denied", "")
        }
    }
}

/// A response of a stage that is no error, such as a redirect or a CORS preflight response.
pub(crate) struct RouteResponse {
    pub(crate) status: u16,
    pub(crate) headers: Vec<HeaderField>,
    pub(crate) body: Vec<u8>,
}

impl RouteResponse {
    pub(crate) fn new(status: u16, headers: Vec<HeaderField>) -> Self {
        Self { status, headers, body: Vec::new() }
    }

    /// A `Location` among the rule's `headers` wins.
    pub(crate) fn redirect(status: u16, location: String, mut headers: Vec<HeaderField>) -> Self {
        if !headers.iter().any(|field| field.name.eq_ignore_ascii_case("location")) {
            headers.insert(0, HeaderField { name: "location".into(), value: location });
        }
        Self::new(status, headers)
    }

    pub(crate) fn encode(&self, connection: ClientConnection, request: &RequestHead) -> Bytes {
        let Self { status, body, .. } = self;
        let phrase = if (300..400).contains(status) { "Redirect" } else { reason_phrase(*status) };
        // RFC 9110, section 8.6.
        let has_body = !matches!(status, 204 | 304);
        let length =
            if has_body { format!("content-length: {}\r\n", body.len()) } else { String::new() };
        let (closing, headers) = (connection.header(), format_headers(&self.headers));
        let head = format!("HTTP/1.1 {status} {phrase}\r\n{closing}{headers}{length}\r\n");
        let body = if has_body && !request.is_head_request() { &body[..] } else { &[] };
        [head.as_bytes(), body].concat().into()
    }
}

/// Formats headers as HTTP/1.1 header lines.
fn format_headers<'a>(headers: impl IntoIterator<Item = &'a HeaderField>) -> String {
    headers.into_iter().map(|field| format!("{}: {}\r\n", field.name, field.value)).collect()
}

#[cfg(test)]
mod tests;
