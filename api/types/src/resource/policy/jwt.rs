//! The parts of an AccessPolicy that require a JSON Web Token and match its claims.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits;
use crate::resource::validate::{FieldError, check_count, check_list, invalid};

/// Who issues the tokens that a policy accepts. Exactly one of `jwksUri` and `jwks` must be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JwtProvider {
    /// The token's `iss` must be exactly this.
    pub issuer: String,
    /// The token's `aud` must contain one of these.
    pub audiences: Vec<String>,
    /// The URL from which gateways fetch the issuer's JSON Web Key Set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks_uri: Option<String>,
    /// The issuer's public keys, as the text of a JSON Web Key Set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jwks: Option<String>,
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
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        check_text(&self.issuer, &format!("{field}.issuer"))?;
        check_texts(&self.audiences, &format!("{field}.audiences"))?;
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
