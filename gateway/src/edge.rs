//! The state of an edge gateway, which serves one Gateway's listeners to clients outside the
//! federation. `routing::edge` makes the decisions.
//!
//! ```text
//!   control ─> EdgeView, the workers' FrontendTable
//!                 │
//!   ingress ─> accept: PROXY header, limits, TLS ─┬─> http, with `stage` first ─> call::outbound
//!                                                 └─> tcp, udp ─────────────────> call::outbound
//! ```

use std::any::Any;
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use rialto_gateway_stores::certificates::CertificateStore;
use rialto_gateway_stores::handshakes::{ClientChain, HandshakeFailures, Handshakes};
use rialto_gateway_telemetry::access_log::EdgeRecord;
use rialto_gateway_tunnel::quic::ResetSecret;
use rialto_routing::choose::CallError;
use rialto_routing::edge::{
    ClientLimiter, Destination, EdgeConnection, EdgeRouter, ListenerFaults, RequestDecision,
    RouteLoss, dead_backends, is_vital_import, missing_imports,
};
use rialto_routing::failure::refusal::Rejection;
use rialto_types::edge::{BackendTarget, EdgeListener, EdgeSettings, EdgeTable, ListenerProtocol};
use rialto_types::error::Code;
use rialto_types::finding::{ABOUT_EDGE_ROUTES, Finding, FindingLevel, FindingOwner};
use rialto_types::id::{ClusterName, GatewayName, ServiceName, SpiffeId};
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::service::Transport;
use rialto_wire::identity;

use crate::call::permit::{Grant, Revocation};
use crate::config::HttpConfig;
use crate::ingress::FailedListeners;
use crate::limits;
use crate::observe::FlowInfo;
use crate::shared::{FrontendTable, Tables};

mod accept;
mod config;
mod control;
mod forwarded;
mod http3;
mod stage;

pub(crate) use accept::FRONTEND;
pub use config::{EdgeConfig, EdgeTunnelConfig};
pub(crate) use control::{EdgeControl, EdgeUpdate, explain, reload_certificates};

/// What the workers of an edge share. It outlives every table.
#[derive(Debug)]
pub(crate) struct EdgeState {
    /// The Gateway's name. It stands in for the service until a route has selected one.
    pub(crate) name: ServiceName,
    /// The caller of every call.
    pub(crate) caller: SpiffeId,
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) handshake_time_max: Duration,
    http: HttpConfig,
    pub(crate) certificates: CertificateStore,
    handshake_failures: HandshakeFailures,
    pub(crate) limiter: Mutex<ClientLimiter>,
    reset_secret: ResetSecret,
    is_stopping: AtomicBool,
    connections: Family<ListenerLabels, Counter>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ListenerLabels {
    port: u16,
    protocol: &'static str,
}

/// One version of the Gateway's listeners and routes.
#[derive(Debug)]
pub(crate) struct EdgeView {
    pub(crate) router: EdgeRouter,
    handshakes: Handshakes,
    http3_ports: BTreeSet<u16>,
    pub(crate) state: Arc<EdgeState>,
}

/// A client's connection after its handshakes, or its UDP flow. It counts towards its address's
/// limit until it is dropped.
#[derive(Debug)]
struct EdgeClient {
    state: Arc<EdgeState>,
    /// The socket's peer, or the source in its PROXY header.
    peer: IpAddr,
    transport: Transport,
    /// The listener's port.
    port: u16,
    server_name: Option<String>,
    /// Whether the edge terminates TLS.
    is_tls: bool,
    is_postgres: bool,
    chain: ClientChain,
    /// `None` for HTTP, where each request has its own.
    backend: Option<(ServiceName, u16)>,
}

