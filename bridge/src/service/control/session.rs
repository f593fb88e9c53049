//! An agent's leased session: its reports, health summaries, diagnostics and statements.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use rialto_control::join::{self, Vacancy};
use rialto_control::liveness::{StreamId, SubscriberKey};
use rialto_control::state::command::Action;
use rialto_types::api::catalog::ApiSources;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, Revision, Role};
use rialto_types::report::{HealthSummary, ReportChange};
use rialto_types::resource::naming::ExternalServiceSpec;
use rialto_wire::grpc::agent_message::Message as FromAgent;
use rialto_wire::grpc::agent_reply::Message as ToAgent;
use rialto_wire::grpc::{AgentMessage, AgentReply, Heartbeat, ReportPosition, problem_to_status};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::identity;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::{Status, Streaming};

use super::{StreamEnded, build_heartbeat, record_heartbeat};
use crate::blocking::run_blocking;
use crate::node::Node;
use crate::service::join::await_agent_vacancy;
use crate::service::statements::StatementSession;
use crate::store::CommandOutcome;
use crate::{apis, limits};

/// Serves an authenticated agent until its stream ends.
pub(super) async fn serve(
    node: Arc<Node>,
    cluster: ClusterName,
    id: InstanceId,
    incoming: Streaming<AgentMessage>,
    replies: mpsc::Sender<Result<AgentReply, Status>>,
) {
    let (batches, queued) = mpsc::channel(limits::STATEMENT_BATCHES_QUEUED_MAX);
    let session = AgentSession {
        node,
        cluster,
        id,
        epoch: Arc::default(),
        joined_by: String::new(),
        batches,
        replies,
        agent_format: Format::FIRST,
        sent_format: Format::FIRST,
        sent_external: None,
        sent_apis: None,
    };
    session.run(incoming, queued).await;
}

struct AgentSession {
    node: Arc<Node>,
    cluster: ClusterName,
    id: InstanceId,
    replies: mpsc::Sender<Result<AgentReply, Status>>,
    agent_format: Format,
    /// The storage format that the agent was last sent.
    sent_format: Format,
    sent_external: Option<Vec<ExternalServiceSpec>>,
    /// With the revision at which they were last compared.
    sent_apis: Option<(Revision, ApiSources)>,
    /// The highest epoch that the agent was sent or has reported.
    epoch: Arc<AtomicU64>,
    joined_by: String,
    /// Passes statements to the [`StatementSession`].
    batches: mpsc::Sender<Bytes>,
}

impl AgentSession {
    /// Reads and validates the hello. Until then, this session must not replace the cluster's
    /// agent.
    async fn handshake(&mut self, incoming: &mut Streaming<AgentMessage>) -> Result<(), Problem> {
        let first = tokio::time::timeout(limits::CONNECT_TIMEOUT, incoming.message()).await;
        let Ok(Ok(Some(AgentMessage { message: Some(FromAgent::Hello(hello)) }))) = first else {
            return Err(Problem::new(Code::Unparsable, "the first message must be a hello"));
        };
        self.agent_format = hello.format.into();
        self.joined_by.clone_from(&hello.joined_by);
        let agent = (&self.cluster, &self.id);
        join::check_admitted(&self.node.store.read(), agent, &hello.joined_by, self.agent_format)?;
        // A copy of a data directory has the same certificate, and another epoch.
        let Some(stored) = self.stored_position().filter(|stored| stored.epoch != hello.epoch)
        else {
            return Ok(());
        };
        join::check_can_report(&self.cluster, hello.epoch, stored.epoch, self.agent_format)?;
        let vacancy = tokio::select! {
            found = await_agent_vacancy(&self.node, &self.cluster, false) => found,
            () = self.replies.closed() => Vacancy::Undecided,
        };
        if vacancy != Vacancy::Vacant
            && self.node.store.read().gateway_machines(&self.cluster).count() > 1
        {
            let problem = Problem::new(Code::InUse, "the agent of another machine is active");
            return Err(problem.with_field(join::STANDBY));
        }
        if vacancy == Vacancy::Occupied {
            self.node.liveness.lock().duplicate_agent_refused(&self.cluster, Instant::now());
            return Err(join::duplicate_agent_error(&self.cluster));
        }
        Ok(())
    }

    /// The position of the cluster's last report.
    fn stored_position(&self) -> Option<Revision> {
        self.node.store.read().cluster(&self.cluster).and_then(|cluster| cluster.report_revision)
    }

