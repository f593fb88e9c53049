//! Where a request goes: route, backend, cluster, gateway or endpoint.
//!
//! ```text
//!   near side:  service ─> route ─> backend by weight ─> cluster by order and spill ─┬─> endpoint
//!                                                                                    └─> gateway
//!   far side:   service ─> endpoint
//! ```
//!
//! One draw decides everything: the same arguments give the same choice. A retry calls again with
//! the same draw and what was tried in `excluded`; the backend then stays the same.
//!
//! A caller of a service with `sessionAffinity: ClientIP` is placed by its address instead of the
//! draw, at each step ([`affinity`]). Where a route has sessions, the draw is the session's, and
//! places its first request in the same way; later ones follow the session's pin ([`Session`]).
//!
//! **Clusters** come in this order: the own one (unless the policy's order names it), the policy's
//! order, the rest as equals, those of the own region first. Load spills from one to the next by
//! Envoy's arithmetic: each takes `usable / total x overprovisioning` of what is left. A cluster of
//! which nothing is known counts as able, after all that are known. A drained cluster gets
//! something only where no other cluster can serve. If nobody has a usable endpoint, those whose
//! endpoints are ejected rather than gone are asked all the same (the panic rule of
//! [`crate::health`]).

pub mod affinity;
mod balancing;
mod cluster;
mod cors;
mod endpoint;
mod failback;
mod filters;
mod gateway;
mod mirror;
mod route;
mod session;
mod trace;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::service::{AppProtocol, Transport};
use rialto_types::snapshot::{NamesEntry, ServiceEntry, Snapshot};

use crate::health::Health;
use crate::normalize::MethodOverride;
use balancing::BalancingPolicy;
use route::PinMode;

pub use balancing::{LoadGuard, track_load};
pub use cluster::{RankedCluster, order};
pub use filters::{RouteFilters, preflight, route_filters};
pub use mirror::mirror_snapshot;
pub use route::pins_sessions;
pub use session::{ServedBy, StickySession};
pub use trace::{DecisionTrace, NoTrace, Stage};

/// The end of a refusal that callers get; `explain` itself leaves it out.
pub(crate) const SEE_EXPLAIN: &str = "; `rialto explain` says why for each";

/// A request or connection to place.
#[derive(Debug, Clone, Copy)]
pub struct RouteRequest<'a> {
    /// The service and port that the client dialled.
    pub service: &'a ServiceName,
    pub port: u16,
    pub flow: FlowKind<'a>,
    /// The caller's address, where it is known.
    pub caller: Option<IpAddr>,
    /// What was tried already.
    pub excluded: &'a [Excluded<'a>],
}

/// What is to be placed, with what routes look at.
#[derive(Debug, Clone, Copy)]
pub enum FlowKind<'a> {
    /// A connection. The name that its client asks for in TLS, where [`reads_server_name`].
    Tcp { server_name: Option<&'a str> },
    /// A request, on HTTP ports.
    Http(HttpRequest<'a>),
    /// All datagrams between one address of a client and the port.
    Udp,
}

impl FlowKind<'_> {
    /// A connection of which only the port counts.
    pub const TCP: Self = FlowKind::Tcp { server_name: None };

    pub fn transport(&self) -> Transport {
        match self {
            FlowKind::Tcp { .. } | FlowKind::Http(_) => Transport::Tcp,
            FlowKind::Udp => Transport::Udp,
        }
    }
}

/// A request that a peer's gateway sends to this cluster.
#[derive(Debug, Clone, Copy)]
pub struct EndpointRequest<'a> {
    /// What the caller dialled.
    pub dialled: &'a ServiceName,
    /// The backend that the peer's route chose.
    pub service: &'a ServiceName,
    pub transport: Transport,
    pub port: u16,
    /// The caller, as the peer sent it; counts where this cluster's own snapshot asks for affinity.
    pub affinity: Option<affinity::AffinityKey>,
    pub excluded: &'a [Excluded<'a>],
}

