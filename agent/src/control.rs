//! Starts and stops the agent: its identity, listeners and background tasks.
//!
//! ```text
//!   provider, checks ─▶ documents ─┬─▶ table ──▶ feed ──▶ gateways, DNS proxies
//!                          ▲       └─▶ report, summaries ──▶ link ──▶ control plane
//!                          └── gateway connects, disconnects ── feed
//! ```

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits;
use anyhow::Context;
use prometheus_client::registry::Registry;
use rialto_types::cluster::trust_domain;
use rialto_wire::admin::{self, Admin, StartupAdmin};
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{self, IdentityDir, PeerAddresses};
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::{IssueRequest, status_problem};
use rialto_wire::identity::{self, ClientAuth, ExpectedPeer, Identity};
use rialto_wire::transport;
use tokio::net::{TcpListener, TcpSocket, UnixListener};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::Channel;

use crate::aggregate::Aggregator;
use crate::check;
use crate::config::{Config, RegistrySource};
use crate::documents::{EventLoop, Inputs, LoopState, OutputReceivers, Outputs};
use crate::feed::Feed;
use crate::link;
use crate::metrics::Metrics;
use crate::provider::kubernetes::KubernetesProvider;
use crate::provider::static_file::StaticFile;

mod in_cluster;
mod join;

use in_cluster::{InCluster, acquire_identity};
use join::Rejoin;

/// Runs an agent until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    config.check()?;
    let listeners = AgentListeners::bind(&config)?;
    let admin = TcpListener::bind(config.admin)
        .await
        .with_context(|| format!("cannot listen on the admin address `{}`", config.admin))?;
    let listeners = AgentListeners { admin: admin.local_addr()?, ..listeners };
    let starting = Arc::new(StartupAdmin::new("an identity"));
    let mut tasks = JoinSet::new();
    spawn(&mut tasks, "the admin listener", serve_admin(admin, starting.clone()));
    let dir = IdentityDir::new(config.data_folder.join("identity"));
    let in_cluster = match &config.registry {
        RegistrySource::Static(_) => None,
        RegistrySource::Kubernetes(settings) => Some(InCluster::new(settings)?),
    };
    let standby = || starting.wait_for_peer("the Lease, which another agent holds", true);
    let (enrolled, election) = tokio::select! {
        entered = acquire_identity(&config, &dir, in_cluster.as_ref(), standby) => entered?,
        () = stop.cancelled() => return Ok(()),
    };
    let identity =
        Identity::new(enrolled.svid, enrolled.bundle).with_grace(config.certificate_grace);
    if let (Some(kube), Some(election)) = (&in_cluster, election) {
        kube.start(&mut tasks, election, &dir, &identity);
    }
    let contacts = enrolled.contacts;
    let dir = dir.clone();
    let in_cluster = in_cluster.as_ref();
    let joined = Joined { identity, contacts, dir, in_cluster };
    let agent = RunningAgent::start(&config, listeners, joined, tasks, &stop)?;
    starting.run(agent.control.clone());
    agent.run_until(&stop, in_cluster.map(|kube| kube.leave(&config))).await
}

/// The agent's state after joining.
struct Joined<'a> {
    identity: Identity,
    contacts: PeerAddresses,
    dir: IdentityDir,
    in_cluster: Option<&'a InCluster>,
}

/// A running agent.
struct RunningAgent {
    /// Tasks that run forever. If one exits, the agent stops; each returns its name.
    tasks: JoinSet<&'static str>,
    serving: JoinSet<()>,
    /// The open streams of gateways and DNS proxies.
    streams: TaskTracker,
    control: Arc<AgentAdmin>,
}

impl RunningAgent {
    fn start(
        config: &Config,
        listeners: AgentListeners,
        joined: Joined<'_>,
        tasks: JoinSet<&'static str>,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let Joined { identity, contacts, dir, in_cluster } = joined;
        let cluster = contacts.cluster.clone().context("the identity is of no cluster")?;
        let id = identity.id();
        let listen = listeners.address;
        let admin = listeners.admin;
        tracing::info!(%cluster, %id, %listen, %admin, "agent is up");
        // Spread agents over the control plane nodes.
        let first = rand::random_range(0..limits::MEMBERS_MAX);
        let bridges =
            ControlPlaneNodes::new(identity.clone(), dir.clone(), contacts.clone(), first);
        // An initial guess; it is raised above the epochs of earlier agents.
        let epoch = identity::now().unix_ms;
        let metrics = Arc::new(Metrics::default());
        let (outputs, published) = Outputs::new();
        let (check_sender, check_results) = mpsc::channel(limits::AGENT_EVENTS_MAX);
        let (gateway_sender, gateway_events) = mpsc::channel(limits::AGENT_EVENTS_MAX);
        let (measured, usage) = watch::channel(BTreeMap::new());
        let inputs = Inputs { check_results, gateway_events, usage };
        let fold = Aggregator::new(cluster.clone(), epoch);
        let core = LoopState::new(config, fold, inputs, metrics.clone(), outputs);
        let control =
            Arc::new(AgentAdmin::new(identity.clone(), metrics.clone(), published.clone()));

        let serving = JoinSet::new();
        let streams = TaskTracker::new();
        let mut agent = Self { tasks, serving, streams, control: control.clone() };
        let tasks = &mut agent.tasks;
        start_loop(tasks, &config.registry, in_cluster, core);
        let (found, findings) = watch::channel(Vec::new());
        if let Some(kube) = in_cluster {
            kube.start_diagnostics(tasks, published.unaddressed.clone(), found);
            kube.start_imports(tasks, &bridges, config, published.virtual_ips.clone(), measured);
        }
        spawn(
            tasks,
            "the health checks",
            check::run(published.check_targets.clone(), check_sender),
        );
        let component_findings = watch::Sender::default();
        let components = component_findings.subscribe();
        let run = (epoch, in_cluster.map(|kube| kube.home().pod));
        let sources = published.sources((identity.clone(), dir), run, findings, components);
        start_link(tasks, config, sources, (&bridges, contacts), &control.link);

        let link = control.link.subscribe();
        let known = bridges.clone();
        let control_plane = move || match link.borrow().connected {
            true => (known.addresses(), known.identity().trust()),
            false => Default::default(),
        };
        let feed = Feed {
            domain: trust_domain(&cluster),
            cluster,
            user: listeners.user,
            reviewer: in_cluster.map(|kube| kube.reviewer.clone()),
            address: config.advertise.clone().unwrap_or_else(|| listeners.address.to_string()),
            bridge: Arc::new(move || bridges.channel()),
            control_plane: Arc::new(control_plane),
            routing: published.routing,
            table: published.table,
            events: gateway_sender,
            findings: component_findings,
            streams: agent.streams.clone(),
            metrics,
        };
        agent.serve(feed, listeners, identity, stop)?;
        Ok(agent)
    }

