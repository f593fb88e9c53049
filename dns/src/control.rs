//! Starts and stops the DNS proxy: identity, subscriptions, listeners and admin endpoints.
//!
//! ```text
//!   agent socket ──> identity
//!   control plane ─> snapshot ────┐
//!   agent ─────────> local table ─┴─> zone ─> server <─ queries
//! ```

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use anyhow::Context;
use futures::future::LocalBoxFuture;
use prometheus_client::registry::Registry;
use rialto_routing::answer;
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::id::Role;
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use rialto_wire::admin::{self, Admin};
use rialto_wire::enroll::{self, IdentityDir, LocalComponent};
use rialto_wire::grpc::Routing;
use rialto_wire::handover;
use rialto_wire::identity::Identity;
use rialto_wire::reload::sockets;
use rialto_wire::subscribe::{self, ConfigHandler, HandlerError, UsedImports};
use rialto_xds::XdsServer;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use crate::config::{Config, Upstream};
use crate::forward::Forwarder;
use crate::imports::Importer;
use crate::listen::DnsListener;
use crate::machine::HostMonitor;
use crate::metrics::Metrics;
use crate::resolvers::{self, ResolverDiscovery};
use crate::server::DnsServer;
use crate::tls::DotCertificate;
use crate::xds;
use crate::zone::DnsZone;

/// Runs a DNS proxy until `stop` is cancelled, then lets queries in flight finish.
///
/// Names outside the zone are forwarded even before the proxy has an identity, because the agent
/// that issues it may need this proxy to find the control plane.
///
/// Boxed, so that the future is compiled in this package and not again in its caller.
#[inline(never)]
pub fn run(config: Config, stop: CancellationToken) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(bind_and_serve(config, stop))
}

async fn bind_and_serve(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    config.check()?;
    let listeners = bind(&config.listen).await?;
    let tls_listeners = bind_tls(&config).await?;
    serve(config, listeners, tls_listeners, stop).await
}

async fn serve(
    config: Config,
    listeners: Vec<DnsListener>,
    tls_listeners: Vec<TcpListener>,
    stopping: CancellationToken,
) -> anyhow::Result<()> {
    let admin = sockets::listen(config.admin)
        .await
        .with_context(|| format!("cannot listen on the admin address {}", config.admin))?;

    let metrics = Arc::new(Metrics::default());
    let mut registry = Registry::default();
    metrics.register(&mut registry);
    let zone = Arc::new(DnsZone::default());
    let own: Vec<SocketAddr> = listeners.iter().map(|listener| listener.address).collect();
    let discovery = ResolverDiscovery::new(&config.data_folder, own.clone());
    let forwarder =
        Forwarder::new(upstreams(config.upstreams.as_deref(), &discovery, &own), metrics.clone());
    let upstreams = forwarder.upstreams();
    let admin_address = admin.local_addr()?;
    tracing::info!(listen = ?own, ?upstreams, admin = %admin_address, "DNS proxy is up");
    let clients = config.clients.clone();
    let server = Arc::new(DnsServer::new(zone.clone(), forwarder, clients, metrics.clone()));
    let (stop, mut serving) = (CancellationToken::new(), JoinSet::new());
    let importer = server.importer.clone();
    let control = Arc::new(DnsProxyState {
        identity: Arc::default(),
        xds: xds::start(&config, importer.clone(), &stop, &mut registry, &mut serving).await?,
        importer,
        zone,
        registry,
        snapshot_state: watch::Sender::default(),
        agent_connected: watch::Sender::default(),
        findings: watch::Sender::default(),
        routing: watch::Sender::default(),
        stopping: stopping.clone(),
    });
    let monitor = HostMonitor {
        id: config.id()?.clone(),
        zone: control.zone.clone(),
        server: server.clone(),
        discovery: config.upstreams.is_none().then_some(discovery),
        is_colocated: config.agent_socket.is_some(),
        is_local_only: false,
        findings: control.findings.clone(),
    };

    let own_certificate = DotCertificate::Own(control.identity.clone());
    let tls = config.tls.clone().map_or(own_certificate, DotCertificate::Files).acceptor();
    start_serving(&server, listeners, (tls_listeners, tls), &stop, &mut serving);
    let mut tasks = start_tasks(admin, control.clone(), monitor);
    let result = tokio::select! {
        () = wait_for_shutdown(&control, &config, &metrics) => Ok(()),
        result = run_subscriptions(&mut tasks, &control, &config) => result,
        Some(ended) = serving.join_next() => {
            Err(anyhow::anyhow!("a DNS listener ended: {ended:?}"))
        }
    };
    stop.cancel();
    if result.is_ok() {
        while serving.join_next().await.is_some() {}
    }
    tasks.shutdown().await;
    // After a clean shutdown, deregister, so that the proxy is not reported as unreachable.
    if let Some(bridges) = control.importer.control_plane.get().filter(|_| result.is_ok()) {
        bridges.notify_shutdown().await;
    }
    tracing::info!("DNS proxy has stopped");
    result
}

