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
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use rialto_core::health::{self, HealthNotice, PathStats, PeerRef};
use rialto_types::error::Chain;
use rialto_types::id::InstanceId;
use rialto_wire::identity::{self, ExpectedPeer, Identity};
use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::access_log::AccessLog;
use crate::config::CaptureMode;
use crate::datagrams::UdpBatcher;
use crate::http::HttpContext;
use crate::ingress::IngressListeners;
use crate::metrics::{Metrics, PeerEvent};
use crate::shared::{self, WorkerState};
use crate::task_pool::TaskPool;
use crate::trace::Tracer;
use crate::tunnel::pool::{PeerId, PoolEvent, TunnelPool};
use crate::tunnel::quic::{BindError, TunnelTls};
use crate::tunnel::{TunnelEndpoint, TunnelOptions};

mod command;
mod detect;
mod flows;
mod inspect;
mod run;

use flows::InboundStream;

pub use crate::shared::Tables;
pub use command::{
    WorkerCommand, WorkerGroup, WorkerOptions, WorkerStartError, WorkerThread, start,
};
pub use inspect::{WorkerDump, to_json};

/// A handle to this thread's worker. Clones refer to the same worker.
#[derive(Clone)]
pub struct Worker {
    inner: Rc<WorkerInner>,
}

struct WorkerInner {
    shared: WorkerState,
    http: Rc<HttpContext>,
    group: WorkerGroup,
    gateway: InstanceId,
    identity: Identity,
    capture: CaptureMode,
    listeners: RefCell<IngressListeners>,
    streams: TaskPool<InboundStream>,
    detector: Rc<detect::ProtocolDetector>,
    /// Makes `run` send a health summary to the peers immediately.
    summary_due: Notify,
    /// When the current interval began, and the refused connections in it.
    refusal_warnings: Cell<(Instant, u32)>,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("gateway", &self.inner.gateway).finish_non_exhaustive()
    }
}

/// The arguments of [`Worker::new`].
struct WorkerParts {
    group: WorkerGroup,
    gateway: InstanceId,
    identity: Identity,
    tunnel: TunnelOptions,
    capture: CaptureMode,
    http: crate::config::HttpConfig,
    tables: Tables,
    metrics: Arc<Metrics>,
    access_log: AccessLog,
    tracer: Option<Tracer>,
    udp: crate::config::UdpLimits,
}

impl Worker {
    /// Must be called inside the `LocalSet` of the worker's runtime.
    fn new(parts: WorkerParts) -> Result<Self, BindError> {
        let WorkerParts { group, gateway, identity, tunnel, capture, tables, metrics, .. } = parts;
        let access_log = parts.access_log;
        let tracer = parts.tracer;
        let tls =
            TunnelTls {
                client: Arc::new(identity.client_config(ExpectedPeer::Role(GATEWAY), &[])),
                server: Arc::new(identity.server_config(
                    identity::ClientAuth::Required(ExpectedPeer::Role(GATEWAY)),
                    &[],
                )),
            };
        let endpoint = TunnelEndpoint::bind(&tunnel, &tls)?;
        let no_socket = |source| BindError::Socket { address: tunnel.quic.listen, source };
        let batches = UdpBatcher::new().map_err(no_socket)?;
        let workers = group.others.len() + 1;
        let inner = Rc::new_cyclic(|inner: &Weak<WorkerInner>| {
            let pool = start_pool(inner, endpoint, gateway.clone());
            let for_notices = inner.clone();
            let for_accepts = inner.clone();
            let notice = move |notice| {
                if let Some(inner) = for_notices.upgrade() {
                    Worker { inner }.handle_notice(notice);
                }
            };
            let on_accept = move |client| {
                if let Some(inner) = for_accepts.upgrade() {
                    Worker { inner }.serve_client(client);
                }
            };
            let reading = inner.clone();
            let read = move |port| {
                let reading = reading.clone();
                let task = async move {
                    let Some(inner) = reading.upgrade() else { return };
                    let read = Worker { inner }.serve_udp(port);
                    read.await;
                };
                tokio::task::spawn_local(task).abort_handle()
            };
            let index = group.index;
            let notice = Box::new(notice);
            let shared = WorkerState::new(shared::WorkerStateParts {
                index,
                tables,
                notice,
                pool,
                metrics,
                access_log,
                tracer,
                batches,
                udp: parts.udp,
            });
            WorkerInner {
                http: Rc::new(HttpContext::new(shared.clone(), &parts.http, workers)),
                shared,
                group,
                gateway,
                identity,
                capture,
                listeners: RefCell::new(IngressListeners::new(
                    capture,
                    Rc::new(on_accept),
                    Rc::new(read),
                )),
                streams: TaskPool::default(),
                detector: Rc::default(),
                summary_due: Notify::new(),
                refusal_warnings: Cell::new((Instant::now(), 0)),
            }
        });
        Ok(Self { inner })
    }

