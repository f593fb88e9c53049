//! Agents' sessions, and the subscriptions of gateways and DNS proxies.

use std::collections::BTreeMap;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use crate::limits;
use bytes::Bytes;
use futures::Stream;
use rialto_core::heard::{StreamId, SubscriberKey};
use rialto_core::join::{self, Vacancy};
use rialto_core::state::command::Action;
use rialto_core::traffic::Gateway;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Revision, Role};
use rialto_types::report::{HealthSummary, ReportChange};
use rialto_wire::beat::{Beat, Due};
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::agent_reply::Message as ToAgent;
use rialto_wire::grpc::bridge_message::Message as ToSubscriber;
use rialto_wire::grpc::control_server::Control;
use rialto_wire::grpc::subscriber_message::Message as FromSubscriber;
use rialto_wire::grpc::{
    AgentMessage, AgentReply, BridgeMessage, Credentials, ExplainAnswer, ExplainQuestion,
    Heartbeat, IssueRequest, LeaveReply, LeaveRequest, ReportPosition, SubscriberMessage,
    problem_status,
};
use rialto_wire::identity;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Service, cluster_part};
use crate::publish::Cursor;
use crate::store::Outcome;
use crate::traffic::PushError;

type Replies<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type Question = (Bytes, oneshot::Sender<ExplainAnswer>);

/// The gateways that are subscribed here and can be asked.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    open: Mutex<BTreeMap<(ClusterName, InstanceId), mpsc::Sender<Question>>>,
}

impl Subscribers {
    fn open(&self, key: &SubscriberKey) -> mpsc::Receiver<Question> {
        let (sender, receiver) = mpsc::channel(limits::EXPLAIN_QUESTIONS_MAX);
        if key.role == Role::Gateway {
            let name = (key.cluster.clone(), key.id.clone());
            self.open.lock().unwrap_or_else(PoisonError::into_inner).insert(name, sender);
        }
        receiver
    }

    /// Asks a gateway of the cluster that is subscribed here.
    pub(super) async fn explain(
        &self,
        cluster: &ClusterName,
        gateway: Option<&InstanceId>,
        request: Bytes,
    ) -> Option<ExplainAnswer> {
        let candidates: Vec<mpsc::Sender<Question>> = {
            let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
            open.retain(|_, sender| !sender.is_closed());
            let fits = |(of, id): &(ClusterName, InstanceId)| {
                of == cluster && gateway.is_none_or(|gateway| gateway == id)
            };
            open.iter().filter(|(name, _)| fits(name)).map(|(_, sender)| sender.clone()).collect()
        };
        for sender in candidates {
            let (reply, answer) = oneshot::channel();
            if sender.try_send((request.clone(), reply)).is_err() {
                continue;
            }
            if let Ok(Ok(answer)) = tokio::time::timeout(limits::EXPLAIN_TIMEOUT, answer).await {
                return Some(answer);
            }
        }
        None
    }
}

/// The gRPC face of sessions and subscriptions.
#[derive(Debug, Clone)]
pub(crate) struct ControlService(pub(crate) Arc<Service>);

#[tonic::async_trait]
impl Control for ControlService {
    type AgentStream = Replies<AgentReply>;
    type SubscribeStream = Replies<BridgeMessage>;

