//! Starts a control plane node and runs it until shutdown.

use std::convert::Infallible;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use anyhow::Context as _;
use futures::future::LocalBoxFuture;
use rialto_control::state::command::{Action, Command};
use rialto_control::state::trust::Member;
use rialto_rest::server as rest;
use rialto_types::error::Chain;
use rialto_types::id::{Role, SpiffeId};
use rialto_types::resource::cluster::bridge_trust_domain;
use rialto_wire::admin::{self, StartupAdmin};
use rialto_wire::enroll::{PeerAddresses, keep_renewed};
use rialto_wire::identity::{ClientAuth, ExpectedPeer, Identity, file, now};
use rialto_wire::transport;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::admin::BridgeAdmin;
use crate::announce::announce_address;
use crate::audit::AuditLog;
use crate::config::Config;
use crate::liveness::SharedLiveness;
use crate::member_file::identity_dir;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::mutex::lock;
use crate::node::{Node, ShutdownTokens};
use crate::raft::disk::RaftDir;
use crate::raft::transport::client::GrpcPeers;
use crate::raft::transport::forward::LeaderForwarder;
use crate::raft::{FatalError, MemberId, MembershipChange, Raft, RaftOptions, RaftRole, StartMode};
use crate::service::{Services, issue_credentials};
use crate::start::{self, PreparedNode};
use crate::state_hash::StateHasher;
use crate::store::Store;
use crate::{dismiss, group, limits, trust, ui};

/// Runs a node until `stop`. Prints its listen addresses to stdout, and the admin token at the
/// first start.
///
/// Boxed, so that the future is compiled in this package and not again in its caller.
#[inline(never)]
pub fn run(config: Config, stop: CancellationToken) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    Box::pin(bind_and_serve(config, stop))
}

async fn bind_and_serve(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
    config.validate()?;
    if let Some(files) = &config.rest_tls {
        files.read().context("`restTls` does not name a usable certificate")?;
    }
    let listeners = NodeListeners::bind(&config).await?;
    let config = Config { listen: listeners.grpc.local_addr()?, ..config };
    let admin_listener = bind(config.admin, "admin").await?;
    print_line(&format!("admin {}", admin_listener.local_addr()?))?;
    let admin = Arc::new(StartupAdmin::new("a place in the control plane"));
    tokio::select! {
        ended = admin::serve(admin_listener, admin.clone()) => Ok(ended?),
        ended = serve(&config, listeners, &admin, stop) => ended,
    }
}

/// The gRPC listener for components, and the REST listeners for users.
struct NodeListeners {
    grpc: DeferredListener,
    rest: TcpListener,
    rest_remote: Option<TcpSocket>,
}

/// A node may wait a long time for its group. It refuses connections until it has joined, so that
/// clients behind a load balancer try another node immediately.
enum DeferredListener {
    Bound(TcpSocket),
    Listening(TcpListener),
}

impl DeferredListener {
    fn local_addr(&self) -> std::io::Result<SocketAddr> {
        match self {
            Self::Bound(socket) => socket.local_addr(),
            Self::Listening(listener) => listener.local_addr(),
        }
    }

    fn listen(self) -> std::io::Result<TcpListener> {
        match self {
            Self::Bound(socket) => socket.listen(limits::LISTEN_BACKLOG),
            Self::Listening(listener) => Ok(listener),
        }
    }
}

impl NodeListeners {
    async fn bind(config: &Config) -> anyhow::Result<Self> {
        let address = config.listen;
        let grpc = match config.group {
            None => DeferredListener::Listening(bind(address, "listen").await?),
            Some(_) => DeferredListener::Bound(
                transport::bind(address).with_context(|| cannot_listen(address, "listen"))?,
            ),
        };
        let rest = bind(config.rest, "rest").await?;
        let remote = match config.rest_remote {
            Some(at) => Some(transport::bind(at).with_context(|| cannot_listen(at, "restRemote"))?),
            None => None,
        };
        print_line(&format!("grpc {}", grpc.local_addr()?))?;
        print_line(&format!("rest {}", rest.local_addr()?))?;
        if let Some(remote) = &remote {
            print_line(&format!("rest-remote {}", remote.local_addr()?))?;
        }
        Ok(Self { grpc, rest, rest_remote: remote })
    }
}

