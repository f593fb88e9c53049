//! The agent as a whole: identity, listeners, the parts and their end.
//!
//! ```text
//!   provider, checks ─▶ documents ─┬─▶ table ──▶ feed ──▶ gateways, DNS proxies
//!                          ▲       └─▶ report, summaries ──▶ link ──▶ bridge
//!                          └── gateways that come and go ── feed
//! ```

use std::collections::BTreeMap;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits;
use anyhow::Context;
use prometheus_client::registry::Registry;
use rialto_types::cluster::trust_domain;
use rialto_wire::admin::{self, Admin, Starting};
use rialto_wire::bridges::Bridges;
use rialto_wire::enroll::{self, Contacts, Folder};
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::{IssueRequest, status_problem};
use rialto_wire::identity::{self, Clients, Expected, Identity};
use rialto_wire::transport;
use tokio::net::{TcpListener, TcpSocket, UnixListener};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::transport::Channel;

use crate::check;
use crate::config::{Config, RegistrySource};
use crate::documents::{Core, Inputs, Loop, Outputs, Published};
use crate::feed::Feed;
use crate::fold::Fold;
use crate::link;
use crate::metrics::Metrics;
use crate::provider::kubernetes::Kubernetes;
use crate::provider::static_file::StaticFile;

mod in_cluster;
mod join;

use in_cluster::{InCluster, enter};
use join::Rejoin;

/// Runs an agent until `stop`.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    config.check()?;
    let listeners = Listeners::bind(&config)?;
    let admin = TcpListener::bind(config.admin)
        .await
        .with_context(|| format!("cannot listen on the admin address `{}`", config.admin))?;
    let listeners = Listeners { admin: admin.local_addr()?, ..listeners };
    let starting = Arc::new(Starting::new("an identity"));
    let mut tasks = JoinSet::new();
    spawn(&mut tasks, "the admin listener", serve_admin(admin, starting.clone()));
    let folder = Folder::new(config.data_folder.join("identity"));
    let in_cluster = match &config.registry {
        RegistrySource::Static(_) => None,
        RegistrySource::Kubernetes(settings) => Some(InCluster::new(settings)?),
    };
    let standby = || starting.wait_for_peer("the Lease, which another agent holds", true);
    let (enrolled, election) = tokio::select! {
        entered = enter(&config, &folder, in_cluster.as_ref(), standby) => entered?,
        () = stop.cancelled() => return Ok(()),
    };
    let identity =
        Identity::new(enrolled.svid, enrolled.bundle).with_grace(config.certificate_grace);
    if let (Some(parts), Some(election)) = (&in_cluster, election) {
        parts.start(&mut tasks, election, &folder, &identity);
    }
    let (contacts, folder, in_cluster) = (enrolled.contacts, folder.clone(), in_cluster.as_ref());
    let joined = Joined { identity, contacts, folder, in_cluster };
    let agent = Agent::start(&config, listeners, joined, tasks, &stop)?;
    starting.run(agent.control.clone());
    agent.run_until(&stop, in_cluster.map(|parts| parts.leave(&config))).await
}

/// What an agent has when it has joined.
struct Joined<'a> {
    identity: Identity,
    contacts: Contacts,
    folder: Folder,
    in_cluster: Option<&'a InCluster>,
}

/// An agent that has its identity and serves.
struct Agent {
    /// Each runs for ever; one that ends ends the agent, and its name says which.
    tasks: JoinSet<&'static str>,
    serving: JoinSet<()>,
    /// The open streams of gateways and DNS proxies.
    streams: TaskTracker,
    control: Arc<Control>,
}