    async fn agent(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::AgentStream>, Status> {
        let (cluster, _, id) = cluster_part(request.extensions(), &[Role::Agent])?;
        let (replies, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let session = AgentSession {
            service: self.0.clone(),
            cluster,
            id,
            epoch: 0,
            replies,
            reads: Format::FIRST,
            told: Format::FIRST,
        };
        // Ends with its stream: the receiver's drop closes `replies`.
        tokio::spawn(session.run(request.into_inner()));
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing))))
    }

    async fn subscribe(
        &self,
        request: Request<Streaming<SubscriberMessage>>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        // An agent writes into its cluster what the others export.
        let roles = [Role::Gateway, Role::Dns, Role::Agent];
        let (cluster, role, id) = cluster_part(request.extensions(), &roles)?;
        let (replies, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let key = SubscriberKey { cluster, role, id };
        let subscription = Subscription { service: self.0.clone(), key, replies };
        // Ends with its stream, as above.
        tokio::spawn(subscription.run(request.into_inner()));
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing))))
    }

    async fn issue(&self, request: Request<IssueRequest>) -> Result<Response<Credentials>, Status> {
        let issued = self.0.issue(request);
        issued.map(Response::new).map_err(|problem| problem_status(&problem))
    }

    async fn leave(&self, request: Request<LeaveRequest>) -> Result<Response<LeaveReply>, Status> {
        let (cluster, role, id) = cluster_part(request.extensions(), &[Role::Gateway, Role::Dns])?;
        tracing::info!(%cluster, %role, %id, "subscriber ended in order");
        let key = SubscriberKey { cluster, role, id };
        self.0.observed.lock().subscriber_left(key, Instant::now());
        Ok(Response::new(LeaveReply {}))
    }
}

struct AgentSession {
    service: Arc<Service>,
    cluster: ClusterName,
    id: InstanceId,
    replies: mpsc::Sender<Result<AgentReply, Status>>,
    reads: Format,
    /// What it was told that the members read.
    told: Format,
    /// The highest epoch that it was told of, or has reported in.
    epoch: u64,
}

impl AgentSession {
    /// Reads the hello. Until then the session must not take the place of the cluster's agent.
    async fn greet(&mut self, incoming: &mut Streaming<AgentMessage>) -> Result<(), Problem> {
        let first = tokio::time::timeout(limits::CONNECT_TIMEOUT, incoming.message()).await;
        let Ok(Ok(Some(AgentMessage { message: Some(FromAgent::Hello(hello)) }))) = first else {
            return Err(Problem::new(Code::Unparsable, "the first message must be a hello"));
        };
        self.reads = hello.format.into();
        if let Some(cluster) = self.service.store.read().cluster(&self.cluster) {
            join::check_current(&cluster, &hello.joined_by, self.reads)?;
        }
        // A copy of a data directory has the same certificate, and another epoch.
        let Some(held) = self.held().filter(|held| held.epoch != hello.epoch) else {
            return Ok(());
        };
        join::check_can_report(&self.cluster, hello.epoch, held.epoch, self.reads)?;
        let vacancy = tokio::select! {
            vacancy = self.service.vacancy(&self.cluster, false) => vacancy,
            () = self.replies.closed() => Vacancy::Undecided,
        };
        if vacancy == Vacancy::Occupied {
            self.service.observed.lock().agent_copy_refused(&self.cluster, Instant::now());
            return Err(join::copy_refused(&self.cluster));
        }
        Ok(())
    }

    /// The position of the cluster's last report.
    fn held(&self) -> Option<Revision> {
        self.service.store.read().cluster(&self.cluster).and_then(|cluster| cluster.position)
    }

    async fn run(mut self, mut incoming: Streaming<AgentMessage>) {
        if let Err(problem) = self.greet(&mut incoming).await {
            tracing::warn!(cluster = %self.cluster, %problem, "an agent was refused");
            // The stream ends either way.
            let _ = self.replies.send(Err(problem_status(&problem))).await;
            return;
        }
        if self.tell_position().await.is_err() {
            return;
        }
        let stream = self.service.observed.lock().agent_opened(&self.cluster, Instant::now());
        tracing::info!(cluster = %self.cluster, "agent connected");
        let mut beat = Beat::default();
        loop {
            let message = tokio::select! {
                message = incoming.message() => message,
                () = self.service.ends.close.cancelled() => break,
                due = beat.next() => {
                    if due == Due::Silence || self.beat().await.is_err() {
                        break;
                    }
                    continue;
                }
            };
            let Ok(Some(AgentMessage { message })) = message else { break };
            beat.heard();
            if !self.service.observed.lock().agent_heard(&self.cluster, stream, Instant::now()) {
                break;
            }
            // A newer agent says something that this release does not know: a sign of life.
            let Some(message) = message else { continue };
            if self.handle(message, stream).await.is_err() {
                break;
            }
        }
        self.service.observed.lock().agent_closed(&self.cluster, stream);
        tracing::info!(cluster = %self.cluster, "agent disconnected");
    }

