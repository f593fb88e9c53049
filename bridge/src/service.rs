//! The services of a node. Each implements one REST backend or gRPC service on top of [`Node`], and
//! holds only the state that it uses. This file connects them.

mod access;
mod admin;
mod certificates;
mod control;
mod diagnostics;
mod fleet;
mod imports;
mod install;
mod join;
mod members;
mod plan;
mod resources;
mod restored;
mod review;
mod rollout;
mod rotation;
mod silence;
mod staged;
mod statements;
mod status;
mod steering;
mod suggest;
mod tap;
mod watch;
mod write;

use std::sync::Arc;

use rialto_rest::server::Backends;
use rialto_types::api::check::CheckOutcome;
use rialto_wire::grpc::control_server::ControlServer;
use rialto_wire::grpc::join_server::JoinServer;
use rialto_wire::grpc::members_server::MembersServer;
use rialto_wire::transport::PeerIdentity;
use tokio::sync::watch::Sender;
use tokio::task::JoinSet;
use tonic::service::Routes;

use crate::callers::CallerStore;
use crate::config::Config;
use crate::limits;
use crate::node::Node;
use crate::publish::Publisher;
use crate::raft::transport::server;
use crate::session::Sessions;
use crate::traffic::TrafficStore;
use crate::views::Views;
use access::AccessService;
use admin::AdminService;
use control::{ControlService, Subscribers};
use diagnostics::DiagnosticsService;
use join::JoinService;
use members::MembersService;
use plan::PlanService;
use resources::ResourceService;
use review::ReviewService;
use rollout::RolloutService;
use rotation::RotationService;
use steering::SteeringService;
use suggest::SuggestService;
use tap::TapService;

pub(crate) use certificates::issue_credentials;

/// The services that have state or background work; one per process.
pub(crate) struct Services {
    node: Arc<Node>,
    subscribers: Arc<Subscribers>,
    callers: Arc<CallerStore>,
    sessions: Arc<Sessions>,
    plans: Arc<PlanService>,
    rollouts: Arc<RolloutService>,
    diagnostics: Arc<DiagnosticsService>,
    taps: Arc<TapService>,
    views: Arc<Views>,
}

impl Services {
    /// `problems` receives the failures and warnings of each periodic check.
    pub(crate) fn new(
        config: &Config,
        node: Arc<Node>,
        problems: Sender<Vec<CheckOutcome>>,
    ) -> Self {
        let traffic = Arc::new(TrafficStore::new());
        let publisher = Publisher::new(node.store.clone());
        let subscribers = Arc::new(Subscribers::new(publisher, traffic.clone()));
        let callers = Arc::new(CallerStore::load(config));
        let plans = Arc::new(PlanService::new(node.clone(), subscribers.clone(), callers.clone()));
        let rollouts = Arc::new(RolloutService::new(node.clone(), traffic.clone()));
        let views =
            Arc::new(Views::new(node.clone(), traffic, callers.clone(), problems.subscribe()));
        let diagnostics = Arc::new(DiagnosticsService {
            node: node.clone(),
            subscribers: subscribers.clone(),
            views: views.clone(),
            config: config.clone(),
            problems,
        });
        let taps = Arc::new(TapService::new(node.clone(), subscribers.clone()));
        let sessions = Arc::new(Sessions::new(node.clone(), config.oidc.clone()));
        Self { node, subscribers, callers, sessions, plans, rollouts, diagnostics, taps, views }
    }

    pub(crate) fn rest_backends(&self) -> Backends {
        let access = Arc::new(AccessService { node: self.node.clone() });
        Backends {
            sessions: self.sessions.clone(),
            oidc: self.sessions.oidc_backend(),
            access: access.clone(),
            tokens: access,
            review: Arc::new(ReviewService {
                node: self.node.clone(),
                traffic: self.subscribers.traffic.clone(),
            }),
            resources: Arc::new(ResourceService {
                node: self.node.clone(),
                watches: watch::Watches::new(self.node.clone()),
            }),
            traffic: Arc::new(SteeringService { node: self.node.clone() }),
            plans: self.plans.clone(),
            rollouts: self.rollouts.clone(),
            admin: Arc::new(AdminService { node: self.node.clone() }),
            rotation: Arc::new(RotationService { node: self.node.clone() }),
            status: self.diagnostics.clone(),
            suggest: Arc::new(SuggestService {
                store: self.node.store.clone(),
                traffic: self.subscribers.traffic.clone(),
                callers: self.callers.clone(),
            }),
            taps: self.taps.clone(),
            views: self.views.clone(),
        }
    }

    pub(crate) fn grpc_routes(&self) -> Routes {
        let Self { node, subscribers, .. } = self;
        let max = limits::GRPC_MESSAGE_BYTES_MAX;
        let members = node.members.clone();
        let identify: server::Identify =
            Arc::new(move |extensions| match extensions.get::<PeerIdentity>() {
                Some(PeerIdentity(Some(id))) => members.identify(id),
                Some(PeerIdentity(None)) | None => None,
            });
        let store = node.store.clone();
        let is_removed: server::IsRemoved = Arc::new(move |id| store.read().is_retired(id.get()));
        let join = JoinService { node: node.clone() };
        let join = JoinServer::new(join).max_decoding_message_size(limits::REST_BODY_BYTES_MAX);
        let control = ControlService { node: node.clone(), subscribers: subscribers.clone() };
        let peers = MembersService {
            node: node.clone(),
            subscribers: subscribers.clone(),
            callers: self.callers.clone(),
        };
        Routes::new(server::RaftService::server(node.raft.clone(), identify, is_removed))
            .add_service(join)
            .add_service(
                ControlServer::new(control)
                    .max_decoding_message_size(max)
                    .max_encoding_message_size(max),
            )
            .add_service(MembersServer::new(peers).max_encoding_message_size(max))
    }

    /// Stores what must outlast the process.
    pub(crate) async fn finish(&self) {
        self.callers.store().await;
    }

    /// Does the services' background work until dropped.
    pub(crate) async fn run(&self) {
        // In a task of its own, a change does not wait for the other work.
        let subscribers = self.subscribers.clone();
        let mut publisher = JoinSet::new();
        publisher.spawn(async move { subscribers.publisher.run().await });
        tokio::select! {
            _ = publisher.join_all() => {}
            () = self.subscribers.traffic.run_poller(&self.node.members) => {}
            () = self.subscribers.quotas.run_allocator(&self.node) => {}
            () = self.views.track_health_levels() => {}
            () = self.callers.run(&self.node.members) => {}
            () = self.rollouts.run() => {}
            () = silence::run(&self.node) => {}
            () = imports::expire_idle(&self.node) => {}
            () = self.diagnostics.run_periodic_checks() => {}
        }
    }
}