    async fn run(mut self, mut incoming: Streaming<AgentMessage>, queued: mpsc::Receiver<Bytes>) {
        if let Err(problem) = self.handshake(&mut incoming).await {
            if problem.field.as_deref() != Some(join::STANDBY) {
                tracing::warn!(cluster = %self.cluster, %problem, "an agent was refused");
            }
            // The stream ends either way.
            let _ = self.replies.send(Err(problem_to_status(&problem))).await;
            return;
        }
        if self.send_position().await.is_err() || self.send_external_services().await.is_err() {
            return;
        }
        let stream = self.node.liveness.lock().agent_opened(&self.cluster, Instant::now());
        tracing::info!(cluster = %self.cluster, "agent connected");
        let statements = StatementSession {
            node: self.node.clone(),
            cluster: self.cluster.clone(),
            joined_by: self.joined_by.clone(),
            epoch: self.epoch.clone(),
            replies: self.replies.clone(),
        };
        // Dropping the set aborts the task.
        let mut tasks = JoinSet::new();
        tasks.spawn(statements.run(queued));
        let Err(reason) = self.serve(incoming, stream).await;
        self.node.liveness.lock().agent_closed(&self.cluster, stream);
        self.node.liveness.apis.remove(&self.cluster, stream);
        tracing::info!(cluster = %self.cluster, %reason, "agent disconnected");
    }

    async fn serve(
        &mut self,
        mut incoming: Streaming<AgentMessage>,
        stream: StreamId,
    ) -> Result<Infallible, StreamEnded> {
        self.send_api_sources().await?;
        let mut beat = HeartbeatTimer::server();
        loop {
            let AgentMessage { message } = tokio::select! {
                message = incoming.message() => message?.ok_or(StreamEnded::Closed)?,
                () = self.node.shutdown.grpc.cancelled() => return Err(StreamEnded::Stopping),
                due = beat.next() => {
                    if due == HeartbeatTick::TimedOut {
                        return Err(StreamEnded::TimedOut);
                    }
                    self.on_heartbeat_tick().await?;
                    continue;
                }
            };
            beat.record_activity();
            if !self.node.liveness.lock().agent_seen(&self.cluster, stream, Instant::now()) {
                return Err(StreamEnded::Replaced);
            }
            // An unknown message from a newer agent still counts as a heartbeat.
            if let Some(message) = message {
                self.handle(message, stream).await?;
            }
        }
    }

    async fn on_heartbeat_tick(&mut self) -> Result<(), StreamEnded> {
        // Another process has reported for the cluster. A new session sends everything again.
        let epoch = self.epoch.load(Ordering::Relaxed);
        if self.stored_position().is_some_and(|stored| stored.epoch > epoch) {
            return Err(StreamEnded::Replaced);
        }
        let agent = (&self.cluster, &self.id);
        let admitted = join::check_admitted(
            &self.node.store.read(),
            agent,
            &self.joined_by,
            self.agent_format,
        );
        admitted.map_err(|_| StreamEnded::Replaced)?;
        // After an upgrade is finished, the agent may report data that could not be stored before.
        if self.sent_format < self.agent_format.min(self.node.store.format()) {
            self.send_position().await?;
        }
        self.send_external_services().await?;
        self.send_api_sources().await?;
        let mut heartbeat = build_heartbeat(&self.node, &self.cluster);
        heartbeat.refused_namespaces = refused_namespaces(&self.node, &self.cluster);
        self.reply(ToAgent::Heartbeat(heartbeat)).await
    }

    /// Sends the cluster's external services, unless the agent has them already.
    async fn send_external_services(&mut self) -> Result<(), StreamEnded> {
        let services = self.node.store.read().external_services(&self.cluster);
        if self.agent_format < Format::EIGHTH || self.sent_external.as_ref() == Some(&services) {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&services).expect("text keys only").into();
        self.sent_external = Some(services);
        self.reply(ToAgent::ExternalServices(bytes)).await
    }

    /// Sends the APIs that the cluster's exports name, unless the agent has them already.
    async fn send_api_sources(&mut self) -> Result<(), StreamEnded> {
        let state = self.node.store.copy();
        let revision = state.revision();
        let is_current = self.sent_apis.as_ref().is_some_and(|(at, _)| *at == revision);
        if self.agent_format < Format::NINTH || is_current {
            return Ok(());
        }
        let sources = state.api_sources(&self.cluster).into_iter();
        let sources: ApiSources = sources.take(limits::APIS_PER_CLUSTER_MAX).collect();
        let sent = self.sent_apis.replace((revision, sources.clone()));
        if sent.is_some_and(|(_, sent)| sent == sources) {
            return Ok(());
        }
        let bytes = serde_json::to_vec(&sources).expect("text keys only").into();
        self.reply(ToAgent::ApiSources(bytes)).await
    }

