//! Routing and load balancing: selects the route, backend, cluster, and gateway or endpoint for a
//! call.
//!
//! ```text
//!   outbound:  service ─> route ─> backend by weight ─> cluster by priority ─┬─> endpoint
//!                                                                            └─> gateway
//!   inbound:   service ─> endpoint
//! ```
//!
//! All randomness comes from one number, `draw`, so the same arguments give the same choice. A
//! retry passes the same `draw` and lists the failed targets in `excluded`; it keeps its backend.
//!
//! With `sessionAffinity: ClientIP`, a hash of the caller's address replaces `draw` at each step
//! ([`affinity`]). With session persistence, the session's key places the first request in the same
//! way, and later requests follow the session's pin ([`StickySession`]).
//!
//! **Cluster priority** is: the local cluster (unless the FailoverPolicy's order names it), the
//! policy's order, the local region, then all others. Load spills over as between Envoy's priority
//! levels: each level takes `usable / total x overprovisioning` of the load, up to what is left. A
//! cluster of unknown health counts as healthy, but ranks after those of known health. A drained
//! cluster is used only if no other can serve. If no cluster has a usable endpoint, one with
//! ejected endpoints is tried anyway (panic mode, see [`crate::health`]).

mod accept;
pub mod affinity;
mod balancing;
pub mod boundary;
mod cluster;
mod cors;
mod endpoint;
mod failback;
mod filters;
mod gateway;
mod mirror;
pub mod named;
mod priority;
mod route;
mod session;
pub mod shares;
mod spillover;
mod trace;
mod unknown;
mod weighted;
mod zone;

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rialto_types::error::Code;
use rialto_types::id::{ClusterName, InstanceId, ServiceName, SpiffeId};
use rialto_types::local::{EndpointHealth, LocalEndpoint, LocalTable};
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::resource::service::{AppProtocol, Transport};
use rialto_types::snapshot::{ServiceEntry, Snapshot};

use crate::health::Health;
use crate::jwt::BearerToken;
use crate::normalize::MethodOverride;
use balancing::BalancingPolicy;
use route::PinMode;

pub use accept::{is_cut_off, should_accept};
pub use balancing::{LoadGuard, track_load};
pub use cluster::{RankedCluster, failover_order};
pub(crate) use cors::requested_method;
pub use filters::{RouteFilters, preflight_headers, route_filters};
pub use mirror::mirror_snapshot;
pub use route::pins_sessions;
pub(crate) use route::{choose_weighted, first_match, matches};
pub use session::{ServedBy, StickySession};
pub use trace::{DecisionTrace, NoTrace, Stage};

/// The suffix of an error sent to callers; `explain` itself strips it.
pub const SEE_EXPLAIN: &str = "; `rialto explain` shows the reason for each";

/// A request, connection or UDP flow to route.
#[derive(Debug, Clone, Copy)]
pub struct RouteRequest<'a> {
    /// The service and port that the client dialled.
    pub service: &'a ServiceName,
    pub port: u16,
    pub flow: FlowKind<'a>,
    /// The caller's address, where it is known.
    pub caller: Option<IpAddr>,
    /// Targets that earlier attempts have tried.
    pub excluded: &'a [Excluded<'a>],
}

/// The kind of call, with the attributes that routes match on.
#[derive(Debug, Clone, Copy)]
pub enum FlowKind<'a> {
    /// A TCP connection, with the client's SNI if [`reads_server_name`] is true for the port.
    Tcp { server_name: Option<&'a str> },
    /// A request, on HTTP ports.
    Http(HttpRequest<'a>),
    /// All datagrams between one client address and the port.
    Udp,
}

impl FlowKind<'_> {
    /// A TCP connection without SNI.
    pub const TCP: Self = FlowKind::Tcp { server_name: None };

    pub fn transport(&self) -> Transport {
        match self {
            FlowKind::Tcp { .. } | FlowKind::Http(_) => Transport::Tcp,
            FlowKind::Udp => Transport::Udp,
        }
    }
}

/// An inbound call from a peer gateway that needs a local endpoint.
#[derive(Debug, Clone, Copy)]
pub struct EndpointRequest<'a> {
    /// The service that the caller dialled.
    pub dialled: &'a ServiceName,
    /// The backend that the peer's route chose.
    pub service: &'a ServiceName,
    pub transport: Transport,
    pub port: u16,
    /// The affinity key that the peer sent. Used only if the local snapshot also enables affinity.
    pub affinity: Option<affinity::AffinityKey>,
    pub excluded: &'a [Excluded<'a>],
}

