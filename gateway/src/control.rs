//! Gateway lifecycle: identity, subscriptions, admin endpoints and shutdown.
//!
//! ```text
//!   agent socket  ─> identity ───────────────────┐
//!   control plane ─> snapshot ─> trust anchors ──┼─> worker threads (data path)
//!   agent         ─> local table ────────────────┘         │
//!   admin         <─ metrics, readiness <──────────────────┘
//! ```
//!
//! This module runs on the process's multi-thread runtime. Each worker has its own runtime.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use prometheus_client::registry::Registry;
use rialto_gateway_stores::filters::{FilterStore, ModuleLoader};
use rialto_gateway_tunnel::quic;
use rialto_routing::health::GatewayZones;
use rialto_routing::runtime::Runtime;
use rialto_types::api::tap::{TapBatch, TapPoll};
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::edge::{EdgeExplainRequest, EdgeExplanation, EdgeTable};
use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, Role, TrustDomain};
use rialto_types::inventory::{CertificateSummary, EndpointList, EndpointsRequest};
use rialto_types::local::LocalTable;
use rialto_types::quota::{Demands, QuotaShares};
use rialto_types::resource::cluster::{bridge_trust_domain, trust_domain};
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::TrafficReport;
use rialto_wire::admin::{self, Admin};
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{self, IdentityDir, LocalComponent};
use rialto_wire::grpc::Routing;
use rialto_wire::identity::{Identity, TrustBundle};
use rialto_wire::reload;
use rialto_wire::subscribe::{self, ConfigHandler, HandlerError, UsedImports};
use tokio::net::TcpListener;
use tokio::sync::{Notify, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::caller_tls::CallerTls;
use crate::config::Config;
use crate::edge::{self, EdgeConfig, EdgeControl, EdgeUpdate};
use crate::jwt::KeyStore;
use crate::limits;
use crate::metrics::Metrics;
use crate::outbox::Outbox;
use crate::quota::LocalQuotas;
use crate::shared::Tables;
use crate::worker::{self, Worker, WorkerGroup, WorkerOptions};
use crate::workers::{Stopping, WorkerThreads, Workers};

mod address_check;
mod anchors;
mod lifecycle;
mod reload_state;
mod safeguards;
mod subsets;
mod telemetry;
mod traffic_reports;

use anchors::{fingerprints, insert_anchor, read_anchors};
use lifecycle::DrainOptions;
use reload_state::ReloadState;
use safeguards::Safeguards;
use telemetry::Telemetry;

/// Runs a gateway until `stop`, then drains it.
///
/// Boxed, so that the future is compiled in this package and not again in its caller.
#[inline(never)]
pub fn run(config: Config, stop: CancellationToken) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(run_started(Gateway::start(config), stop))
}

/// Runs an edge gateway until `stop`, then drains it.
#[inline(never)]
pub fn run_edge(
    config: EdgeConfig,
    stop: CancellationToken,
) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(run_started(Gateway::start_edge(config), stop))
}

async fn run_started(
    starting: impl Future<Output = anyhow::Result<Gateway>>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let gateway = tokio::select! {
        gateway = starting => gateway?,
        () = stop.cancelled() => return Ok(()),
    };
    gateway.run_until(stop).await
}

pub struct Gateway {
    drain: DrainOptions,
    inherited: (ReloadState, Instant),
    control: Arc<GatewayControl>,
    admin: SocketAddr,
    threads: WorkerThreads,
    telemetry: Telemetry,
    tasks: JoinSet<&'static str>,
    control_plane: ControlPlaneNodes,
}

impl Gateway {
    /// Starts the gateway. Waits for the agent only if no identity is stored yet.
    pub async fn start(config: Config) -> anyhow::Result<Self> {
        config.check()?;
        Self::start_as(config, None).await
    }

