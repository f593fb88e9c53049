//! Starts and stops the agent: its identity, listeners and background tasks.
//!
//! ```text
//!   provider, checks ─▶ documents ─┬─▶ table ──▶ feed ──▶ gateways, DNS proxies
//!                          ▲       └─▶ report, summaries ──▶ link ──▶ control plane
//!                          └── gateway connects, disconnects ── feed
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context;
use futures::future::BoxFuture;
use prometheus_client::registry::Registry;
use rialto_types::error::Problem;
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::local_rules::LocalRules;
use rialto_types::map::Map;
use rialto_types::object::Key;
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::direct_access::DirectAccessResults;
use rialto_types::resource::statement::{ClusterStatements, StatementStatus};
use rialto_types::snapshot::Snapshot;
use rialto_types::usage::EndpointUsage;
use rialto_wire::admin::{self, Admin, StartupAdmin};
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{self, IdentityDir, PeerAddresses};
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::{Credentials, IssueRequest, status_to_problem};
use rialto_wire::identity::{self, ClientAuth, ExpectedPeer, Identity};
use rialto_wire::{reload, transport};
use tokio::net::{TcpListener, TcpSocket, UnixListener};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::Channel;

use crate::aggregate::Aggregator;
use crate::apis::{self, ApiChannels};
use crate::check;
use crate::config::{Config, RegistrySource};
use crate::discovery::fleet::FleetProvider;
use crate::discovery::store::StateFile;
use crate::documents::{EventLoop, Inputs, Outputs};
use crate::edge::backend_tls::TlsUpdate;
use crate::edge::files::EdgeFiles;
use crate::edge::{self, ConnectedEdges, EdgeTables};
use crate::external::{ExternalRegistry, ExternalResolver, ExternalSpecs, SpecStore};
use crate::feed::Feed;
use crate::inventory::InventorySender;
use crate::kubernetes::provider::KubernetesProvider;
use crate::limits;
use crate::link;
use crate::machines::roster::Roster;
use crate::metrics::Metrics;
use crate::refused_exports::RefusedExports;

mod fleet;
mod in_cluster;
mod join;

use in_cluster::{InCluster, acquire_identity};
use join::Rejoin;

/// Checks the files that the agent cannot start without.
pub async fn check_files(config: &Config) -> anyhow::Result<()> {
    let Some(registration) = &config.discovery.registration else { return Ok(()) };
    crate::discovery::registration::server::check_files(registration).await
}

/// Runs an agent until `stop`.
///
/// Boxed, so that the future is compiled in this package and not again in its caller.
#[inline(never)]
pub fn run(config: Config, stop: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
    Box::pin(bind_and_serve(config, stop))
}

async fn bind_and_serve(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    config.check()?;
    check_files(&config).await?;
    let listeners = AgentListeners::bind(&config)?;
    let admin_listener = reload::sockets::listen(config.admin)
        .await
        .with_context(|| format!("cannot listen on the admin address `{}`", config.admin))?;
    let admin = admin_listener.local_addr()?;
    let starting = Arc::new(StartupAdmin::new("an identity"));
    let mut tasks = JoinSet::new();
    spawn(&mut tasks, "the admin listener", serve_admin(admin_listener, starting.clone()));
    let dir = IdentityDir::new(config.data_folder.join("identity"));
    let in_cluster = match &config.registry {
        RegistrySource::Static(_) => None,
        RegistrySource::Kubernetes(settings) => Some(InCluster::new(settings)?),
    };
    let standby = || starting.set_waiting("the Lease, which another agent holds", true);
    let (enrolled, election) = tokio::select! {
        entered = acquire_identity(&config, &dir, in_cluster.as_ref(), standby) => entered?,
        () = stop.cancelled() => return Ok(()),
    };
    // A cluster has one agent at a time.
    reload::report_ready();
    if stop.run_until_cancelled(reload::owned()).await.is_none() {
        return Ok(());
    }
    let identity =
        Identity::new(enrolled.svid, enrolled.bundle).with_grace(config.certificate_grace);
    if let (Some(kube), Some(election)) = (&in_cluster, election) {
        kube.start_leader_tasks(&mut tasks, election, &dir, &identity);
    }
    let cluster = enrolled.contacts.cluster.clone().context("the identity is of no cluster")?;
    if in_cluster.is_none() {
        fleet::refuse_copy(&config, &cluster, &identity).await?;
    }
    let id = identity.id();
    tracing::info!(%cluster, %id, listen = %listeners.address, %admin, "agent is up");
    let in_cluster = in_cluster.as_ref();
    let contacts = enrolled.contacts;
    let bridges = ControlPlaneNodes::new(identity.clone(), dir.clone(), contacts.clone());
    let epoch = identity::now().unix_ms;
    let joined = Joined { identity, cluster, contacts, bridges, epoch, dir, in_cluster };
    let agent = RunningAgent::start(&config, listeners, joined, tasks, &stop)?;
    starting.set_running(agent.admin.clone());
    agent.run_until(&stop, in_cluster.map(|kube| kube.hand_over(&config))).await
}

