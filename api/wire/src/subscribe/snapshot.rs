//! Subscribes to the control plane's snapshot stream and persists the last good snapshot.

use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::limits;
use crate::{reload, starvation};
use futures::future::BoxFuture;
use prost::Message;
use rialto_types::error::{Code, Problem};
use rialto_types::format::Format;
use rialto_types::id::Revision;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;

use super::error::SubscriptionError;
use super::journal::{Journal, JournalContents};
use super::{AgentLink, AssembledSnapshot, Assembler, Backoff, ConfigHandler, HandlerError};
use crate::control_plane::ControlPlaneNodes;
use crate::grpc::bridge_message::Message as FromBridge;
use crate::grpc::control_client::ControlClient;
use crate::grpc::subscriber_message::Message as ToBridge;
use crate::grpc::{
    BridgeMessage, Delta, ExplainAnswer, ExplainQuestion, Heartbeat, SnapshotRefused,
    SubscriberHello, SubscriberMessage, status_to_problem,
};
use crate::heartbeat::{HeartbeatTick, HeartbeatTimer};

const SNAPSHOT: &str = "snapshot";
const PEER: &str = "the control plane";

/// The configuration of a snapshot subscription.
#[derive(Debug, Clone)]
pub struct Config {
    /// The control plane nodes, which heartbeats keep up to date.
    pub bridges: ControlPlaneNodes,
    /// Where the last good snapshot is persisted.
    pub dir: PathBuf,
    pub agent: AgentLink,
}

/// The subscription's status, for `/readyz`, metrics and logs.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SubscriptionStatus {
    /// Whether a stream is open.
    pub connected: bool,
    /// The revision in service; `None` before the first.
    pub revision: Option<Revision>,
    /// Whether what is in service came from disk and was not confirmed since.
    pub from_disk: bool,
    /// When the last message from the control plane arrived.
    pub last_seen: Option<tokio::time::Instant>,
    /// Why the newest revision was not taken, or the last stream ended.
    pub problem: Option<String>,
}

/// Applies the snapshot on disk, then subscribes until the future is dropped.
pub fn watch_snapshot(
    config: Config,
    receiver: Arc<dyn ConfigHandler>,
    state: watch::Sender<SubscriptionStatus>,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let journal = Arc::new(Mutex::new(Journal::new(&config.dir, "snapshot")));
        let mut assembly = restore(&journal, &*receiver, &state).await;
        let mut backoff = Backoff::default();
        let started = tokio::time::Instant::now();
        loop {
            let mut session = SnapshotSession {
                journal: &journal,
                receiver: &receiver,
                bridges: &config.bridges,
                agent: &config.agent,
                state: &state,
                backoff: &mut backoff,
            };
            let Err(ended) = session.run(config.bridges.channel(), &mut assembly).await;
            assembly.discard_pending();
            if matches!(ended, SubscriptionError::Replaced) {
                continue;
            }
            let SubscriptionStatus { revision, last_seen, .. } = *state.borrow();
            match revision {
                Some(_) => {
                    tracing::info!(reason = %ended, "snapshot stream is down; serving the last \
                good snapshot")
                }
                None => {
                    tracing::warn!(reason = %ended, "snapshot stream is down, and has sent none")
                }
            }
            if last_seen.is_none() && started.elapsed() > limits::LEASE {
                config.agent.control_plane_failure.send_replace(Some(ended.to_string()));
            }
            state.send_modify(|state| {
                state.connected = false;
                state.problem = Some(ended.to_string());
            });
            tokio::time::sleep(backoff.next(rand::random())).await;
        }
    })
}

/// Shared with the task that writes.
type SharedJournal = Arc<Mutex<Journal>>;

async fn restore(
    journal: &SharedJournal,
    receiver: &dyn ConfigHandler,
    state: &watch::Sender<SubscriptionStatus>,
) -> Assembler {
    let reading = journal.clone();
    let stored =
        tokio::task::spawn_blocking(move || lock(&reading).load()).await.unwrap_or_default();
    let empty = || Assembler::new(receiver.matches_requests());
    for stored in stored {
        let Some((assembly, assembled)) = replay(&stored, empty()) else { continue };
        let revision = assembly.revision();
        if receiver.apply(Arc::new(assembled.snapshot)).await.is_ok() {
            tracing::info!(%revision, "serving the snapshot persisted on disk");
            state.send_modify(|state| {
                state.revision = Some(revision);
                state.from_disk = true;
            });
            return assembly;
        }
    }
    empty()
}

fn lock(journal: &Mutex<Journal>) -> MutexGuard<'_, Journal> {
    journal.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Rebuilds the snapshot from the base and as many deltas as can be read.
fn replay(
    stored: &JournalContents,
    mut assembly: Assembler,
) -> Option<(Assembler, AssembledSnapshot)> {
    let delta = Delta::decode(stored.base.as_slice()).ok()?;
    let mut assembled = assembly.receive(Delta { last: true, ..delta }).ok()??;
    for delta in &stored.deltas {
        let Ok(delta) = Delta::decode(delta.as_slice()) else { break };
        let Ok(Some(next)) = assembly.receive(delta) else { break };
        assembled = next;
    }
    Some((assembly, assembled))
}