async fn serve(
    config: &Config,
    listeners: NodeListeners,
    admin: &StartupAdmin<BridgeAdmin>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let with_hint = |error| start::with_permission_hint(error, config);
    let prepared = tokio::select! {
        biased;
        prepared = start::prepare(config) => prepared.map_err(with_hint)?,
        () = stop.cancelled() => return Ok(()),
        never = report_waiting(config, admin) => match never {},
    };
    let failure = FailureSlot::default();
    let shutdown = ShutdownTokens { rest: stop.clone(), grpc: CancellationToken::new() };
    let node = start_node(config, &prepared, &shutdown, failure.clone()).map_err(with_hint)?;
    let (checked, problems) = watch::channel(Vec::new());
    let services = Services::new(config, node.clone(), checked);
    let serves_tls = config.rest_remote.is_some() || !config.rest.ip().is_loopback();
    let running = BridgeAdmin { node: node.clone(), problems, started: Instant::now(), serves_tls };
    admin.set_running(Arc::new(running));
    let mut audit = AuditLog::start(config, &prepared.identity, &node.metrics.otlp_export)?;
    // Run the servers as separate tasks, so that nothing delays accepting. They listen from the
    // start, so joining nodes and agents wait for a leader instead of a port.
    let mut grpc = JoinSet::new();
    let mut rest_servers = JoinSet::new();
    let identity = prepared.identity.clone();
    let clients = ClientAuth::Optional(ExpectedPeer::Anyone);
    let listener = listeners.grpc.listen()?;
    let routes = services.grpc_routes();
    grpc.spawn(transport::serve(listener, identity, clients, routes, shutdown.grpc.clone()));
    let tls = rest_tls(config, &prepared.identity);
    let router = rest::router(services.rest_backends(), ui::assets()?);
    if let Some(remote) = listeners.rest_remote {
        let remote = remote.listen(limits::LISTEN_BACKLOG)?;
        rest_servers.spawn(rest::serve(remote, router.clone(), Some(tls.clone()), stop.clone()));
    }
    let tls = Some(tls).filter(|_| !config.rest.ip().is_loopback());
    rest_servers.spawn(rest::serve(listeners.rest, router, tls, stop.clone()));
    tokio::select! {
        _ = grpc.join_next() => {}
        _ = rest_servers.join_next() => {}
        ended = run_background(config, &prepared, &node) => ended?,
        () = services.run() => {}
        () = audit.run(&node.store, &node.audit_finding) => {}
        () = stop.cancelled() => {}
    }
    // Drain REST requests first, because they still need the other nodes. Each step has its own
    // timeout.
    stop.cancel();
    node.raft.transfer_leadership().await;
    while rest_servers.join_next().await.is_some() {}
    node.raft.stop().await;
    audit.finish(&node.store).await;
    services.finish().await;
    shutdown.grpc.cancel();
    while grpc.join_next().await.is_some() {}
    let failure = lock(&failure).take();
    match failure {
        None => Ok(()),
        Some(failure) => Err(failure).context("this node cannot continue"),
    }
}

/// While this node waits to join, tells the admin port whether any peer could let it in.
async fn report_waiting(config: &Config, admin: &StartupAdmin<BridgeAdmin>) -> Infallible {
    loop {
        tokio::time::sleep(limits::QUORUM_WAIT).await;
        let is_alone = !group::is_joinable(config).await;
        admin.set_waiting("another node to let this one join", is_alone);
    }
}

/// The Raft thread's fatal error, if any. The process then exits with that error.
type FailureSlot = Arc<Mutex<Option<FatalError>>>;

async fn bind(address: SocketAddr, setting: &str) -> anyhow::Result<TcpListener> {
    let bound = TcpListener::bind(address).await;
    bound.with_context(|| cannot_listen(address, setting))
}

fn cannot_listen(address: SocketAddr, setting: &str) -> String {
    format!("cannot listen on {address}, the `{setting}` of this node")
}

/// Prints a line to stdout for whoever started the process. Logs go to stderr.
fn print_line(line: &str) -> anyhow::Result<()> {
    let mut out = std::io::stdout().lock();
    writeln!(out, "{line}").and_then(|()| out.flush()).context("cannot write to stdout")
}

/// Starts Raft and assembles the node.
fn start_node(
    config: &Config,
    prepared: &PreparedNode,
    shutdown: &ShutdownTokens,
    failed: FailureSlot,
) -> anyhow::Result<Arc<Node>> {
    let own = MemberId::new(prepared.membership.raft_id).context("a member id of zero")?;
    let liveness = match prepared.start {
        StartMode::Bootstrap | StartMode::Join => SharedLiveness::default(),
        StartMode::Resume => SharedLiveness::after_restart(Instant::now()),
    };
    let (store, machine) = Store::new();
    let seeds = prepared.membership.told.clone();
    let members = Arc::new(Members::new(own, prepared.identity.clone(), store.clone(), seeds));
    let dialer = members.clone();
    let dial: crate::raft::transport::client::Dial = Arc::new(move |member| dialer.dial(member));
    let disk = RaftDir::open(&config.data.join("raft"))?;
    let options = RaftOptions::new(own, prepared.start);
    let peers_dial = dial.clone();
    let stop = shutdown.rest.clone();
    let raft = Raft::start(
        Box::new(disk),
        options,
        machine,
        |raft| GrpcPeers::new(raft.clone(), peers_dial),
        move |failure| {
            tracing::error!(failure = %Chain(&failure), "this node cannot continue");
            *lock(&failed) = Some(failure);
            stop.cancel();
        },
    );
    let raft = raft
        .map_err(|error| start::with_recovery_hint(error.into(), config))
        .context("this node cannot start")?;
    Ok(Arc::new(Node {
        id: config.id.clone(),
        federation_name: config.federation_name.clone(),
        shared_address: config.shared_address(),
        token_finding: watch::Sender::default(),
        audit_finding: watch::Sender::default(),
        oidc_finding: watch::Sender::default(),
        forwarder: LeaderForwarder::new(raft.clone(), dial),
        store,
        raft,
        members,
        liveness,
        authority: prepared.authority.clone(),
        state_hasher: StateHasher::default(),
        metrics: Metrics::new(&prepared.identity),
        shutdown: shutdown.clone(),
    }))
}

