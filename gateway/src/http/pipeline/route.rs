//! The stage of a service's route: request changes, redirects and CORS preflight responses.

use rialto_gateway_http::error::CodecError;
use rialto_gateway_http::head::RequestHead;
use rialto_routing::choose::{self, HttpRequest, RouteFilters};
use rialto_types::id::ServiceName;
use rialto_types::resource::route::Scheme;

use super::{ClientInfo, Request, RequestAbort, Stage, Step};
use crate::http::local_response::RouteResponse;
use crate::http::policy::http_request;
use crate::observe::FlowInfo;
use crate::shared::Tables;

pub(super) struct ServiceRoute;

impl Stage for ServiceRoute {
    fn on_request<'a>(&'a self, request: &mut Request<'a>, _: &mut FlowInfo) -> Step {
        let Request { tables, downstream, head, .. } = *request;
        if head.host().is_none() {
            request.edit_head(|head| head.set_host(&default_host(downstream.service)));
        }
        request.matched = head;
        request.route = None;
        let ClientInfo { service, port, .. } = downstream;
        let headers = headers_for_routes(tables, downstream, head);
        let http = http_request(head, &headers);
        if downstream.endpoint.is_none() && tables.snapshot.routes.contains_key(service) {
            request.route = choose::route_filters(&tables.snapshot, service, port, http);
        }
        if let Some(mut response) = route_response(request, http) {
            if let Some(earlier) = &request.response_headers {
                response.headers.retain(|field| !earlier.replaces(field.name.as_bytes()));
                response.headers.extend(earlier.headers_to_write().cloned());
            }
            return Err(RequestAbort::Route(response));
        }
        if let Some(filters) = request.route {
            request.add_mirrors(filters)?;
            request.apply_filters(filters, &http)?;
        }
        request.matched_headers = headers;
        Ok(())
    }
}

/// The Host of a request that has none, as HTTP/1.0 and HTTP/2 allow.
pub(crate) fn default_host(service: &ServiceName) -> String {
    format!("{}.{}.svc.clusterset.local", service.name, service.namespace)
}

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
    head.headers().collect_end_to_end()
}

pub(super) fn modify_request(
    filters: &RouteFilters<'_>,
    head: &mut RequestHead,
) -> Result<(), CodecError> {
    if let Some(path) = filters.rewritten_path(head.path()) {
        head.set_path(&path)?;
    }
    if let Some(host) = filters.rewritten_host() {
        head.set_host(host);
    }
    if let Some(changes) = filters.request_headers() {
        head.remove_headers(|name| changes.replaces(name));
        changes.headers_to_write().for_each(|it| head.add_header(&it.name, it.value.as_bytes()));
    }
    Ok(())
}

fn route_response(request: &Request<'_>, http: HttpRequest<'_>) -> Option<RouteResponse> {
    let Request { tables, downstream, head, route, .. } = *request;
    let ClientInfo { service, port, endpoint: None, .. } = downstream else { return None };
    if let Some(headers) = choose::preflight_headers(&tables.snapshot, service, port, http) {
        return Some(RouteResponse::new(204, headers));
    }
    let changes = route.filter(RouteFilters::redirects)?;
    let host = String::from_utf8_lossy(head.host()?);
    let (scheme, port) = downstream.listener.unwrap_or((Scheme::Http, port));
    let (status, location) = changes.redirect_from(scheme, &host, port, &http)?;
    Some(RouteResponse::redirect(status, location, changes.local_reply_headers(&http)))
}