/// The agent's state after joining.
struct Joined<'a> {
    identity: Identity,
    cluster: ClusterName,
    contacts: PeerAddresses,
    bridges: ControlPlaneNodes,
    /// An initial guess; it is raised above the epochs of earlier agents.
    epoch: u64,
    dir: IdentityDir,
    in_cluster: Option<&'a InCluster>,
}

struct RunningAgent {
    /// Tasks that run forever. If one exits, the agent stops; each returns its name.
    tasks: JoinSet<&'static str>,
    serving: JoinSet<()>,
    /// The open streams of gateways and DNS proxies.
    streams: TaskTracker,
    admin: Arc<AgentAdmin>,
}

impl RunningAgent {
    fn start(
        config: &Config,
        mut listeners: AgentListeners,
        joined: Joined<'_>,
        mut tasks: JoinSet<&'static str>,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let Joined { identity, cluster, bridges, epoch, in_cluster, .. } = &joined;
        let metrics = Arc::new(Metrics::default());
        let outputs = Outputs::default();
        let (gateway_sender, gateway_events) = mpsc::channel(limits::AGENT_EVENTS_MAX);
        let (measured, usage) = watch::channel(BTreeMap::new());
        let control = Arc::new(AgentAdmin::new(identity.clone(), metrics.clone(), &outputs));

        let cluster_findings = watch::Sender::default();
        let component_findings = watch::Sender::default();
        let edges = start_edges(&mut tasks, config, &joined, &outputs);
        let findings = link::FindingSources {
            registry: outputs.findings.subscribe(),
            cluster: cluster_findings.subscribe(),
            edges: edges.findings,
            components: component_findings.subscribe(),
            direct_access: edges.direct_access,
            local_rules: edges.local_rules,
            inventory: edges.inventory.subscribe(),
        };
        let inputs = (&outputs, &findings, &component_findings);
        let roster =
            fleet::start_machines(&mut tasks, config, &joined, &control, inputs, &edges.connected);
        start_link(&mut tasks, config, &joined, &outputs, findings, &control);
        let inputs = (&*control, &outputs, listeners.registration.take());
        let fleet = fleet::start(&mut tasks, config, &joined, &metrics, &cluster_findings, inputs)?;
        if let Some(kube) = in_cluster {
            let senders = (cluster_findings, measured);
            start_controllers(&mut tasks, (kube, bridges), config, (&outputs, &control), senders);
        }
        let check_results = start_checks(&mut tasks, &outputs);

        let control_plane = control_plane_contacts(bridges.clone(), control.link.subscribe());
        let bridges = bridges.clone();
        let feed = Feed {
            domain: trust_domain(cluster),
            cluster: cluster.clone(),
            allowed_uid: listeners.user,
            reviewer: in_cluster.map(|kube| kube.reviewer.clone()),
            address: config.advertise.clone().unwrap_or_else(|| listeners.address.to_string()),
            channel: Arc::new(move || bridges.channel()),
            control_plane: Arc::new(control_plane),
            routing: outputs.routing.subscribe(),
            table: outputs.table.subscribe(),
            edges: edges.tables,
            connected_edges: edges.connected,
            events: gateway_sender,
            findings: component_findings,
            inventory: edges.inventory,
            probes: in_cluster.map(|kube| kube.probes.clone()).unwrap_or_default(),
            streams: TaskTracker::new(),
            metrics: metrics.clone(),
        };
        // Start the loop last, so that every subscriber sees its first update as a change.
        let external = start_external(&mut tasks, config, *in_cluster, &control);
        let snapshot = in_cluster.map_or(&control.snapshot, |kube| &kube.snapshot).subscribe();
        let (tls, aggregator) = (edges.tls, Aggregator::new(cluster.clone(), *epoch));
        let inputs =
            Inputs { check_results, gateway_events, usage, external, roster, snapshot, tls };
        let main = EventLoop::new(config, aggregator, inputs, metrics, outputs);
        start_loop(&mut tasks, fleet, *in_cluster, main);
        let serving = listeners.serve(&feed, joined.identity, stop)?;
        Ok(Self { tasks, serving, streams: feed.streams, admin: control })
    }

