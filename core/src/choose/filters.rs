//! What the rule of an HTTPRoute that a request fits makes of it, of its answer, and of attempts
//! that fail.

use std::borrow::Cow;
use std::time::Duration;

use rialto_types::id::{ServiceName, Timestamp};
use rialto_types::route::{
    Cors, HeaderField, HeaderModifier, HttpFilter, HttpRetry, PathMatchKind, PathModifier,
    Redirect, Rewrite, Scheme,
};
use rialto_types::snapshot::{MirrorEntry, RouteRule, Snapshot};

use super::trace::NoTrace;
use super::{FlowKind, HttpRequest, RouteRequest, StickySession, cors, mirror, route};

/// The changes of one rule.
#[derive(Debug, Clone, Copy)]
pub struct RouteFilters<'a> {
    rule: &'a RouteRule,
}

/// What its rule makes of a request to a service's port; `None` if nothing, as of most.
pub fn route_filters<'a>(
    snapshot: &'a Snapshot,
    service: &ServiceName,
    port: u16,
    http: HttpRequest<'_>,
) -> Option<RouteFilters<'a>> {
    let rule = find(snapshot, service, port, http)?;
    let RouteRule { filters, mirrors, attempt_timeout, retry, session, .. } = rule;
    let is_plain = filters.is_empty()
        && mirrors.is_empty()
        && attempt_timeout.is_none()
        && retry.is_none()
        && session.is_none();
    (!is_plain).then_some(RouteFilters { rule })
}

/// What a browser is told that asks, for a page of another origin, whether it may send a request;
/// `None` if the service answers that. The rule is that of the request which would follow.
pub fn preflight(
    snapshot: &Snapshot,
    service: &ServiceName,
    port: u16,
    http: HttpRequest<'_>,
) -> Option<Vec<HeaderField>> {
    let method = cors::requested_method(&http)?;
    let rule = find(snapshot, service, port, HttpRequest { method, ..http });
    let filters = RouteFilters { rule: rule.or_else(|| find(snapshot, service, port, http))? };
    let mut headers = cors::preflight(filters.cors()?, &http);
    let configured = filters.response_modifier().into_iter().flat_map(HeaderModifier::written);
    headers.extend(configured.filter(|header| !cors::is_cors_header(&header.name)).cloned());
    Some(headers)
}

fn find<'a>(
    snapshot: &'a Snapshot,
    service: &ServiceName,
    port: u16,
    http: HttpRequest<'_>,
) -> Option<&'a RouteRule> {
    let parent = snapshot.services.get(service)?;
    let request =
        RouteRequest { service, port, flow: FlowKind::Http(http), caller: None, excluded: &[] };
    route::find_rule(snapshot, parent, &request, &mut NoTrace).ok()?
}

impl<'a> RouteFilters<'a> {
    /// Whether the service gets another head than the client sent.
    pub fn modifies_request(&self) -> bool {
        self.request_headers().is_some() || self.rewrite().is_some()
    }

    /// How long one attempt at a backend may take.
    pub fn attempt_timeout(&self) -> Option<Duration> {
        self.rule.attempt_timeout
    }