/// What decisions look at in an HTTP request's head.
#[derive(Debug, Clone, Copy)]
pub struct HttpRequest<'a> {
    pub method: &'a str,
    /// Without the query.
    pub path: &'a str,
    pub query: Option<&'a str>,
    pub headers: &'a [(&'a str, &'a [u8])],
    /// Set even where `headers` is left empty because no route reads them.
    pub method_override: MethodOverride<'a>,
}

impl<'a> HttpRequest<'a> {
    pub fn new(
        method: &'a str,
        path: &'a str,
        query: Option<&'a str>,
        headers: &'a [(&'a str, &'a [u8])],
    ) -> Self {
        let method_override = MethodOverride::from_headers(headers.iter().copied());
        Self { method, path, query, headers, method_override }
    }

    /// The method that a header or the query asks the server to use instead.
    pub(crate) fn overriding_method(&self) -> MethodOverride<'a> {
        self.method_override.with_query(self.method, self.query)
    }
}

/// A gateway of another cluster, as its certificate names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId {
    pub cluster: ClusterName,
    pub gateway: InstanceId,
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.cluster, self.gateway)
    }
}

/// What a retry leaves out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excluded<'a> {
    Endpoint(SocketAddr),
    Gateway {
        cluster: &'a ClusterName,
        gateway: &'a InstanceId,
    },
    /// A cluster whose gateway said that no endpoint of it can serve.
    Cluster(&'a ClusterName),
}

/// Where the request goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice<'a> {
    /// The service that serves it: the one dialled, or a backend of its route.
    pub backend: &'a ServiceName,
    pub port: u16,
    pub target: RouteTarget<'a>,
    /// The rule that decided, as `HTTPRoute books/reviews rule 0`.
    pub route: Option<&'a str>,
    /// From the request's head to the end of the answer.
    pub timeout: Option<Duration>,
    /// By what the caller was placed, if it is to stay there.
    pub affinity: Option<affinity::AffinityKey>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteTarget<'a> {
    Local { endpoint: SocketAddr },
    Remote { cluster: &'a ClusterName, gateway: &'a InstanceId, address: SocketAddr },
}

impl<'a> RouteTarget<'a> {
    /// The exclusion that makes a retry go elsewhere.
    pub fn as_excluded(self) -> Excluded<'a> {
        match self {
            RouteTarget::Local { endpoint } => Excluded::Endpoint(endpoint),
            RouteTarget::Remote { cluster, gateway, .. } => Excluded::Gateway { cluster, gateway },
        }
    }
}

impl fmt::Display for RouteTarget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RouteTarget::Local { endpoint } => write!(f, "local endpoint {endpoint}"),
            RouteTarget::Remote { cluster, gateway, address } => {
                write!(f, "cluster {cluster}, gateway {gateway} at {address}")
            }
        }
    }
}

/// Why a request goes nowhere, and what to do about it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct CallError {
    pub code: Code,
    pub text: String,
}

impl CallError {
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code, text: text.into() }
    }
}

/// The near side: a request of a local workload.
pub fn choose<'a>(
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &Health,
    request: &RouteRequest<'_>,
    now: Instant,
    draw: u64,
) -> Result<Choice<'a>, CallError> {
    choose_traced(snapshot, table, health, request, now, draw, &mut NoTrace)
}

/// As [`choose`], telling `trace` each step.
pub fn choose_traced<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &Health,
    request: &RouteRequest<'_>,
    now: Instant,
    draw: u64,
    trace: &mut T,
) -> Result<Choice<'a>, CallError> {
    let inputs = RoutingInputs { snapshot, table, health, now };
    let (parent, routed) = route(snapshot, request, draw, PinMode::Followed, trace)?;
    let choice = choose_target(&inputs, parent, routed, request, draw, trace);
    // What this request has tried does not count: all its attempts go to one backend.
    let untried = RouteRequest { excluded: &[], ..*request };
    if routed.is_pinned
        && choice.is_err()
        && choose_target(&inputs, parent, routed, &untried, draw, &mut NoTrace).is_err()
    {
        let (parent, routed) = route(snapshot, request, draw, PinMode::Ignored, trace)?;
        return choose_target(&inputs, parent, routed, request, draw, trace);
    }
    choice
}

