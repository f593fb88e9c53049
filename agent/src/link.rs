//! The agent's control plane session: sends reports and statements, and receives their results.
//!
//! ```text
//! agent ── hello(epoch, revision) ──▶ control plane
//!       ◀── position of its stored report ──
//!       ── delta from there, or the full report ──▶
//!       ◀── committed | need_full | refused ──
//!       ── health summaries, heartbeats ──▶
//!       ── batch of statements ──▶
//!       ◀── done; statuses that changed ──
//! ```
//!
//! One report and one batch are in flight at a time. Changes in the meantime go into the next.

use std::convert::Infallible;
use std::sync::Arc;

use rialto_control::join::STANDBY;
pub use rialto_discovery::link::LinkStatus;
use rialto_types::error::{Chain, Problem};
use rialto_types::finding::{DiagnosticsReport, Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::local_rules::LocalRules;
use rialto_types::map::Map;
use rialto_types::object::Key;
use rialto_types::report::HealthSummary;
use rialto_types::resource::direct_access::DirectAccessResults;
use rialto_types::resource::statement::{ClusterStatements, StatementStatus};
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::grpc::agent_message::Message as ToBridge;
use rialto_wire::grpc::agent_reply::Message as FromBridge;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::{AgentHello, AgentMessage, Heartbeat, status_to_problem};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::identity::{self, Identity, file};
use rialto_wire::starvation;
use rialto_wire::subscribe::Backoff;
use rialto_wire::ticks::tick;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;

use crate::aggregate::VersionedReport;
use crate::apis::ApiChannels;
use crate::external::ExternalSpecs;
use crate::feed::ComponentFindings;
use crate::inventory::Inventory;
use crate::limits;
use crate::refused_exports::RefusedExports;

pub mod statement_uplink;
pub mod uplink;

use statement_uplink::{StatementAction, StatementUplink};
use uplink::{Uplink, UplinkAction};

/// The data that the session sends.
#[derive(Debug, Clone)]
pub struct LinkInputs {
    pub identity: Identity,
    pub epoch: u64,
    /// Holds the name of the token with which the agent joined.
    pub dir: IdentityDir,
    /// In Kubernetes, the agent's own pod.
    pub pod: Option<String>,
    pub report: watch::Receiver<Option<VersionedReport>>,
    pub summaries: watch::Receiver<Arc<Vec<HealthSummary>>>,
    pub findings: FindingSources,
    pub statements: watch::Receiver<ClusterStatements>,
    /// Receives what became of `statements`. A status may be about an earlier version.
    pub statement_statuses: watch::Sender<Map<Key, StatementStatus>>,
    /// Receives the external services for which this cluster is an egress.
    pub external_specs: watch::Sender<ExternalSpecs>,
    pub apis: ApiChannels,
}

#[derive(Debug, Clone)]
pub struct FindingSources {
    /// About the registry and its endpoints.
    pub registry: watch::Receiver<Vec<Finding>>,
    /// About the Kubernetes cluster.
    pub cluster: watch::Receiver<Vec<Finding>>,
    /// About Gateways and their routes.
    pub edges: watch::Receiver<Vec<Finding>>,
    /// About the machines of gateways and DNS proxies.
    pub components: watch::Receiver<ComponentFindings>,
    pub direct_access: watch::Receiver<DirectAccessResults>,
    pub local_rules: watch::Receiver<LocalRules>,
    pub inventory: watch::Receiver<Inventory>,
}

impl FindingSources {
    async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.registry.changed() => {}
            Ok(()) = self.cluster.changed() => {}
            Ok(()) = self.edges.changed() => {}
            Ok(()) = self.components.changed() => {}
            Ok(()) = self.direct_access.changed() => {}
            Ok(()) = self.local_rules.changed() => {}
            Ok(()) = self.inventory.changed() => {}
            else => std::future::pending().await,
        }
    }

    pub(crate) fn merge_latest(&mut self) -> Vec<Finding> {
        let mut all = self.cluster.borrow_and_update().clone();
        all.extend(self.registry.borrow_and_update().iter().cloned());
        all.extend(self.edges.borrow_and_update().iter().cloned());
        for found in self.components.borrow_and_update().values().flatten() {
            // Gateways of one cluster report the same findings.
            if !all.contains(found) {
                all.push(found.clone());
            }
        }
        all
    }
}

