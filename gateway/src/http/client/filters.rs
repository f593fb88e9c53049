//! Route filters: request changes, redirects and CORS preflight responses.

use bytes::Bytes;
use rialto_core::choose::{self, HttpRequest, RouteFilters};
use rialto_types::route::{HeaderField, Scheme};

use super::{ClientInfo, default_host};
use crate::http::head::{RequestHead, reason_phrase};
use crate::http::hop::{ClientConnection, RequestChanges};
use crate::http::local_response::format_headers;
use crate::shared::Tables;

/// Collects the headers only if needed: just routes and load balancing read them, and most services
/// have neither.
pub(super) fn headers_for_routes<'a>(
    tables: &Tables,
    downstream: ClientInfo<'_>,
    head: &'a RequestHead,
) -> Vec<(&'a str, &'a [u8])> {
    let snapshot = &tables.snapshot;
    let service = downstream.service;
    if !snapshot.routes.contains_key(service) && !snapshot.traffic.contains_key(service) {
        return Vec::new();
    }
    head.headers().end_to_end().collect()
}

/// Returns the filters of the matching rule. Services without a route skip the matching.
pub(super) fn route_filters<'a>(
    tables: &'a Tables,
    downstream: ClientInfo<'_>,
    http: HttpRequest<'_>,
) -> Option<RouteFilters<'a>> {
    let ClientInfo { service, port, endpoint: None, .. } = downstream else { return None };
    tables.snapshot.routes.get(service)?;
    choose::route_filters(&tables.snapshot, service, port, http)
}

pub(super) fn request_changes<'a>(
    changes: &RouteFilters<'a>,
    head: &RequestHead,
) -> RequestChanges<'a> {
    RequestChanges {
        path: changes.rewritten_path(head.path()),
        host: changes.rewritten_host(),
        headers: changes.request_headers(),
        forwarded: &[],
    }
}

/// A response that a route generates: a redirect or a CORS preflight response. An edge's health
/// path has one too.
pub(super) struct RouteResponse {
    pub(super) status: u16,
    pub(super) headers: Vec<HeaderField>,
}

pub(super) fn route_response(
    tables: &Tables,
    downstream: ClientInfo<'_>,
    changes: Option<&RouteFilters<'_>>,
    (head, http): (&RequestHead, HttpRequest<'_>),
) -> Option<RouteResponse> {
    let ClientInfo { service, port, endpoint: None, .. } = downstream else { return None };
    if let Some(headers) = choose::preflight_headers(&tables.snapshot, service, port, http) {
        return Some(RouteResponse { status: 204, headers });
    }
    let changes = changes.filter(|changes| changes.redirects())?;
    let host = head.host().map(String::from_utf8_lossy);
    let host = host.unwrap_or_else(|| default_host(head, service).into());
    let (scheme, port) = downstream.listener.unwrap_or((Scheme::Http, port));
    let (status, location) = changes.redirect_from(scheme, &host, port, &http)?;
    Some(RouteResponse::redirect(status, location, changes.local_reply_headers(&http)))
}

impl RouteResponse {
    /// A `Location` among the rule's `headers` wins.
    pub(super) fn redirect(status: u16, location: String, mut headers: Vec<HeaderField>) -> Self {
        if !headers.iter().any(|field| field.name.eq_ignore_ascii_case("location")) {
            headers.insert(0, HeaderField { name: "location".into(), value: location });
        }
        Self { status, headers }
    }

    pub(super) fn encode(&self, connection: ClientConnection) -> Bytes {
        // RFC 9110, section 8.6: 204 has no length.
        let (phrase, length) = match self.status {
            204 => ("No Content", ""),
            300..=399 => ("Redirect", "content-length: 0\r\n"),
            status => (reason_phrase(status), "content-length: 0\r\n"),
        };
        let closing = connection.header();
        let headers = format_headers(&self.headers);
        format!("HTTP/1.1 {} {phrase}\r\n{closing}{headers}{length}\r\n", self.status).into()
    }
}
