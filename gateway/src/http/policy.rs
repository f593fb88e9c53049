//! Presents a request's head to routes and policies.

use rialto_gateway_http::head::RequestHead;
use rialto_routing::authorize;
use rialto_routing::choose::HttpRequest;
use rialto_routing::jwt::{self, BearerToken, TokenError, VerifiedClaims as _};
use rialto_routing::normalize::is_same_header;
use rialto_types::resource::policy::ClaimHeader;

use crate::call::RequestView;
use crate::jwt::{AuthorizationHeader, RequestToken};
use crate::observe::FlowInfo;
use crate::shared::WorkerState;

/// The request as admission evaluates it.
pub(super) fn request_view(head: &RequestHead) -> RequestView<'_> {
    RequestView { http: http_request(head, &[]), headers: head, token: None }
}

impl AuthorizationHeader for RequestHead {
    fn bearer_token(&self, cookie: Option<&str>) -> Result<&str, TokenError> {
        let found = jwt::bearer_token(self.headers().values("authorization"));
        cookie.map_or(found, |name| jwt::with_cookie(found, name, self.headers().values("cookie")))
    }
}

/// The head with the claims that policies copy to headers; `None` if they copy none.
pub(super) fn with_claims(
    shared: &WorkerState,
    head: &RequestHead,
    flow: &FlowInfo,
) -> Option<Box<RequestHead>> {
    shared.tables.with(|tables| {
        let services = || flow.as_call().operation.services();
        let providers = || services().flat_map(|it| authorize::providers(&tables.snapshot, it));
        let copies = || providers().flat_map(|it| &it.claims_to_headers);
        copies().next()?;
        let mut edited = Box::new(head.clone());
        edited.remove_headers(|name| copies().any(|copy| is_same_header(name, &copy.header)));
        let token = RequestToken::new(&shared.tokens, head, flow.time);
        for provider in providers().filter(|it| !it.claims_to_headers.is_empty()) {
            let Ok(claims) = token.claims(provider) else { continue };
            for ClaimHeader { claim, header } in &provider.claims_to_headers {
                if let Some(value) = jwt::header_value(&claims, claim)
                    && edited.headers().value(header.as_bytes()).is_none()
                {
                    edited.add_header(header, value.as_bytes());
                }
            }
        }
        Some(edited)
    })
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
