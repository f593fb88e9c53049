//! Explains a call to a headless service. Its names resolve to the endpoints' own addresses, which
//! bypass the gateways, or to the endpoints' virtual IPs.

use std::time::Instant;

use rialto_types::api::{ExplainRequest, ExplainStep};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, EndpointName, Timestamp};
use rialto_types::resource::service::{Transport, dns_name};
use rialto_types::snapshot::{ServiceEntry, Snapshot};

use super::{
    LocalView, explain_access, explain_pinning, find_port, flow_kind, headers, http_request,
    policies,
};
use crate::answer::{self, ReverseIndex, RoutedFamilies, ZoneData};
use crate::authorize::{Operation, verify_peer_caller};
use crate::choose::{self, CallError, DecisionTrace, RouteRequest, Stage, named};

/// The destination in one line, and the error if the call would be denied.
type Traced = Result<(String, Option<CallError>), CallError>;

pub(super) fn applies(snapshot: &Snapshot, request: &ExplainRequest) -> bool {
    let entry = snapshot.services.get(&request.service);
    entry.is_some_and(|entry| entry.headless.is_some() || request.endpoint.is_some())
}

pub(super) fn trace(
    snapshot: &Snapshot,
    view: Option<LocalView<'_>>,
    request: &ExplainRequest,
    now: (Instant, Timestamp),
    draw: u64,
    steps: &mut Vec<ExplainStep>,
) -> Traced {
    if let Some(endpoint) = explain_names(snapshot, view, request, steps)? {
        return trace_named(snapshot, view, (request, endpoint), now, draw, steps);
    }
    steps.step(Stage::Access, format_args!("the call bypasses the gateways, so no policy applies"));
    let outcome = format!(
        "to an endpoint of `{}` without a gateway; endpoints in other clusters are reachable only \
         if their network is routed to that of `{}`",
        request.service, request.from_cluster
    );
    Ok((outcome, None))
}

/// Lists the addresses of the name. Returns the first endpoint that is reached through gateways.
fn explain_names<'a>(
    snapshot: &'a Snapshot,
    view: Option<LocalView<'_>>,
    request: &ExplainRequest,
    steps: &mut Vec<ExplainStep>,
) -> Result<Option<&'a EndpointName>, CallError> {
    let ExplainRequest { service, endpoint, .. } = request;
    let entry = snapshot.services.get(service).filter(|entry| entry.headless.is_some());
    let Some(entry) = entry else {
        let text = format!("`{service}` is not headless, so its endpoints have no names");
        return Err(CallError::new(Code::NotExported, text));
    };
    let is_udp = |port: &u16| entry.udp_ports.iter().any(|it| it.port.get() == *port);
    if let Some(port) = request.port.filter(|port| !is_udp(port)) {
        choose::find_service(snapshot, service, Transport::Tcp, port)?;
    }
    for boundary in &entry.failover.boundaries {
        steps.step(Stage::Name, format_args!("{boundary}; other endpoints have no name"));
    }
    if endpoint.is_none() {
        explain_pinning(entry, &request.from_cluster, steps);
    }
    let table = view.map(|view| view.table);
    let reverse_index = &ReverseIndex::default();
    let zone = ZoneData { snapshot, table, routed: RoutedFamilies::default(), reverse_index };
    let targets = answer::headless_targets(&zone, entry, endpoint.as_ref(), request.port);
    if targets.is_empty() {
        return Err(not_ready_error(entry, request));
    }
    let dns = dns_name(service);
    match endpoint {
        Some(name) => steps.step(Stage::Name, format_args!("{name}.{dns} names one endpoint")),
        None => {
            let text = format_args!("{dns} is headless: it resolves to its endpoints' addresses");
            steps.step(Stage::Name, text);
        }
    }
    let mut first = None;
    for (cluster, address) in targets {
        match entry.stateful.endpoint_at(address.ip()) {
            Some(name) => {
                steps.step(Stage::Endpoint, format_args!("{address}, the virtual IP of {name}"));
                first.get_or_insert(name);
            }
            None => steps.step(Stage::Endpoint, format_args!("{address} of {cluster}")),
        }
    }
    if let Some(name) = first.filter(|_| endpoint.is_none()) {
        let text =
            format_args!("assuming that the client picks {name}; `--endpoint` names another");
        steps.step(Stage::Endpoint, text);
    }
    Ok(first)
}

fn not_ready_error(entry: &ServiceEntry, request: &ExplainRequest) -> CallError {
    let service = &request.service;
    let mut text = match (&request.endpoint, &entry.stateful.pinning) {
        (Some(name), _) => {
            format!("`{service}` has no ready endpoint `{name}`, so that DNS name does not exist")
        }
        (None, Some(pinning)) => format!(
            "no endpoint of `{service}` is ready in `{}`, so its DNS name has no address",
            pinning.cluster_for(&request.from_cluster)
        ),
        (None, None) => {
            format!("no endpoint of `{service}` is ready, so its DNS name does not exist")
        }
    };
    // The snapshot omits a ready endpoint that should have a virtual IP here and has none.
    let is_remote = |cluster: &ClusterName| *cluster != request.from_cluster;
    let is_asked = |it: &ClusterName| request.endpoint.as_ref().is_none_or(|e| e.cluster == *it);
    let is_bound = request.endpoint.as_ref().is_some_and(|name| {
        entry.stateful.endpoints.get(name).is_some_and(|it| !it.virtual_ips.is_empty())
    });
    if !is_bound
        && entry.stateful.endpoint_ip_clusters.iter().any(|it| is_remote(it) && is_asked(it))
    {
        text += &format!(
            "; an endpoint without a host name or beyond the limit counts as not ready here, and \
             `rialto describe service {service}` reports those"
        );
    }
    CallError::new(Code::NoHealthyEndpoint, text)
}

/// Traces a call to an endpoint's virtual IP.
fn trace_named(
    snapshot: &Snapshot,
    view: Option<LocalView<'_>>,
    (request, endpoint): (&ExplainRequest, &EndpointName),
    (now, time): (Instant, Timestamp),
    draw: u64,
    steps: &mut Vec<ExplainStep>,
) -> Traced {
    let ExplainRequest { service, from_cluster, .. } = request;
    let (_, port, protocol) = find_port(snapshot, request)?;
    let headers = headers(request);
    let http = protocol.is_http().then(|| http_request(request, protocol, &headers));
    let flow = flow_kind(http, protocol, None);
    let call = &RouteRequest { service, port, flow, caller: None, excluded: &[] };
    let via = match view {
        Some(LocalView { table, health }) => {
            let named = (call, endpoint);
            let choice = named::choose_gateway(snapshot, table, health, named, now, draw, steps)?;
            choice.target.to_string()
        }
        None => format!("no gateway of `{from_cluster}` responded, so the path is Unknown"),
    };
    let caller = verify_peer_caller(snapshot, from_cluster, request.caller.clone());
    let operation = Operation { service, backend: service, http };
    let denied = explain_access(snapshot, caller.clone(), &operation, steps).or_else(|| {
        policies::explain_faults(snapshot, &operation, &caller.ok()?, (protocol, time), steps)
    });
    Ok((format!("to endpoint `{endpoint}` of `{service}` port {port}: {via}"), denied))
}