    /// Like [`Self::start`], for an edge gateway.
    pub async fn start_edge(config: EdgeConfig) -> anyhow::Result<Self> {
        config.check()?;
        Self::start_as(config.common(), Some(&config)).await
    }

    async fn start_as(config: Config, edge: Option<&EdgeConfig>) -> anyhow::Result<Self> {
        let identity_dir = IdentityDir::new(config.data_folder.join("identity"));
        let id = config.id()?.clone();
        let inherited = (ReloadState::inherited(&id)?, Instant::now());
        let introducer = config.bootstrap_source()?;
        let grace = config.certificate_grace;
        let own = edge.map(|edge| LocalComponent::edge(edge.gateway.clone(), id.clone()));
        let own = own.unwrap_or_else(|| LocalComponent::new(Role::Gateway, id.clone()));
        let enrolled = enroll::load_or_bootstrap(&identity_dir, &introducer, &own, grace);
        let enrolled = enrolled.await.context("no identity for this gateway")?;
        let contacts = enrolled.contacts;
        let cluster = contacts.cluster.clone().context("the identity is of no cluster")?;
        let identity = Identity::new(enrolled.svid, enrolled.bundle).with_grace(grace);
        let listener = reload::sockets::listen(config.admin)
            .await
            .with_context(|| format!("cannot listen on the admin address {}", config.admin))?;
        let admin = listener.local_addr().context("the admin listener has no address")?;

        let edge = edge.map(|edge| EdgeControl::new(edge, &cluster));
        let (memory, filters) = (config.memory_budget(), FilterStore::new(module_loader(&config)));
        let metrics = Arc::new(Metrics { memory, filters: filters.into(), ..Metrics::default() });
        let (access_log, tracer, telemetry) = telemetry::start(&config, (&id, &cluster), &metrics)?;
        let mut tunnel = config.tunnel_options(&metrics);
        tunnel.quic.secret = quic::ResetSecret::load_or_create(&config.data_folder);
        let directory = Some(config.data_folder.join("jwks"));
        let keys =
            Arc::new(KeyStore::new(config.jwks.clone(), directory, metrics.jwks_fetches.clone()));
        let setup = WorkerOptions {
            sends_early_data: config.tunnel.early_data,
            group: WorkerGroup::default(),
            zones: GatewayZones::new(config.zone.as_ref(), config.replica_zones.iter()),
            gateway: id.clone(),
            identity: identity.clone(),
            tunnel,
            capture: config.capture,
            caller_tls: config.caller_tls.clone().map(CallerTls::start).transpose()?,
            frontend: edge.as_ref().map(|_| edge::FRONTEND),
            http: config.http,
            cluster: cluster.clone(),
            metrics: Arc::clone(&metrics),
            access_log,
            tracer,
            udp: config.udp,
            keys,
        };
        let (workers, threads, address) = Workers::start(config.workers(), &setup).await?;
        tracing::info!(%address, %admin, gateway = %id, %cluster, "gateway is up");

        let control = Arc::new(GatewayControl::new(&config, &setup, workers, edge));
        let component = subscribe::JoinedComponent {
            identity,
            contacts,
            identity_dir,
            bootstrap: introducer,
            table: subscribe::restore_table(&config.data_folder, &*control).await,
            data_dir: config.data_folder.clone(),
            advertise: config.advertise_address().filter(|_| control.edge.is_none()),
            advertise_tcp: config.tunnel.advertise_tcp.clone(),
            zone: config.zone.clone(),
            snapshot_status: control.snapshot_state.clone(),
            agent_connected: control.agent_connected.clone(),
        };
        let mut tasks = control.spawn_tasks(listener, &setup);
        control.provide_reload_state(id);
        let control_plane = component.start(control.clone(), &mut tasks);
        let drain = DrainOptions::new(&config);
        Ok(Self { drain, inherited, control, admin, threads, telemetry, tasks, control_plane })
    }

    pub fn admin_address(&self) -> SocketAddr {
        self.admin
    }

