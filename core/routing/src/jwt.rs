//! End users' JSON Web Tokens as access policies see them. The gateway verifies signatures; this
//! module decides whether the verified claims are acceptable and whether they match a rule.

use std::fmt;
use std::rc::Rc;

use rialto_types::id::Timestamp;
use rialto_types::resource::policy::{ClaimHeader, ClaimMatch, JwtProvider};
use rialto_types::resource::route::{HeaderField, HeaderModifier};
use serde_json::Value;

use crate::limits;
use crate::normalize::is_same_header;
use crate::oidc::{self, Claims};

/// Why a call has no valid token of a provider. If several providers reject a token, the client is
/// told the greatest error, which is the most specific.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum TokenError {
    #[error("this call is not HTTP and cannot carry one")]
    NotHttp,
    #[error("send it in the header `Authorization: Bearer TOKEN`")]
    Missing,
    #[error("the request has more than one `Authorization` header, or different tokens")]
    Repeated,
    #[error("this one is malformed, too long, or of an unsupported kind")]
    Malformed,
    #[error("this one is from another issuer (`iss`)")]
    Issuer,
    #[error("this gateway has no keys of the issuer; `rialto check` shows why")]
    NoKeys,
    #[error("this one is signed with a key that the issuer does not publish (`kid`)")]
    UnknownKey,
    #[error("this one has an invalid signature")]
    Signature,
    #[error("this one is for another audience (`aud`)")]
    Audience,
    #[error("this one has no expiry (`exp`)")]
    NoExpiry,
    #[error("this one is not valid yet (`nbf`)")]
    NotYetValid,
    #[error("this one has expired (`exp`)")]
    Expired,
}

/// Gives the claims of one request's token, once its signature and [`check_claims`] have passed.
/// It is asked only if a rule needs a token, so other calls pay nothing for it.
pub trait VerifiedClaims {
    fn claims(&self, provider: &JwtProvider) -> Result<Rc<Claims>, TokenError>;
}

/// The token of a request.
#[derive(Clone, Copy)]
pub struct BearerToken<'a>(TokenSource<'a>);

#[derive(Clone, Copy)]
enum TokenSource<'a> {
    Absent,
    Request(&'a dyn VerifiedClaims),
    Assumed,
}

impl<'a> BearerToken<'a> {
    pub const ABSENT: Self = Self(TokenSource::Absent);
    /// For predictions: valid for every provider, with claims that match every ALLOW rule and no
    /// DENY rule. Gateways cannot name it.
    pub const ASSUMED: Self = Self(TokenSource::Assumed);

    pub fn new(source: &'a dyn VerifiedClaims) -> Self {
        Self(TokenSource::Request(source))
    }

    /// `Ok(None)` for [`Self::ASSUMED`].
    pub fn claims(self, provider: &JwtProvider) -> Result<Option<Rc<Claims>>, TokenError> {
        match self.0 {
            TokenSource::Absent => Err(TokenError::Missing),
            TokenSource::Request(source) => source.claims(provider).map(Some),
            TokenSource::Assumed => Ok(None),
        }
    }
}

impl fmt::Debug for BearerToken<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BearerToken").finish_non_exhaustive()
    }
}

/// Finds the token in the values of a request's `Authorization` headers (RFC 6750, 2.1). With two
/// headers, the service might read the one that was not verified.
pub fn bearer_token<'a>(mut values: impl Iterator<Item = &'a [u8]>) -> Result<&'a str, TokenError> {
    let value = values.next().ok_or(TokenError::Missing)?;
    if values.next().is_some() {
        return Err(TokenError::Repeated);
    }
    let value = std::str::from_utf8(value).map_err(|_| TokenError::Malformed)?;
    let (scheme, token) = value.trim_ascii().split_once(' ').ok_or(TokenError::Missing)?;
    if !scheme.eq_ignore_ascii_case("bearer") {
        return Err(TokenError::Missing);
    }
    if token.len() > limits::JWT_BYTES_MAX {
        return Err(TokenError::Malformed);
    }
    Ok(token.trim_start_matches(' '))
}