/// Keeps a session open forever, reconnecting with backoff.
pub async fn run(
    bridges: ControlPlaneNodes,
    mut sources: LinkInputs,
    state: watch::Sender<LinkStatus>,
    refused_exports: watch::Sender<RefusedExports>,
) {
    let mut link = Link {
        uplink: Uplink::new(sources.epoch),
        statements: StatementUplink::default(),
        state,
        refused_exports,
        bridges,
        backoff: Backoff::default(),
    };
    loop {
        let Err(ended) = link.run_session(&mut sources).await;
        link.uplink.handle_disconnected();
        link.statements.handle_disconnected();
        let is_standby = matches!(&ended, SessionEnd::Status(status)
            if status_to_problem(status).field.as_deref() == Some(STANDBY));
        if link
            .state
            .send_if_modified(|it| std::mem::replace(&mut it.is_standby, is_standby) != is_standby)
            && is_standby
        {
            tracing::info!("standing by, because the agent of another machine is active");
        }
        if is_standby {
            // Its next session starts anew, and may again lose a race for the first report.
            link.state.send_if_modified(|it| {
                (it.committed, it.refusal) = (None, None);
                it.problem.take().is_some()
            });
            link.backoff.reset();
            // An agent without a registry must not keep a working one out.
            let _ = sources.report.clone().wait_for(Option::is_some).await;
            tick(limits::MACHINE_HEARTBEAT).await;
            continue;
        }
        tracing::info!(reason = %ended, "session with the control plane is down; local traffic \
             continues");
        link.state.send_modify(|state| {
            state.connected = false;
            state.problem = Some(ended.to_string());
        });
        tokio::time::sleep(link.backoff.next(rand::random())).await;
    }
}

/// The state that outlasts a session.
struct Link {
    uplink: Uplink,
    statements: StatementUplink,
    state: watch::Sender<LinkStatus>,
    refused_exports: watch::Sender<RefusedExports>,
    bridges: ControlPlaneNodes,
    backoff: Backoff,
}

/// Why a session ended.
#[derive(Debug, thiserror::Error)]
enum SessionEnd {
    #[error("{}", status_to_problem(.0).message_with_hint())]
    Status(Box<tonic::Status>),
    #[error("the control plane ended the session")]
    EndedByPeer,
    #[error("the stream was closed")]
    StreamClosed,
    #[error("the control plane sent nothing for {} s", limits::STREAM_IDLE_TIMEOUT.as_secs())]
    Idle,
    #[error("the control plane did not commit or reject the report in time")]
    ReportTimedOut,
    #[error("the control plane did not commit or reject the statements in time")]
    StatementsTimedOut,
    #[error("{0}")]
    StaleEpoch(String),
    #[error("{}", Chain(.0))]
    Identity(file::Error),
}