    /// Serves until `stop`, then stops accepting and drains open flows.
    pub async fn run_until(mut self, stop: CancellationToken) -> anyhow::Result<()> {
        let control = &self.control;

        let (within, failed) = tokio::select! {
            within = control.wait_for_drain(self.drain, &stop) => (within, None),
            Err(error) = control.take_over(self.inherited, &self.threads.sockets) => {
                (control.abandon_reload().await, Some(error))
            }
            Some(ended) = self.tasks.join_next() => (self.drain.time_max, Some(task_error(ended))),
            () = control.workers.any_exited() => {
                (self.drain.time_max, Some(task_error(Ok("a worker"))))
            }
        };
        tracing::info!("gateway is draining");
        control.drain(self.threads, within).await;
        self.tasks.shutdown().await;
        if failed.is_none() {
            self.control_plane.notify_shutdown().await;
        }
        self.telemetry.finish().await;
        tracing::info!("gateway has stopped");
        failed.map_or(Ok(()), Err)
    }
}

fn module_loader(config: &Config) -> ModuleLoader {
    ModuleLoader {
        config: config.wasm_modules.clone(),
        directory: Some(config.data_folder.join("wasm")),
    }
}

fn task_error(ended: Result<&str, JoinError>) -> anyhow::Error {
    match ended {
        Ok(component) => anyhow::anyhow!("{component} ended"),
        Err(error) => anyhow::Error::new(error).context("a task of the gateway panicked"),
    }
}

/// Gateway-wide state, updated by the subscriptions and read by the admin endpoints.
struct GatewayControl {
    cluster: ClusterName,
    local_domain: TrustDomain,
    identity: Identity,
    workers: Workers,
    keys: Arc<KeyStore>,
    metrics: Arc<Metrics>,
    registry: Registry,
    snapshot_state: watch::Sender<subscribe::SubscriptionStatus>,
    agent_connected: watch::Sender<bool>,
    has_table: watch::Sender<bool>,
    /// Trust anchors of other clusters, from the current snapshot.
    anchors: watch::Sender<Vec<(TrustDomain, Vec<u8>)>>,
    /// CAs replaced by rotation. Existing connections that they authenticated may stay open.
    rotated_cas: watch::Sender<TrustBundle>,
    /// During shutdown: whether the platform still routes connections to this gateway.
    routing: watch::Sender<Routing>,
    is_stopping: watch::Sender<bool>,
    /// Traffic reports waiting to be sent to the control plane.
    traffic: Outbox<TrafficReport>,
    quotas: LocalQuotas,
    safeguards: Safeguards,
    /// Notified when the workers have a new snapshot or local table.
    tables_changed: Notify,
    /// Runtime counters for the current snapshot. The next snapshot's are derived from them.
    runtime: watch::Sender<Runtime>,
    /// The idle timeout of imports, if the cluster imports on request.
    import_timeout: watch::Sender<Option<Duration>>,
    /// Locked until the workers have its table, so that they get the tables in order.
    subsets: tokio::sync::Mutex<subsets::SubsetView>,
    /// `None` for an east-west gateway.
    edge: Option<EdgeControl>,
}

#[async_trait::async_trait]
impl ConfigHandler for GatewayControl {
    async fn apply(&self, snapshot: Arc<Snapshot>) -> Result<(), HandlerError> {
        self.safeguards.apply_snapshot(&snapshot);
        let anchors = read_anchors(&snapshot, &self.local_domain)?;
        let index = i64::try_from(snapshot.revision.index).unwrap_or(i64::MAX);
        self.anchors.send_replace(anchors);
        self.import_timeout.send_replace(snapshot.on_demand().and_then(|it| it.request_timeout()));
        self.merge_anchors();
        // Workers that have stopped serve nothing that the snapshot forbids, so that is no refusal.
        if let Some(edge) = &self.edge {
            let _ = self.update_edge(edge, EdgeUpdate::Snapshot(snapshot)).await;
        } else {
            let runtime = self.prepare_snapshot(&snapshot);
            let new = Arc::clone(&snapshot);
            let mut subsets = self.subsets.lock().await;
            let local = subsets.handle_snapshot(&snapshot);
            let update = |old: Tables| Tables {
                snapshot: new,
                runtime,
                local: local.unwrap_or(old.local),
                ..old
            };
            let _ = self.workers.update_tables(update).await;
            self.keys.retain(&snapshot);
            self.metrics.filters.retain(&snapshot);
        }
        self.metrics.snapshot_index.set(index);
        self.tables_changed.notify_one();
        Ok(())
    }