    async fn beat(&mut self) -> Result<(), ()> {
        // Another process has reported for the cluster. A new session sends everything again.
        if self.held().is_some_and(|held| held.epoch > self.epoch) {
            return Err(());
        }
        // An agent may have more to say than could be stored before an upgrade was finished.
        if self.told < self.reads.min(self.service.store.format()) {
            self.tell_position().await?;
        }
        self.reply(ToAgent::Heartbeat(self.service.heartbeat(&self.cluster))).await
    }

    async fn tell_position(&mut self) -> Result<(), ()> {
        self.told = self.service.store.format();
        let held = self.held().unwrap_or_default();
        self.epoch = self.epoch.max(held.epoch);
        let (epoch, revision, format) = (held.epoch, held.index, self.told.into());
        self.reply(ToAgent::Position(ReportPosition { epoch, revision, format })).await
    }

    async fn reply(&self, message: ToAgent) -> Result<(), ()> {
        self.replies.send(Ok(AgentReply { message: Some(message) })).await.map_err(|_| ())
    }

    async fn refuse(&self, problem: &Problem) -> Result<(), ()> {
        let problem = serde_json::to_vec(problem).expect("text keys only").into();
        self.reply(ToAgent::Refused(problem)).await
    }

    async fn handle(&mut self, message: FromAgent, stream: StreamId) -> Result<(), ()> {
        match message {
            FromAgent::Hello(_) => Ok(()),
            FromAgent::Report(document) => self.report(&document).await,
            FromAgent::Health(document) => {
                match serde_json::from_slice::<Vec<HealthSummary>>(&document) {
                    Ok(health) => {
                        let mut heard = self.service.observed.lock();
                        heard.agent_health(&self.cluster, stream, health, Instant::now());
                        Ok(())
                    }
                    Err(error) => {
                        self.refuse(&Problem::new(Code::Unparsable, error.to_string())).await
                    }
                }
            }
            FromAgent::Examination(document) => match serde_json::from_slice(&document) {
                Ok(told) => {
                    let (clock, now) = (identity::now(), Instant::now());
                    let mut heard = self.service.observed.lock();
                    heard.agent_examined(&self.cluster, stream, told, clock, now);
                    Ok(())
                }
                Err(error) => self.refuse(&Problem::new(Code::Unparsable, error.to_string())).await,
            },
            FromAgent::Heartbeat(Heartbeat { trust, .. }) => {
                let (cluster, id) = (self.cluster.clone(), self.id.clone());
                let key = SubscriberKey { cluster, role: Role::Agent, id };
                self.service.observed.lock().heartbeat(key, &trust, false, Instant::now());
                Ok(())
            }
        }
    }

    async fn report(&mut self, document: &[u8]) -> Result<(), ()> {
        let change: ReportChange = match serde_json::from_slice(document) {
            Ok(change) => change,
            Err(error) => {
                return self.refuse(&Problem::new(Code::Unparsable, error.to_string())).await;
            }
        };
        if change.cluster != self.cluster {
            let text = format!(
                "the agent of `{}` reported for `{}`; it may speak for its own cluster only",
                self.cluster, change.cluster
            );
            return self.refuse(&Problem::new(Code::IdentityRefused, text)).await;
        }
        self.epoch = self.epoch.max(change.epoch);
        let revision = change.revision;
        let actor = format!("agent:{}", self.cluster);
        let action = Action::ApplyReport(Box::new(change));
        match self.service.commit(actor, None, action).await {
            Ok(Outcome::NeedsFull) => self.reply(ToAgent::NeedFull(Heartbeat::default())).await,
            Ok(_) => self.reply(ToAgent::Committed(revision)).await,
            Err(problem) => self.refuse(&problem).await,
        }
    }
}