/// What a gateway knows when it chooses.
#[derive(Clone, Copy)]
struct RoutingInputs<'a, 'h> {
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &'h Health,
    now: Instant,
}

/// The cluster, and the endpoint or gateway, for the backend that the route chose.
fn choose_target<'a, T: DecisionTrace>(
    inputs: &RoutingInputs<'a, '_>,
    parent: &'a ServiceEntry,
    routed: route::SelectedBackend<'a>,
    request: &RouteRequest<'_>,
    draw: u64,
    trace: &mut T,
) -> Result<Choice<'a>, CallError> {
    let RoutingInputs { snapshot, table, health, now } = *inputs;
    let key = || request.caller.map(|caller| affinity::AffinityKey::of(caller, &parent.name));
    // A backend that a route chose inherits affinity.
    let wants_affinity = parent.client_affinity || routed.backend.client_affinity;
    let affinity = if wants_affinity { key() } else { None };
    let balancing = BalancingPolicy::of(snapshot, &parent.name, &routed.backend.name);
    let hashed = balancing.and_then(|rules| rules.key(request));
    let affinity = routed.session.or(hashed).or(affinity);
    if routed.session.is_some() {
        trace.step(Stage::Cluster, format_args!("each session has its place"));
    } else if let Some(rules) = balancing.filter(|_| hashed.is_some()) {
        trace.step(Stage::Cluster, format_args!("{}", rules.describe_hash()));
    } else if wants_affinity {
        let who = if affinity.is_some() { "this" } else { "each" };
        trace.step(Stage::Cluster, format_args!("{who} caller's address has its place (ClientIP)"));
    }
    let ctx = cluster::PickContext {
        snapshot,
        table,
        health,
        endpoints: local_endpoints(table, &routed.backend.name),
        service: routed.backend,
        transport: request.flow.transport(),
        is_request: matches!(request.flow, FlowKind::Http(_)),
        port: routed.port,
        preferred: routed.cluster,
        affinity,
        balancing,
        excluded: request.excluded,
        now,
    };
    let cluster = cluster::choose(&ctx, mix(draw, 1), trace)?;
    let target = if *cluster == table.cluster {
        let endpoint = endpoint::choose(&ctx, mix(draw, 2), trace)?;
        RouteTarget::Local { endpoint }
    } else {
        gateway::choose(&ctx, cluster, mix(draw, 2), trace)?
    };
    Ok(Choice {
        backend: &routed.backend.name,
        port: routed.port,
        target,
        route: routed.source,
        timeout: routed.timeout,
        affinity,
    })
}

/// The near side as far as the snapshot alone decides: the service dialled and what its route says.
fn route<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
    pins: PinMode,
    trace: &mut T,
) -> Result<(&'a ServiceEntry, route::SelectedBackend<'a>), CallError> {
    let transport = request.flow.transport();
    let parent = find_service(snapshot, request.service, transport, request.port)?;
    let caller = request.caller.filter(|_| parent.client_affinity);
    let caller_key = caller.map(|caller| affinity::AffinityKey::of(caller, &parent.name));
    let routed = route::choose(snapshot, parent, request, (draw, caller_key), pins, trace)?;
    Ok((parent, routed))
}

/// The backend and its port.
pub(crate) fn choose_backend<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
    trace: &mut T,
) -> Result<(&'a ServiceName, u16), CallError> {
    let (_, routed) = route(snapshot, request, draw, PinMode::Followed, trace)?;
    Ok((&routed.backend.name, routed.port))
}