impl EdgeState {
    pub(crate) fn new(config: &EdgeConfig, cluster: &ClusterName) -> Self {
        let GatewayName { namespace, name } = config.gateway.clone();
        Self {
            name: ServiceName::new(namespace, name),
            caller: SpiffeId::edge_caller(&trust_domain(cluster), &config.gateway),
            addresses: config.addresses.clone(),
            handshake_time_max: config.handshake_time_max,
            http: config.common().http,
            certificates: CertificateStore::default(),
            handshake_failures: HandshakeFailures::default(),
            limiter: Mutex::default(),
            reset_secret: ResetSecret::random(),
            is_stopping: AtomicBool::new(false),
            connections: Family::default(),
        }
    }

    pub(crate) fn register(&self, registry: &mut Registry) {
        let registry = registry.sub_registry_with_prefix("rialto_gateway_edge");
        let help = "client connections that completed their handshakes, and UDP flows";
        registry.register("connections", help, self.connections.clone());
        self.certificates.register(registry);
    }

    pub(crate) fn count_connection(&self, port: u16, protocol: ListenerProtocol) {
        let protocol = match protocol {
            ListenerProtocol::Http => "http",
            ListenerProtocol::Https => "https",
            ListenerProtocol::TlsPassthrough | ListenerProtocol::TlsTerminate => "tls",
            ListenerProtocol::Tcp => "tcp",
            ListenerProtocol::Udp => "udp",
        };
        self.connections.get_or_create(&ListenerLabels { port, protocol }).inc();
    }

    /// What keeps the edge from serving any client, given its number of open sockets. One broken
    /// listener among others does not count: an ACME issuer needs the HTTP listener first.
    pub(crate) fn pending(
        &self,
        table: Option<&EdgeTable>,
        open_sockets: Option<usize>,
    ) -> Option<&'static str> {
        let Some(EdgeTable { listeners, .. }) = table else {
            return Some("the Gateway's listeners and routes from the agent");
        };
        if listeners.is_empty() {
            Some("a valid listener of the Gateway; `rialto check` says why it has none")
        } else if listeners.iter().all(|listener| self.certificates.is_waiting(listener)) {
            Some("a usable certificate for one of the Gateway's listeners")
        } else {
            (open_sockets == Some(0)).then_some("a port that this edge may bind")
        }
    }

    pub(crate) fn lacks_certificate(&self, listener: &EdgeListener) -> bool {
        self.certificates.is_waiting(listener)
    }

    /// Makes the health path fail from now on.
    pub(crate) fn begin_stopping(&self) {
        self.is_stopping.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }
}

impl FrontendTable for EdgeView {
    fn caller(&self) -> &SpiffeId {
        &self.state.caller
    }

    fn routes_to(&self, wanted: &ServiceName) -> bool {
        let mut targets = self.router.table().rules.iter().flat_map(|rule| rule.targets());
        wanted.is_local()
            || targets.any(|target| match target {
                BackendTarget::Import { service, .. } => service == wanted,
                BackendTarget::Local { .. } | BackendTarget::Invalid { .. } => false,
            })
    }

    /// Listeners of one port share a socket, so only adding or removing a port opens or closes one.
    fn listeners(&self) -> (&ServiceName, Vec<(Transport, SocketAddr)>) {
        let addresses = |(transport, port)| {
            self.state.addresses.iter().map(move |ip| (transport, SocketAddr::new(*ip, port)))
        };
        let http3 = self.http3_ports.iter().map(|port| (Transport::Udp, *port));
        (&self.state.name, self.router.ports().chain(http3).flat_map(addresses).collect())
    }

    fn has_http3(&self, port: u16) -> bool {
        self.http3_ports.contains(&port)
    }
}

impl EdgeView {
    fn find(tables: &Tables) -> Option<&Self> {
        let table: &dyn Any = tables.frontend.as_deref()?;
        table.downcast_ref()
    }

    fn of(tables: &Tables) -> &Self {
        Self::find(tables).expect("an edge listens only once it has a table")
    }

    /// Blocks while it reads the certificates that are new in `table`. Reuses the work for the
    /// rules that `before` has too.
    fn new(table: Arc<EdgeTable>, state: Arc<EdgeState>, before: Option<&Self>) -> Self {
        state.certificates.add(&table);
        let handshakes = Handshakes::new(&table, before.map(|it| &it.handshakes));
        let router = match before {
            Some(before) => before.router.updated(table),
            None => EdgeRouter::new(table),
        };
        Self { http3_ports: router.table().http3_ports(), router, handshakes, state }
    }

