//! The gRPC services that the agent offers to its cluster's gateways and DNS proxies.
//!
//! ```text
//! Unix socket:  First  (peer credentials)    ──▶ control plane Issue
//! TLS:          First  (TokenReview)         ──▶ control plane Issue, in Kubernetes only
//! mutual TLS:   Renew  (client certificate)  ──▶ control plane Issue
//!               Table  ◀── the local table, then deltas; a gateway's address ──▶ report
//!                      ◀── for an edge, also the table of its own Gateway
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use rialto_types::error::{Code, Problem};
use rialto_types::finding::Finding;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, GatewayName, InstanceId, Role, TrustDomain};
use rialto_types::local::LocalTable;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_wire::enroll::LocalComponent;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::local_join_server::{LocalJoin, LocalJoinServer};
use rialto_wire::grpc::local_message::Message as FromPart;
use rialto_wire::grpc::local_reply::Message as ToPart;
use rialto_wire::grpc::local_server::{Local, LocalServer};
use rialto_wire::grpc::{
    Credentials, FirstRequest, Heartbeat, IssueRequest, LocalCredentials, LocalHello, LocalMessage,
    LocalReply, Table, TableChange, TablePosition, problem_to_status,
};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::identity;
use rialto_wire::probe::GatewayProbes;
use rialto_wire::transport::{PeerIdentity, PeerUser};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::TaskTracker;
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use crate::edge::{ConnectedEdges, EdgeTables};
use crate::gateways::Advertised;
use crate::inventory::InventorySender;
use crate::kubernetes::review::TokenReviewer;
use crate::limits;
use crate::metrics::Metrics;
use crate::provider::TerminatingPods;

mod edge;

use edge::EdgeSubscription;

/// A gateway connected or disconnected, or a subscriber's table is newer than the agent's.
#[derive(Debug, PartialEq, Eq)]
pub enum FeedEvent {
    GatewayConnected { id: InstanceId, stated: Advertised },
    GatewayDisconnected { id: InstanceId, stated: Advertised },
    TableAhead { epoch: u64, revision: u64 },
}

/// Returns a channel to a current control plane node.
pub type ChannelFactory = Arc<dyn Fn() -> Channel + Send + Sync>;

/// Findings from connected components about their machines, by stream id.
pub type ComponentFindings = BTreeMap<u64, Vec<Finding>>;

/// The service implementation, shared by both listeners.
#[derive(Clone)]
pub struct Feed {
    pub cluster: ClusterName,
    pub domain: TrustDomain,
    /// The uid that may use the Unix socket, besides root.
    pub allowed_uid: u32,
    /// Authenticates the service account tokens of pods.
    pub reviewer: Option<TokenReviewer>,
    /// The advertised `HOST:PORT` of the mutual TLS listener.
    pub address: String,
    pub channel: ChannelFactory,
    /// Returns the control plane's addresses and the digest of its CAs. Both are empty while the
    /// agent is disconnected.
    pub control_plane: Arc<dyn Fn() -> (Vec<String>, String) + Send + Sync>,
    pub routing: watch::Receiver<TerminatingPods>,
    pub table: watch::Receiver<Option<Arc<LocalTable>>>,
    pub edges: watch::Receiver<Option<EdgeTables>>,
    pub connected_edges: watch::Sender<ConnectedEdges>,
    pub events: mpsc::Sender<FeedEvent>,
    pub findings: watch::Sender<ComponentFindings>,
    pub inventory: InventorySender,
    pub probes: GatewayProbes,
    /// Owns the tasks of open streams.
    pub streams: TaskTracker,
    pub metrics: Arc<Metrics>,
}

impl Feed {
    /// The services on the Unix socket.
    pub fn local_routes(&self) -> Routes {
        Routes::new(LocalJoinServer::new(self.clone()))
    }