    /// Runs `leave` once the agent has stopped reading and writing.
    async fn run_until(
        mut self,
        stop: &CancellationToken,
        leave: Option<impl Future<Output = ()>>,
    ) -> anyhow::Result<()> {
        let failed = tokio::select! {
            // Check `stop` first: it also ends the servers, and with them the loop that they feed.
            biased;
            () = stop.cancelled() => None,
            Some(ended) = self.tasks.join_next() => Some(ended),
        };
        // Ends the streams of gateways and DNS proxies, which would otherwise use up the grace
        // period.
        self.tasks.shutdown().await;
        if let Some(leave) = leave {
            leave.await;
        }
        if failed.is_none() {
            while self.serving.join_next().await.is_some() {}
            self.streams.close();
            self.streams.wait().await;
        }
        tracing::info!("agent has stopped");
        match failed {
            None => Ok(()),
            Some(Ok(task)) => anyhow::bail!("{task} ended"),
            Some(Err(error)) => Err(error).context("an agent task panicked"),
        }
    }
}

fn start_controllers(
    tasks: &mut JoinSet<&'static str>,
    (kube, bridges): (&InCluster, &ControlPlaneNodes),
    config: &Config,
    (outputs, admin): (&Outputs, &AgentAdmin),
    (findings, usage): (watch::Sender<Vec<Finding>>, watch::Sender<UsageByService>),
) {
    kube.stop_when_replaced(tasks, outputs.table.subscribe(), config.listen.port());
    kube.start_diagnostics(tasks, outputs.unaddressed.subscribe(), findings);
    kube.start_statements(tasks, admin.statements.clone(), admin.statement_statuses.subscribe());
    let sources = (outputs, admin.refused_exports.subscribe());
    kube.start_imports(tasks, bridges, config, sources, usage);
}

type UsageByService = BTreeMap<ServiceName, EndpointUsage>;

struct EdgeChannels {
    inventory: InventorySender,
    local_rules: watch::Receiver<LocalRules>,
    direct_access: watch::Receiver<DirectAccessResults>,
    tls: watch::Receiver<TlsUpdate>,
    tables: watch::Receiver<Option<EdgeTables>>,
    connected: watch::Sender<ConnectedEdges>,
    findings: watch::Receiver<Vec<Finding>>,
}