    pub fn retry(&self) -> Option<&'a HttpRetry> {
        self.rule.retry.as_ref()
    }

    /// Who gets a copy of the request with this draw.
    pub fn mirrors(&self, draw: u64) -> impl Iterator<Item = &'a MirrorEntry> + use<'a> {
        mirror::sampled(&self.rule.mirrors, draw)
    }

    pub fn request_headers(&self) -> Option<&'a HeaderModifier> {
        self.find(|filter| filter.request_header_modifier.as_ref())
    }

    /// The session that a request belongs to, or begins by `draw`; `None` where there are none.
    pub fn session(
        &self,
        http: &HttpRequest<'_>,
        now: Timestamp,
        draw: u64,
    ) -> Option<StickySession<'a>> {
        StickySession::of(self.rule, http, now, draw)
    }

    /// What becomes of the fields of the answer to `http`.
    pub fn response_headers(&self, http: &HttpRequest<'_>) -> Option<Cow<'a, HeaderModifier>> {
        let configured = self.response_modifier();
        let Some(cors) = self.cors() else { return configured.map(Cow::Borrowed) };
        let mut headers = configured.cloned().unwrap_or_default();
        cors::apply(cors, http, &mut headers);
        Some(Cow::Owned(headers))
    }

    /// The host that the service is told instead.
    pub fn hostname(&self) -> Option<&'a str> {
        self.rewrite()?.hostname.as_deref()
    }

    /// The path that the service is asked for instead.
    pub fn path(&self, path: &str) -> Option<String> {
        Some(self.rewrite_path(self.rewrite()?.path.as_ref()?, path))
    }

    /// Whether the gateway sends the client elsewhere.
    pub fn redirects(&self) -> bool {
        self.rule.filters.iter().any(|filter| filter.request_redirect.is_some())
    }

    /// The headers that the rule adds to a redirect or an error of the gateway itself.
    pub fn local_reply_headers(&self, http: &HttpRequest<'_>) -> Vec<HeaderField> {
        let modifier = self.response_headers(http);
        modifier.iter().flat_map(|modifier| modifier.written()).cloned().collect()
    }

    /// The status and `Location` of a redirect, for a request to `host` that came in on
    /// `service_port`.
    pub fn redirect(
        &self,
        host: &str,
        service_port: u16,
        http: &HttpRequest<'_>,
    ) -> Option<(u16, String)> {
        let Redirect { scheme, hostname, path, port, status_code } =
            self.find(|filter| filter.request_redirect.as_ref())?;
        let (scheme_name, scheme_port) = match scheme {
            Some(Scheme::Https) => ("https", 443),
            Some(Scheme::Http) | None => ("http", 80),
        };
        let default_port = if scheme.is_some() { scheme_port } else { service_port };
        let port = port.map_or(default_port, Into::into);
        let port = if port == scheme_port { String::new() } else { format!(":{port}") };
        let name = match host.rsplit_once(':') {
            Some((name, port)) if port.bytes().all(|b| b.is_ascii_digit()) => name,
            Some(_) | None => host,
        };
        let name = hostname.as_deref().unwrap_or(name);
        let path = path.as_ref().map(|path| self.rewrite_path(path, http.path));
        let path = path.as_deref().unwrap_or(http.path);
        let query = http.query.map(|query| format!("?{query}")).unwrap_or_default();
        Some((*status_code, format!("{scheme_name}://{name}{port}{path}{query}")))
    }

    fn response_modifier(&self) -> Option<&'a HeaderModifier> {
        self.find(|filter| filter.response_header_modifier.as_ref())
    }

    fn cors(&self) -> Option<&'a Cors> {
        self.find(|filter| filter.cors.as_ref())
    }

    fn rewrite(&self) -> Option<&'a Rewrite> {
        self.find(|filter| filter.url_rewrite.as_ref())
    }

    fn find<T>(&self, of: impl Fn(&'a HttpFilter) -> Option<&'a T>) -> Option<&'a T> {
        self.rule.filters.iter().find_map(of)
    }

    fn rewrite_path(&self, modifier: &PathModifier, path: &str) -> String {
        match modifier {
            PathModifier::ReplaceFullPath { replace_full_path } => replace_full_path.clone(),
            PathModifier::ReplacePrefixMatch { replace_prefix_match } => {
                let matched = self.rule.condition.as_ref().and_then(|it| it.path.as_ref());
                let matched = matched.filter(|path| path.kind == PathMatchKind::PathPrefix);
                let matched = matched.map_or("/", |path| &path.value);
                let rest = path.strip_prefix(matched.trim_end_matches('/')).unwrap_or(path);
                let replaced = format!("{}{rest}", replace_prefix_match.trim_end_matches('/'));
                if replaced.is_empty() { "/".into() } else { replaced }
            }
        }
    }
}

#[cfg(test)]
mod tests;