/// Starts the background tasks. One that ends returns its name.
fn start_tasks(
    admin: TcpListener,
    control: Arc<DnsProxyState>,
    monitor: HostMonitor,
) -> JoinSet<&'static str> {
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        if let Err(error) = admin::serve(admin, control).await {
            tracing::error!(%error, "the admin endpoints ended");
        }
        "the admin listener"
    });
    tasks.spawn(async move {
        monitor.watch().await;
        "the host monitor"
    });
    tasks
}

async fn wait_for_shutdown(control: &DnsProxyState, config: &Config, metrics: &Metrics) {
    control.stopping.cancelled().await;
    let mut counted = 0;
    let take_queries = || {
        let queries = metrics.queries();
        // On a machine, no report comes and nothing moves the clients away.
        std::mem::replace(&mut counted, queries) != queries && config.agent.is_some()
    };
    handover::wait_until_unlisted(&control.routing, config.shutdown_delay, take_queries).await;
}

/// The upstream resolvers: the configured ones, or else the host's.
pub(crate) fn upstreams(
    configured: Option<&[Upstream]>,
    discovery: &ResolverDiscovery,
    own: &[SocketAddr],
) -> Vec<Upstream> {
    let is_other = |upstream: &&Upstream| !resolvers::is_own(upstream.address, own);
    match configured {
        Some(upstreams) => upstreams.iter().filter(is_other).cloned().collect(),
        // After an error, the host monitor tries again.
        None => {
            discovery.discover_and_persist().into_iter().flatten().map(Upstream::from).collect()
        }
    }
}

/// Starts one task per socket; `stop` cancels them all.
fn start_serving(
    server: &Arc<DnsServer>,
    listeners: Vec<DnsListener>,
    (tls_listeners, tls): (Vec<TcpListener>, TlsAcceptor),
    stop: &CancellationToken,
    serving: &mut JoinSet<std::io::Result<()>>,
) {
    for listener in listeners {
        for socket in listener.udp {
            serving.spawn(server.clone().serve_udp(socket, stop.clone()));
        }
        serving.spawn(server.clone().serve_tcp(listener.tcp, None, stop.clone()));
    }
    for listener in tls_listeners {
        serving.spawn(server.clone().serve_tcp(listener, Some(tls.clone()), stop.clone()));
    }
}

/// Obtains the identity and subscribes to the snapshot and the local table. Returns only on error.
async fn run_subscriptions(
    tasks: &mut JoinSet<&'static str>,
    control: &Arc<DnsProxyState>,
    config: &Config,
) -> anyhow::Result<()> {
    let dir = IdentityDir::new(config.data_folder.join("identity"));
    let own = LocalComponent::new(Role::Dns, config.id()?.clone());
    let source = config.bootstrap_source()?;
    let grace = config.certificate_grace;
    let enrolled = enroll::load_or_bootstrap(&dir, &source, &own, grace).await;
    let enrolled = enrolled.context("no identity for this DNS proxy")?;
    let identity = Identity::new(enrolled.svid, enrolled.bundle).with_grace(grace);
    control.identity.get_or_init(|| identity.clone());
    let component = subscribe::JoinedComponent {
        identity,
        contacts: enrolled.contacts,
        identity_dir: dir,
        bootstrap: source,
        table: subscribe::restore_table(&config.data_folder, &**control).await,
        data_dir: config.data_folder.clone(),
        advertise: None,
        advertise_tcp: None,
        zone: None,
        snapshot_status: control.snapshot_state.clone(),
        agent_connected: control.agent_connected.clone(),
    };
    let bridges = component.start(control.clone(), tasks);
    control.importer.control_plane.get_or_init(|| bridges);
    match tasks.join_next().await {
        Some(Ok(component)) => anyhow::bail!("{component} ended"),
        Some(Err(error)) => Err(error).context("a task of the DNS proxy panicked"),
        None => anyhow::bail!("no task is running"),
    }
}