/// Adds the cookie `name` of the `Cookie` headers to what [`bearer_token`] has found. All tokens
/// must be the same, because the service may read any of them.
pub fn with_cookie<'a>(
    mut found: Result<&'a str, TokenError>,
    name: &str,
    headers: impl Iterator<Item = &'a [u8]>,
) -> Result<&'a str, TokenError> {
    let pairs = headers.flat_map(|value| value.split(|byte| *byte == b';'));
    let values = pairs.filter_map(|pair| {
        pair.trim_ascii().strip_prefix(name.as_bytes())?.trim_ascii().strip_prefix(b"=")
    });
    for value in values.filter(|value| !value.is_empty()) {
        let token = str::from_utf8(value).ok().filter(|it| it.len() <= limits::JWT_BYTES_MAX);
        let token = token.ok_or(TokenError::Malformed)?.trim_matches([' ', '"']);
        if found != Err(TokenError::Missing) && found? != token {
            return Err(TokenError::Repeated);
        }
        found = Ok(token);
    }
    found
}

/// A claim as the value of a header: a string as it is, anything else as JSON. `None` if it is
/// missing, or if a header would not carry it unchanged.
pub fn header_value(claims: &Claims, name: &str) -> Option<String> {
    let claim = oidc::find(claims, name).filter(|claim| !claim.is_null())?;
    let text = claim.as_str().map_or_else(|| claim.to_string(), str::to_owned);
    (!text.contains(char::is_control) && text.trim() == text).then_some(text)
}

/// Demands a token that every provider accepts, and returns the headers for its claims. The first
/// provider that names a header decides it, so a route cannot replace its Gateway's.
pub fn require_all(
    providers: &[&JwtProvider],
    token: &dyn VerifiedClaims,
) -> Result<HeaderModifier, TokenError> {
    let mut headers = HeaderModifier::default();
    for provider in providers {
        let claims = token.claims(provider)?;
        for ClaimHeader { claim, header } in &provider.claims_to_headers {
            if !headers.remove.iter().any(|it| is_same_header(it.as_bytes(), header)) {
                let field = |value| HeaderField { name: header.clone(), value };
                headers.remove.push(header.clone());
                headers.set.extend(header_value(&claims, claim).map(field));
            }
        }
    }
    Ok(headers)
}

/// Checks issuer, audience and validity period of a token whose signature is verified.
pub fn check_claims(
    claims: &Claims,
    provider: &JwtProvider,
    now: Timestamp,
) -> Result<(), TokenError> {
    if claims.get("iss").and_then(Value::as_str) != Some(provider.issuer.as_str()) {
        return Err(TokenError::Issuer);
    }
    let audiences = oidc::strings(claims.get("aud"));
    let has_none =
        claims.get("aud").is_none_or(|it| it.is_null() || it.as_array().is_some_and(Vec::is_empty));
    let is_met = |wanted: Option<&str>| wanted.map_or(has_none, |it| audiences.contains(it));
    if !provider.accepted_audiences().any(is_met) {
        return Err(TokenError::Audience);
    }
    let expires = oidc::time(claims, "exp").map_err(|_| TokenError::NoExpiry)?;
    if expires.age(now) > limits::JWT_CLOCK_SKEW_MAX {
        return Err(TokenError::Expired);
    }
    if claims.contains_key("nbf") {
        let valid_from = oidc::time(claims, "nbf").map_err(|_| TokenError::Malformed)?;
        if now.age(valid_from) > limits::JWT_CLOCK_SKEW_MAX {
            return Err(TokenError::NotYetValid);
        }
    }
    Ok(())
}

/// Whether each of the wanted claims has one of its values.
pub(crate) fn claims_match(wanted: &[ClaimMatch], claims: &Claims) -> bool {
    wanted.iter().all(|ClaimMatch { name, values }| {
        let is_wanted = |text: &str| values.iter().any(|value| value == text);
        // Only scopes are lists of words (RFC 8693, 4.2): a name such as `not admin` is one value.
        let is_scope = matches!(name.rsplit('.').next(), Some("scope" | "scp"));
        let is_match = |value: &Value| match value {
            Value::String(text) => is_wanted(text) || (is_scope && text.split(' ').any(is_wanted)),
            Value::Bool(_) | Value::Number(_) => is_wanted(&value.to_string()),
            Value::Null | Value::Array(_) | Value::Object(_) => false,
        };
        oidc::find(claims, name).is_some_and(|claim| match claim.as_array() {
            Some(items) => items.iter().any(is_match),
            None => is_match(claim),
        })
    })
}

#[cfg(test)]
mod tests;