    async fn apply_table(&self, table: Arc<LocalTable>) {
        let applied = match &self.edge {
            Some(edge) => self.update_edge(edge, EdgeUpdate::Local(table)).await,
            None => {
                let mut subsets = self.subsets.lock().await;
                let local = subsets.handle_table(table);
                self.workers.update_tables(|old| Tables { local, ..old }).await
            }
        };
        if applied.is_ok() {
            self.has_table.send_replace(true);
            self.tables_changed.notify_one();
        }
    }

    async fn apply_edge_table(&self, table: Arc<EdgeTable>) {
        if let Some(edge) = &self.edge {
            // An error only means that the gateway is stopping.
            let _ = self.update_edge(edge, EdgeUpdate::Routes(table)).await;
        }
    }

    async fn explain(&self, request: ExplainRequest) -> Result<Explanation, Problem> {
        let explained = self.workers.request_first(move |worker| worker.explain(&request)).await;
        explained.map_err(|error| Problem::new(Code::Internal, error.to_string()))
    }

    async fn endpoints(&self, request: EndpointsRequest) -> Result<EndpointList, Problem> {
        let listed = self.workers.request_first(move |worker| worker.endpoints(&request)).await;
        listed.map_err(|error| Problem::new(Code::Internal, error.to_string()))
    }

    async fn explain_edge(&self, request: EdgeExplainRequest) -> Result<EdgeExplanation, Problem> {
        let explained =
            self.workers.request_first(move |worker| edge::explain(worker, &request)).await;
        let explained = explained.map_err(|it| Problem::new(Code::Internal, it.to_string()))?;
        let text =
            "the edge has no configuration yet; `rialto check` shows if it reaches its agent";
        explained.ok_or_else(|| Problem::new(Code::GatewaySilent, text))
    }

    async fn poll_tap(&self, poll: TapPoll) -> Result<TapBatch, Problem> {
        let (calls_max, now) = (poll.calls_max, std::time::Instant::now());
        let take = move |worker: &Worker| worker.shared.poll_tap(&poll, now);
        let batches = self.workers.request_all(take).await;
        let batches = batches.map_err(|Stopping| Problem::new(Code::Draining, "it is stopping"))?;
        Ok(TapBatch::merge(batches.into_iter().collect::<Result<Vec<_>, _>>()?, calls_max))
    }

    async fn next_traffic(&self) -> TrafficReport {
        self.traffic.take().await
    }

    async fn next_demands(&self) -> Demands {
        self.quotas.demands.take().await
    }

    /// An edge looks up no names, so it requests what its routes lead to.
    async fn take_used_imports(&self) -> Option<UsedImports> {
        let idle_timeout = (*self.import_timeout.borrow())?;
        let services = match &self.edge {
            Some(edge) => edge.routed_imports(),
            None => {
                let used = self.workers.request_all(|worker| worker.shared.demand.take_used());
                used.await.ok()?.into_iter().flatten().collect()
            }
        };
        Some(UsedImports { idle_timeout, services })
    }

    fn apply_shares(&self, shares: &QuotaShares) {
        self.quotas.apply_shares(shares);
    }

    fn apply_routing(&self, routing: Routing) {
        self.routing.send_replace(routing);
    }