fn rest_tls(config: &Config, identity: &Identity) -> Arc<rustls::ServerConfig> {
    let clients = ClientAuth::Optional(ExpectedPeer::Anyone);
    // In order of preference. A client that offers both gets what every release has spoken.
    let alpn: &[&[u8]] = &[b"http/1.1", b"h2"];
    Arc::new(match config.rest_tls.clone() {
        Some(files) => identity.sni_server_config(files, clients, alpn),
        None => identity.server_config(clients, alpn),
    })
}

/// Runs the background tasks: membership, trust, certificate renewal, state hashes.
async fn run_background(
    config: &Config,
    prepared: &PreparedNode,
    node: &Node,
) -> anyhow::Result<()> {
    let settled = async {
        become_voter(config, prepared, node).await?;
        let contacts = PeerAddresses { cluster: None, bridges: Vec::new(), agent: None };
        let identity = prepared.identity.clone();
        let id = SpiffeId::component(&bridge_trust_domain(), Role::Member, &config.id);
        // A node signs its own certificate, using its sealing key to unseal the CA.
        let renewed = keep_renewed(identity, identity_dir(config), contacts, |csr| {
            std::future::ready(issue_credentials(node, &id, &csr))
        });
        tokio::join!(renewed, announce_address(config, prepared.membership.raft_id, node));
        anyhow::Ok(())
    };
    tokio::select! {
        ended = settled => ended,
        () = node.members.clone().poll_reachability() => Ok(()),
        () = dismiss::run(node) => Ok(()),
        () = node.state_hasher.run(&node.store, node.raft.status()) => Ok(()),
        () = trust::sync_with_state(node) => Ok(()),
    }
}

/// Makes this node a voter: bootstraps the federation, or requests promotion until it succeeds.
async fn become_voter(config: &Config, prepared: &PreparedNode, node: &Node) -> anyhow::Result<()> {
    let own = prepared.membership.raft_id;
    if let Some(issuer) = prepared.issuer.clone() {
        // Nobody else can lead before the federation exists.
        let mut status = node.raft.status();
        status.wait_for(|status| status.role == RaftRole::Leader).await?;
        node.raft.read_index().await?;
        if node.store.read().federation().is_none() {
            bootstrap(config, node, issuer).await?;
        }
        let stored = node.store.read().federation().map(|stored| stored.issuer.clone());
        let stored = stored.context("the federation was just made")?;
        start::persist_bootstrap(config, prepared, &stored)?;
    }
    let member = MemberId::new(own).context("a member id of zero")?;
    let mut status = node.raft.status();
    while status.borrow_and_update().role == RaftRole::Learner {
        let promotion = MembershipChange::Promote(vec![member]);
        if let Err(error) = node.forwarder.change_membership(promotion).await {
            tracing::debug!(%error, "not promoted yet");
        }
        tokio::time::sleep(limits::RAFT_LEADER_RETRY_DELAY).await;
    }
    print_line("ready")?;
    Ok(())
}

async fn bootstrap(
    config: &Config,
    node: &Node,
    issuer: rialto_control::state::trust::SealedCa,
) -> anyhow::Result<()> {
    let (command, admin) = start::bootstrap_command(config, issuer, now())?;
    if let Some(path) = &config.admin_token_file {
        file::write_private(path, admin.reveal().as_bytes())?;
    }
    node.raft.propose(command.encode().into()).await?;
    let member = Member { raft_id: 1, name: config.id.clone(), address: config.member_address() };
    let action = Action::PutMember(member);
    let command = Command { now: now(), actor: node.actor(), reason: None, action };
    node.raft.propose(command.encode().into()).await?;
    if config.given_token_file.is_some() {
        return Ok(());
    }
    print_line(&format!("admin-token {}", admin.reveal()))
}