/// Who is to serve the request, whether or not anybody there can.
pub fn routed_backend<'a>(
    snapshot: &'a Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
) -> Option<&'a ServiceName> {
    choose_backend(snapshot, request, draw, &mut NoTrace).ok().map(|(backend, _)| backend)
}

/// The far side: an endpoint of this cluster for what a peer's gateway chose to send here.
pub fn choose_endpoint(
    snapshot: &Snapshot,
    table: &LocalTable,
    health: &Health,
    request: &EndpointRequest<'_>,
    now: Instant,
    draw: u64,
) -> Result<SocketAddr, CallError> {
    let EndpointRequest { dialled, service, transport, port, affinity, excluded } = *request;
    let entry = find_export(snapshot, &table.cluster, service, transport, port)?;
    let endpoints = local_endpoints(table, service);
    let wants_affinity =
        |service| snapshot.services.get(service).is_some_and(|it| it.client_affinity);
    let balancing = BalancingPolicy::of(snapshot, dialled, service);
    let affinity = affinity.filter(|_| {
        let wants_affinity = entry.client_affinity || wants_affinity(dialled);
        let is_hashed = || balancing.is_some_and(|rules| rules.is_hash());
        wants_affinity || is_hashed() || route::has_sessions(snapshot, dialled)
    });
    let ctx = cluster::PickContext {
        snapshot,
        table,
        health,
        endpoints,
        service: entry,
        transport,
        is_request: false,
        port,
        preferred: None,
        affinity,
        balancing,
        excluded,
        now,
    };
    endpoint::choose(&ctx, mix(draw, 2), &mut NoTrace)
}

/// The service, if the cluster exports this port of it.
pub(crate) fn find_export<'a>(
    snapshot: &'a Snapshot,
    cluster: &ClusterName,
    service: &ServiceName,
    transport: Transport,
    port: u16,
) -> Result<&'a ServiceEntry, CallError> {
    let entry = find_service(snapshot, service, transport, port)?;
    if !is_exported_by(entry, cluster, transport, port) {
        let text = format!("cluster `{cluster}` does not export port {port} of `{service}`");
        return Err(CallError::new(Code::NotExported, text));
    }
    Ok(entry)
}

/// Whether a cluster serves a port of a service.
fn is_exported_by(
    entry: &ServiceEntry,
    cluster: &ClusterName,
    transport: Transport,
    port: u16,
) -> bool {
    match transport {
        Transport::Tcp => entry.clusters.get(cluster).is_some_and(|ports| ports.contains(&port)),
        Transport::Udp => {
            let mut of_number = entry.udp_ports.iter().filter(|it| it.port.get() == port);
            of_number.any(|it| it.clusters.contains(cluster))
        }
    }
}

/// Whether an endpoint that serves a flow is one of the service still. Who fails its checks is not.
pub fn is_endpoint(
    table: &LocalTable,
    service: &ServiceName,
    (transport, port): (Transport, u16),
    address: SocketAddr,
) -> bool {
    local_endpoints(table, service).iter().any(|endpoint| {
        endpoint.health != EndpointHealth::Unhealthy
            && endpoint.target(transport, port) == Some(address)
    })
}

/// Whether routes look at the name that a TLS client asks for on this port.
pub fn reads_server_name(snapshot: &Snapshot, service: &ServiceName, port: u16) -> bool {
    let rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
    let mut of_port = rules.filter(|rule| rule.port.is_none_or(|of| of == port));
    of_port.any(|rule| !rule.server_names.is_empty())
}

/// How a TCP port of a service is treated; `None` if no cluster exports it.
pub fn protocol(snapshot: &Snapshot, service: &ServiceName, port: u16) -> Option<AppProtocol> {
    protocol_of(snapshot.services.get(service)?, port)
}

fn protocol_of(entry: &ServiceEntry, port: u16) -> Option<AppProtocol> {
    entry.ports.iter().find(|p| p.port.get() == port).map(|p| p.app_protocol)
}

