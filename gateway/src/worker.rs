//! A worker: one thread with its own runtime, listeners, tunnel endpoint and flows.
//!
//! ```text
//!   WorkerCommand ──┐
//!   tick ───────────┼──> run ──> tables, health, listeners, peers
//!   pool ───────────┘                    │ read by
//!                            flows: tcp, udp, http
//! ```
//!
//! Workers share nothing but counters on the hot path. This module starts the flows; the state that
//! they use is in `shared`, a lower layer.

use std::cell::{Cell, RefCell};
use std::rc::{Rc, Weak};
use std::sync::Arc;

use rialto_gateway_io::datagrams::UdpBatcher;
use rialto_gateway_io::scratch::ScratchBuffer;
use rialto_gateway_io::task_pool::TaskPool;
use rialto_gateway_tunnel::pool::{Authenticate, IdentityError, PeerId, PoolEvent, TunnelPool};
use rialto_gateway_tunnel::quic::{BindError, TunnelTls};
use rialto_gateway_tunnel::{ConnectionId, ConnectionLost, TunnelEndpoint};
use rialto_routing::health::{EndpointRef, GatewayZones, HealthEvent, HealthNotice};
use rialto_types::error::Chain;
use rialto_types::id::{InstanceId, Role, SpiffeId};
use rialto_wire::identity::{self, ExpectedPeer, Identity};
use rialto_wire::starvation;
use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::caller_tls::CallerTls;
use crate::config::CaptureMode;
use crate::http::HttpContext;
use crate::ingress::{Downstream, IngressListeners};
use crate::jwt::TokenVerifier;
use crate::limits;
use crate::metrics::{PeerEvent, Side, SideCounters};
use crate::shared::{
    DemandTracker, FlowGuard, FlowTelemetry, FlowTracker, HealthTracker, MachineLinks, TableStore,
    Tables, WorkerState,
};
use crate::traffic::TrafficCounters;
use crate::udp_flows::UdpFlows;

mod command;
mod detect;
mod drain;
mod explain;
mod flows;
mod inspect;
mod machines;
mod peers;
mod run;
mod shortages;
mod upkeep;

pub(crate) use flows::Frontend;
use flows::InboundStream;
use peers::peer_ref;

pub(crate) use command::{WorkerCommand, WorkerGroup, WorkerOptions, WorkerStartError, start};
pub(crate) use inspect::{WorkerDump, to_json};

pub(crate) struct Worker {
    pub(crate) shared: Rc<WorkerState>,
    pub(crate) http: Rc<HttpContext>,
    group: WorkerGroup,
    gateway: InstanceId,
    /// From the configuration; used unless the agent knows more.
    zones: GatewayZones,
    identity: Identity,
    capture: CaptureMode,
    caller_tls: Option<Arc<CallerTls>>,
    frontend: Option<&'static dyn Frontend>,
    pub(crate) listeners: RefCell<IngressListeners>,
    streams: TaskPool<InboundStream>,
    clients: TaskPool<(Box<Downstream>, FlowGuard)>,
    detector: detect::ProtocolDetector,
    /// Makes `run` send a health report to the peers immediately.
    report_due: Notify,
    /// When the current interval began, and the refused connections in it.
    refusal_warnings: Cell<(Instant, u32)>,
    /// A frontend's findings cost a pass over its table, so they follow a change within a second.
    has_stale_findings: Cell<bool>,
}