/// The parts of an HTTP request that routes and policies match on.
#[derive(Debug, Clone, Copy)]
pub struct HttpRequest<'a> {
    pub method: &'a str,
    /// Without the query.
    pub path: &'a str,
    pub query: Option<&'a str>,
    pub headers: &'a [(&'a str, &'a [u8])],
    /// Set even where `headers` is left empty because no route reads them.
    pub method_override: MethodOverride<'a>,
    /// Only access policies read it.
    pub token: BearerToken<'a>,
}

impl<'a> HttpRequest<'a> {
    pub fn new(
        method: &'a str,
        path: &'a str,
        query: Option<&'a str>,
        headers: &'a [(&'a str, &'a [u8])],
    ) -> Self {
        let method_override = MethodOverride::from_headers(headers.iter().copied());
        Self { method, path, query, headers, method_override, token: BearerToken::ABSENT }
    }

    /// The method that a header or the query asks the server to use instead.
    pub(crate) fn overriding_method(&self) -> MethodOverride<'a> {
        self.method_override.with_query(self.method, self.query)
    }
}

/// A gateway of another cluster, as identified by its certificate.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerId {
    pub cluster: ClusterName,
    pub gateway: InstanceId,
    /// Set if the peer is an edge gateway: the only caller that it may assert. It also keeps an
    /// edge apart from a gateway with the same id, so that no call is sent to it.
    pub edge: Option<SpiffeId>,
}

impl PeerId {
    /// A gateway that its cluster advertises.
    pub fn new(cluster: ClusterName, gateway: InstanceId) -> Self {
        Self { cluster, gateway, edge: None }
    }
}

impl fmt::Display for PeerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.cluster, self.gateway)
    }
}

/// A target that a retry must avoid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Excluded<'a> {
    Endpoint(SocketAddr),
    Gateway {
        cluster: &'a ClusterName,
        gateway: &'a InstanceId,
    },
    /// A cluster whose gateway reported that it cannot serve the call.
    Cluster(&'a ClusterName),
}

/// The result of routing a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Choice<'a> {
    /// The service that handles the call: the requested one, or a backend of its route.
    pub backend: &'a ServiceName,
    pub port: u16,
    pub target: RouteTarget<'a>,
    /// The matching route rule, such as `HTTPRoute books/reviews rule 0`.
    pub route: Option<&'a str>,
    /// The timeout from the request headers to the end of the response.
    pub timeout: Option<Duration>,
    /// The affinity key that selected the target, if any.
    pub affinity: Option<affinity::AffinityKey>,
}

/// The next hop: a local endpoint or a gateway of another cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RouteTarget<'a> {
    Local { endpoint: SocketAddr },
    Remote { cluster: &'a ClusterName, gateway: &'a InstanceId, address: SocketAddr },
}

impl fmt::Display for RouteTarget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RouteTarget::Local { endpoint } => write!(f, "local endpoint {endpoint}"),
            RouteTarget::Remote { cluster, gateway, address: GatewayAddress::OUTBOUND_ONLY } => {
                write!(f, "cluster {cluster}, gateway {gateway} (outbound only)")
            }
            RouteTarget::Remote { cluster, gateway, address } => {
                write!(f, "cluster {cluster}, gateway {gateway} at {address}")
            }
        }
    }
}

/// Why a call cannot be routed or admitted, and what to do about it.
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

/// Routes an outbound call from a local workload.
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

/// Like [`choose`], but reports each step to `trace`.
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
    // Ignore this request's exclusions: all its attempts must go to the same backend.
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

/// The gateway state that a routing decision reads.
#[derive(Clone, Copy)]
struct RoutingInputs<'a, 'h> {
    snapshot: &'a Snapshot,
    table: &'a LocalTable,
    health: &'h Health,
    now: Instant,
}

/// Selects the cluster, then the endpoint or gateway, for the backend that the route chose.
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
    let balancing = BalancingPolicy::for_backend(snapshot, &parent.name, &routed.backend.name);
    let hashed = balancing.and_then(|rules| rules.hash_key(request));
    let affinity = routed.session.or(hashed).or(affinity);
    if routed.session.is_some() {
        trace.step(Stage::Cluster, format_args!("session persistence selects the target"));
    } else if let Some(rules) = balancing.filter(|_| hashed.is_some()) {
        trace.step(Stage::Cluster, format_args!("{}", rules.describe_hash()));
    } else if wants_affinity {
        let who = if affinity.is_some() { "this" } else { "each" };
        let text = format_args!("{who} caller's address selects the target (ClientIP affinity)");
        trace.step(Stage::Cluster, text);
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
        inherited: &parent.failover.boundaries,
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
        route: routed.rule_name,
        timeout: routed.timeout,
        affinity,
    })
}