struct Subscription {
    service: Arc<Service>,
    key: SubscriberKey,
    replies: mpsc::Sender<Result<BridgeMessage, Status>>,
}

/// Why a subscription ends.
struct Ended;

impl Subscription {
    async fn run(self, mut incoming: Streaming<SubscriberMessage>) {
        let first = tokio::time::timeout(limits::CONNECT_TIMEOUT, incoming.message()).await;
        let Ok(Ok(Some(SubscriberMessage { message: Some(FromSubscriber::Hello(hello)) }))) = first
        else {
            let problem = Problem::new(Code::Unparsable, "the first message must be a hello");
            let _ = self.replies.send(Err(problem_status(&problem))).await;
            return;
        };
        // A member that is behind would send an older snapshot, which the subscriber refuses.
        let held = hello.revision.unwrap_or_default().into();
        let cursor = Cursor::new(hello.format.into(), held, hello.have);
        let stream =
            self.service.observed.lock().subscriber_opened(self.key.clone(), Instant::now());
        let (version, format) = (hello.version, hello.format.into());
        self.service.observed.lock().subscriber_version(&self.key, stream, version, format);
        let (cluster, role, id) = (&self.key.cluster, self.key.role, &self.key.id);
        tracing::info!(%cluster, %role, %id, "subscriber connected");
        if let Some(reason) = self.is_from_later(held) {
            self.service.observed.lock().subscriber_refused(&self.key, stream, reason);
        }
        let ready = self.service.catch_up_with(cluster, held, &hello.addresses);
        let _ = self.follow(incoming, cursor, stream, ready).await;
        self.service.observed.lock().subscriber_closed(&self.key, stream);
        tracing::info!(%cluster, %role, %id, "subscriber disconnected");
    }

    /// Why the subscriber will refuse everything: it has followed another restore or recovery.
    fn is_from_later(&self, held: Revision) -> Option<String> {
        let own = self.service.store.read().revision();
        (own != Revision::default() && held.epoch > own.epoch).then(|| {
            format!(
                "it has revision {held} of another restore or recovery; stop this control plane, \
                 or restore it again with `--after {held}`"
            )
        })
    }

    /// Sends no snapshot before `ready`.
    async fn follow(
        &self,
        mut incoming: Streaming<SubscriberMessage>,
        mut cursor: Cursor,
        stream: StreamId,
        ready: impl Future<Output = ()>,
    ) -> Result<(), Ended> {
        let (mut ready, mut is_ready) = (pin!(ready), false);
        let mut published = self.service.publisher.subscribe(&self.key.cluster);
        published.mark_changed();
        let (gateway, mut shares) = (self.gateway(), self.service.quotas.watch());
        let mut questions = self.service.subscribers.open(&self.key);
        let mut asked: BTreeMap<u64, oneshot::Sender<ExplainAnswer>> = BTreeMap::new();
        let mut question_id = 0;
        let mut beat = Beat::default();
        loop {
            tokio::select! {
                message = incoming.message() => {
                    let Ok(Some(SubscriberMessage { message })) = message else {
                        return Err(Ended);
                    };
                    beat.heard();
                    let now = Instant::now();
                    if !self.service.observed.lock().subscriber_heard(&self.key, stream, now) {
                        return Err(Ended);
                    }
                    // Nothing is what a newer release says and this one does not know.
                    if let Some(message) = message {
                        self.handle(message, stream, &mut cursor, &mut asked);
                    }
                }
                () = &mut ready, if !is_ready => is_ready = true,
                changed = published.changed(), if is_ready => {
                    if changed.is_err() {
                        return Err(Ended);
                    }
                    let current = published.borrow_and_update().clone();
                    // Nothing until the cluster is compiled for its first subscriber.
                    for delta in current.iter().flat_map(|current| cursor.advance(current)) {
                        self.send(ToSubscriber::Delta(delta))?;
                    }
                }
                Some((request, reply)) = questions.recv() => {
                    asked.retain(|_, reply| !reply.is_closed());
                    question_id += 1;
                    asked.insert(question_id, reply);
                    self.send(ToSubscriber::Explain(ExplainQuestion { id: question_id, request }))?;
                }
                Ok(()) = shares.changed(), if gateway.is_some() => {
                    let given = shares.borrow_and_update().clone();
                    if let Some(shares) = gateway.as_ref().and_then(|name| given.get(name)) {
                        self.send(ToSubscriber::Shares(shares.clone()))?;
                    }
                }
                () = self.service.ends.close.cancelled() => return Err(Ended),
                due = beat.next() => {
                    if due == Due::Silence {
                        return Err(Ended);
                    }
                    self.send(ToSubscriber::Heartbeat(self.service.heartbeat(&self.key.cluster)))?;
                }
            }
        }
    }

