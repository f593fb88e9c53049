//! Starts a control plane node and runs it until shutdown.

use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::limits;
use anyhow::Context as _;
use rialto_core::state::command::{Action, Command};
use rialto_core::state::trust::Member;
use rialto_types::cluster::bridge_trust_domain;
use rialto_types::error::Chain;
use rialto_types::id::{Role, SpiffeId};
use rialto_wire::admin::{self, StartupAdmin};
use rialto_wire::enroll::{PeerAddresses, keep_renewed};
use rialto_wire::grpc::Credentials;
use rialto_wire::grpc::control_server::ControlServer;
use rialto_wire::grpc::join_server::JoinServer;
use rialto_wire::grpc::members_server::MembersServer;
use rialto_wire::identity::{ClientAuth, ExpectedPeer, Identity, file, now};
use rialto_wire::rest;
use rialto_wire::transport::{self, PeerIdentity};
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use crate::admin::BridgeAdmin;
use crate::announce::announce;
use crate::audit::AuditLog;
use crate::config::Config;
use crate::liveness::SharedLiveness;
use crate::members::Members;
use crate::metrics::Metrics;
use crate::publish::Publisher;
use crate::quota::NodeQuotas;
use crate::raft::disk::RaftDir;
use crate::raft::transport::client::GrpcPeers;
use crate::raft::transport::forward::LeaderForwarder;
use crate::raft::transport::server;
use crate::raft::{FatalError, MemberId, MembershipChange, Raft, RaftOptions, RaftRole, StartMode};
use crate::service::{
    ControlService, JoinService, MembersService, NodeService, RestService, RolloutTrackers,
    ShutdownTokens, Subscribers,
};
use crate::session::Sessions;
use crate::start::{self, PreparedNode};
use crate::store::Store;
use crate::traffic::TrafficStore;
use crate::views::ViewCache;
use crate::{dismiss, group, trust, ui};

/// Runs a node until `stop`. Prints its listen addresses to stdout, and the admin token at the
/// first start.
pub async fn run(config: Config, stop: CancellationToken) -> anyhow::Result<()> {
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
    remote: Option<TcpSocket>,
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

    fn open(self) -> std::io::Result<TcpListener> {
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
        Ok(Self { grpc, rest, remote })
    }
}