    fn confirm_table(&self) {
        self.safeguards.confirm_table();
    }

    fn findings(&self) -> Option<watch::Receiver<Vec<Finding>>> {
        Some(self.metrics.findings.subscribe())
    }

    fn certificates(&self) -> Vec<CertificateSummary> {
        self.edge.iter().flat_map(|edge| edge.state.certificates.summaries()).collect()
    }
}

impl GatewayControl {
    fn new(
        config: &Config,
        setup: &WorkerOptions,
        workers: Workers,
        edge: Option<EdgeControl>,
    ) -> Self {
        let WorkerOptions { cluster, identity, metrics, keys, .. } = setup;
        let mut registry = Registry::default();
        metrics.register(identity, &mut registry);
        if let Some(edge) = &edge {
            edge.state.register(&mut registry);
        }
        Self {
            cluster: cluster.clone(),
            local_domain: trust_domain(cluster),
            identity: identity.clone(),
            workers,
            keys: Arc::clone(keys),
            metrics: Arc::clone(metrics),
            registry,
            snapshot_state: watch::Sender::default(),
            agent_connected: watch::Sender::default(),
            has_table: watch::Sender::default(),
            anchors: watch::Sender::default(),
            rotated_cas: watch::Sender::default(),
            routing: watch::Sender::default(),
            is_stopping: watch::Sender::default(),
            traffic: Outbox::new(limits::TRAFFIC_REPORTS_WAITING_MAX),
            quotas: LocalQuotas::new(cluster.clone()),
            safeguards: Safeguards::new(config.caller_grace()),
            tables_changed: Notify::new(),
            runtime: watch::Sender::default(),
            import_timeout: watch::Sender::default(),
            subsets: Default::default(),
            edge,
        }
    }

    async fn update_edge(&self, edge: &EdgeControl, update: EdgeUpdate) -> Result<(), Stopping> {
        let stores = (&*self.keys, &*self.metrics.filters);
        edge.update(update, &self.workers, stores, |it| self.prepare_snapshot(it)).await
    }

    /// Derives the counters, quotas and keys that the workers need together with a snapshot.
    fn prepare_snapshot(&self, snapshot: &Arc<Snapshot>) -> Runtime {
        let runtime = self.runtime.borrow().for_snapshot(snapshot);
        self.runtime.send_replace(runtime.clone());
        self.quotas.apply_snapshot(snapshot, &runtime);
        self.keys.add(snapshot, &self.cluster);
        self.metrics.filters.add(snapshot, &self.cluster);
        runtime
    }