/// Looks up the requested service and applies its route. Needs only the snapshot.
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

/// Selects only the backend and its port.
pub(crate) fn choose_backend<'a, T: DecisionTrace>(
    snapshot: &'a Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
    trace: &mut T,
) -> Result<(&'a ServiceName, u16), CallError> {
    let (_, routed) = route(snapshot, request, draw, PinMode::Followed, trace)?;
    Ok((&routed.backend.name, routed.port))
}

/// The backend that the route selects, whether or not it has a healthy endpoint.
pub fn routed_backend<'a>(
    snapshot: &'a Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
) -> Option<&'a ServiceName> {
    choose_backend(snapshot, request, draw, &mut NoTrace).ok().map(|(backend, _)| backend)
}

/// Like [`routed_backend`], even if the backend does not exist: a rollout must see those failures.
pub fn intended_backend(
    snapshot: &Snapshot,
    request: &RouteRequest<'_>,
    draw: u64,
) -> Option<ServiceName> {
    let mut named = None;
    let found = choose_backend(snapshot, request, draw, &mut named);
    found.map_or(named, |(backend, _)| Some(backend.clone()))
}

/// Selects a local endpoint for an inbound call from a peer gateway.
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
    let balancing = BalancingPolicy::for_backend(snapshot, dialled, service);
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
        inherited: &[],
        affinity,
        balancing,
        excluded,
        now,
    };
    endpoint::choose(&ctx, mix(draw, 2), &mut NoTrace)
}

/// Looks up a service, and fails unless the cluster exports this port of it.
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

/// Whether `address` is still an endpoint of the service and is not failing its health checks.
pub fn is_live_endpoint(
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

/// Whether any route matches on the TLS server name (SNI) on this port.
pub fn reads_server_name(snapshot: &Snapshot, service: &ServiceName, port: u16) -> bool {
    let rules = snapshot.routes.get(service).into_iter().flat_map(|entry| &entry.rules);
    let mut of_port = rules.filter(|rule| rule.port.is_none_or(|of| of == port));
    of_port.any(|rule| !rule.server_names.is_empty())
}

/// The application protocol of a TCP port; `None` if no cluster exports the port.
pub fn port_protocol(snapshot: &Snapshot, service: &ServiceName, port: u16) -> Option<AppProtocol> {
    protocol_of(snapshot.services.get(service)?, port)
}

fn protocol_of(entry: &ServiceEntry, port: u16) -> Option<AppProtocol> {
    entry.ports.iter().find(|p| p.port.get() == port).map(|p| p.app_protocol)
}

pub(crate) fn find_service<'a>(
    snapshot: &'a Snapshot,
    service: &ServiceName,
    transport: Transport,
    port: u16,
) -> Result<&'a ServiceEntry, CallError> {
    let Some(entry) = snapshot.services.get(service) else {
        return Err(CallError::new(Code::NotExported, unknown::service_message(snapshot, service)));
    };
    if !has_port(entry, transport, port) {
        let tcp = entry.ports.iter().map(|port| port.port.to_string());
        let udp = entry.udp_ports.iter().map(|port| format!("{}/UDP", port.port));
        let ports: Vec<String> = tcp.chain(udp).collect();
        let of = if transport == Transport::Udp { "/UDP" } else { "" };
        let mut text =
            format!("`{service}` has no port {port}{of}; it is exported with {}", ports.join(", "));
        if snapshot.hosts.values().any(|host| host.external && host.service == *service) {
            text.push_str("; add the port to its ExternalService, which takes the whole host name");
        }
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

fn local_endpoints<'a>(table: &'a LocalTable, service: &ServiceName) -> &'a [LocalEndpoint] {
    table.services.get(service).map_or(&[], |endpoints| &**endpoints)
}

/// Derives an independent random number from `draw` for each `step` (SplitMix64's finaliser).
pub fn mix(draw: u64, step: u64) -> u64 {
    let mut z = draw.wrapping_add(step.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Maps a random number to an index below `count`.
fn pick_index(draw: u64, count: usize) -> usize {
    usize::try_from(draw % count.max(1) as u64).expect("less than a usize")
}

#[cfg(test)]
mod tests;