async fn serve(
    config: &Config,
    listeners: NodeListeners,
    admin: &StartupAdmin<BridgeAdmin>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    let with_owner = |error| start::with_permission_hint(error, config);
    let alone = async {
        loop {
            tokio::time::sleep(limits::QUORUM_WAIT).await;
            admin.wait_for_peer(
                "another node to let this one join",
                !group::is_joinable(config).await,
            );
        }
    };
    let prepared = tokio::select! {
        biased;
        prepared = start::prepare(config) => prepared.map_err(with_owner)?,
        () = stop.cancelled() => return Ok(()),
        never = alone => return never,
    };
    let failure = FailureSlot::default();
    let shutdown = ShutdownTokens { stop: stop.clone(), close: CancellationToken::new() };
    let service =
        start_service(config, &prepared, &shutdown, failure.clone()).map_err(with_owner)?;
    let serves_tls = config.rest_remote.is_some() || !config.rest.ip().is_loopback();
    admin.run(Arc::new(BridgeAdmin {
        service: service.clone(),
        started: Instant::now(),
        serves_tls,
    }));
    let mut audit = AuditLog::start(config, &service.metrics.exported)?;
    // Run the servers as separate tasks, so that nothing delays accepting. They listen from the
    // start, so joining nodes and agents wait for a leader instead of a port.
    let mut grpc = JoinSet::new();
    let mut rest_servers = JoinSet::new();
    let identity = prepared.identity.clone();
    let clients = ClientAuth::Optional(ExpectedPeer::Anyone);
    let listener = listeners.grpc.open()?;
    grpc.spawn(transport::serve(
        listener,
        identity,
        clients,
        routes(&service),
        shutdown.close.clone(),
    ));
    let tls = rest_tls(config, &prepared.identity);
    let router = rest::router(Arc::new(RestService(service.clone())), ui::assets()?);
    if let Some(remote) = listeners.remote {
        let remote = remote.listen(limits::LISTEN_BACKLOG)?;
        rest_servers.spawn(rest::serve(remote, router.clone(), Some(tls.clone()), stop.clone()));
    }
    let tls = Some(tls).filter(|_| !config.rest.ip().is_loopback());
    rest_servers.spawn(rest::serve(listeners.rest, router, tls, stop.clone()));
    tokio::select! {
        _ = grpc.join_next() => {}
        _ = rest_servers.join_next() => {}
        ended = background(config, &prepared, service.clone()) => ended?,
        () = audit.run(&service.store) => {}
        () = stop.cancelled() => {}
    }
    // Drain REST requests first, because they still need the other nodes. Each step has its own
    // timeout.
    stop.cancel();
    service.raft.transfer_leadership().await;
    while rest_servers.join_next().await.is_some() {}
    service.raft.stop().await;
    audit.finish().await;
    shutdown.close.cancel();
    while grpc.join_next().await.is_some() {}
    let failure = failure.lock().unwrap_or_else(PoisonError::into_inner).take();
    match failure {
        None => Ok(()),
        Some(failure) => Err(failure).context("this node cannot continue"),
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

/// Starts Raft and assembles the service.
fn start_service(
    config: &Config,
    prepared: &PreparedNode,
    shutdown: &ShutdownTokens,
    failed: FailureSlot,
) -> anyhow::Result<Arc<NodeService>> {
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
    let stop = shutdown.stop.clone();
    let raft = Raft::start(
        Box::new(disk),
        options,
        machine,
        |raft| GrpcPeers::new(raft.clone(), peers_dial),
        move |failure| {
            tracing::error!(failure = %Chain(&failure), "this node cannot continue");
            *failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(failure);
            stop.cancel();
        },
    );
    let raft = raft
        .map_err(|error| start::with_recovery_hint(error.into(), config))
        .context("this node cannot start")?;
    Ok(Arc::new(NodeService {
        id: config.id.clone(),
        shared_address: config.shared_address(),
        group_size: config.group.as_ref().map(|group| group.peers.len() + 1),
        given_token_file: config.given_token_file.clone(),
        token_finding: watch::Sender::default(),
        problems: watch::Sender::default(),
        publisher: Publisher::new(store.clone()),
        forward: LeaderForwarder::new(raft.clone(), dial),
        store,
        raft,
        members,
        liveness,
        traffic: TrafficStore::new(),
        prometheus: config.prometheus.clone(),
        quotas: NodeQuotas::default(),
        rollout_stats: RolloutTrackers::default(),
        authority: prepared.authority.clone(),
        subscribers: Subscribers::default(),
        sessions: Sessions::default(),
        views: ViewCache::default(),
        metrics: Metrics::new(&prepared.identity),
        shutdown: shutdown.clone(),
    }))
}

fn routes(service: &Arc<NodeService>) -> Routes {
    let max = limits::GRPC_MESSAGE_BYTES_MAX;
    let members = service.members.clone();
    let identify: server::Identify =
        Arc::new(move |extensions| match extensions.get::<PeerIdentity>() {
            Some(PeerIdentity(Some(id))) => members.identify(id),
            Some(PeerIdentity(None)) | None => None,
        });
    let store = service.store.clone();
    let is_removed: server::IsRemoved = Arc::new(move |id| store.read().is_retired(id.get()));
    Routes::new(server::RaftService::server(service.raft.clone(), identify, is_removed))
        .add_service(
            JoinServer::new(JoinService(service.clone()))
                .max_decoding_message_size(limits::REST_BODY_BYTES_MAX),
        )
        .add_service(
            ControlServer::new(ControlService(service.clone()))
                .max_decoding_message_size(max)
                .max_encoding_message_size(max),
        )
        .add_service(
            MembersServer::new(MembersService(service.clone())).max_encoding_message_size(max),
        )
}

fn rest_tls(config: &Config, identity: &Identity) -> Arc<rustls::ServerConfig> {
    let clients = ClientAuth::Optional(ExpectedPeer::Anyone);
    let alpn: &[&[u8]] = &[b"http/1.1"];
    Arc::new(match config.rest_tls.clone() {
        Some(files) => identity.sni_server_config(files, clients, alpn),
        None => identity.server_config(clients, alpn),
    })
}

/// Runs the background tasks: membership, trust, certificate renewal, publishing.
async fn background(
    config: &Config,
    prepared: &PreparedNode,
    service: Arc<NodeService>,
) -> anyhow::Result<()> {
    let settled = async {
        become_voter(config, prepared, &service).await?;
        let contacts = PeerAddresses { cluster: None, bridges: Vec::new(), agent: None };
        let identity = prepared.identity.clone();
        let dir = prepared.identity_dir.clone();
        let issuing = service.clone();
        let renewed = keep_renewed(identity, dir, contacts, move |csr| {
            let service = issuing.clone();
            async move { service.renew_own(&csr) }
        });
        tokio::join!(renewed, announce(config, prepared.membership.raft_id, &service));
        anyhow::Ok(())
    };
    tokio::select! {
        ended = settled => ended,
        () = service.publisher.run() => Ok(()),
        () = service.members.clone().watch() => Ok(()),
        () = service.traffic.gather(&service.members) => Ok(()),
        () = service.watch_levels() => Ok(()),
        () = service.watch_rollouts() => Ok(()),
        () = service.divide_quotas() => Ok(()),
        () = service.watch_checks() => Ok(()),
        () = dismiss::run(&service) => Ok(()),
        () = trust::sync(&service) => Ok(()),
    }
}

/// Makes this node a voter: bootstraps the federation, or requests promotion until it succeeds.
async fn become_voter(
    config: &Config,
    prepared: &PreparedNode,
    service: &NodeService,
) -> anyhow::Result<()> {
    let own = prepared.membership.raft_id;
    if let Some(issuer) = prepared.issuer.clone() {
        // Nobody else can lead before the federation exists.
        let mut status = service.raft.status();
        status.wait_for(|status| status.role == RaftRole::Leader).await?;
        service.raft.read_index().await?;
        if service.store.read().federation().is_none() {
            bootstrap(config, service, issuer).await?;
        }
        let stored = service.store.read().federation().map(|stored| stored.issuer.clone());
        start::persist_first(config, prepared, &stored.context("the federation was just made")?)?;
    }
    let member = MemberId::new(own).context("a member id of zero")?;
    let mut status = service.raft.status();
    while status.borrow_and_update().role == RaftRole::Learner {
        if let Err(error) = service.forward.change(MembershipChange::Promote(vec![member])).await {
            tracing::debug!(%error, "not promoted yet");
        }
        tokio::time::sleep(limits::RAFT_LEADER_RETRY_DELAY).await;
    }
    print_line("ready")?;
    Ok(())
}

async fn bootstrap(
    config: &Config,
    service: &NodeService,
    issuer: rialto_core::state::trust::SealedCa,
) -> anyhow::Result<()> {
    let (command, admin) = start::bootstrap(config, issuer, now())?;
    if let Some(path) = &config.admin_token_file {
        file::write_private(path, admin.reveal().as_bytes())?;
    }
    service.raft.propose(command.encode().into()).await?;
    let name = config.id.clone();
    let member = Member { raft_id: 1, name: name.clone(), address: config.member_address() };
    let command = Command {
        now: now(),
        actor: format!("member:{name}"),
        reason: None,
        action: Action::PutMember(member),
    };
    service.raft.propose(command.encode().into()).await?;
    if config.given_token_file.is_some() {
        return Ok(());
    }
    print_line(&format!("admin-token {}", admin.reveal()))
}

impl NodeService {
    /// Renews this node's own certificate, using its sealing key to unseal the CA.
    fn renew_own(&self, csr: &[u8]) -> Result<Credentials, rialto_types::error::Problem> {
        let id = SpiffeId::component(&bridge_trust_domain(), Role::Member, &self.id);
        self.certify(&id, csr)
    }
}
