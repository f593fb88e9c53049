//! Filters that modify requests and responses (Gateway API, HTTPRouteFilter).

use std::fmt;
use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Cors, HttpRule, PathMatchKind, RequestMirror, is_normalized_path};
use crate::format::Format;
use crate::limits;
use crate::resource::validate::{FieldError, check_count, invalid, is_token};

/// One filter. Only the field that `type` names may be set.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HttpFilter {
    #[serde(rename = "type")]
    pub kind: HttpFilterKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_header_modifier: Option<HeaderModifier>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_header_modifier: Option<HeaderModifier>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_redirect: Option<Redirect>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url_rewrite: Option<Rewrite>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cors: Option<Cors>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_mirror: Option<RequestMirror>,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum HttpFilterKind {
    RequestHeaderModifier,
    ResponseHeaderModifier,
    RequestRedirect,
    #[serde(rename = "URLRewrite")]
    UrlRewrite,
    #[serde(rename = "CORS")]
    Cors,
    RequestMirror,
}

impl fmt::Display for HttpFilterKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Headers to set, add or remove.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct HeaderModifier {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub set: Vec<HeaderField>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub add: Vec<HeaderField>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub remove: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HeaderField {
    pub name: String,
    pub value: String,
}

/// Redirects the client. Unset fields are taken from the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Redirect {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<PathModifier>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u16>")]
    pub port: Option<NonZeroU16>,
    /// 301, 302, 303, 307 or 308.
    #[serde(default = "status_default")]
    pub status_code: u16,
}

fn status_default() -> u16 {
    302
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Scheme {
    Http,
    Https,
}

/// Rewrites the host or path before the request is forwarded.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct Rewrite {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<PathModifier>,
}

/// Replaces the whole path, or the prefix that the rule matched.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "type", deny_unknown_fields)]
pub enum PathModifier {
    #[serde(rename_all = "camelCase")]
    ReplaceFullPath { replace_full_path: String },
    #[serde(rename_all = "camelCase")]
    ReplacePrefixMatch { replace_prefix_match: String },
}

impl HeaderModifier {
    /// Merges `later` into this modifier, as if it were applied afterwards.
    pub fn append(&mut self, later: &Self) {
        self.set.retain(|field| !later.replaces(field.name.as_bytes()));
        self.add.retain(|field| !later.replaces(field.name.as_bytes()));
        self.set.extend_from_slice(&later.set);
        self.add.extend_from_slice(&later.add);
        self.remove.extend_from_slice(&later.remove);
    }

    /// Whether an incoming header is dropped, because it is set or removed.
    pub fn replaces(&self, name: &[u8]) -> bool {
        let set = self.set.iter().map(|field| &field.name);
        set.chain(&self.remove).any(|known| known.as_bytes().eq_ignore_ascii_case(name))
    }

    /// The headers to write. Of several `set` entries for one name, only the first counts.
    pub fn headers_to_write(&self) -> impl Iterator<Item = &HeaderField> {
        let is_first = |(at, field): &(usize, &HeaderField)| {
            !self.set[..*at].iter().any(|earlier| earlier.name.eq_ignore_ascii_case(&field.name))
        };
        self.set.iter().enumerate().filter(is_first).map(|(_, field)| field).chain(&self.add)
    }

    fn check(&self, field: &str) -> Result<(), FieldError> {
        let count = self.set.len() + self.add.len() + self.remove.len();
        check_count(field, count, 1, limits::ROUTE_MATCHES_MAX)?;
        let fields = self.set.iter().chain(&self.add).map(|it| (&it.name, Some(&it.value)));
        for (name, value) in fields.chain(self.remove.iter().map(|name| (name, None))) {
            check_mutable_header(field, name)?;
            let is_text =
                |value: &String| value.bytes().all(|b| b == b'\t' || (b' '..=b'~').contains(&b));
            if !value.is_none_or(is_text) {
                let reason = format!("the value of `{name}` must be printable ASCII");
                return invalid(field, reason);
            }
        }
        Ok(())
    }
}