    fn server_config(&self, listener: &EdgeListener) -> Option<Arc<rustls::ServerConfig>> {
        let handshake = self.handshakes.of(self.router.table(), listener)?;
        self.state.certificates.server_config(listener, &handshake.template)
    }

    pub(crate) fn settings(&self) -> &EdgeSettings {
        &self.router.table().settings
    }

    /// Unbound ports, unusable certificates and missing ServiceImports. An agent on a machine knows
    /// none of them.
    fn findings(&self, tables: &Tables, failed: &FailedListeners) -> Vec<Finding> {
        let Tables { snapshot, local, .. } = tables;
        let table = self.router.table();
        let unbound = failed.iter().take(limits::EDGE_FINDINGS_MAX).map(|(address, error)| {
            let gateway = &table.gateway;
            let text = format!("an edge of Gateway {gateway} cannot listen on {address}: {error}");
            Finding::new("listeners", FindingLevel::Failed, text).with_fix(
                "free the port or choose another; one below 1024 needs CAP_NET_BIND_SERVICE",
            )
        });
        let finding = |(service, port): (&ServiceName, u16)| {
            let text = format!(
                "a route of Gateway {} leads to port {port} of ServiceImport {service}, which this \
                 cluster does not import",
                table.gateway
            );
            let is_vital = is_vital_import(table, service, port);
            let level = if is_vital { FindingLevel::Failed } else { FindingLevel::Warning };
            Finding::new(ABOUT_EDGE_ROUTES, level, text)
                .with_fix("export the service with that port, or correct the route's `backendRefs`")
        };
        let missing = missing_imports(snapshot, table).into_iter().take(limits::EDGE_FINDINGS_MAX);
        let certificates = self.state.certificates.findings(identity::now());
        let owner = FindingOwner::Namespace(table.gateway.namespace.clone());
        let certificates = certificates.into_iter().chain(self.state.handshake_failures.finding());
        let findings = unbound.chain(certificates).chain(missing.map(finding));
        let dead = dead_backends(local, table).into_iter().take(limits::EDGE_FINDINGS_MAX);
        let dead = dead.map(|service| {
            let text = "an edge routes to it, and it has no healthy endpoint";
            Finding::new(&format!("service {service}"), FindingLevel::Failed, text)
                .with_fix("start its workloads; a ServiceImport as the backend would fail over")
                .with_owner(FindingOwner::Service(service.clone()))
        });
        findings.map(|finding| finding.with_owner(owner.clone())).chain(dead).collect()
    }

    pub(crate) fn faults(&self, unbound_ports: BTreeSet<(Transport, u16)>) -> ListenerFaults {
        let listeners = self.router.table().listeners.iter();
        let waiting = listeners.filter(|it| self.state.certificates.is_waiting(it));
        ListenerFaults {
            unbound_ports,
            without_certificate: waiting.map(|it| it.name.clone()).collect(),
        }
    }

    /// The error is the `reason` metric label.
    fn admit(
        &self,
        peer: IpAddr,
        transport: Transport,
        port: u16,
    ) -> Result<EdgeClient, &'static str> {
        self.state.limiter.lock().open(self.settings(), peer).map_err(|_| "client_connections")?;
        let state = Arc::clone(&self.state);
        Ok(EdgeClient {
            state,
            peer,
            transport,
            port,
            server_name: None,
            is_tls: false,
            is_postgres: false,
            chain: ClientChain::default(),
            backend: None,
        })
    }

    /// The error is the time until the client may send a request.
    pub(crate) fn admit_request(&self, address: IpAddr) -> Result<(), Duration> {
        // Without a limit, workers do not contend for the lock.
        if self.settings().requests_per_second_per_address.is_none() {
            return Ok(());
        }
        self.state.limiter.lock().admit_request(self.settings(), address, Instant::now())
    }

    /// Like [`Self::admit_request`], for the limits that depend on the listener and route.
    fn admit_routed(
        &self,
        decision: &RequestDecision<'_>,
        address: IpAddr,
    ) -> Result<(), Duration> {
        let rules = self.router.client_rules(decision);
        if !rules.clone().any(|(_, it)| it.limits_rate()) {
            return Ok(());
        }
        self.state.limiter.lock().admit_routed(rules, address, Instant::now())
    }
}