    /// Serves the cluster's gateways and DNS proxies, on the local socket and over TLS.
    fn serve(
        &mut self,
        feed: Feed,
        listeners: AgentListeners,
        identity: Identity,
        stop: &CancellationToken,
    ) -> anyhow::Result<()> {
        // A pod without a certificate presents its service account's token.
        let clients = match feed.reviewer {
            Some(_) => ClientAuth::Optional(ExpectedPeer::Anyone),
            None => ClientAuth::Required(ExpectedPeer::Anyone),
        };
        let local_routes = feed.local_routes();
        self.serving.spawn(transport::serve_local(listeners.local, local_routes, stop.clone()));
        let tls = listeners.tls.listen(limits::LISTEN_BACKLOG)?;
        self.serving.spawn(transport::serve(tls, identity, clients, feed.routes(), stop.clone()));
        Ok(())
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

/// Starts the control plane session, rejoining and certificate renewal.
fn start_link(
    tasks: &mut JoinSet<&'static str>,
    config: &Config,
    sources: link::LinkInputs,
    (bridges, contacts): (&ControlPlaneNodes, PeerAddresses),
    state: &watch::Sender<link::LinkStatus>,
) {
    let identity = sources.identity.clone();
    let dir = sources.dir.clone();
    spawn(tasks, "the control plane session", link::run(bridges.clone(), sources, state.clone()));
    let rejoin = Rejoin {
        token_file: config.token_file.clone(),
        identity: identity.clone(),
        dir: dir.clone(),
        bridges: bridges.clone(),
        link: state.subscribe(),
    };
    spawn(tasks, "the join token watcher", rejoin.run());
    let issuing = bridges.clone();
    let issue = move |csr| issue_own(issuing.channel(), csr);
    let renewal = enroll::keep_renewed(identity, dir, contacts, issue);
    spawn(tasks, "certificate renewal", renewal);
}

fn start_loop(
    tasks: &mut JoinSet<&'static str>,
    source: &RegistrySource,
    kube: Option<&InCluster>,
    core: LoopState,
) {
    const NAME: &str = "the agent's loop";
    match (source, kube) {
        (RegistrySource::Static(path), _) => {
            spawn(tasks, NAME, EventLoop { provider: StaticFile::new(path), core }.run());
        }
        (RegistrySource::Kubernetes(_), Some(kube)) => {
            let provider = KubernetesProvider::new(&kube.api, kube.home(), kube.exports.clone());
            spawn(tasks, NAME, EventLoop { provider, core }.run());
        }
        (RegistrySource::Kubernetes(_), None) => unreachable!("made from the same setting"),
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
    address: SocketAddr,
    admin: SocketAddr,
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
        Ok(Self { local, tls, address, admin: config.admin, user })
    }
}

async fn issue_own(
    bridge: Channel,
    csr: Vec<u8>,
) -> Result<rialto_wire::grpc::Credentials, rialto_types::error::Problem> {
    let request = IssueRequest { certificate_request: csr.into(), ..IssueRequest::default() };
    let issued = ControlClient::new(bridge).issue(request).await;
    issued.map(tonic::Response::into_inner).map_err(|status| status_problem(&status))
}

/// The state behind the admin endpoints.
struct AgentAdmin {
    identity: Identity,
    metrics: Arc<Metrics>,
    registry: Registry,
    published: OutputReceivers,
    link: watch::Sender<link::LinkStatus>,
}

impl AgentAdmin {
    fn new(identity: Identity, metrics: Arc<Metrics>, published: OutputReceivers) -> Self {
        let mut registry = Registry::default();
        metrics.register(&identity, &mut registry);
        Self { identity, metrics, registry, published, link: watch::Sender::default() }
    }
}

impl Admin for AgentAdmin {
    fn pending(&self) -> Vec<String> {
        let mut pending = self.published.errors.borrow().clone();
        if self.published.table.borrow().is_none() {
            pending.push("a first successful read of the registry".into());
        }
        let link = self.link.borrow();
        if link.committed.is_none() {
            let problem = link.problem.as_deref().unwrap_or("no session yet");
            pending.push(format!("the control plane to accept the first report: {problem}"));
        }
        pending
    }

    fn identity(&self) -> Option<Identity> {
        Some(self.identity.clone())
    }

    fn metrics(&self) -> String {
        let link = self.link.borrow();
        self.metrics.connected.set(i64::from(link.connected));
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
                "committed": link.committed,
                "problem": link.problem,
            },
            "faults": *self.published.errors.borrow(),
            "table": self.published.table.borrow().as_deref(),
        })
    }
}

#[cfg(test)]
mod tests;