/// Rejects framing and routing headers, which only gateways may change.
pub(crate) fn check_mutable_header(field: &str, name: &str) -> Result<(), FieldError> {
    const RESERVED: [&str; 9] = [
        "connection",
        "content-length",
        "expect",
        "host",
        "keep-alive",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
    ];
    check_header_name(field, name)?;
    if RESERVED.iter().any(|own| own.eq_ignore_ascii_case(name)) {
        return invalid(field, format!("`{name}` cannot be changed by a route or policy"));
    }
    Ok(())
}

pub(crate) fn check_header_name(field: &str, name: &str) -> Result<(), FieldError> {
    if !is_token(name) {
        return invalid(field, format!("`{name}` is not a valid header name"));
    }
    Ok(())
}

impl PathModifier {
    fn check(&self, field: &str, rule: &HttpRule) -> Result<(), FieldError> {
        let (path, is_prefix) = match self {
            Self::ReplaceFullPath { replace_full_path } => (replace_full_path, false),
            Self::ReplacePrefixMatch { replace_prefix_match } => (replace_prefix_match, true),
        };
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"\"#<>\\^`{|}".contains(&byte);
        let has_start = path.starts_with('/') || (is_prefix && path.is_empty());
        if !has_start || !path.bytes().all(is_plain) || !is_normalized_path(path) {
            let reason = format!("`{path}` must start with `/` and be a normalized path");
            return invalid(field, reason);
        }
        let mut paths = rule.matches.iter().filter_map(|it| it.path.as_ref());
        if is_prefix && paths.any(|path| path.kind != PathMatchKind::PathPrefix) {
            let reason = "replaces a prefix, but the rule has a match that is not `PathPrefix`";
            return invalid(field, reason);
        }
        Ok(())
    }
}

fn check_hostname(field: &str, hostname: Option<&String>) -> Result<(), FieldError> {
    let is_label = |label: &str| {
        !label.is_empty() && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-')
    };
    match hostname {
        Some(name) if name.len() > 253 || !name.split('.').all(is_label) => {
            invalid(format!("{field}.hostname"), format!("`{name}` is not a valid host name"))
        }
        Some(_) | None => Ok(()),
    }
}

impl HttpFilter {
    fn check(&self, field: &str, rule: &HttpRule) -> Result<(), FieldError> {
        let present = [
            self.request_header_modifier.is_some(),
            self.response_header_modifier.is_some(),
            self.request_redirect.is_some(),
            self.url_rewrite.is_some(),
            self.cors.is_some(),
            self.request_mirror.is_some(),
        ];
        let wanted = self.kind as usize;
        if present.iter().enumerate().any(|(at, is_set)| *is_set != (at == wanted)) {
            let reason = format!("`type` is {}: set its field, and no other", self.kind);
            return invalid(field, reason);
        }
        for headers in [&self.request_header_modifier, &self.response_header_modifier] {
            headers.iter().try_for_each(|headers| headers.check(field))?;
        }
        if let Some(Redirect { hostname, path, status_code, .. }) = &self.request_redirect {
            check_hostname(field, hostname.as_ref())?;
            path.iter().try_for_each(|path| path.check(field, rule))?;
            if !matches!(status_code, 301 | 302 | 303 | 307 | 308) {
                let reason = format!(
                    "{status_code} is not a redirect status: expected 301, 302, 303, 307 or 308"
                );
                return invalid(format!("{field}.requestRedirect.statusCode"), reason);
            }
            if !rule.backend_refs.is_empty() {
                return invalid(field, "a rule that redirects has no backendRefs");
            }
        }
        if let Some(Rewrite { hostname, path }) = &self.url_rewrite {
            check_hostname(field, hostname.as_ref())?;
            path.iter().try_for_each(|path| path.check(field, rule))?;
        }
        if let Some(mirror) = &self.request_mirror {
            mirror.check(&format!("{field}.requestMirror"))?;
        }
        self.cors.iter().try_for_each(|cors| cors.check(&format!("{field}.cors")))
    }

