//! The CORS filter (Gateway API, HTTPCORSFilter).

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::check_method;
use super::filter::check_header_name;
use crate::limits;
use crate::resource::validate::{FieldError, check_count, invalid};

/// A CORS policy. `*` is a wildcard: alone in a list, or as an origin's host or its first labels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Cors {
    /// `https://shop.example.com`, `https://*.example.com`, `http://localhost:3000` or `*`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_origins: Vec<String>,
    /// Whether browsers may send cookies and other credentials.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_credentials: bool,
    /// Besides GET, HEAD and POST, which need no permission.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_methods: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow_headers: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expose_headers: Vec<String>,
    /// Seconds for which a browser may cache the preflight response.
    #[serde(default = "max_age_default")]
    pub max_age: u32,
}

fn max_age_default() -> u32 {
    5
}

impl Cors {
    pub(super) fn check(&self, field: &str) -> Result<(), FieldError> {
        for (name, list, check) in [
            ("allowOrigins", &self.allow_origins, check_origin as fn(&str, &str) -> _),
            ("allowMethods", &self.allow_methods, check_method),
            ("allowHeaders", &self.allow_headers, check_header_name),
            ("exposeHeaders", &self.expose_headers, check_header_name),
        ] {
            let field = format!("{field}.{name}");
            check_count(&field, list.len(), 0, limits::ROUTE_MATCHES_MAX)?;
            if list.len() > 1 && list.iter().any(|it| it == "*") {
                return invalid(field, "`*` must be the only entry");
            }
            for (at, item) in list.iter().enumerate().filter(|(_, item)| *item != "*") {
                check(&format!("{field}[{at}]"), item)?;
            }
        }
        if self.max_age == 0 {
            return invalid(format!("{field}.maxAge"), "must be at least 1 second");
        }
        Ok(())
    }
}

fn check_origin(field: &str, text: &str) -> Result<(), FieldError> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    let is_host = |host: &str| {
        let host = host.strip_prefix("*.").unwrap_or(host);
        host == "*" || host.split('.').all(is_label)
    };
    if CorsOrigin::parse(text).is_some_and(|origin| is_host(origin.host)) {
        return Ok(());
    }
    let expected = "one such as `https://*.example.com` or `*`";
    invalid(field, format!("`{text}` is not an origin: expected {expected}"))
}

/// A parsed origin. The port defaults to the scheme's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CorsOrigin<'a> {
    pub is_https: bool,
    pub host: &'a str,
    pub port: u16,
}

impl<'a> CorsOrigin<'a> {
    /// Returns `None` for other schemes and for `null`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (is_https, rest) = match text.strip_prefix("https://") {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix("http://")?),
        };
        // An IPv6 address has colons inside its brackets.
        let end = rest.rfind(']').map_or(0, |end| end + 1);
        let (host, port) = match rest[end..].find(':') {
            Some(colon) => (&rest[..end + colon], rest[end + colon + 1..].parse().ok()?),
            None => (rest, if is_https { 443 } else { 80 }),
        };
        Some(Self { is_https, host, port })
    }
}