impl Worker {
    /// Must be called inside the `LocalSet` of the worker's runtime.
    fn new(options: WorkerOptions) -> Result<Rc<Self>, BindError> {
        let WorkerOptions { group, gateway, identity, mut tunnel, capture, metrics, .. } = options;
        let frontend = options.frontend;
        tunnel.is_outbound_only |= frontend.is_some();
        let endpoint = TunnelEndpoint::bind(&tunnel, &tunnel_tls(&identity))?;
        let siblings = (!group.others.is_empty()).then(|| group.connections.clone());
        let no_socket = |source| BindError::Socket { address: tunnel.quic.listen, source };
        let batches = UdpBatcher::new().map_err(no_socket)?;
        let telemetry = FlowTelemetry {
            access_log: options.access_log,
            tracer: options.tracer,
            taps: Default::default(),
            traffic: TrafficCounters::new(),
            counters: Side::BOTH.map(|side| SideCounters::new(&metrics, side)),
        };
        Ok(Rc::new_cyclic(|worker: &Weak<Self>| {
            let weak = worker.clone();
            let authenticate: Box<Authenticate> = Box::new(move |certificates| {
                weak.upgrade().ok_or(IdentityError::NotRunning)?.identify(certificates)
            });
            let on_event = Box::new(callback(worker, Self::handle_pool_event));
            let id = gateway.clone();
            let pool = TunnelPool::start(endpoint, id, siblings, authenticate, on_event);
            let shared = Rc::new(WorkerState {
                tables: TableStore::new(Tables::empty(options.cluster)),
                health: HealthTracker::new(Box::new(callback(worker, Self::handle_notice))),
                flows: FlowTracker::new(&metrics),
                udp_flows: UdpFlows::new(options.udp, metrics.udp_evictions.clone()),
                pool,
                demand: DemandTracker::default(),
                loops: Default::default(),
                machines: MachineLinks::new(&identity, &metrics),
                scratch: ScratchBuffer::new(metrics.memory.clone()),
                metrics,
                telemetry,
                udp_batcher: batches,
                tokens: TokenVerifier::new(options.keys),
                sends_early_data: options.sends_early_data,
            });
            let on_accept = Rc::new(callback(worker, Self::serve_client));
            let workers = group.others.len() + 1;
            let http = Rc::new(HttpContext::new(Rc::clone(&shared), &options.http));
            let spawn_udp = flows::udp_spawner(Rc::clone(&http), capture, frontend);
            let mut listeners = IngressListeners::new(capture, workers, on_accept, spawn_udp);
            listeners.mutual_tls = options.caller_tls.as_ref().map(|it| it.config.listen);
            Self {
                http,
                shared,
                group,
                gateway,
                identity,
                capture,
                frontend,
                caller_tls: options.caller_tls,
                zones: options.zones,
                listeners: RefCell::new(listeners),
                streams: TaskPool::new(limits::TASKS_IDLE_MAX),
                clients: TaskPool::new(limits::CLIENT_TASKS_IDLE_MAX),
                detector: detect::ProtocolDetector::default(),
                report_due: Notify::new(),
                refusal_warnings: Cell::new((Instant::now(), 0)),
                has_stale_findings: Cell::new(false),
            }
        }))
    }

    /// Whether this is worker 0, which logs the events that all workers see.
    fn is_first(&self) -> bool {
        self.group.index == 0
    }

    fn handle_notice(self: &Rc<Self>, notice: HealthNotice) {
        match notice {
            HealthNotice::EndpointEjected { service, transport, address, duration } => {
                self.shared.metrics.ejections.inc();
                self.report_due.notify_one();
                self.group.broadcast(move |other| {
                    let endpoint = EndpointRef { service: &service, transport, address };
                    let event = HealthEvent::EjectedElsewhere { endpoint, duration };
                    other.shared.health.observe(event);
                    other.report_due.notify_one();
                });
                tracing::debug!(%address, ?transport, ?duration, "endpoint ejected");
            }
            HealthNotice::EndpointReturned { address, .. } => {
                self.report_due.notify_one();
                tracing::debug!(%address, "endpoint is no longer ejected");
            }
            // Every worker sees the same peer events, so only the first logs them.
            HealthNotice::PeerUp { .. }
            | HealthNotice::PeerDown { .. }
            | HealthNotice::PeerDraining { .. }
                if !self.is_first() => {}
            HealthNotice::PeerUp { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is up");
            }
            HealthNotice::PeerDown { cluster, gateway } => {
                let peer = PeerId::new(cluster.clone(), gateway.clone());
                if self.shared.demand.is_on_demand() && !self.shared.pool.is_wanted(&peer) {
                    tracing::debug!(%cluster, %gateway, "unused tunnel to peer gateway closed");
                } else {
                    tracing::warn!(%cluster, %gateway, "peer gateway is down");
                }
            }
            HealthNotice::PeerDraining { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is draining");
            }
        }
    }