struct SnapshotSession<'a> {
    journal: &'a SharedJournal,
    receiver: &'a Arc<dyn ConfigHandler>,
    bridges: &'a ControlPlaneNodes,
    agent: &'a AgentLink,
    state: &'a watch::Sender<SubscriptionStatus>,
    backoff: &'a mut Backoff,
}

impl SnapshotSession<'_> {
    /// Runs one stream to its end.
    async fn run(
        &mut self,
        channel: Channel,
        assembly: &mut Assembler,
    ) -> Result<Infallible, SubscriptionError> {
        let generation = self.bridges.replaced_generation();
        let (sender, mut incoming) = open_stream(channel, assembly, generation).await?;
        self.agent.control_plane_failure.send_replace(None);
        let mut beat = HeartbeatTimer::client();
        let mut takes_traffic = false;
        let mut bridge_reads = Format::FIRST;
        loop {
            if bridge_reads >= Format::NINTH && generation != self.bridges.replaced_generation() {
                return Err(SubscriptionError::Replaced);
            }
            let message = tokio::select! {
                message = incoming.message() => message,
                () = reload::replaced(), if !reload::phase().is_replaced() => continue,
                report = self.receiver.next_traffic(), if takes_traffic => {
                    let report = report.for_reader(bridge_reads).to_json().into();
                    send(&sender, ToBridge::Traffic(report)).await?;
                    continue;
                }
                demands = self.receiver.next_demands(), if bridge_reads >= Format::SIXTH => {
                    let demands = serde_json::to_vec(&demands).expect("text keys only").into();
                    send(&sender, ToBridge::Demands(demands)).await?;
                    continue;
                }
                due = beat.next() => {
                    if due == HeartbeatTick::TimedOut {
                        return Err(SubscriptionError::Idle { peer: PEER });
                    }
                    send(&sender, ToBridge::Heartbeat(self.heartbeat())).await?;
                    continue;
                }
            };
            beat.record_activity();
            let message = message?.ok_or(SubscriptionError::Ended { peer: PEER })?.message;
            self.state.send_modify(|state| {
                state.connected = true;
                state.last_seen = Some(tokio::time::Instant::now());
            });
            match message {
                Some(FromBridge::Delta(delta)) => {
                    self.handle_delta(delta, assembly, &sender).await?
                }
                Some(FromBridge::Explain(question)) => self.explain(question, &sender),
                Some(FromBridge::Tap(question)) => self.poll_tap(question, &sender),
                Some(FromBridge::Shares(shares)) => self.handle_shares(&shares),
                Some(FromBridge::Heartbeat(heartbeat)) => {
                    takes_traffic = heartbeat.takes_traffic;
                    bridge_reads = heartbeat.format.into();
                    self.handle_heartbeat(&heartbeat, assembly).await;
                }
                // An unknown message from a newer control plane.
                None => {}
            }
        }
    }

    fn heartbeat(&self) -> Heartbeat {
        let trust = self.bridges.identity().trust_digest();
        let agent_lost = self.agent.is_lost();
        let starved_ms = starvation::starved_ms();
        Heartbeat { trust, agent_lost, starved_ms, ..Heartbeat::default() }
    }

    /// Without valid shares, the gateway keeps its current ones and later falls back to an equal
    /// split.
    fn handle_shares(&self, shares: &[u8]) {
        match serde_json::from_slice(shares) {
            Ok(shares) => self.receiver.apply_shares(&shares),
            Err(error) => tracing::debug!(%error, "shares cannot be read"),
        }
    }

    async fn handle_delta(
        &mut self,
        delta: Delta,
        assembly: &mut Assembler,
        sender: &mpsc::Sender<SubscriberMessage>,
    ) -> Result<(), SubscriptionError> {
        let revision = delta.revision;
        let reason = match assembly.receive(delta) {
            Ok(None) => return Ok(()),
            Ok(Some(assembled)) => match self.apply_and_persist(assembled, assembly).await {
                Ok(()) => {
                    self.backoff.reset();
                    let revision = assembly.revision();
                    tracing::debug!(%revision, "snapshot is in service");
                    return send(sender, ToBridge::Ack(revision.into())).await;
                }
                Err(error) => error.to_string(),
            },
            Err(refusal) => refusal.to_string(),
        };
        tracing::warn!(%reason, "snapshot refused");
        self.state.send_modify(|state| state.problem = Some(reason.clone()));
        let refused = SnapshotRefused { revision, reason };
        send(sender, ToBridge::Refused(refused)).await
    }

    async fn apply_and_persist(
        &mut self,
        assembled: AssembledSnapshot,
        assembly: &Assembler,
    ) -> Result<(), HandlerError> {
        let revision = assembled.snapshot.revision;
        self.receiver.apply(Arc::new(assembled.snapshot)).await?;
        self.persist(assembled.delta.encode_to_vec(), assembly).await;
        self.state.send_modify(|state| {
            state.revision = Some(revision);
            state.from_disk = false;
            state.problem = None;
        });
        let Some(first) = assembled.unreadable.first() else { return Ok(()) };
        let count = assembled.unreadable.len();
        let text = format!(
            "{count} access entries cannot be read, their services are denied: {first}; upgrade"
        );
        Err(text.into())
    }

    async fn persist(&self, delta: Vec<u8>, assembly: &Assembler) {
        if !reload::phase().is_owner() {
            return lock(self.journal).skip();
        }
        let journal = self.journal.clone();
        let encoded = assembly.encoded();
        let store = move || lock(&journal).store(&delta, || Delta::from(encoded).encode_to_vec());
        if let Ok(stored) = tokio::task::spawn_blocking(store).await {
            self.bridges.identity().disk_errors().record(SNAPSHOT, &stored);
        }
    }

    async fn handle_heartbeat(&self, heartbeat: &Heartbeat, assembly: &Assembler) {
        self.bridges.set_addresses(&heartbeat.bridges);
        self.bridges.identity().set_expected_trust(&heartbeat.trust);
        let is_served = self.state.borrow().revision == Some(assembly.revision());
        let has_failed = self.bridges.identity().disk_errors().has(SNAPSHOT);
        if is_served && (has_failed || lock(self.journal).has_skipped) {
            // After a gap the journal rewrites the base and ignores the delta.
            self.persist(Vec::new(), assembly).await;
        }
    }

    /// Responds from a separate task. Its send fails once the stream has ended.
    fn explain(&self, question: ExplainQuestion, sender: &mpsc::Sender<SubscriberMessage>) {
        let receiver = self.receiver.clone();
        let sender = sender.clone();
        tokio::spawn(async move {
            let ExplainQuestion { id, request } = question;
            // Each kind of request rejects the fields of the others.
            let answer = if let Ok(request) = serde_json::from_slice(&request) {
                explain_answer(id, &receiver.explain_edge(request).await)
            } else if let Ok(request) = serde_json::from_slice(&request) {
                explain_answer(id, &receiver.endpoints(request).await)
            } else {
                let result = match serde_json::from_slice(&request) {
                    Ok(request) => receiver.explain(request).await,
                    Err(error) => Err(Problem::new(Code::Unparsable, error.to_string())),
                };
                explain_answer(id, &result)
            };
            if send(&sender, ToBridge::Explained(answer)).await.is_err() {
                tracing::debug!("nobody waits for the explanation any more");
            }
        });
    }

    /// Like [`Self::explain`], but never fills the queue that acknowledgements need.
    fn poll_tap(&self, question: ExplainQuestion, sender: &mpsc::Sender<SubscriberMessage>) {
        let receiver = self.receiver.clone();
        let sender = sender.clone();
        tokio::spawn(async move {
            let result = match serde_json::from_slice(&question.request) {
                Ok(poll) => receiver.poll_tap(poll).await,
                Err(_) => Err(Problem::new(Code::Unparsable, "its release lacks this filter")),
            };
            if sender.capacity() > limits::SUBSCRIBER_QUEUE / 2 {
                let answer = ToBridge::Explained(explain_answer(question.id, &result));
                // The tap names a gateway that does not respond.
                let _ = send(&sender, answer).await;
            }
        });
    }
}

