//! The `Control` gRPC service: agent sessions, and the subscriptions of gateways and DNS proxies.

mod session;
mod subscription;
mod tap_targets;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use futures::Stream;
use rialto_control::liveness::{HeartbeatStatus, SubscriberKey, subscriber_id};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Role};
use rialto_wire::grpc::control_server::Control;
use rialto_wire::grpc::{
    AgentMessage, AgentReply, BridgeMessage, Credentials, FleetReply, Heartbeat, ImportReply,
    ImportRequest, IssueRequest, Json, LeaveReply, LeaveRequest, SubscriberMessage,
    problem_to_status,
};
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::certificates::{authenticate_component, edge_gateway, issue_certificate};
use super::{fleet, imports};
use crate::node::Node;
use crate::{limits, trust};
use subscription::Subscription;

pub(super) use subscription::Subscribers;

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The gRPC service for sessions and subscriptions.
#[derive(Debug)]
pub(super) struct ControlService {
    pub(super) node: Arc<Node>,
    pub(super) subscribers: Arc<Subscribers>,
}

#[tonic::async_trait]
impl Control for ControlService {
    type AgentStream = Replies<AgentReply>;
    type SubscribeStream = Replies<BridgeMessage>;

    async fn agent(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::AgentStream>, Status> {
        let (cluster, _, id) = authenticate_component(request.extensions(), &[Role::Agent])?;
        let (replies, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        // The task ends with its stream, because dropping the receiver closes `replies`.
        tokio::spawn(session::serve(self.node.clone(), cluster, id, request.into_inner(), replies));
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing))))
    }

    async fn subscribe(
        &self,
        request: Request<Streaming<SubscriberMessage>>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        // An agent subscribes in order to import other clusters' exports.
        let roles = [Role::Gateway, Role::Dns, Role::Edge, Role::Agent];
        let (cluster, role, id) = authenticate_component(request.extensions(), &roles)?;
        let (replies, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let key = SubscriberKey { cluster, role, id };
        let subscription = Subscription {
            node: self.node.clone(),
            subscribers: self.subscribers.clone(),
            key,
            edge_gateway: edge_gateway(request.extensions()),
            replies,
        };
        // Ends with its stream, as above.
        tokio::spawn(subscription.run(request.into_inner()));
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing))))
    }

    async fn issue(&self, request: Request<IssueRequest>) -> Result<Response<Credentials>, Status> {
        let issued = issue_certificate(&self.node, request);
        issued.map(Response::new).map_err(|problem| problem_to_status(&problem))
    }

    async fn import(
        &self,
        request: Request<ImportRequest>,
    ) -> Result<Response<ImportReply>, Status> {
        let (cluster, ..) = authenticate_component(
            request.extensions(),
            &[Role::Gateway, Role::Dns, Role::Edge, Role::Agent],
        )?;
        let reply = imports::serve_request(&self.node, &cluster, request.into_inner()).await;
        reply.map(Response::new).map_err(|problem| problem_to_status(&problem))
    }

    async fn poll_fleet(&self, request: Request<Json>) -> Result<Response<FleetReply>, Status> {
        let (cluster, role, id) =
            authenticate_component(request.extensions(), &[Role::Agent, Role::Host])?;
        let table = if role == Role::Host {
            fleet::serve_host(&self.node, &cluster, &id).map(Some)
        } else {
            let poll = request.get_ref().parse()?.unwrap_or_default();
            fleet::serve_agent(&self.node, &cluster, id, poll).await
        };
        let table = table.map_err(|problem| problem_to_status(&problem))?.as_ref().map(Json::of);
        Ok(Response::new(FleetReply {
            table,
            heartbeat: Some(build_heartbeat(&self.node, &cluster)),
        }))
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let (cluster, role, id) =
            authenticate_component(request.extensions(), &[Role::Gateway, Role::Dns, Role::Edge])?;
        let id = subscriber_id(&id, request.get_ref().replaced_generation);
        tracing::info!(%cluster, %role, %id, "subscriber shut down cleanly");
        let key = SubscriberKey { cluster, role, id };
        self.node.liveness.lock().subscriber_left(key, Instant::now());
        Ok(Response::new(LeaveReply {}))
    }
}

/// Why an agent's session or a subscription has ended.
#[derive(Debug, thiserror::Error)]
enum StreamEnded {
    #[error("the connection was closed")]
    Closed,
    #[error("the stream failed: {0}")]
    Failed(String),
    #[error("no heartbeat arrived in time")]
    TimedOut,
    #[error("too many messages were queued")]
    QueueFull,
    #[error("a newer connection replaced it")]
    Replaced,
    #[error("this node no longer publishes the cluster's configuration")]
    Unpublished,
    #[error("this node is stopping")]
    Stopping,
}

impl From<Status> for StreamEnded {
    fn from(status: Status) -> Self {
        Self::Failed(status.message().to_owned())
    }
}

impl<T> From<TrySendError<T>> for StreamEnded {
    fn from(error: TrySendError<T>) -> Self {
        match error {
            TrySendError::Full(_) => Self::QueueFull,
            TrySendError::Closed(_) => Self::Closed,
        }
    }
}

fn record_heartbeat(node: &Node, part: SubscriberKey, heartbeat: Heartbeat) {
    let Heartbeat { trust, agent_lost, starved_ms, .. } = heartbeat;
    let status = HeartbeatStatus { part, trust, agent_lost, starved_ms, age_ms: 0 };
    node.liveness.lock().record_heartbeat(status, Instant::now());
}

fn build_heartbeat(node: &Node, cluster: &ClusterName) -> Heartbeat {
    Heartbeat {
        bridges: node.advertised_addresses(),
        takes_traffic: true,
        format: Format::CURRENT.into(),
        agreed_format: node.store.format().into(),
        trust: trust::expected_digest(&node.members.identity().bundle(), Some(cluster)),
        ..Heartbeat::default()
    }
}