/// Compiles the Gateways of the Kubernetes cluster or of a directory, if the agent has either.
/// Also starts the controllers that depend on their tables.
fn start_edges(
    tasks: &mut JoinSet<&'static str>,
    config: &Config,
    joined: &Joined<'_>,
    outputs: &Outputs,
) -> EdgeChannels {
    let (table_sender, tables) = watch::channel(None);
    let (finding_sender, compiled) = watch::channel(Vec::new());
    let inventory = InventorySender::default();
    let report = outputs.report.subscribe();
    if let Some(kube) = joined.in_cluster {
        let agent = (&joined.cluster, &joined.identity);
        kube.start_edge(tasks, config, agent, report, (table_sender, finding_sender, &inventory));
    } else if let Some(edge) = config.edge.clone() {
        let ages = StateFile::new(&config.data_folder, "route-ages");
        let services = outputs.services.subscribe();
        let (tables, findings, inventory) = (table_sender, finding_sender, inventory.clone());
        let files = EdgeFiles { config: edge, services, tables, findings, inventory };
        spawn(tasks, "the reader of Gateways", files.run(ages));
    }
    let (connected, streams) = watch::channel(ConnectedEdges::new());
    let (sender, findings) = watch::channel(Vec::new());
    let reporting = edge::findings::report(compiled, tables.clone(), streams, sender);
    spawn(tasks, "the findings about Gateways", reporting);
    let (updates, tls) = watch::channel(TlsUpdate::default());
    let name = "the reader of BackendTLSPolicies";
    match (joined.in_cluster, config.backend_tls.objects.clone()) {
        (Some(kube), _) => spawn(tasks, name, kube.tls_controller(tables.clone(), updates).run()),
        (None, Some(path)) => spawn(tasks, name, edge::files::backend_tls::run(path, updates)),
        (None, None) => drop(updates.send_replace(TlsUpdate::without_policies())),
    }
    let (results, direct_access) = watch::channel(DirectAccessResults::new());
    if let Some(kube) = joined.in_cluster {
        kube.start_network_policies(tasks, outputs.report.subscribe(), tables.clone(), results);
    }
    let (summaries, local_rules) = watch::channel(LocalRules::default());
    let summarizing = edge::summarize(tables.clone(), outputs.table.subscribe(), summaries);
    spawn(tasks, "the summary of local rules", summarizing);
    EdgeChannels { inventory, local_rules, direct_access, tls, tables, connected, findings }
}

fn start_checks(
    tasks: &mut JoinSet<&'static str>,
    outputs: &Outputs,
) -> mpsc::Receiver<check::CheckResult> {
    let (sender, results) = mpsc::channel(limits::AGENT_EVENTS_MAX);
    spawn(tasks, "the health checks", check::run(outputs.check_targets.subscribe(), sender));
    results
}

fn start_external(
    tasks: &mut JoinSet<&'static str>,
    config: &Config,
    in_cluster: Option<&InCluster>,
    admin: &AgentAdmin,
) -> watch::Receiver<Option<Arc<ExternalRegistry>>> {
    let (resolved, receiver) = watch::channel(None);
    let store = match in_cluster {
        Some(kube) => SpecStore::Secret(kube.identity_secret.clone()),
        None => SpecStore::Directory(config.data_folder.clone()),
    };
    let specs = admin.external_specs.subscribe();
    let name_servers = config.discovery.name_servers.clone();
    let resolver = ExternalResolver { specs, store, name_servers, resolved };
    spawn(tasks, "the resolver of external services", resolver.run());
    receiver
}

/// Starts the control plane session, rejoining and certificate renewal.
fn start_link(
    tasks: &mut JoinSet<&'static str>,
    config: &Config,
    joined: &Joined<'_>,
    outputs: &Outputs,
    findings: link::FindingSources,
    admin: &AgentAdmin,
) {
    let Joined { identity, contacts, bridges, dir, .. } = joined;
    let apis = ApiChannels::default();
    spawn(tasks, "the fetcher of APIs", apis::run(apis.clone(), outputs.table.subscribe()));
    let sources = link::LinkInputs {
        identity: identity.clone(),
        dir: dir.clone(),
        epoch: joined.epoch,
        pod: joined.in_cluster.map(|kube| kube.agent_context().pod),
        report: outputs.report.subscribe(),
        summaries: outputs.summaries.subscribe(),
        findings,
        statements: admin.statements.subscribe(),
        statement_statuses: admin.statement_statuses.clone(),
        external_specs: admin.external_specs.clone(),
        apis,
    };
    let (state, refused_exports) = (admin.link.clone(), admin.refused_exports.clone());
    let session = link::run(bridges.clone(), sources, state, refused_exports);
    spawn(tasks, "the control plane session", session);
    let rejoin = Rejoin {
        token_file: config.token_file.clone(),
        identity: identity.clone(),
        dir: dir.clone(),
        bridges: bridges.clone(),
        link: admin.link.subscribe(),
    };
    spawn(tasks, "the join token watcher", rejoin.run());
    let issuing = bridges.clone();
    let issue = move |csr| request_renewal(issuing.channel(), csr);
    let renewal = enroll::keep_renewed(identity.clone(), dir.clone(), contacts.clone(), issue);
    spawn(tasks, "certificate renewal", renewal);
}