impl EdgeClient {
    fn connection(&self) -> EdgeConnection<'_> {
        let server_name = self.server_name.as_deref();
        EdgeConnection {
            transport: self.transport,
            port: self.port,
            server_name,
            client: Some(self.peer),
        }
    }

    /// What to tell the service about the client's certificate. Fails if it needs a valid one.
    fn certificate(&self, view: &EdgeView) -> Result<Option<Rc<str>>, RouteLoss> {
        // All listeners of a port that terminate TLS have the same CAs.
        let table = view.router.table();
        let mut listeners = table.listeners.iter().filter(|it| self.is_tls && it.port == self.port);
        let found = listeners.find_map(|it| Some((it, it.client_validation.as_ref()?)));
        let Some((listener, validation)) = found else { return Ok(None) };
        let described = view.handshakes.of(table, listener).and_then(|it| self.chain.describe(it));
        (described.is_some() || validation.is_optional)
            .then_some(described)
            .ok_or(RouteLoss::Withdrawn)
    }

    /// Selects the backend of a connection or UDP flow. The error is the `reason` metric label.
    fn route(&mut self, router: &EdgeRouter) -> Result<(ServiceName, u16), &'static str> {
        let routed = router.route_connection(self.connection(), rand::random());
        let Destination { service, port } = routed.map_err(|error| refusal_reason(&error))?;
        Ok(self.backend.insert((service.clone(), port)).clone())
    }
}

impl Grant for EdgeClient {
    fn on_start(&self, flow: &mut FlowInfo) {
        let host = self.server_name.clone();
        let is_forwarded = self.backend.is_some();
        flow.edge = Some(Box::new(EdgeRecord {
            port: self.port,
            host,
            rule: None,
            request_id: None,
            is_forwarded,
        }));
    }

    fn owes_ssl_request(&self) -> bool {
        self.is_postgres && !self.is_tls
    }

    fn recheck(&self, tables: &Tables) -> Result<(), Revocation> {
        let (service, port) = self.backend.as_ref().expect("routed before it is proxied");
        let backend = Destination { service, port: *port };
        let view = EdgeView::of(tables);
        self.certificate(view).map_err(revocation)?;
        view.router.recheck_connection(self.connection(), backend).map_err(revocation)
    }
}

impl Drop for EdgeClient {
    fn drop(&mut self) {
        self.state.limiter.lock().close(self.peer);
    }
}

fn revocation(loss: RouteLoss) -> Revocation {
    let grace = match loss {
        RouteLoss::Replaced => limits::EDGE_REPLACED_BACKEND_TIME_MAX,
        RouteLoss::Withdrawn => Duration::ZERO,
    };
    let text = "no route of the Gateway leads to the call's backend any more";
    // Not 404, which would say that the backend never got the request.
    Revocation { rejection: Rejection::new(Code::RouteWithoutBackend, "revoked", text), grace }
}

/// The `reason` metric label for a request or connection that the router refuses.
fn refusal_reason(error: &CallError) -> &'static str {
    const REASONS: [(Code, &str); 4] = [
        (Code::ClientDenied, "client_address"),
        (Code::RouteUnmatched, "no_route"),
        (Code::RouteWithoutBackend, "invalid_backend"),
        (Code::Misdirected, "misdirected"),
    ];
    let known = REASONS.into_iter().find(|(code, _)| *code == error.code);
    known.map_or("ambiguous_request", |(_, reason)| reason)
}

#[cfg(test)]
pub(crate) mod tests;
