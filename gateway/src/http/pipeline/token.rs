//! Verifies the token that the first stage demands, and copies its claims to headers.

use rialto_routing::failure::refusal::Rejection;
use rialto_routing::jwt::{self, TokenError, VerifiedClaims as _};
use rialto_routing::normalize::is_same_header;
use rialto_types::error::Code;
use rialto_types::resource::policy::JwtProvider;
use rialto_types::resource::route::HeaderModifier;
use rialto_wire::identity;

use super::{Request, RequestAbort, Step};
use crate::jwt::RequestToken;
use crate::observe::FlowInfo;

impl<'a> Request<'a> {
    /// Also removes the client's imitations of the claims' headers, which an authorizer would see.
    pub(crate) fn require_token(&mut self, provider: &'a JwtProvider) {
        self.providers.push(provider);
        let copies = &provider.claims_to_headers;
        if !copies.is_empty() {
            let is_copy = |name: &[u8]| copies.iter().any(|it| is_same_header(name, &it.header));
            self.edit_head(|head| head.remove_headers(is_copy));
        }
    }

    /// Reads the client's own head, so that no filter can supply the token.
    pub(super) async fn verify_token(&mut self, flow: &FlowInfo) -> Step {
        let token = RequestToken::new(&self.http.shared.tokens, self.received, flow.time);
        let mut verified = jwt::require_all(&self.providers, &token);
        if verified.is_err() && token.needs_keys() {
            token.wait_for_keys().await;
            verified = jwt::require_all(&self.providers, &token);
        }
        let headers = verified.map_err(|error| {
            let reason =
                if error == TokenError::Missing { "token_missing" } else { "token_invalid" };
            let text = format!("the edge needs a token: {error}");
            RequestAbort::Local(Rejection::new(Code::JwtRequired, reason, text).into())
        })?;
        if !headers.remove.is_empty() {
            self.apply_grant(&headers, HeaderModifier::default());
        }
        Ok(())
    }

    /// Whether an open request satisfies a provider. It may outlive a token that was verified.
    pub(crate) fn has_token(&self, provider: &JwtProvider) -> bool {
        let token = RequestToken::new(&self.http.shared.tokens, self.received, identity::now());
        self.providers.contains(&provider) || token.claims(provider).is_ok()
    }
}
