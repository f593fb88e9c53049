//! The agent's control plane session: sends reports and receives their results.
//!
//! ```text
//! agent ── hello(epoch, revision) ──▶ control plane
//!       ◀── position of its stored report ──
//!       ── delta from there, or the full report ──▶
//!       ◀── committed | need_full | refused ──
//!       ── health summaries, heartbeats ──▶
//! ```
//!
//! One report is in flight at a time. Changes in the meantime go into the next.

use std::sync::Arc;

use crate::limits;
use rialto_types::error::Problem;
use rialto_types::finding::{DiagnosticsReport, Finding, FindingLevel};
use rialto_types::format::Format;
use rialto_types::report::HealthSummary;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::grpc::agent_message::Message as ToBridge;
use rialto_wire::grpc::agent_reply::Message as FromBridge;
use rialto_wire::grpc::control_client::ControlClient;
use rialto_wire::grpc::{AgentHello, AgentMessage, Heartbeat, status_problem};
use rialto_wire::heartbeat::{HeartbeatTick, HeartbeatTimer};
use rialto_wire::identity::{self, Identity};
use rialto_wire::subscribe::Backoff;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use crate::aggregate::VersionedReport;
use crate::feed::ComponentFindings;

pub mod uplink;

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
}

/// The sources of the findings that the agent reports.
#[derive(Debug, Clone)]
pub struct FindingSources {
    /// About the registry and its endpoints.
    pub registry: watch::Receiver<Vec<Finding>>,
    /// About the Kubernetes cluster.
    pub cluster: watch::Receiver<Vec<Finding>>,
    /// About the machines of gateways and DNS proxies.
    pub components: watch::Receiver<ComponentFindings>,
}

impl FindingSources {
    async fn changed(&mut self) {
        tokio::select! {
            Ok(()) = self.registry.changed() => {}
            Ok(()) = self.cluster.changed() => {}
            Ok(()) = self.components.changed() => {}
            else => std::future::pending().await,
        }
    }

    fn all(&mut self) -> Vec<Finding> {
        let mut all = self.cluster.borrow_and_update().clone();
        all.extend(self.registry.borrow_and_update().iter().cloned());
        for found in self.components.borrow_and_update().values().flatten() {
            // Gateways of one cluster report the same findings.
            if !all.contains(found) {
                all.push(found.clone());
            }
        }
        all
    }
}

/// The session's status, for `/readyz`, metrics and logs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LinkStatus {
    pub connected: bool,
    /// The revision of the last committed report.
    pub committed: Option<u64>,
    /// Why the last report was refused, or the last session ended.
    pub problem: Option<String>,
    /// Why the latest report was rejected, if a retry cannot help.
    pub refusal: Option<String>,
}

/// Keeps a session open forever, reconnecting with backoff.
pub async fn run(
    bridges: ControlPlaneNodes,
    mut sources: LinkInputs,
    state: watch::Sender<LinkStatus>,
) {
    let mut uplink = Uplink::new(sources.epoch);
    let mut backoff = Backoff::default();
    loop {
        let mut session = LinkSession {
            uplink: &mut uplink,
            state: &state,
            bridges: &bridges,
            backoff: &mut backoff,
        };
        let ended = session.run(bridges.channel(), &mut sources).await;
        uplink.handle_disconnected();
        tracing::info!(reason = %ended, "session with the control plane is down; local traffic \
             continues");
        state.send_modify(|state| {
            state.connected = false;
            state.problem = Some(ended);
        });
        tokio::time::sleep(backoff.next(rand::random())).await;
    }
}

struct LinkSession<'a> {
    uplink: &'a mut Uplink,
    state: &'a watch::Sender<LinkStatus>,
    bridges: &'a ControlPlaneNodes,
    backoff: &'a mut Backoff,
}

enum LinkEvent {
    Reply(Option<FromBridge>),
    Ended(String),
    Report,
    Summaries,
    Findings,
    Heartbeat,
}

fn timeout_message() -> String {
    format!("the control plane sent nothing for {} s", limits::STREAM_IDLE_TIMEOUT.as_secs())
}