impl Agent {
    fn start(
        config: &Config,
        listeners: Listeners,
        joined: Joined<'_>,
        tasks: JoinSet<&'static str>,
        stop: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let Joined { identity, contacts, folder, in_cluster } = joined;
        let cluster = contacts.cluster.clone().context("the identity is of no cluster")?;
        let (id, listen, admin) = (identity.id(), listeners.address, listeners.admin);
        tracing::info!(%cluster, %id, %listen, %admin, "agent is up");
        // Agents spread over the members.
        let first = rand::random_range(0..limits::MEMBERS_MAX);
        let bridges = Bridges::new(identity.clone(), folder.clone(), contacts.clone(), first);
        // Only a first guess: it is raised above the epochs of earlier agents.
        let epoch = identity::now().unix_ms;
        let metrics = Arc::new(Metrics::default());
        let (outputs, published) = Outputs::new();
        let (check_sender, check_results) = mpsc::channel(limits::AGENT_EVENTS_MAX);
        let (gateway_sender, gateway_events) = mpsc::channel(limits::AGENT_EVENTS_MAX);
        let (measured, usage) = watch::channel(BTreeMap::new());
        let inputs = Inputs { check_results, gateway_events, usage };
        let fold = Fold::new(cluster.clone(), epoch);
        let core = Core::new(config, fold, inputs, metrics.clone(), outputs);
        let control = Arc::new(Control::new(identity.clone(), metrics.clone(), published.clone()));

        let (serving, streams) = (JoinSet::new(), TaskTracker::new());
        let mut agent = Self { tasks, serving, streams, control: control.clone() };
        let tasks = &mut agent.tasks;
        start_loop(tasks, &config.registry, in_cluster, core);
        let (found, findings) = watch::channel(Vec::new());
        if let Some(parts) = in_cluster {
            parts.start_examiner(tasks, published.unaddressed.clone(), found);
            parts.start_imports(tasks, &bridges, config, published.virtual_ips.clone(), measured);
        }
        spawn(tasks, "the health checks", check::run(published.wanted.clone(), check_sender));
        let part_findings = watch::Sender::default();
        let of_parts = part_findings.subscribe();
        let run = (epoch, in_cluster.map(|parts| parts.home().pod));
        let sources = published.sources((identity.clone(), folder), run, findings, of_parts);
        start_link(tasks, config, sources, (&bridges, contacts), &control.link);

        let (link, known) = (control.link.subscribe(), bridges.clone());
        let control_plane = move || match link.borrow().connected {
            true => (known.addresses(), known.identity().trust()),
            false => Default::default(),
        };
        let feed = Feed {
            domain: trust_domain(&cluster),
            cluster,
            user: listeners.user,
            reviewer: in_cluster.map(|parts| parts.reviewer.clone()),
            address: config.advertise.clone().unwrap_or_else(|| listeners.address.to_string()),
            bridge: Arc::new(move || bridges.channel()),
            control_plane: Arc::new(control_plane),
            routing: published.routing,
            table: published.table,
            events: gateway_sender,
            findings: part_findings,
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
        listeners: Listeners,
        identity: Identity,
        stop: &CancellationToken,
    ) -> anyhow::Result<()> {
        // A pod without a certificate presents its service account's token.
        let clients = match feed.reviewer {
            Some(_) => Clients::Optional(Expected::Anyone),
            None => Clients::Required(Expected::Anyone),
        };
        let local_routes = feed.local_routes();
        self.serving.spawn(transport::serve_local(listeners.local, local_routes, stop.clone()));
        let tls = listeners.tls.listen(limits::LISTEN_BACKLOG)?;
        self.serving.spawn(transport::serve(tls, identity, clients, feed.routes(), stop.clone()));
        Ok(())
    }

    /// `leave` runs as soon as this agent reads and writes nothing any more.
    async fn run_until(
        mut self,
        stop: &CancellationToken,
        leave: Option<impl Future<Output = ()>>,
    ) -> anyhow::Result<()> {
        let failed = tokio::select! {
            // First: the servers end by the same word, and with them the loop that they feed.
            biased;
            () = stop.cancelled() => None,
            Some(ended) = self.tasks.join_next() => Some(ended),
        };
        // Ends the streams of gateways and DNS proxies, which would otherwise use up the grace.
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
            Some(Ok(part)) => anyhow::bail!("{part} ended"),
            Some(Err(error)) => Err(error).context("a part of the agent panicked"),
        }
    }
}