    async fn send_position(&mut self) -> Result<(), StreamEnded> {
        self.sent_format = self.node.store.format();
        let stored = self.stored_position().unwrap_or_default();
        self.epoch.fetch_max(stored.epoch, Ordering::Relaxed);
        let epoch = stored.epoch;
        let revision = stored.index;
        let format = self.sent_format.into();
        self.reply(ToAgent::Position(ReportPosition { epoch, revision, format })).await
    }

    async fn reply(&self, message: ToAgent) -> Result<(), StreamEnded> {
        let reply = AgentReply { message: Some(message) };
        self.replies.send(Ok(reply)).await.map_err(|_| StreamEnded::Closed)
    }

    async fn send_refusal(&self, problem: &Problem) -> Result<(), StreamEnded> {
        let problem = serde_json::to_vec(problem).expect("text keys only").into();
        self.reply(ToAgent::Refused(problem)).await
    }

    async fn handle(&mut self, message: FromAgent, stream: StreamId) -> Result<(), StreamEnded> {
        match message {
            FromAgent::Hello(_) => Ok(()),
            FromAgent::Apis(document) => {
                let apis = run_blocking(move || apis::parse(&document)).await;
                if apis.is_none() {
                    tracing::warn!(cluster = %self.cluster, "cannot read the agent's APIs");
                }
                let store = &self.node.liveness.apis;
                store.set(&self.cluster, stream, apis.unwrap_or_default(), Instant::now());
                Ok(())
            }
            FromAgent::Report(document) => self.commit_report(&document).await,
            FromAgent::Statements(batch) => Ok(self.batches.try_send(batch)?),
            FromAgent::Health(document) => {
                match serde_json::from_slice::<Vec<HealthSummary>>(&document) {
                    Ok(health) => {
                        let mut liveness = self.node.liveness.lock();
                        liveness.set_agent_health(&self.cluster, stream, health, Instant::now());
                        Ok(())
                    }
                    Err(error) => {
                        self.send_refusal(&Problem::new(Code::Unparsable, error.to_string())).await
                    }
                }
            }
            FromAgent::Examination(document) => match serde_json::from_slice(&document) {
                Ok(diagnosis) => {
                    let clock = identity::now();
                    let now = Instant::now();
                    let mut liveness = self.node.liveness.lock();
                    liveness.set_agent_diagnostics(&self.cluster, stream, diagnosis, clock, now);
                    Ok(())
                }
                Err(error) => {
                    self.send_refusal(&Problem::new(Code::Unparsable, error.to_string())).await
                }
            },
            FromAgent::Heartbeat(heartbeat) => {
                let cluster = self.cluster.clone();
                let id = self.id.clone();
                let key = SubscriberKey { cluster, role: Role::Agent, id };
                record_heartbeat(&self.node, key, heartbeat);
                Ok(())
            }
        }
    }

    async fn commit_report(&mut self, document: &[u8]) -> Result<(), StreamEnded> {
        let change: ReportChange = match serde_json::from_slice(document) {
            Ok(change) => change,
            Err(error) => {
                return self.send_refusal(&Problem::new(Code::Unparsable, error.to_string())).await;
            }
        };
        if change.cluster != self.cluster {
            let text = format!(
                "the agent of `{}` reported for `{}`; it may report for its own cluster only",
                self.cluster, change.cluster
            );
            return self.send_refusal(&Problem::new(Code::IdentityRefused, text)).await;
        }
        self.epoch.fetch_max(change.epoch, Ordering::Relaxed);
        let revision = change.revision;
        let actor = format!("agent:{}", self.cluster);
        let action = Action::ApplyReport(Box::new(change));
        match self.node.commit(actor, None, action).await {
            Ok(CommandOutcome::NeedsFull) => {
                self.reply(ToAgent::NeedFull(Heartbeat::default())).await
            }
            Ok(_) => self.reply(ToAgent::Committed(revision)).await,
            Err(problem) => self.send_refusal(&problem).await,
        }
    }
}

fn refused_namespaces(node: &Node, cluster: &ClusterName) -> Vec<String> {
    let state = node.store.copy();
    state.refused_namespaces(cluster).into_iter().map(ToString::to_string).collect()
}
