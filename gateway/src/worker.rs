//! One worker: a thread with its own runtime, listeners, tunnel endpoint and flows.
//!
//! ```text
//!   Command ──┐
//!   tick ─────┼──> run ──> tables, health, listeners, peers
//!   pool ─────┘                    │ read by
//!                     flows: tcp, http (requests)
//! ```
//!
//! Shares nothing on the hot path. Stands above the flows and starts them; what they need of it is
//! below them, in `shared`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use crate::limits;
use rialto_core::health::{self, Notice, Path, PeerRef};
use rialto_types::error::Chain;
use rialto_types::id::InstanceId;
use rialto_wire::identity::{self, Expected, Identity};
use rustls::pki_types::CertificateDer;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::access_log::AccessLog;
use crate::config::Capture;
use crate::datagrams::Batches;
use crate::http::Http;
use crate::ingress::Listeners;
use crate::metrics::{Metrics, PeerEvent};
use crate::shared::{self, Shared};
use crate::task_pool::TaskPool;
use crate::trace::Tracer;
use crate::tunnel::pool::{Event, PeerId, Pool};
use crate::tunnel::quic::{BindError, Tls};
use crate::tunnel::{Endpoint, Settings};

mod command;
mod detect;
mod flows;
mod inspect;
mod run;

use flows::Stream;

pub use crate::shared::Tables;
pub use command::{Command, Place, Start, StartError, Thread, start};
pub use inspect::{Inspection, to_json};

/// Handle on the worker of this thread; clones are handles on the same one.
#[derive(Clone)]
pub struct Worker {
    inner: Rc<Inner>,
}

struct Inner {
    shared: Shared,
    http: Rc<Http>,
    place: Place,
    gateway: InstanceId,
    identity: Identity,
    capture: Capture,
    listeners: RefCell<Listeners>,
    streams: TaskPool<Stream>,
    detector: Rc<detect::Detector>,
    /// Asks `run` to tell the peers at once of a change in health.
    summary_due: Notify,
    /// When the current interval began, and the refused connections in it.
    refusal_warnings: Cell<(Instant, u32)>,
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worker").field("gateway", &self.inner.gateway).finish_non_exhaustive()
    }
}

/// What a worker is made of.
struct Parts {
    place: Place,
    gateway: InstanceId,
    identity: Identity,
    carrier: Settings,
    capture: Capture,
    http: crate::config::Http,
    tables: Tables,
    metrics: Arc<Metrics>,
    access_log: AccessLog,
    tracer: Option<Tracer>,
    udp: crate::config::UdpLimits,
}

impl Worker {
    /// Must be called inside the `LocalSet` of the worker's runtime.
    fn new(parts: Parts) -> Result<Self, BindError> {
        let Parts { place, gateway, identity, carrier, capture, tables, metrics, .. } = parts;
        let (access_log, tracer) = (parts.access_log, parts.tracer);
        let tls = Tls {
            client: Arc::new(identity.client_config(Expected::Role(GATEWAY), &[])),
            server: Arc::new(
                identity.server_config(identity::Clients::Required(Expected::Role(GATEWAY)), &[]),
            ),
        };
        let endpoint = Endpoint::bind(&carrier, &tls)?;
        let no_socket = |source| BindError::Socket { address: carrier.quic.listen, source };
        let batches = Batches::new().map_err(no_socket)?;
        let workers = place.others.len() + 1;
        let inner = Rc::new_cyclic(|inner: &Weak<Inner>| {
            let pool = start_pool(inner, endpoint, gateway.clone());
            let (noticing, taking) = (inner.clone(), inner.clone());
            let notice = move |notice| {
                if let Some(inner) = noticing.upgrade() {
                    Worker { inner }.handle_notice(notice);
                }
            };
            let take = move |near| {
                if let Some(inner) = taking.upgrade() {
                    Worker { inner }.take(near);
                }
            };
            let reading = inner.clone();
            let read = move |port| {
                let reading = reading.clone();
                let task = async move {
                    let Some(inner) = reading.upgrade() else { return };
                    let read = Worker { inner }.read(port);
                    read.await;
                };
                tokio::task::spawn_local(task).abort_handle()
            };
            let (number, notice) = (place.number, Box::new(notice));
            let shared = Shared::new(shared::Parts {
                number,
                tables,
                notice,
                pool,
                metrics,
                access_log,
                tracer,
                batches,
                udp: parts.udp,
            });
            Inner {
                http: Rc::new(Http::new(shared.clone(), &parts.http, workers)),
                shared,
                place,
                gateway,
                identity,
                capture,
                listeners: RefCell::new(Listeners::new(capture, Rc::new(take), Rc::new(read))),
                streams: TaskPool::default(),
                detector: Rc::default(),
                summary_due: Notify::new(),
                refusal_warnings: Cell::new((Instant::now(), 0)),
            }
        });
        Ok(Self { inner })
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.inner.shared
    }

    #[cfg(test)]
    pub(crate) fn http(&self) -> &Http {
        &self.inner.http
    }