impl LinkSession<'_> {
    /// Runs one session to its end; returns why it ended.
    async fn run(&mut self, channel: Channel, sources: &mut LinkInputs) -> String {
        let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
        let sender = MessageSender { sender };
        if let Err(reason) = sender.send(ToBridge::Hello(hello(sources, self.uplink.epoch()))).await
        {
            return reason;
        }
        let mut client = ControlClient::new(channel)
            .max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX);
        let mut incoming = match client.agent(ReceiverStream::new(outgoing)).await {
            Ok(response) => response.into_inner(),
            Err(status) => return status_problem(&status).message_with_hint(),
        };
        let mut beat = HeartbeatTimer::default();
        let mut sent_at = None;
        loop {
            let event = tokio::select! {
                reply = incoming.message() => match reply {
                    Ok(Some(reply)) => LinkEvent::Reply(reply.message),
                    Ok(None) => LinkEvent::Ended("the control plane ended the session".into()),
                    Err(status) => LinkEvent::Ended(status_problem(&status).message_with_hint()),
                },
                Ok(()) = sources.report.changed() => LinkEvent::Report,
                Ok(()) = sources.summaries.changed() => LinkEvent::Summaries,
                () = sources.findings.changed() => LinkEvent::Findings,
                due = beat.next() => match due {
                    HeartbeatTick::Send => LinkEvent::Heartbeat,
                    HeartbeatTick::TimedOut => LinkEvent::Ended(timeout_message()),
                },
            };
            let handled = match event {
                LinkEvent::Ended(reason) => Err(reason),
                LinkEvent::Reply(reply) => {
                    beat.record_activity();
                    self.handle_reply(reply, &sources.identity)
                }
                LinkEvent::Report => Ok(()),
                LinkEvent::Summaries => {
                    sent_at = Some(Instant::now());
                    send_health(&sender, sources).await
                }
                LinkEvent::Findings => self.send_findings(&sender, sources).await,
                // Resend periodically, because the control plane shows the age of this data.
                LinkEvent::Heartbeat
                    if sent_at.is_none_or(|sent_at: Instant| sent_at.elapsed() > limits::LEASE) =>
                {
                    sent_at = Some(Instant::now());
                    self.send_findings(&sender, sources)
                        .await
                        .and(send_health(&sender, sources).await)
                }
                LinkEvent::Heartbeat => sender.send(heartbeat(&sources.identity)).await,
            };
            let sent = match handled {
                Ok(()) => self.advance(&sender, sources).await,
                Err(reason) => Err(reason),
            };
            if let Err(reason) = sent {
                return reason;
            }
        }
    }

    /// Sends the report if one is due.
    async fn advance(
        &mut self,
        sender: &MessageSender,
        sources: &mut LinkInputs,
    ) -> Result<(), String> {
        let report = sources.report.borrow_and_update().clone();
        match self.uplink.poll(report.as_ref(), std::time::Instant::now()) {
            UplinkAction::Nothing => Ok(()),
            UplinkAction::Send(change) => {
                let bytes = serde_json::to_vec(&change).expect("a report has text keys only");
                sender.send(ToBridge::Report(bytes.into())).await
            }
            UplinkAction::TimedOut => {
                Err("the control plane did not commit or reject the report in time".into())
            }
        }
    }

    fn handle_reply(
        &mut self,
        reply: Option<FromBridge>,
        identity: &Identity,
    ) -> Result<(), String> {
        match reply {
            Some(FromBridge::Position(position)) => {
                self.state.send_modify(|state| state.connected = true);
                self.uplink.handle_format(position.format.into());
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
                let text = match problem {
                    Ok(problem) => problem.to_string(),
                    Err(_) => {
                        "the control plane refused the report for a reason that this release \
                         cannot read"
                            .into()
                    }
                };
                tracing::warn!(reason = %text, is_retryable, "the report was rejected");
                self.uplink.handle_refused(is_retryable, std::time::Instant::now());
                // The node that sent the position was behind. The next one gives the epoch to
                // exceed.
                if is_stale && self.state.borrow().committed.is_none() {
                    return Err(text);
                }
                let refusal = (!is_retryable).then(|| text.clone());
                self.state
                    .send_modify(|state| (state.problem, state.refusal) = (Some(text), refusal));
            }
            Some(FromBridge::Heartbeat(heartbeat)) => {
                self.bridges.set_addresses(&heartbeat.bridges);
                identity.expect_trust(&heartbeat.trust);
            }
            // An unknown message from a newer control plane.
            None => {}
        }
        Ok(())
    }

    async fn send_findings(
        &self,
        sender: &MessageSender,
        sources: &mut LinkInputs,
    ) -> Result<(), String> {
        let mut findings = sources.findings.all();
        let at = identity::now();
        findings.extend(sources.identity.findings(at));
        findings.extend(self.state.borrow().refusal.as_ref().map(|reason| {
            let text = format!("other clusters do not learn of this one's changes: {reason}");
            let fix = "correct what it names; is a copy of this agent running somewhere else?";
            Finding::new("report", FindingLevel::Failed, text).with_fix(fix)
        }));
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let diagnostics = DiagnosticsReport { version, at, pod: sources.pod.clone(), findings };
        let bytes = serde_json::to_vec(&diagnostics).expect("findings are JSON");
        sender.send(ToBridge::Examination(bytes.into())).await
    }
}

fn hello(sources: &LinkInputs, epoch: u64) -> AgentHello {
    let revision = sources.report.borrow().as_ref().map_or(0, |report| report.revision);
    let id = sources.identity.id().as_component();
    AgentHello {
        epoch,
        revision,
        id: id.map(|(_, id)| id.to_string()).unwrap_or_default(),
        version: env!("CARGO_PKG_VERSION").into(),
        format: Format::CURRENT.into(),
        joined_by: sources.dir.joined_by(),
    }
}

fn heartbeat(identity: &Identity) -> ToBridge {
    ToBridge::Heartbeat(Heartbeat { trust: identity.trust(), ..Heartbeat::default() })
}

async fn send_health(sender: &MessageSender, sources: &mut LinkInputs) -> Result<(), String> {
    let summaries = sources.summaries.borrow_and_update().clone();
    let bytes = serde_json::to_vec(&*summaries).expect("summaries are JSON");
    sender.send(ToBridge::Health(bytes.into())).await
}

struct MessageSender {
    sender: mpsc::Sender<AgentMessage>,
}

impl MessageSender {
    async fn send(&self, message: ToBridge) -> Result<(), String> {
        let message = AgentMessage { message: Some(message) };
        self.sender.send(message).await.map_err(|_| "the stream was closed".to_owned())
    }
}