    /// Spawns the gateway-specific background tasks. None of them returns in normal operation.
    fn spawn_tasks(
        self: &Arc<Self>,
        admin: TcpListener,
        setup: &WorkerOptions,
    ) -> JoinSet<&'static str> {
        let mut tasks = JoinSet::new();
        if let Some(tls) = setup.caller_tls.clone() {
            tasks.spawn(tls.follow_files().map(|()| "the reader of `callerTls` files"));
        }
        let control = Arc::clone(self);
        tasks.spawn(async move {
            if let Err(error) = admin::serve(admin, control).await {
                tracing::error!(%error, "the admin server failed");
            }
            "the admin listener"
        });
        let control = || Arc::clone(self);
        tasks.spawn(control().watch_identity().map(|()| "the identity watcher"));
        tasks.spawn(control().report_traffic().map(|()| "the traffic reporter"));
        tasks.spawn(rialto_gateway_io::memory::trim_periodically().map(|()| "the memory trimmer"));
        if let Some(EdgeControl { state, .. }) = &self.edge {
            let reloading = edge::reload_certificates(Arc::clone(state));
            tasks.spawn(reloading.map(|()| "the certificate reloader"));
        } else {
            tasks.spawn(control().check_addresses().map(|()| "the check of endpoint addresses"));
        }
        let own = control();
        let guarding = async move { own.safeguards.run(&own.workers, &own.metrics).await };
        tasks.spawn(guarding.map(|()| "the expiry of identities"));
        let control = control();
        tasks.spawn(
            async move { control.quotas.run().map(|()| "the global rate limit task").await },
        );
        tasks
    }

    /// Rebuilds the trust bundle. Anchors of the control plane and the local cluster come from the
    /// identity's bundle, all others from the snapshot. Returns whether the bundle changed.
    fn merge_anchors(&self) -> bool {
        let current = self.identity.bundle();
        let mut merged = TrustBundle::default();
        for domain in [&bridge_trust_domain(), &self.local_domain] {
            for anchor in current.anchors(domain) {
                insert_anchor(&mut merged, domain, anchor.der());
            }
        }
        for (domain, der) in self.anchors.borrow().iter() {
            insert_anchor(&mut merged, domain, der);
        }
        self.rotated_cas.send_modify(|rotated| *rotated = rotated.with_rotated(&merged));
        let changed = fingerprints(&current) != fingerprints(&merged);
        if changed {
            self.identity.set_bundle(merged);
        }
        changed
    }

    /// Notifies the workers when the certificate or the trust anchors change.
    async fn watch_identity(self: Arc<Self>) {
        let mut changes = self.identity.watch();
        let mut certificate = self.identity.svid();
        while changes.changed().await.is_ok() {
            // A renewal replaces the bundle with one that lacks the snapshot's anchors.
            self.merge_anchors();
            let renewed = self.identity.svid();
            let notified = if Arc::ptr_eq(&renewed, &certificate) {
                let rotated = Arc::new(self.rotated_cas.borrow().clone());
                self.workers.request_all(move |worker| worker.recheck_identities(&rotated)).await
            } else {
                self.workers.request_all(|worker| worker.shared.pool.renew_connections()).await
            };
            certificate = renewed;
            if notified.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }
}

impl Admin for GatewayControl {
    fn pending(&self) -> Vec<String> {
        let mut pending = Vec::new();
        if self.snapshot_state.borrow().revision.is_none() {
            pending.push("a first snapshot from the control plane".into());
        }
        if !*self.has_table.borrow() {
            pending.push("a first local table from the agent".into());
        }
        if let Some(edge) = &self.edge {
            // Listeners open only once the other documents are there.
            let open = pending.is_empty().then(|| self.metrics.workers.total().listeners);
            let table = edge.table.borrow().clone();
            pending.extend(edge.state.pending(table.as_deref(), open).map(str::to_owned));
        }
        // An edge's pod has to count as ready for its whole handover, which has then not begun.
        let is_held = self.edge.is_some() && *self.routing.borrow() == Routing::Moving;
        if *self.is_stopping.borrow() && !is_held {
            pending.push("nothing: this gateway is stopping".into());
        }
        if self.workers.has_any_exited() {
            pending.push("a worker, whose thread has ended".into());
        }
        pending
    }

    fn identity(&self) -> Option<Identity> {
        Some(self.identity.clone())
    }

    fn metrics(&self) -> String {
        admin::encode_metrics(&self.registry)
    }

    fn debug(&self) -> serde_json::Value {
        let worker = worker::to_json(&tokio::task::block_in_place(|| self.workers.inspect()));
        let state = self.snapshot_state.borrow();
        let mut json = serde_json::json!({
            "identity": self.identity.id(),
            "certificateUntil": self.identity.svid().not_after(),
            "bridge": {
                "connected": state.connected,
                "fromDisk": state.from_disk,
                "revision": state.revision,
                "problem": state.problem,
            },
            "agent": { "connected": *self.agent_connected.borrow() },
            "quotas": self.quotas.to_json(),
            "worker": worker,
        });
        if let Some(edge) = &self.edge {
            json["edge"] = edge.to_json();
        }
        json
    }
}

#[cfg(test)]
mod tests;