    pub(crate) fn shared(&self) -> &WorkerState {
        &self.inner.shared
    }

    #[cfg(test)]
    pub(crate) fn http(&self) -> &HttpContext {
        &self.inner.http
    }

    fn handle_notice(&self, notice: HealthNotice) {
        match notice {
            HealthNotice::EndpointEjected { transport, address, duration } => {
                self.shared().metrics().ejections.inc();
                self.inner.summary_due.notify_one();
                self.inner.group.broadcast(|| WorkerCommand::Ejected {
                    transport,
                    address,
                    duration,
                });
                tracing::debug!(%address, ?transport, ?duration, "endpoint ejected");
            }
            HealthNotice::EndpointReturned { address, .. } => {
                self.inner.summary_due.notify_one();
                tracing::debug!(%address, "endpoint is no longer ejected");
            }
            // Every worker sees the same peer events, so only the first logs them.
            HealthNotice::PeerUp { .. }
            | HealthNotice::PeerDown { .. }
            | HealthNotice::PeerDraining { .. }
                if !self.shared().is_first() => {}
            HealthNotice::PeerUp { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is up");
            }
            HealthNotice::PeerDown { cluster, gateway } => {
                tracing::warn!(%cluster, %gateway, "peer gateway is down");
            }
            HealthNotice::PeerDraining { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is draining");
            }
        }
    }

    fn handle_pool(&self, event: PoolEvent) {
        let shared = self.shared();
        let count = |event, reason| {
            shared.metrics().peer_events.get_or_create(&PeerEvent { event, reason }).inc();
        };
        match event {
            PoolEvent::Up { peer, connection, dialled, format } => {
                count("up", if dialled { "dialled" } else { "accepted" });
                let reads = format.number();
                tracing::debug!(%peer, %connection, dialled, reads, "a peer's connection is up");
                let path = self.path(&peer);
                shared.observe(health::HealthEvent::PeerConnected { peer: as_ref(&peer), path });
            }
            PoolEvent::Down { peer, connection, reason } => {
                count("down", reason.label());
                tracing::debug!(%peer, %connection, %reason, "connection to peer gateway ended");
                if !shared.pool().is_connected(&peer) {
                    shared.observe(health::HealthEvent::PeerLost { peer: as_ref(&peer) });
                }
            }
            PoolEvent::DialFailed { peer, reason } => {
                count("dial_failed", reason.label());
                tracing::debug!(%peer, error = %Chain(&reason), "peer gateway cannot be dialled");
            }
            PoolEvent::Refused { address, reason } => {
                count("refused", reason.label());
                let error = Chain(&reason);
                if self.may_warn_of_refusal() {
                    tracing::warn!(%address, %error, "connection to the tunnel refused");
                } else {
                    tracing::debug!(%address, %error, "connection to the tunnel refused");
                }
            }
            PoolEvent::Stream { peer, send, recv } => {
                self.serve_inbound(InboundStream { peer, send, recv })
            }
            PoolEvent::Summary { peer, services } => {
                let cluster = &peer.cluster;
                let summaries = &services[..];
                shared.observe(health::HealthEvent::Summaries { cluster, summaries });
            }
            PoolEvent::DeadPorts { peer, ports } => {
                let cluster = &peer.cluster;
                let ports = &ports[..];
                shared.observe(health::HealthEvent::DeadPorts { cluster, ports });
            }
            PoolEvent::Draining { peer } => {
                shared.observe(health::HealthEvent::PeerDraining { peer: as_ref(&peer) });
            }
        }
        shared.dispatch_notices();
    }