impl Link {
    async fn run_session(&mut self, sources: &mut LinkInputs) -> Result<Infallible, SessionEnd> {
        let failed = |status| SessionEnd::Status(Box::new(status));
        let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        send(&sender, ToBridge::Hello(hello(sources, self.uplink.epoch())?)).await?;
        let mut client = ControlClient::new(self.bridges.channel())
            .max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX);
        let response = client.agent(ReceiverStream::new(outgoing)).await;
        let mut incoming = response.map_err(failed)?.into_inner();
        let mut beat = HeartbeatTimer::client();
        let mut sent: Option<Instant> = None;
        let mut apis = sources.apis.fetched.subscribe();
        loop {
            tokio::select! {
                reply = incoming.message() => {
                    let reply = reply.map_err(failed)?.ok_or(SessionEnd::EndedByPeer)?;
                    beat.record_activity();
                    self.handle_reply(reply.message, sources)?;
                }
                Ok(()) = sources.report.changed() => {}
                Ok(()) = sources.statements.changed() => {}
                Ok(()) = sources.summaries.changed() => {
                    sent = Some(Instant::now());
                    send_health(&sender, sources).await?;
                }
                Ok(()) = apis.changed() => {
                    let report = apis.borrow_and_update().to_report(std::time::Instant::now());
                    let bytes = serde_json::to_vec(&report).expect("text keys only");
                    send(&sender, ToBridge::Apis(bytes.into())).await?;
                }
                () = sources.findings.changed() => self.send_findings(&sender, sources).await?,
                due = beat.next() => match due {
                    HeartbeatTick::TimedOut => return Err(SessionEnd::Idle),
                    // Resend periodically, because the control plane shows the age of this data.
                    HeartbeatTick::Send if sent.is_none_or(|at| at.elapsed() > limits::LEASE) => {
                        sent = Some(Instant::now());
                        self.send_findings(&sender, sources).await?;
                        send_health(&sender, sources).await?;
                    }
                    HeartbeatTick::Send => send(&sender, heartbeat(&sources.identity)).await?,
                },
            }
            self.send_due_report(&sender, sources).await?;
            self.send_due_statements(&sender, sources).await?;
        }
    }

    async fn send_due_report(
        &mut self,
        sender: &MessageSender,
        sources: &mut LinkInputs,
    ) -> Result<(), SessionEnd> {
        let report = sources.report.borrow_and_update().clone();
        match self.uplink.poll(report.as_ref(), std::time::Instant::now()) {
            UplinkAction::Nothing => Ok(()),
            UplinkAction::Send(change) => {
                let bytes = serde_json::to_vec(&change).expect("a report has text keys only");
                send(sender, ToBridge::Report(bytes.into())).await
            }
            UplinkAction::TimedOut => Err(SessionEnd::ReportTimedOut),
        }
    }

    async fn send_due_statements(
        &mut self,
        sender: &MessageSender,
        sources: &mut LinkInputs,
    ) -> Result<(), SessionEnd> {
        let current = sources.statements.borrow_and_update().clone();
        let action = self.statements.poll(&current, std::time::Instant::now());
        let statuses = self.statements.statuses();
        sources
            .statement_statuses
            .send_if_modified(|known| std::mem::replace(known, statuses.clone()) != *statuses);
        match action {
            StatementAction::Nothing => Ok(()),
            StatementAction::Send(batch) => {
                let bytes = serde_json::to_vec(&batch).expect("a batch has text keys only");
                send(sender, ToBridge::Statements(bytes.into())).await
            }
            StatementAction::TimedOut => Err(SessionEnd::StatementsTimedOut),
        }
    }

    fn handle_reply(
        &mut self,
        reply: Option<FromBridge>,
        sources: &LinkInputs,
    ) -> Result<(), SessionEnd> {
        match reply {
            Some(FromBridge::Position(position)) => {
                self.state.send_modify(|state| (state.connected, state.is_standby) = (true, false));
                self.uplink.handle_format(position.format.into());
                self.statements.handle_format(position.format.into());
                self.uplink.handle_position(position.epoch, position.revision);
            }
            Some(FromBridge::Committed(revision)) => {
                self.uplink.handle_committed(revision);
                self.backoff.reset();
                self.state.send_modify(|state| {
                    state.committed = Some(revision);
                    (state.problem, state.refusal) = (None, None);
                });
            }
            Some(FromBridge::NeedFull(_)) => self.uplink.handle_need_full(),
            Some(FromBridge::Refused(bytes)) => {
                let problem = serde_json::from_slice::<Problem>(&bytes);
                let is_retryable = problem.as_ref().is_ok_and(|p| p.code.is_retryable());
                let is_stale = problem.as_ref().is_ok_and(|p| p.field.as_deref() == Some("epoch"));
                let unreadable = "the control plane refused the report for a reason that this \
                     release cannot read";
                let text = problem.map_or(unreadable.into(), |problem| problem.to_string());
                tracing::warn!(reason = %text, is_retryable, "the report was rejected");
                self.uplink.handle_refused(is_retryable, std::time::Instant::now());
                // The node that sent the position was behind. The next one gives the epoch to
                // exceed.
                if is_stale && self.state.borrow().committed.is_none() {
                    return Err(SessionEnd::StaleEpoch(text));
                }
                let refusal = (!is_retryable).then(|| text.clone());
                self.state
                    .send_modify(|state| (state.problem, state.refusal) = (Some(text), refusal));
            }
            Some(FromBridge::Heartbeat(heartbeat)) => {
                self.bridges.set_addresses(&heartbeat.bridges);
                sources.identity.set_expected_trust(&heartbeat.trust);
                let agreed = heartbeat.agreed_format.into();
                self.state
                    .send_if_modified(|it| std::mem::replace(&mut it.agreed, agreed) != agreed);
                self.set_refused_exports(RefusedExports::parse(&heartbeat.refused_namespaces));
            }
            Some(FromBridge::StatementsDone(_)) => self.statements.handle_done(),
            Some(FromBridge::StatementStatuses(bytes)) => match serde_json::from_slice(&bytes) {
                Ok(batch) => self.statements.handle_statuses(batch),
                Err(error) => tracing::warn!(%error, "cannot read the statuses of statements"),
            },
            Some(FromBridge::ExternalServices(bytes)) => match serde_json::from_slice(&bytes) {
                Ok(specs) => drop(sources.external_specs.send_replace(Some(specs))),
                Err(error) => tracing::warn!(%error, "cannot read the list of external services"),
            },
            Some(FromBridge::ApiSources(bytes)) => match serde_json::from_slice(&bytes) {
                Ok(named) => drop(sources.apis.sources.send_replace(named)),
                Err(error) => tracing::warn!(%error, "cannot read the list of APIs"),
            },
            // An unknown message from a newer control plane.
            None => {}
        }
        Ok(())
    }

    fn set_refused_exports(&self, refused: RefusedExports) {
        if *self.refused_exports.borrow() == refused {
            return;
        }
        match refused.summary() {
            Some(reason) => tracing::warn!(reason, "exports are refused"),
            None => tracing::info!("no export is refused any more"),
        }
        self.refused_exports.send_replace(refused);
    }

    async fn send_findings(
        &self,
        sender: &MessageSender,
        sources: &mut LinkInputs,
    ) -> Result<(), SessionEnd> {
        let mut findings = sources.findings.merge_latest();
        let at = identity::now();
        findings.extend(sources.identity.findings(at));
        findings.extend(self.state.borrow().refusal.as_ref().map(|reason| {
            let text = format!("other clusters do not learn of this one's changes: {reason}");
            let fix = "correct what it names; is a copy of this agent running somewhere else?";
            Finding::new("report", FindingLevel::Failed, text).with_fix(fix)
        }));
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let direct_access = sources.findings.direct_access.borrow_and_update().clone();
        let local_rules = sources.findings.local_rules.borrow_and_update().clone();
        let own = sources.identity.svid().summary();
        let inventory = Some(sources.findings.inventory.borrow_and_update().to_report(own));
        let diagnostics = DiagnosticsReport {
            version,
            at,
            pod: sources.pod.clone(),
            findings,
            direct_access,
            local_rules,
            inventory,
        };
        let bytes = serde_json::to_vec(&diagnostics).expect("findings are JSON");
        send(sender, ToBridge::Examination(bytes.into())).await
    }
}