    fn handle_notice(&self, notice: Notice) {
        match notice {
            Notice::EndpointEjected { transport, address, duration } => {
                self.shared().metrics().ejections.inc();
                self.inner.summary_due.notify_one();
                self.inner.place.tell_others(|| Command::Ejected { transport, address, duration });
                tracing::debug!(%address, ?transport, ?duration, "endpoint ejected");
            }
            Notice::EndpointReturned { address, .. } => {
                self.inner.summary_due.notify_one();
                tracing::debug!(%address, "endpoint may serve again");
            }
            // Each worker has connections of its own to the peer, and sees the same.
            Notice::PeerUp { .. } | Notice::PeerDown { .. } | Notice::PeerDraining { .. }
                if !self.shared().is_first() => {}
            Notice::PeerUp { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is up");
            }
            Notice::PeerDown { cluster, gateway } => {
                tracing::warn!(%cluster, %gateway, "peer gateway is down");
            }
            Notice::PeerDraining { cluster, gateway } => {
                tracing::info!(%cluster, %gateway, "peer gateway is draining");
            }
        }
    }

    fn handle_pool(&self, event: Event) {
        let shared = self.shared();
        let count = |event, reason| {
            shared.metrics().peer_events.get_or_create(&PeerEvent { event, reason }).inc();
        };
        match event {
            Event::Up { peer, connection, dialled, format } => {
                count("up", if dialled { "dialled" } else { "accepted" });
                let reads = format.number();
                tracing::debug!(%peer, %connection, dialled, reads, "a peer's connection is up");
                let path = self.path(&peer);
                shared.observe(health::Event::PeerConnected { peer: as_ref(&peer), path });
            }
            Event::Down { peer, connection, reason } => {
                count("down", reason.label());
                tracing::debug!(%peer, %connection, %reason, "connection to peer gateway ended");
                if !shared.pool().is_connected(&peer) {
                    shared.observe(health::Event::PeerLost { peer: as_ref(&peer) });
                }
            }
            Event::DialFailed { peer, reason } => {
                count("dial_failed", reason.label());
                tracing::debug!(%peer, error = %Chain(&reason), "peer gateway cannot be dialled");
            }
            Event::Refused { address, reason } => {
                count("refused", reason.label());
                let error = Chain(&reason);
                if self.may_warn_of_refusal() {
                    tracing::warn!(%address, %error, "connection to the tunnel refused");
                } else {
                    tracing::debug!(%address, %error, "connection to the tunnel refused");
                }
            }
            Event::Stream { peer, send, recv } => self.serve(Stream { peer, send, recv }),
            Event::Summary { peer, services } => {
                let (cluster, summaries) = (&peer.cluster, &services[..]);
                shared.observe(health::Event::Summaries { cluster, summaries });
            }
            Event::Dead { peer, ports } => {
                let (cluster, ports) = (&peer.cluster, &ports[..]);
                shared.observe(health::Event::DeadPorts { cluster, ports });
            }
            Event::Draining { peer } => {
                shared.observe(health::Event::PeerDraining { peer: as_ref(&peer) });
            }
        }
        shared.tell_notices();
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

    fn path(&self, peer: &PeerId) -> Path {
        let members = self.shared().pool().members();
        let of_peer = members.iter().filter(|member| member.peer == *peer);
        of_peer.min_by_key(|member| member.silence).map_or(
            Path { rtt: Duration::ZERO, pto: Duration::ZERO },
            |member| Path { rtt: member.stats.round_trip, pto: member.stats.probe_timeout },
        )
    }
}

fn as_ref(peer: &PeerId) -> PeerRef<'_> {
    PeerRef { cluster: &peer.cluster, gateway: &peer.gateway }
}

const GATEWAY: rialto_types::id::Role = rialto_types::id::Role::Gateway;

/// Its callbacks say nothing before the worker is whole, and nothing after its end.
fn start_pool(inner: &Weak<Inner>, endpoint: Endpoint, gateway: InstanceId) -> Pool {
    let (asked, told) = (inner.clone(), inner.clone());
    Pool::start(
        endpoint,
        gateway,
        Box::new(move |certificates| match asked.upgrade() {
            Some(inner) => inner.identify(certificates),
            None => Err("the gateway is starting or stopping".into()),
        }),
        Box::new(move |event| {
            if let Some(inner) = told.upgrade() {
                Worker { inner }.handle_pool(event);
            }
        }),
    )
}

impl Inner {
    /// The gateway of another cluster that these certificates prove.
    fn identify(&self, certificates: &[CertificateDer<'static>]) -> Result<PeerId, String> {
        let now = identity::now();
        let id =
            self.identity.verify(certificates, &Expected::Role(GATEWAY), now).map_err(|error| {
                self.identity.count_refusal(error.reason());
                error.to_string()
            })?;
        let Some((_, gateway)) = id.as_part() else {
            return Err(format!("`{id}` is not a gateway"));
        };
        let tables = self.shared.tables();
        let domain = id.trust_domain();
        let known = tables.snapshot.clusters.values().find(|entry| entry.trust_domain == domain);
        match known {
            Some(entry) if entry.name == tables.local.cluster => {
                Err(format!("`{id}` is a gateway of this very cluster"))
            }
            // Who was taken out keeps its certificate, and only that has an end.
            Some(entry)
                if identity::peer::not_after(certificates).is_ok_and(|end| end < now)
                    && !entry.gateways.iter().any(|known| known.id == gateway) =>
            {
                self.identity.count_refusal("expired");
                Err(format!("the certificate of `{id}` expired, and the snapshot does not name it"))
            }
            Some(entry) => Ok(PeerId { cluster: entry.name.clone(), gateway }),
            None => Err(format!("`{id}` is of a cluster that the snapshot does not name")),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