    fn may_warn_of_refusal(&self) -> bool {
        let (began, count) = match self.inner.refusal_warnings.get() {
            (began, _) if began.elapsed() >= limits::REFUSAL_WARNING_INTERVAL => {
                (Instant::now(), 0)
            }
            current => current,
        };
        self.inner.refusal_warnings.set((began, count.saturating_add(1)));
        count < limits::REFUSAL_WARNINGS_MAX
    }

    fn path(&self, peer: &PeerId) -> PathStats {
        let connections = self.shared().pool().connections();
        let of_peer = connections.iter().filter(|report| report.peer == *peer);
        of_peer.min_by_key(|report| report.idle_time).map_or(
            PathStats { rtt: Duration::ZERO, pto: Duration::ZERO },
            |report| PathStats { rtt: report.stats.round_trip, pto: report.stats.probe_timeout },
        )
    }
}

fn as_ref(peer: &PeerId) -> PeerRef<'_> {
    PeerRef { cluster: &peer.cluster, gateway: &peer.gateway }
}

const GATEWAY: rialto_types::id::Role = rialto_types::id::Role::Gateway;

/// Starts the pool. Its callbacks do nothing before the worker is constructed or after it is
/// dropped.
fn start_pool(
    inner: &Weak<WorkerInner>,
    endpoint: TunnelEndpoint,
    gateway: InstanceId,
) -> TunnelPool {
    let for_auth = inner.clone();
    let for_events = inner.clone();
    TunnelPool::start(
        endpoint,
        gateway,
        Box::new(move |certificates| match for_auth.upgrade() {
            Some(inner) => inner.identify(certificates),
            None => Err("the gateway is starting or stopping".into()),
        }),
        Box::new(move |event| {
            if let Some(inner) = for_events.upgrade() {
                Worker { inner }.handle_pool(event);
            }
        }),
    )
}

impl WorkerInner {
    /// Verifies the certificate chain and returns the remote gateway that it identifies.
    fn identify(&self, certificates: &[CertificateDer<'static>]) -> Result<PeerId, String> {
        let now = identity::now();
        let id = self.identity.verify(certificates, &ExpectedPeer::Role(GATEWAY), now).map_err(
            |error| {
                self.identity.count_refusal(error.reason());
                error.to_string()
            },
        )?;
        let Some((_, gateway)) = id.as_component() else {
            return Err(format!("`{id}` is not a gateway"));
        };
        let tables = self.shared.tables();
        let domain = id.trust_domain();
        let known = tables.snapshot.clusters.values().find(|entry| entry.trust_domain == domain);
        match known {
            Some(entry) if entry.name == tables.local.cluster => {
                Err(format!("`{id}` is a gateway of the local cluster"))
            }
            // A removed gateway keeps its certificate, so expiry is the only way to lock it out.
            Some(entry)
                if identity::peer::not_after(certificates).is_ok_and(|end| end < now)
                    && !entry.gateways.iter().any(|known| known.id == gateway) =>
            {
                self.identity.count_refusal("expired");
                Err(format!(
                    "the certificate of `{id}` expired, and the gateway is not in the snapshot"
                ))
            }
            Some(entry) => Ok(PeerId { cluster: entry.name.clone(), gateway }),
            None => Err(format!("`{id}` belongs to a cluster that is not in the snapshot")),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