/// See [`Feed::control_plane`].
fn control_plane_contacts(
    bridges: ControlPlaneNodes,
    link: watch::Receiver<link::LinkStatus>,
) -> impl Fn() -> (Vec<String>, String) {
    let is_informed = |link: &link::LinkStatus| link.connected || link.is_standby;
    move || match is_informed(&link.borrow()) {
        true => (bridges.addresses(), bridges.identity().trust_digest()),
        false => Default::default(),
    }
}

fn start_loop(
    tasks: &mut JoinSet<&'static str>,
    fleet: Option<FleetProvider>,
    kube: Option<&InCluster>,
    main: EventLoop,
) {
    const NAME: &str = "the agent's loop";
    match (fleet, kube) {
        (Some(fleet), _) => spawn(tasks, NAME, main.run(fleet)),
        (None, Some(kube)) => {
            let (exports, aliased) = (kube.exports.clone(), kube.aliased.clone());
            let provider =
                KubernetesProvider::new(&kube.api, kube.agent_context(), exports, aliased);
            spawn(tasks, NAME, main.run(provider));
        }
        (None, None) => unreachable!("made from the same setting"),
    }
}

fn spawn(
    tasks: &mut JoinSet<&'static str>,
    name: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
) {
    tasks.spawn(async move {
        task.await;
        name
    });
}

async fn serve_admin(listener: TcpListener, control: Arc<StartupAdmin<AgentAdmin>>) {
    if let Err(error) = admin::serve(listener, control).await {
        tracing::error!(%error, "the admin endpoints ended");
    }
}

struct AgentListeners {
    local: UnixListener,
    /// Bound but not listening: an agent that waits for the Lease must refuse gateways immediately.
    tls: TcpSocket,
    registration: Option<TcpListener>,
    address: SocketAddr,
    /// The uid that owns the socket file, which is the agent's own.
    user: u32,
}

impl AgentListeners {
    fn bind(config: &Config) -> anyhow::Result<Self> {
        use std::os::unix::fs::{MetadataExt, PermissionsExt};
        let socket = &config.socket;
        let on_socket = || format!("cannot listen on the socket `{}`", socket.display());
        if let Some(dir) = socket.parent() {
            std::fs::create_dir_all(dir).with_context(on_socket)?;
        }
        let local = transport::bind_local(socket)
            .with_context(on_socket)
            .context("is another agent running on this machine?")?;
        let private = std::fs::Permissions::from_mode(0o600);
        std::fs::set_permissions(socket, private).with_context(on_socket)?;
        let user = std::fs::metadata(socket).with_context(on_socket)?.uid();
        let tls = transport::bind(config.listen)
            .with_context(|| format!("cannot listen on `{}`", config.listen))?;
        let address = tls.local_addr()?;
        let registration = fleet::listen_for_registrations(config)?;
        Ok(Self { local, tls, registration, address, user })
    }