    /// The services on the TLS listener.
    pub fn routes(&self) -> Routes {
        let service = LocalServer::new(self.clone())
            .max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::LOCAL_TABLE_BYTES_MAX);
        match self.reviewer {
            // Pods without a certificate connect here too; all other services require one.
            Some(_) => Routes::new(service).add_service(LocalJoinServer::new(self.clone())),
            None => Routes::new(service),
        }
    }

    /// Requests a certificate from the control plane for a component of this cluster.
    async fn issue(
        &self,
        component: &LocalComponent,
        certificate_request: bytes::Bytes,
    ) -> Result<Credentials, Status> {
        if let Some(gateway) = &component.gateway {
            self.check_gateway(gateway)?;
        }
        let request = IssueRequest {
            certificate_request,
            role: component.role.to_string(),
            id: component.id.to_string(),
            gateway: component.gateway_text(),
        };
        // Pass the control plane's status on unchanged, including its problem details.
        let issued = ControlClient::new((self.channel)()).issue(request).await;
        self.metrics.count_certificate(if issued.is_ok() { "issued" } else { "failed" });
        issued.map(Response::into_inner)
    }

    /// An edge gets and renews certificates only while its Gateway exists. The error is retryable,
    /// because the edge may start first.
    fn check_gateway(&self, gateway: &GatewayName) -> Result<(), Status> {
        if self.edges.borrow().as_ref().is_some_and(|tables| tables.contains_key(gateway)) {
            return Ok(());
        }
        let detail = format!(
            "the agent serves no Gateway `{gateway}`; create it, or correct the edge's `gateway`"
        );
        Err(self.refuse("gateway", Code::AgentSilent, detail))
    }

    fn check_user(&self, user: u32) -> Result<(), Status> {
        if user == 0 || user == self.allowed_uid {
            return Ok(());
        }
        let own = self.allowed_uid;
        let detail =
            format!("user {user} may not have a certificate; run as user {own} or as root");
        Err(self.refuse("user", Code::IdentityRefused, detail))
    }

    fn refuse(&self, reason: &'static str, code: Code, detail: impl Into<String>) -> Status {
        self.metrics.count_refused(reason);
        let problem = Problem::new(code, detail);
        tracing::warn!(reason, %problem, "refused a request from a local component");
        problem_to_status(&problem)
    }

    /// Authenticates the sender as a gateway, edge or DNS proxy of this cluster.
    fn authenticate<T>(&self, request: &Request<T>) -> Result<LocalComponent, Status> {
        let peer = request.extensions().get::<PeerIdentity>().and_then(|peer| peer.0.as_ref());
        let Some(peer) = peer else {
            return Err(self.refuse("no-certificate", Code::IdentityRefused, "no certificate"));
        };
        match LocalComponent::of(peer) {
            Some(component) if is_served(component.role) && peer.is_in(&self.domain) => {
                Ok(component)
            }
            Some(_) | None => {
                let detail = format!("`{peer}` is not a gateway or DNS proxy of `{}`", self.domain);
                Err(self.refuse("identity", Code::IdentityRefused, detail))
            }
        }
    }
}

fn is_served(role: Role) -> bool {
    matches!(role, Role::Gateway | Role::Dns | Role::Edge)
}

#[tonic::async_trait]
impl LocalJoin for Feed {
    async fn first(
        &self,
        request: Request<FirstRequest>,
    ) -> Result<Response<LocalCredentials>, Status> {
        let user = request.extensions().get::<PeerUser>().map(|user| user.uid);
        let request = request.into_inner();
        if !request.role.parse().is_ok_and(is_served) {
            let detail = format!("role {:?} is not `gateway`, `dns` or `edge`", request.role);
            return Err(self.refuse("role", Code::Invalid, detail));
        }
        let component = LocalComponent::parse(&request.role, &request.id, &request.gateway)
            .map_err(|problem| self.refuse("id", problem.code, problem.detail))?;
        match (user, &self.reviewer) {
            (Some(user), _) => self.check_user(user)?,
            (None, Some(reviewer)) => {
                let reviewed = reviewer.review(&request.service_account_token, &component).await;
                reviewed.map_err(|problem| self.refuse("token", problem.code, problem.detail))?;
            }
            (None, None) => {
                let detail = "certificates are issued on the Unix socket only";
                return Err(self.refuse("user", Code::IdentityRefused, detail));
            }
        }
        let credentials = self.issue(&component, request.certificate_request).await?;
        let LocalComponent { role, id, .. } = component;
        tracing::info!(%role, %id, "issued the first certificate to a local component");
        let agent = self.address.clone();
        let cluster = self.cluster.to_string();
        Ok(Response::new(LocalCredentials { credentials: Some(credentials), agent, cluster }))
    }
}