    /// A subscriber that does not read is cut off; it resumes where it was.
    fn send(&self, message: ToSubscriber) -> Result<(), Ended> {
        let message = BridgeMessage { message: Some(message) };
        self.replies.try_send(Ok(message)).map_err(|_| Ended)
    }

    fn handle(
        &self,
        message: FromSubscriber,
        stream: StreamId,
        cursor: &mut Cursor,
        asked: &mut BTreeMap<u64, oneshot::Sender<ExplainAnswer>>,
    ) {
        match message {
            FromSubscriber::Ack(revision) => {
                let revision = revision.into();
                cursor.taken(revision);
                self.service.observed.lock().subscriber_acked(&self.key, stream, revision);
            }
            FromSubscriber::Refused(refused) => {
                cursor.refused();
                let (cluster, id, reason) = (&self.key.cluster, &self.key.id, refused.reason);
                tracing::warn!(%cluster, %id, %reason, "a subscriber refused a snapshot");
                self.service.observed.lock().subscriber_refused(&self.key, stream, reason);
            }
            FromSubscriber::Explained(answer) => {
                if let Some(reply) = asked.remove(&answer.id) {
                    // Whoever asked may have given up.
                    let _ = reply.send(answer);
                }
            }
            FromSubscriber::Traffic(document) => self.count(&document),
            FromSubscriber::Demands(demands) => {
                if let Some(gateway) = self.gateway() {
                    self.service.quotas.hear(gateway, demands, Instant::now());
                }
            }
            FromSubscriber::Heartbeat(Heartbeat { trust, agent_lost, .. }) => {
                let mut heard = self.service.observed.lock();
                heard.heartbeat(self.key.clone(), &trust, agent_lost, Instant::now());
            }
            FromSubscriber::Hello(_) => {}
        }
    }

    fn gateway(&self) -> Option<Gateway> {
        let SubscriberKey { cluster, role, id } = &self.key;
        let gateway = || Gateway { cluster: cluster.clone(), id: id.clone() };
        (*role == Role::Gateway).then(gateway)
    }

    /// Keeps what a gateway counted; what cannot be kept is a gap, and the stream goes on.
    fn count(&self, document: &[u8]) {
        let (cluster, id) = (&self.key.cluster, &self.key.id);
        let Some(gateway) = self.gateway() else {
            tracing::debug!(%cluster, role = %self.key.role, %id, "no gateway, yet it counts");
            return;
        };
        let pushed = self.service.traffic.push(gateway, document, Instant::now());
        self.service
            .metrics
            .traffic_reported(pushed.as_ref().map_or_else(PushError::label, |()| "kept"));
        if let Err(refused) = pushed {
            let error: &dyn std::error::Error = &refused;
            tracing::debug!(%cluster, %id, error, "a report of traffic is not kept");
        }
    }
}