    /// Serves the cluster's gateways and DNS proxies, on the local socket and over TLS.
    fn serve(
        self,
        feed: &Feed,
        identity: Identity,
        stop: &CancellationToken,
    ) -> std::io::Result<JoinSet<()>> {
        // A pod without a certificate presents its service account's token.
        let clients = match feed.reviewer {
            Some(_) => ClientAuth::Optional(ExpectedPeer::Anyone),
            None => ClientAuth::Required(ExpectedPeer::Anyone),
        };
        let mut serving = JoinSet::new();
        serving.spawn(transport::serve_local(self.local, feed.local_routes(), stop.clone()));
        let tls = self.tls.listen(limits::LISTEN_BACKLOG)?;
        serving.spawn(transport::serve(tls, identity, clients, feed.routes(), stop.clone()));
        Ok(serving)
    }
}

async fn request_renewal(bridge: Channel, csr: Vec<u8>) -> Result<Credentials, Problem> {
    let request = IssueRequest { certificate_request: csr.into(), ..IssueRequest::default() };
    let issued = ControlClient::new(bridge).issue(request).await;
    issued.map(tonic::Response::into_inner).map_err(|status| status_to_problem(&status))
}

/// The state behind the admin endpoints.
struct AgentAdmin {
    identity: Identity,
    metrics: Arc<Metrics>,
    registry: Registry,
    errors: watch::Receiver<Vec<String>>,
    table: watch::Receiver<Option<Arc<LocalTable>>>,
    link: watch::Sender<link::LinkStatus>,
    refused_exports: watch::Sender<RefusedExports>,
    /// The routes and policies that Kubernetes has. Without Kubernetes no kind is listed.
    statements: watch::Sender<ClusterStatements>,
    /// What the control plane made of `statements`.
    statement_statuses: watch::Sender<Map<Key, StatementStatus>>,
    external_specs: watch::Sender<ExternalSpecs>,
    roster: watch::Sender<Roster>,
    /// Only in a fleet, once something needs it.
    snapshot: watch::Sender<Option<Arc<Snapshot>>>,
}

impl AgentAdmin {
    fn new(identity: Identity, metrics: Arc<Metrics>, outputs: &Outputs) -> Self {
        let mut registry = Registry::default();
        metrics.register(&identity, &mut registry);
        let errors = outputs.errors.subscribe();
        let table = outputs.table.subscribe();
        Self {
            identity,
            metrics,
            registry,
            errors,
            table,
            link: watch::Sender::default(),
            refused_exports: watch::Sender::default(),
            statements: watch::Sender::default(),
            statement_statuses: watch::Sender::default(),
            external_specs: watch::Sender::default(),
            roster: watch::Sender::default(),
            snapshot: watch::Sender::default(),
        }
    }
}

impl Admin for AgentAdmin {
    fn pending(&self) -> Vec<String> {
        let mut pending = self.errors.borrow().clone();
        if self.table.borrow().is_none() {
            pending.push(match self.roster.borrow().awaits_peer {
                true => "another agent of the fleet, at its `fleet.agentPort`".into(),
                false => "a first successful read of the registry".into(),
            });
        }
        let link = self.link.borrow();
        if link.committed.is_none() && !link.is_standby {
            let problem = link.problem.as_deref().unwrap_or("no session yet");
            pending.push(format!("the control plane to accept the first report: {problem}"));
        }
        pending
    }

    /// A refused export leaves the agent ready, because the cluster's other services still work.
    fn warnings(&self) -> Vec<String> {
        self.refused_exports.borrow().summary().into_iter().collect()
    }

    fn identity(&self) -> Option<Identity> {
        Some(self.identity.clone())
    }

    fn metrics(&self) -> String {
        let link = self.link.borrow();
        self.metrics.connected.set(i64::from(link.connected || link.is_standby));
        self.metrics.committed_revision.set(link.committed.unwrap_or(0));
        admin::encode_metrics(&self.registry)
    }

    fn debug(&self) -> serde_json::Value {
        let link = self.link.borrow().clone();
        serde_json::json!({
            "identity": self.identity.id(),
            "certificateUntil": self.identity.svid().not_after(),
            "bridge": {
                "connected": link.connected,
                "standby": link.is_standby,
                "committed": link.committed,
                "problem": link.problem,
            },
            "faults": *self.errors.borrow(),
            "table": self.table.borrow().as_deref(),
        })
    }
}

#[cfg(test)]
mod tests;