#[tonic::async_trait]
impl Local for Feed {
    type TableStream = ReceiverStream<Result<LocalReply, Status>>;

    async fn table(
        &self,
        request: Request<Streaming<LocalMessage>>,
    ) -> Result<Response<Self::TableStream>, Status> {
        let LocalComponent { role, id, gateway } = self.authenticate(&request)?;
        let (replies, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let subscriber = TableSubscriber {
            feed: self.clone(),
            role,
            id,
            incoming: request.into_inner(),
            replies,
            gateway: None,
            sent: SentState { is_edge: gateway.is_some(), ..SentState::default() },
            edge: EdgeSubscription::new(gateway, self.edges.clone()),
            stream_id: rand::random(),
        };
        self.streams.spawn(subscriber.run());
        Ok(Response::new(ReceiverStream::new(outgoing)))
    }

    async fn renew(&self, request: Request<IssueRequest>) -> Result<Response<Credentials>, Status> {
        let component = self.authenticate(&request)?;
        let csr = request.into_inner().certificate_request;
        self.issue(&component, csr).await.map(Response::new)
    }
}

/// One component's local table stream.
struct TableSubscriber {
    feed: Feed,
    role: Role,
    id: InstanceId,
    incoming: Streaming<LocalMessage>,
    replies: mpsc::Sender<Result<LocalReply, Status>>,
    gateway: Option<GatewayRegistration>,
    sent: SentState,
    edge: EdgeSubscription,
    /// Keys this stream's findings. A component may open a new stream before its old one ends.
    stream_id: u64,
}

/// What a subscriber supports and what it has been sent.
#[derive(Debug, Default)]
struct SentState {
    accepts_deltas: bool,
    /// An edge identifies no caller by address, and so does not learn the cluster's workloads.
    is_edge: bool,
    /// The subscriber's format, from its hello.
    format: Option<Format>,
    /// The epoch and revision that the subscriber had when it connected.
    initial_position: (u64, u64),
    table: Option<Arc<LocalTable>>,
}

impl SentState {
    /// Returns the message that brings the subscriber to `newest`. It is the full table at first,
    /// in a new epoch, and for subscribers that accept no deltas. Returns `None` if the subscriber
    /// would reject the table as stale; one with a higher epoch follows.
    fn next_update(&mut self, newest: Arc<LocalTable>) -> Option<ToPart> {
        if (newest.epoch, newest.revision) < self.initial_position {
            return None;
        }
        let mut newest = newest.for_reader(self.format.unwrap_or_default());
        if self.is_edge {
            let (callers, unidentified) = Default::default();
            newest = Arc::new(LocalTable { callers, unidentified, ..(*newest).clone() });
        }
        let before = self.table.replace(newest.clone());
        Some(match before.filter(|before| self.accepts_deltas && before.epoch == newest.epoch) {
            Some(before) => ToPart::Change(TableChange::between(&before, &newest)),
            None => ToPart::Table(Table::from_table(&newest)),
        })
    }
}

/// Keeps a gateway registered until dropped.
struct GatewayRegistration {
    id: InstanceId,
    stated: Advertised,
    events: mpsc::Sender<FeedEvent>,
    streams: TaskTracker,
}

impl Drop for GatewayRegistration {
    fn drop(&mut self) {
        // `drop` cannot await, and the channel may be full.
        let events = self.events.clone();
        let gone =
            FeedEvent::GatewayDisconnected { id: self.id.clone(), stated: self.stated.clone() };
        self.streams.spawn(async move {
            if events.send(gone).await.is_err() {
                tracing::debug!("the agent is stopping");
            }
        });
    }
}

impl TableSubscriber {
    async fn run(mut self) {
        tracing::info!(role = %self.role, id = %self.id, "a local component connected");
        self.feed.metrics.subscribers.inc();
        if let Some(gateway) = self.edge.gateway.clone() {
            self.feed.connected_edges.send_modify(|all| drop(all.insert(self.stream_id, gateway)));
        }
        let reason = self.serve().await;
        self.feed.connected_edges.send_if_modified(|all| all.remove(&self.stream_id).is_some());
        self.feed.findings.send_if_modified(|current| current.remove(&self.stream_id).is_some());
        self.feed.inventory.remove_certificates(self.stream_id);
        self.feed.metrics.subscribers.dec();
        tracing::info!(role = %self.role, id = %self.id, reason, "a local component disconnected");
    }

