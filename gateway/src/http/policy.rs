//! Presents a request's head to routes and policies.

use rialto_core::authorize::Headers;
use rialto_core::choose::HttpRequest;
use rialto_core::jwt::{self, BearerToken, TokenError};

use super::head::RequestHead;
use crate::call::RequestView;
use crate::jwt::AuthorizationHeader;

/// The request as admission evaluates it.
pub(super) fn request_view(head: &RequestHead) -> RequestView<'_> {
    RequestView { http: http_request(head, &[]), headers: head, token: None }
}

impl Headers for RequestHead {
    fn value(&self, wanted: &str) -> Option<&[u8]> {
        let mut headers = self.headers().end_to_end();
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
    }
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