fn explain_answer<T: serde::Serialize>(id: u64, result: &Result<T, Problem>) -> ExplainAnswer {
    let answer = match result {
        Ok(explanation) => serde_json::to_vec(explanation),
        Err(problem) => serde_json::to_vec(problem),
    };
    ExplainAnswer { id, answer: answer.expect("text keys only").into(), failed: result.is_err() }
}

type SnapshotStream = (mpsc::Sender<SubscriberMessage>, Streaming<BridgeMessage>);

/// Opens the stream and announces the current entries.
async fn open_stream(
    channel: Channel,
    assembly: &Assembler,
    replaced_generation: u32,
) -> Result<SnapshotStream, SubscriptionError> {
    let (sender, outgoing) = mpsc::channel(limits::SUBSCRIBER_QUEUE);
    let addresses = assembly.snapshot().assigned_addresses();
    let hello = SubscriberHello {
        addresses: serde_json::to_vec(&addresses).expect("text keys only").into(),
        revision: Some(assembly.revision().into()),
        have: assembly.entry_hashes(),
        version: env!("CARGO_PKG_VERSION").into(),
        format: Format::CURRENT.into(),
        replaced_generation,
        takes_taps: true,
    };
    send(&sender, ToBridge::Hello(hello)).await?;
    let mut client = ControlClient::new(channel)
        .max_decoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::GRPC_MESSAGE_BYTES_MAX);
    match client.subscribe(ReceiverStream::new(outgoing)).await {
        Ok(response) => Ok((sender, response.into_inner())),
        Err(status) => Err(SubscriptionError::Refused(status_to_problem(&status).into())),
    }
}

async fn send(
    sender: &mpsc::Sender<SubscriberMessage>,
    message: ToBridge,
) -> Result<(), SubscriptionError> {
    Ok(sender.send(SubscriberMessage { message: Some(message) }).await?)
}

#[cfg(test)]
mod tests;