    /// Serves the table until the stream ends; returns why.
    async fn serve(&mut self) -> &'static str {
        let mut table = self.feed.table.clone();
        table.mark_changed();
        let mut beat = HeartbeatTimer::server();
        let mut rounds = self.feed.probes.rounds();
        loop {
            // An edge that has a local table gets its routes even while the agent can make none.
            let has_table = self.sent.table.is_some()
                || (self.sent.initial_position > (0, 0) && table.borrow().is_none());
            let reply = tokio::select! {
                message = self.incoming.message() => {
                    beat.record_activity();
                    match message {
                        Ok(Some(message)) => match self.handle_message(message).await {
                            Ok(()) => continue,
                            Err(reason) => return reason,
                        },
                        Ok(None) | Err(_) => return "it ended the stream",
                    }
                }
                changed = table.changed(), if self.sent.format.is_some() => match changed {
                    Ok(()) => {
                        let newest = table.borrow_and_update().clone();
                        newest.and_then(|newest| self.sent.next_update(newest))
                    }
                    Err(_) => return "the agent is stopping",
                },
                // After the local table, so that the first routes have their endpoints.
                message = self.edge.next(self.sent.format.unwrap_or_default()),
                    if has_table => Some(message),
                Ok(()) = rounds.changed(), if self.runs_probes() => {
                    Some(ToPart::Probe(rounds.borrow_and_update().clone()))
                }
                due = beat.next() => match due {
                    HeartbeatTick::TimedOut => return "heartbeat timeout",
                    HeartbeatTick::Send => Some(ToPart::Heartbeat(self.heartbeat())),
                },
                () = self.replies.closed() => return "it is gone",
            };
            let Some(message) = reply else { continue };
            if self.replies.send(Ok(LocalReply { message: Some(message) })).await.is_err() {
                return "it is gone";
            }
        }
    }

    fn runs_probes(&self) -> bool {
        self.role == Role::Gateway && self.sent.format >= Some(Format::NINTH)
    }

    fn heartbeat(&self) -> Heartbeat {
        let pod = (self.edge.gateway.as_ref().map(|it| it.namespace.clone()), self.id.clone());
        let routing = self.feed.routing.borrow().get(&pod).copied().unwrap_or_default();
        let (bridges, trust) = (self.feed.control_plane)();
        Heartbeat { bridges, trust, routing: routing.into(), ..Heartbeat::default() }
    }