/// The session with the control plane, and what keeps the identity good for it.
fn start_link(
    tasks: &mut JoinSet<&'static str>,
    config: &Config,
    sources: link::Sources,
    (bridges, contacts): (&Bridges, Contacts),
    state: &watch::Sender<link::State>,
) {
    let (identity, folder) = (sources.identity.clone(), sources.folder.clone());
    spawn(tasks, "the link to the bridge", link::run(bridges.clone(), sources, state.clone()));
    let rejoin = Rejoin {
        token_file: config.token_file.clone(),
        identity: identity.clone(),
        folder: folder.clone(),
        bridges: bridges.clone(),
        link: state.subscribe(),
    };
    spawn(tasks, "the watch on the join token", rejoin.run());
    let issuing = bridges.clone();
    let issue = move |csr| issue_own(issuing.channel(), csr);
    let renewal = enroll::keep_renewed(identity, folder, contacts, issue);
    spawn(tasks, "the renewal of certificates", renewal);
}

fn start_loop(
    tasks: &mut JoinSet<&'static str>,
    source: &RegistrySource,
    parts: Option<&InCluster>,
    core: Core,
) {
    const NAME: &str = "the agent's loop";
    match (source, parts) {
        (RegistrySource::Static(path), _) => {
            spawn(tasks, NAME, Loop { provider: StaticFile::new(path), core }.run());
        }
        (RegistrySource::Kubernetes(_), Some(parts)) => {
            let provider = Kubernetes::new(&parts.api, parts.home(), parts.exports.clone());
            spawn(tasks, NAME, Loop { provider, core }.run());
        }
        (RegistrySource::Kubernetes(_), None) => unreachable!("made from the same setting"),
    }
}

fn spawn(
    tasks: &mut JoinSet<&'static str>,
    name: &'static str,
    part: impl Future<Output = ()> + Send + 'static,
) {
    tasks.spawn(async move {
        part.await;
        name
    });
}

async fn serve_admin(listener: TcpListener, control: Arc<Starting<Control>>) {
    if let Err(error) = admin::serve(listener, control).await {
        tracing::error!(%error, "the admin endpoints ended");
    }
}

struct Listeners {
    local: UnixListener,
    /// Not listening yet: an agent that waits for the Lease must refuse gateways at once.
    tls: TcpSocket,
    address: SocketAddr,
    admin: SocketAddr,
    /// The user whom the socket's file belongs to: our own.
    user: u32,
}

impl Listeners {
    fn bind(config: &Config) -> anyhow::Result<Self> {
        use std::os::unix::fs::{MetadataExt, PermissionsExt};
        let socket = &config.socket;
        let on_socket = || format!("cannot listen on the socket `{}`", socket.display());
        if let Some(folder) = socket.parent() {
            std::fs::create_dir_all(folder).with_context(on_socket)?;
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

/// What the admin endpoints show.
struct Control {
    identity: Identity,
    metrics: Arc<Metrics>,
    registry: Registry,
    published: Published,
    link: watch::Sender<link::State>,
}

impl Control {
    fn new(identity: Identity, metrics: Arc<Metrics>, published: Published) -> Self {
        let mut registry = Registry::default();
        metrics.register(&identity, &mut registry);
        Self { identity, metrics, registry, published, link: watch::Sender::default() }
    }
}

impl Admin for Control {
    fn pending(&self) -> Vec<String> {
        let mut pending = self.published.faults.borrow().clone();
        if self.published.table.borrow().is_none() {
            pending.push("a first good look at the registry".into());
        }
        let link = self.link.borrow();
        if link.committed.is_none() {
            let problem = link.problem.as_deref().unwrap_or("no session yet");
            pending.push(format!("the bridge to take the first report: {problem}"));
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
            "faults": *self.published.faults.borrow(),
            "table": self.published.table.borrow().as_deref(),
        })
    }
}

#[cfg(test)]
mod tests;