    fn handle_pool_event(self: &Rc<Self>, event: PoolEvent) {
        let shared = &self.shared;
        let count = |event, reason| {
            shared.metrics.peer_events.get_or_create(&PeerEvent { event, reason }).inc();
        };
        shared.flows.activity.mark();
        match event {
            PoolEvent::Up { peer, .. }
            | PoolEvent::Down { peer, .. }
            | PoolEvent::Report { peer }
            | PoolEvent::Draining { peer }
                if !self.is_call_target(&peer) => {}
            PoolEvent::Borrowed { peer } => self.handle_connected(&peer),
            PoolEvent::BorrowedLost { peer } => self.handle_disconnected(&peer),
            PoolEvent::Up { peer, connection, dialled, format } => {
                count("up", if dialled { "dialled" } else { "accepted" });
                let reads = format.number();
                tracing::debug!(%peer, %connection, dialled, reads, "a peer's connection is up");
                self.handle_connected(&peer);
            }
            PoolEvent::Down { peer, connection, reason } => {
                count("down", reason.label());
                log_connection_end(&peer, connection, &reason);
                self.handle_disconnected(&peer);
            }
            PoolEvent::DialFailed { peer, reason } => {
                count("dial_failed", reason.label());
                tracing::debug!(%peer, error = %Chain(&reason), "peer gateway cannot be dialled");
            }
            PoolEvent::Refused { address, reason } => {
                count("refused", reason.label());
                let error = Chain(&reason);
                let is_own_delay = reason.may_be_delay() && starvation::is_starved();
                if !is_own_delay && self.may_warn_of_refusal() {
                    tracing::warn!(%address, %error, "connection to the tunnel refused");
                } else {
                    tracing::debug!(%address, %error, "connection to the tunnel refused");
                }
            }
            // Dropping the stream resets it.
            PoolEvent::Stream { .. } if self.frontend.is_some() => {}
            PoolEvent::Stream { peer, send, recv } => {
                self.serve_inbound(InboundStream { peer, send, recv })
            }
            PoolEvent::Report { peer } => self.apply_report(&peer),
            PoolEvent::Overdue => self.review_peers(),
            PoolEvent::Draining { peer } => {
                shared.health.observe(HealthEvent::PeerDraining { peer: peer_ref(&peer) });
            }
        }
        shared.health.dispatch_notices();
    }

    fn may_warn_of_refusal(&self) -> bool {
        let (began, count) = match self.refusal_warnings.get() {
            (began, _) if began.elapsed() >= limits::REFUSAL_WARNING_INTERVAL => {
                (Instant::now(), 0)
            }
            current => current,
        };
        self.refusal_warnings.set((began, count.saturating_add(1)));
        count < limits::REFUSAL_WARNINGS_MAX
    }

    /// Verifies the certificate chain and returns the remote gateway that it identifies.
    fn identify(&self, certificates: &[CertificateDer<'static>]) -> Result<PeerId, IdentityError> {
        let now = identity::now();
        let verified = self.identity.verify(certificates, &ExpectedPeer::TunnelClient, now);
        let verified = verified.inspect_err(|error| self.identity.count_refusal(error.reason()));
        let id = verified.map_err(IdentityError::Invalid)?;
        let Some((_, gateway)) = id.as_component() else {
            return Err(IdentityError::NotGateway(id));
        };
        let tables = self.shared.tables.current();
        let domain = id.trust_domain();
        let edge = id.as_edge().map(|(name, _)| SpiffeId::edge_caller(&domain, &name));
        let is_edge_and_gateway = edge.is_some() != self.frontend.is_some();
        match tables.snapshot.clusters.values().find(|entry| entry.trust_domain == domain) {
            // Within a cluster, only a relay's gateways and its edges connect.
            Some(entry)
                if entry.name == tables.local.cluster && !(entry.relay && is_edge_and_gateway) =>
            {
                Err(IdentityError::Local(id))
            }
            // A removed gateway keeps its certificate, so expiry is the only way to lock it out.
            // No snapshot lists edges, so the grace period always applies to them.
            Some(entry)
                if edge.is_none()
                    && identity::peer::not_after(certificates).is_ok_and(|end| end < now)
                    && !entry.gateways.iter().any(|known| known.id == gateway) =>
            {
                self.identity.count_refusal("expired");
                Err(IdentityError::Expired(id))
            }
            Some(entry) => Ok(PeerId { cluster: entry.name.clone(), gateway, edge }),
            None => Err(IdentityError::UnknownCluster(id)),
        }
    }
}

/// Wraps a method as a callback, which does nothing before the worker is constructed or after it is
/// dropped.
fn callback<T>(worker: &Weak<Worker>, method: fn(&Rc<Worker>, T)) -> impl Fn(T) + use<T> {
    let worker = worker.clone();
    move |event| {
        if let Some(worker) = worker.upgrade() {
            method(&worker, event);
        }
    }
}

fn tunnel_tls(identity: &Identity) -> TunnelTls {
    let client_auth = identity::ClientAuth::Required(ExpectedPeer::TunnelClient);
    TunnelTls {
        client: Arc::new(identity.client_config(ExpectedPeer::Role(Role::Gateway), &[])),
        server: Arc::new(identity.server_config(client_auth, &[])),
    }
}

/// A timeout resets the connection's flows, so the log shows it by default.
fn log_connection_end(peer: &PeerId, connection: ConnectionId, reason: &ConnectionLost) {
    if matches!(reason, ConnectionLost::IdleTimeout(_)) {
        tracing::info!(%peer, %connection, %reason, "connection to peer gateway timed out");
    } else {
        tracing::debug!(%peer, %connection, %reason, "connection to peer gateway ended");
    }
}

#[cfg(test)]
pub(crate) mod tests;