    async fn handle_message(&mut self, message: LocalMessage) -> Result<(), &'static str> {
        let hello = match message.message {
            Some(FromPart::Hello(hello)) => hello,
            Some(FromPart::Findings(bytes)) => {
                self.handle_findings(&bytes);
                return Ok(());
            }
            Some(FromPart::Certificates(json)) => {
                let gateway = self.edge.gateway.as_ref();
                self.feed.inventory.set_certificates(self.stream_id, gateway, &json);
                return Ok(());
            }
            Some(FromPart::Reached(response)) if self.runs_probes() => {
                self.feed.probes.handle_response(&response);
                return Ok(());
            }
            Some(FromPart::Ack(_) | FromPart::Heartbeat(_) | FromPart::Reached(_)) | None => {
                return Ok(());
            }
        };
        self.sent.accepts_deltas = hello.takes_changes;
        self.sent.format = Some(hello.format.into());
        let TablePosition { epoch, revision } = hello.position.unwrap_or_default();
        self.sent.initial_position = (epoch, revision);
        let own = self.feed.table.borrow().as_ref().map(|table| (table.epoch, table.revision));
        // An edge may run in any team's namespace, and must not exhaust the epochs.
        let epoch_max = identity::now().plus(limits::EDGE_EPOCH_AHEAD_MAX).unix_ms;
        let is_credible = !self.sent.is_edge || epoch <= epoch_max;
        if is_credible && self.sent.initial_position > own.unwrap_or_default() {
            let sent = self.feed.events.send(FeedEvent::TableAhead { epoch, revision }).await;
            sent.map_err(|_| "the agent is stopping")?;
        }
        let is_gateway = self.role == Role::Gateway;
        let has_address = !hello.advertise.is_empty() || !hello.advertise_tcp.is_empty();
        if hello.is_replaced || self.gateway.is_some() || !(is_gateway || has_address) {
            return Ok(());
        }
        let refusal = match (self.role, parse_advertised(&hello)) {
            (Role::Gateway, Ok(stated)) => return self.register(stated).await,
            (Role::Gateway, Err(error)) => error.to_string(),
            (Role::Dns | Role::Edge | Role::Agent | Role::Member | Role::Host, _) => {
                format!("{} `{}` is not a gateway and has no tunnel", self.role, self.id)
            }
        };
        let status = self.feed.refuse("advertise", Code::Invalid, refusal);
        // The stream ends either way.
        let _ = self.replies.send(Err(status)).await;
        Err("it was refused")
    }

    fn handle_findings(&self, bytes: &[u8]) {
        let Ok(findings) = serde_json::from_slice::<Vec<Finding>>(bytes) else {
            tracing::warn!(role = %self.role, id = %self.id, "cannot parse a component's findings");
            return;
        };
        let findings =
            findings.into_iter().take(limits::COMPONENT_FINDINGS_MAX).map(Finding::truncated);
        let findings: Vec<Finding> = findings.collect();
        self.feed.findings.send_if_modified(|current| match findings.is_empty() {
            true => current.remove(&self.stream_id).is_some(),
            false => current.insert(self.stream_id, findings.clone()).as_ref() != Some(&findings),
        });
    }

    async fn register(&mut self, stated: Advertised) -> Result<(), &'static str> {
        let event = FeedEvent::GatewayConnected { id: self.id.clone(), stated: stated.clone() };
        self.feed.events.send(event).await.map_err(|_| "the agent is stopping")?;
        let id = self.id.clone();
        let events = self.feed.events.clone();
        let streams = self.feed.streams.clone();
        self.gateway = Some(GatewayRegistration { id, stated, events, streams });
        Ok(())
    }
}

#[derive(Debug, thiserror::Error)]
#[error("`{text}` is not an address that others can dial; set the gateway's `{setting}`")]
struct Undialable {
    text: String,
    setting: &'static str,
}

/// Parses a gateway's advertised addresses and checks that they can be dialled.
fn parse_advertised(hello: &LocalHello) -> Result<Advertised, Undialable> {
    let address = |text: &str, setting| match text.parse::<SocketAddr>() {
        Ok(address) if !address.ip().is_unspecified() && address.port() > 0 => Ok(Some(address)),
        Err(_) if text.is_empty() => Ok(None),
        Ok(_) | Err(_) => Err(Undialable { text: text.into(), setting }),
    };
    let zone = hello.zone.parse().ok();
    if hello.advertise.parse() == Ok(GatewayAddress::OUTBOUND_ONLY) {
        return Ok(Advertised {
            address: Some(GatewayAddress::OUTBOUND_ONLY),
            tcp: None,
            tcp_host: None,
            zone,
        });
    }
    Ok(Advertised {
        address: address(&hello.advertise, "tunnel.advertise")?,
        tcp: address(&hello.advertise_tcp, "tunnel.advertiseTcp")?,
        tcp_host: hello.tcp_host.parse().ok(),
        zone,
    })
}

#[cfg(test)]
mod tests;