fn hello(sources: &LinkInputs, epoch: u64) -> Result<AgentHello, SessionEnd> {
    let revision = sources.report.borrow().as_ref().map_or(0, |report| report.revision);
    let id = sources.identity.id().as_component();
    Ok(AgentHello {
        epoch,
        revision,
        id: id.map(|(_, id)| id.to_string()).unwrap_or_default(),
        version: env!("CARGO_PKG_VERSION").into(),
        format: Format::CURRENT.into(),
        joined_by: sources.dir.join_token_name().map_err(SessionEnd::Identity)?,
    })
}

fn heartbeat(identity: &Identity) -> ToBridge {
    let (trust, starved_ms) = (identity.trust_digest(), starvation::starved_ms());
    ToBridge::Heartbeat(Heartbeat { trust, starved_ms, ..Heartbeat::default() })
}

async fn send_health(sender: &MessageSender, sources: &mut LinkInputs) -> Result<(), SessionEnd> {
    let summaries = sources.summaries.borrow_and_update().clone();
    let bytes = serde_json::to_vec(&*summaries).expect("summaries are JSON");
    send(sender, ToBridge::Health(bytes.into())).await
}

type MessageSender = mpsc::Sender<AgentMessage>;

async fn send(sender: &MessageSender, message: ToBridge) -> Result<(), SessionEnd> {
    sender.send(AgentMessage { message: Some(message) }).await.map_err(|_| SessionEnd::StreamClosed)
}