pub(crate) async fn bind(addresses: &[SocketAddr]) -> anyhow::Result<Vec<DnsListener>> {
    let mut listeners: Vec<DnsListener> = Vec::with_capacity(addresses.len());
    for address in addresses {
        let listener = DnsListener::bind(*address).await.with_context(|| {
            if let Some(own) = listeners.iter().find(|own| own.may_overlap(*address)) {
                return format!(
                    "cannot listen on `{address}`; `listen` also has `{}`, so remove one of them \
                     (`[::]` serves IPv4 too)",
                    own.address
                );
            }
            format!(
                "cannot listen on `{address}`; is another resolver there, or does port 53 need \
                 CAP_NET_BIND_SERVICE?"
            )
        })?;
        listeners.push(listener);
    }
    Ok(listeners)
}

async fn bind_tls(config: &Config) -> anyhow::Result<Vec<TcpListener>> {
    if let Some(files) = &config.tls {
        files.read().context("the certificate in `tls` cannot be used")?;
    }
    let mut listeners = Vec::with_capacity(config.listen_tls.len());
    for address in &config.listen_tls {
        let bound = sockets::listen(*address).await;
        listeners.push(bound.with_context(|| format!("cannot listen on `{address}` for TLS"))?);
    }
    Ok(listeners)
}

/// The state that the subscriptions update and the admin endpoints show.
struct DnsProxyState {
    identity: Arc<OnceLock<Identity>>,
    importer: Arc<Importer>,
    xds: Option<Arc<XdsServer>>,
    zone: Arc<DnsZone>,
    registry: Registry,
    snapshot_state: watch::Sender<subscribe::SubscriptionStatus>,
    agent_connected: watch::Sender<bool>,
    findings: watch::Sender<Vec<Finding>>,
    routing: watch::Sender<Routing>,
    stopping: CancellationToken,
}

#[async_trait::async_trait]
impl ConfigHandler for DnsProxyState {
    async fn apply(&self, snapshot: Arc<Snapshot>) -> Result<(), HandlerError> {
        // Before the zone, whose change ends the imports that xDS clients wait for.
        if let Some(xds) = &self.xds {
            xds.set_snapshot(snapshot.clone());
        }
        self.zone.set_snapshot(snapshot);
        Ok(())
    }

    fn matches_requests(&self) -> bool {
        false
    }

    async fn apply_table(&self, table: Arc<LocalTable>) {
        self.zone.set_table(table);
    }

    fn apply_routing(&self, routing: Routing) {
        self.routing.send_replace(routing);
    }

    async fn explain(&self, _: ExplainRequest) -> Result<Explanation, Problem> {
        Err(Problem::new(Code::NotSupported, "a DNS proxy does not route calls; ask a gateway"))
    }

    async fn take_used_imports(&self) -> Option<UsedImports> {
        let mut services = self.importer.take_used();
        let snapshot = self.zone.current().snapshot.clone()?;
        let idle_timeout = snapshot.on_demand()?.request_timeout()?;
        // An xDS client asks once, and then relies on its subscription.
        let subscribed = self.xds.iter().flat_map(|xds| xds.subscribed_services());
        services.extend(subscribed.filter(|service| answer::is_resolvable(&snapshot, service)));
        Some(UsedImports { idle_timeout, services })
    }

    fn findings(&self) -> Option<watch::Receiver<Vec<Finding>>> {
        Some(self.findings.subscribe())
    }
}

impl Admin for DnsProxyState {
    fn pending(&self) -> Vec<String> {
        let mut pending = Vec::new();
        if self.identity.get().is_none() {
            pending.push("an identity from the agent".into());
        }
        let current = self.zone.current();
        if current.snapshot.is_none() {
            pending.push("a first snapshot from the control plane".into());
        }
        if current.table.is_none() {
            pending.push("a first local table from the agent".into());
        }
        if self.stopping.is_cancelled() {
            pending.push("nothing: this DNS proxy is stopping".into());
        }
        pending
    }

    fn identity(&self) -> Option<Identity> {
        self.identity.get().cloned()
    }

    fn metrics(&self) -> String {
        admin::encode_metrics(&self.registry)
    }

    fn debug(&self) -> serde_json::Value {
        let state = self.snapshot_state.borrow();
        let current = self.zone.current();
        let table = &current.table;
        let services = current.snapshot.iter().flat_map(|snapshot| snapshot.services.values());
        serde_json::json!({
            "identity": self.identity.get().map(Identity::id),
            "certificateUntil": self.identity.get().map(|identity| identity.svid().not_after()),
            "bridge": {
                "connected": state.connected,
                "fromDisk": state.from_disk,
                "revision": state.revision,
                "problem": state.problem,
            },
            "agent": {
                "connected": *self.agent_connected.borrow(),
                "epoch": table.as_ref().map(|table| table.epoch),
                "revision": table.as_ref().map(|table| table.revision),
            },
            "services": services.collect::<Vec<_>>(),
        })
    }
}

#[cfg(test)]
mod tests;