/// Whether a client that dials this port should find somebody. Where every endpoint fails its
/// checks, as each cluster says itself, a TCP client is better refused than accepted and cut off;
/// an HTTP client gets an answer that says why. Who is not heard may be heard again while a client
/// waits, and a route or a fallback may lead elsewhere.
pub fn is_served(
    snapshot: &Snapshot,
    table: &LocalTable,
    health: &Health,
    (service, port): (&ServiceName, u16),
    now: Instant,
) -> bool {
    let Some(entry) = snapshot.services.get(service) else { return false };
    let protocol = protocol_of(entry, port);
    let is_http = protocol.is_none_or(AppProtocol::is_declared_http);
    let has_fallback = protocol.is_some_and(AppProtocol::is_http)
        && snapshot.traffic.get(service).is_some_and(|policies| policies.fallback.is_some());
    if is_http || has_fallback || snapshot.routes.contains_key(service) {
        return true;
    }
    let may_serve = |cluster: &ClusterName| {
        if *cluster != table.cluster {
            return !health.is_dead(cluster, service, port, now);
        }
        let mut endpoints = local_endpoints(table, service).iter();
        !table.is_from_agent() || endpoints.any(|it| it.health != EndpointHealth::Unhealthy)
    };
    entry.clusters.iter().any(|(cluster, ports)| ports.contains(&port) && may_serve(cluster))
}

pub(crate) fn find_service<'a>(
    snapshot: &'a Snapshot,
    service: &ServiceName,
    transport: Transport,
    port: u16,
) -> Result<&'a ServiceEntry, CallError> {
    let Some(entry) = snapshot.services.get(service) else {
        return Err(CallError::new(Code::NotExported, unknown_service_message(snapshot, service)));
    };
    if !has_port(entry, transport, port) {
        let tcp = entry.ports.iter().map(|port| port.port.to_string());
        let udp = entry.udp_ports.iter().map(|port| format!("{}/UDP", port.port));
        let ports: Vec<String> = tcp.chain(udp).collect();
        let of = if transport == Transport::Udp { "/UDP" } else { "" };
        let text =
            format!("`{service}` has no port {port}{of}; it is exported with {}", ports.join(", "));
        return Err(CallError::new(Code::NotExported, text));
    }
    Ok(entry)
}

fn has_port(entry: &ServiceEntry, transport: Transport, port: u16) -> bool {
    match transport {
        Transport::Tcp => entry.ports.iter().any(|it| it.port.get() == port),
        Transport::Udp => entry.udp_ports.iter().any(|it| it.port.get() == port),
    }
}

/// Why a snapshot has no such service. It has only those of the cluster's own namespaces.
fn unknown_service_message(snapshot: &Snapshot, service: &ServiceName) -> String {
    let namespace = &service.namespace;
    let lacks =
        |names: &&NamesEntry| names.namespaces.as_ref().is_some_and(|has| !has.contains(namespace));
    match snapshot.names.as_ref().filter(lacks) {
        Some(NamesEntry { cluster, .. }) => format!(
            "`{cluster}` has no namespace `{namespace}`, and reaches none of its services; create \
             the namespace there, or add it to `namespaces` in the cluster's registry file"
        ),
        None => format!(
            "no cluster exports `{service}`; create a ServiceExport for it, or check the name"
        ),
    }
}

/// The own cluster's endpoints of a service.
fn local_endpoints<'a>(table: &'a LocalTable, service: &ServiceName) -> &'a [LocalEndpoint] {
    table.services.get(service).map_or(&[], |endpoints| &**endpoints)
}

/// Independent draws from one (SplitMix64's finaliser).
pub(crate) fn mix(draw: u64, step: u64) -> u64 {
    let mut z = draw.wrapping_add(step.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// The place that a draw falls on among `count` equals.
fn pick_index(draw: u64, count: usize) -> usize {
    usize::try_from(draw % count.max(1) as u64).expect("less than a usize")
}

#[cfg(test)]
mod tests;
