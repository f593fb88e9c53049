//! Presents a request's head to routes and policies.

use rialto_gateway_http::head::RequestHead;
use rialto_routing::choose::HttpRequest;
use rialto_routing::jwt::{self, BearerToken, TokenError};

use crate::call::RequestView;
use crate::jwt::AuthorizationHeader;

/// The request as admission evaluates it.
pub(super) fn request_view(head: &RequestHead) -> RequestView<'_> {
    RequestView { http: http_request(head, &[]), headers: head, token: None }
}

impl AuthorizationHeader for RequestHead {
    fn bearer_token(&self) -> Result<&str, TokenError> {
        let headers = self.headers().end_to_end();
        let named = headers.filter(|(name, _)| name.eq_ignore_ascii_case("authorization"));
        jwt::bearer_token(named.map(|(_, value)| value))
    }
}

/// The request as routes match it.
pub(crate) fn http_request<'a>(
    head: &'a RequestHead,
    headers: &'a [(&'a str, &'a [u8])],
) -> HttpRequest<'a> {
    HttpRequest {
        method: head.method(),
        path: head.path(),
        query: head.query(),
        headers,
        method_override: head.headers().method_override(),
        token: BearerToken::ABSENT,
    }
}
