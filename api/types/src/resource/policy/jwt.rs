//! The parts of an AccessPolicy that require a JSON Web Token and match its claims.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::format::Format;
use crate::limits;
use crate::resource::route;
use crate::resource::validate::{FieldError, check_count, check_list, invalid, is_token};

/// Who issues the tokens that a policy accepts. Exactly one of `jwksUri` and `jwks` must be set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JwtProvider {
    /// The token's `iss` must be exactly this.
    pub issuer: String,
    /// The token's `aud` must contain one of these.
    #[serde(default)]
    pub audiences: Vec<String>,
    /// Also accepts a token without `aud`, which the issuer may have made for any service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_missing_audience: bool,
    /// The URL from which gateways fetch the issuer's JSON Web Key Set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_uri: Option<String>,
    /// The issuer's public keys, as the text of a JSON Web Key Set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks: Option<String>,
    /// A cookie that may carry the token instead of the `Authorization` header.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cookie: Option<String>,
    /// Claims that the service gets as headers. A client's own headers of these names are removed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims_to_headers: Vec<ClaimHeader>,
}

/// Copies a claim of a valid token to a request header.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimHeader {
    /// A claim's name, or a path to a nested claim.
    pub claim: String,
    pub header: String,
}

/// Matches a token if the claim has one of the values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClaimMatch {
    /// A claim's name, or a path to a nested claim such as `realm_access.roles`.
    pub name: String,
    /// Compared exactly with the claim, with each item of a list, and with each word of `scope`
    /// and `scp`.
    pub values: Vec<String>,
}

impl JwtProvider {
    pub(crate) fn format(&self) -> Format {
        let is_ninth = self.allow_missing_audience
            || self.cookie.is_some()
            || !self.claims_to_headers.is_empty();
        if is_ninth { Format::NINTH } else { Format::EIGHTH }
    }

    /// The accepted values of `aud`. `None` stands for a token without it.
    pub fn accepted_audiences(&self) -> impl Iterator<Item = Option<&str>> {
        let named = self.audiences.iter().map(|it| Some(it.as_str()));
        named.chain(self.allow_missing_audience.then_some(None))
    }

    pub(crate) fn check(&self, field: &str) -> Result<(), FieldError> {
        check_text(&self.issuer, &format!("{field}.issuer"))?;
        if !self.audiences.is_empty() {
            check_texts(&self.audiences, &format!("{field}.audiences"))?;
        } else if !self.allow_missing_audience {
            let reason = "is empty; name the tokens' `aud`, or set `allowMissingAudience: true`";
            return invalid(format!("{field}.audiences"), reason);
        }
        if self.cookie.as_ref().is_some_and(|name| !is_token(name)) {
            return invalid(format!("{field}.cookie"), "is not a cookie name such as `session`");
        }
        let (copies, max) = (format!("{field}.claimsToHeaders"), limits::POLICY_RULES_MAX);
        check_list(&copies, &self.claims_to_headers, max, |copy, field| {
            check_text(&copy.claim, &format!("{field}.claim"))?;
            route::check_mutable_header(&format!("{field}.header"), &copy.header)
        })?;
        match (&self.jwks_uri, &self.jwks) {
            (Some(uri), None) => check_uri(uri, &format!("{field}.jwksUri")),
            (None, Some(keys)) => check_keys(keys, &format!("{field}.jwks")),
            (None, None) => invalid(field, "has no keys; set `jwksUri` or `jwks`"),
            (Some(_), Some(_)) => invalid(field, "has both `jwksUri` and `jwks`; remove one"),
        }
    }
}

impl ClaimMatch {
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        check_text(&self.name, &format!("{field}.name"))?;
        check_texts(&self.values, &format!("{field}.values"))
    }
}

/// The scheme and authority of an `http` or `https` URL without a user; `None` for other text.
pub fn url_origin(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
    let is_valid = !authority.is_empty() && authority.bytes().all(is_allowed);
    is_valid.then(|| &url[..url.len() - path.len()])
}

fn check_texts(texts: &[String], field: &str) -> Result<(), FieldError> {
    check_count(field, texts.len(), 1, limits::POLICY_RULES_MAX)?;
    check_list(field, texts, limits::POLICY_RULES_MAX, |text, field| check_text(text, field))
}

fn check_text(text: &str, field: &str) -> Result<(), FieldError> {
    let max = limits::JWT_TEXT_BYTES_MAX;
    if (1..=max).contains(&text.len()) && !text.contains(char::is_control) {
        return Ok(());
    }
    invalid(field, format!("must have 1 to {max} bytes and no control characters"))
}

fn check_uri(uri: &str, field: &str) -> Result<(), FieldError> {
    check_text(uri, field)?;
    if url_origin(uri).is_some() && uri.bytes().all(|it| it.is_ascii_graphic() && it != b'#') {
        return Ok(());
    }
    invalid(field, "is not a URL without user and fragment; write `https://HOST/PATH`")
}

fn check_keys(text: &str, field: &str) -> Result<(), FieldError> {
    let max = limits::JWKS_INLINE_BYTES_MAX;
    if text.len() > max {
        return invalid(field, format!("is longer than {max} bytes; use `jwksUri`"));
    }
    let document: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(keys) = document["keys"].as_array().filter(|keys| !keys.is_empty()) else {
        return invalid(field, "is not a JSON Web Key Set; expected `{\"keys\": [KEY, ...]}`");
    };
    for (at, key) in keys.iter().enumerate() {
        if key.get("d").is_some() || key.get("k").is_some() {
            let reason = format!("key {at} is a private key or a shared secret; use a public key");
            return invalid(field, reason);
        }
        let parts: &[&str] = match key["kty"].as_str() {
            Some("RSA") => &["n", "e"],
            Some("EC") => &["crv", "x", "y"],
            Some("OKP") => &["crv", "x"],
            Some(_) | None => {
                return invalid(field, format!("key {at} needs `kty` RSA, EC or OKP"));
            }
        };
        if let Some(part) = parts.iter().find(|part| !key[**part].is_string()) {
            return invalid(field, format!("key {at} has no `{part}`; copy the whole key"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