    /// Whether it replaces a prefix by the empty string.
    pub(super) fn strips_prefix(&self) -> bool {
        let of_redirect = self.request_redirect.iter().flat_map(|redirect| &redirect.path);
        let mut paths = of_redirect.chain(self.url_rewrite.iter().flat_map(|it| &it.path));
        paths.any(|it| *it == PathModifier::ReplacePrefixMatch { replace_prefix_match: "".into() })
    }

    /// The oldest format that can represent this filter.
    pub(crate) fn format(&self) -> Format {
        match self.kind {
            HttpFilterKind::RequestHeaderModifier
            | HttpFilterKind::ResponseHeaderModifier
            | HttpFilterKind::RequestRedirect
            | HttpFilterKind::UrlRewrite => Format::FOURTH,
            HttpFilterKind::Cors | HttpFilterKind::RequestMirror => Format::FIFTH,
        }
    }
}

/// Converts filters for a reader of format 4, which has neither CORS nor mirrors.
pub(crate) fn for_format_4(filters: Vec<HttpFilter>) -> Vec<HttpFilter> {
    let has_cors = filters.iter().any(|filter| filter.cors.is_some());
    let mut filters: Vec<HttpFilter> =
        filters.into_iter().filter(|filter| filter.format() <= Format::FOURTH).collect();
    // The service's own CORS headers may allow more than the route does, so strip them.
    if has_cors {
        let kind = HttpFilterKind::ResponseHeaderModifier;
        let at = filters.iter().position(|filter| filter.kind == kind).unwrap_or_else(|| {
            filters.push(HttpFilter::new(kind));
            filters.len() - 1
        });
        let fields = filters[at].response_header_modifier.get_or_insert_default();
        let is_other = |field: &HeaderField| !field.name.eq_ignore_ascii_case(ALLOW_ORIGIN);
        fields.set.retain(is_other);
        fields.add.retain(is_other);
        fields.remove.push(ALLOW_ORIGIN.into());
    }
    filters
}

/// Without this header, browsers block cross-origin reads of the response.
const ALLOW_ORIGIN: &str = "access-control-allow-origin";

impl HttpFilter {
    /// A filter whose configuration field is not set yet.
    fn new(kind: HttpFilterKind) -> Self {
        Self {
            kind,
            request_header_modifier: None,
            response_header_modifier: None,
            request_redirect: None,
            url_rewrite: None,
            cors: None,
            request_mirror: None,
        }
    }
}

/// Validates a rule's filters. Each kind except mirrors may appear once, so order never matters.
pub(crate) fn check(field: &str, rule: &HttpRule) -> Result<(), FieldError> {
    check_count(field, rule.filters.len(), 0, limits::ROUTE_FILTERS_MAX)?;
    for (at, filter) in rule.filters.iter().enumerate() {
        let field = format!("{field}[{at}]");
        filter.check(&field, rule)?;
        let excludes = |other: &HttpFilter| {
            let pair = [filter.kind, other.kind];
            // A redirected request never reaches a service.
            let is_sent_back = pair.contains(&HttpFilterKind::RequestRedirect)
                && (pair.contains(&HttpFilterKind::UrlRewrite)
                    || pair.contains(&HttpFilterKind::RequestMirror));
            let is_twice =
                filter.kind == other.kind && filter.kind != HttpFilterKind::RequestMirror;
            is_twice || is_sent_back
        };
        if let Some(other) = rule.filters[..at].iter().find(|other| excludes(other)) {
            let reason =
                format!("{} cannot be combined with the earlier {}", filter.kind, other.kind);
            return invalid(field, reason);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
