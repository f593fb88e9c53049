//! The statements of one agent's session: commits what differs from the state, and sends statuses
//! back. It runs as a task of its own, so that it never delays the report of services.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rialto_control::state::State;
use rialto_control::state::command::Action;
use rialto_control::statement_sync::{self, IgnoredPolicies, StatementBatch, StatusTracker};
use rialto_control::{join, status};
use rialto_types::error::Problem;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, Revision};
use rialto_types::object::Key;
use rialto_types::resource::statement::{Statement, StatementStatus, StatementVerdict};
use rialto_wire::grpc::agent_reply::Message as ToAgent;
use rialto_wire::grpc::{AgentReply, StatementsDone, problem_to_status};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tonic::Status;

use crate::blocking::run_blocking;
use crate::limits;
use crate::node::Node;
use crate::problem::unknown_cluster;

/// The statements that the state machine rejected, and so does not have a status for.
type Rejections = watch::Sender<BTreeMap<Key, StatementStatus>>;

const TOO_MANY_STATEMENTS: &str = "the control plane stores no more objects of this cluster; \
     delete unused ones, then change this one or restart the agent";

pub(super) struct StatementSession {
    pub(super) node: Arc<Node>,
    /// From the agent's certificate.
    pub(super) cluster: ClusterName,
    /// The join token that the agent's hello named.
    pub(super) joined_by: String,
    /// The highest epoch that the agent was sent or has reported.
    pub(super) epoch: Arc<AtomicU64>,
    pub(super) replies: mpsc::Sender<Result<AgentReply, Status>>,
}

impl StatementSession {
    /// Sends nothing before the first batch, which an agent of an earlier release never sends.
    pub(super) async fn run(self, mut batches: mpsc::Receiver<Bytes>) {
        let Some(first) = batches.recv().await else { return };
        let rejections = Rejections::default();
        let receive = async {
            if let Err(problem) = self.receive(first, batches, &rejections).await {
                tracing::warn!(cluster = %self.cluster, %problem, "statements were refused");
                self.send(Err(problem_to_status(&problem))).await;
            }
        };
        tokio::select! {
            () = receive => {}
            () = self.send_statuses(&rejections) => {}
        }
    }

    async fn receive(
        &self,
        mut json: Bytes,
        mut batches: mpsc::Receiver<Bytes>,
        rejections: &Rejections,
    ) -> Result<(), Problem> {
        let (cluster, state) = (&self.cluster, || self.node.store.copy());
        let mut ignored = IgnoredPolicies::default();
        let mut revision = self.node.store.watch();
        loop {
            match statement_sync::read_batch(&json) {
                Ok((batch, skipped)) => {
                    if skipped > 0 {
                        tracing::warn!(%cluster, skipped, "skipped unreadable statements");
                    }
                    self.handle_batch(&batch, rejections).await?;
                    ignored.handle_batch(&batch, &state(), cluster);
                }
                Err(error) => {
                    tracing::warn!(%cluster, %error, "skipped an unreadable batch of statements");
                }
            }
            self.reply(ToAgent::StatementsDone(StatementsDone {})).await;
            json = loop {
                tokio::select! {
                    next = batches.recv() => match next {
                        Some(next) => break next,
                        None => return Ok(()),
                    },
                    Ok(()) = revision.changed(), if !ignored.is_empty() => {}
                }
                let batch = ignored.take_storable(&state(), cluster);
                if !batch.is_empty() {
                    self.handle_batch(&batch, rejections).await?;
                    ignored.handle_batch(&batch, &state(), cluster);
                }
            };
        }
    }

    /// Fails only if this agent may not state anything. The agent ends a session in which the
    /// retries take too long.
    async fn handle_batch(
        &self,
        batch: &StatementBatch,
        rejections: &Rejections,
    ) -> Result<(), Problem> {
        let cluster = &self.cluster;
        rejections.send_if_modified(|rejected| {
            let count = rejected.len();
            let is_stated = |key: &Key| batch.stated.iter().any(|it| it.key == *key);
            rejected.retain(|key, _| !batch.withdraws(key) && !is_stated(key));
            rejected.len() < count
        });
        while let Err(problem) = self.commit_batch(batch, rejections).await {
            // Only an agent that may not state anything gives up.
            self.check_agent(&self.node.store.copy())?;
            tracing::debug!(%cluster, %problem, "statements are not committed yet; retrying");
            sleep(limits::STATEMENTS_RETRY_DELAY).await;
        }
        Ok(())
    }

    async fn commit_batch(
        &self,
        batch: &StatementBatch,
        rejections: &Rejections,
    ) -> Result<(), Problem> {
        // A stale state could hide a difference, or that the agent was replaced.
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        self.check_agent(&state)?;
        let mut due = statement_sync::differences(batch, state.statements_of(&self.cluster));
        if due.is_empty() {
            return Ok(());
        }
        due.reverse();
        while let Some(change) = due.pop() {
            let cluster = self.cluster.clone();
            let actor = format!("agent:{cluster}");
            let action = Action::ApplyStatements { cluster, change: Box::new(change.clone()) };
            let Err(problem) = self.node.commit(actor, None, action).await else { continue };
            if problem.code.is_retryable() {
                return Err(problem);
            }
            self.check_agent(&self.node.store.copy())?;
            match statement_sync::halves(&change) {
                Some([first, second]) => due.extend([second, first]),
                None => self.reject(&change.stated, &problem.message_with_hint(), rejections),
            }
        }
        // The state machine skips what exceeds the number of statements that a cluster may have.
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let stored: BTreeSet<&Key> = state.statements_of(&self.cluster).map(|it| &it.key).collect();
        let skipped = batch.stated.iter().filter(|it| !stored.contains(&it.key));
        self.reject(skipped, TOO_MANY_STATEMENTS, rejections);
        Ok(())
    }

    /// Checks that no other process has become the cluster's agent since the session began.
    fn check_agent(&self, state: &State) -> Result<(), Problem> {
        let cluster = state.cluster(&self.cluster).ok_or_else(|| unknown_cluster(&self.cluster))?;
        join::check_not_replaced(&cluster, &self.joined_by, Format::EIGHTH)?;
        let epoch = self.epoch.load(Ordering::Relaxed);
        if cluster.report_revision.is_some_and(|stored| stored.epoch > epoch) {
            return Err(join::duplicate_agent_error(&self.cluster));
        }
        Ok(())
    }

    /// Gives statements that are not stored a status. The first reason for each is kept.
    fn reject<'a>(
        &self,
        statements: impl IntoIterator<Item = &'a Statement>,
        message: &str,
        rejections: &Rejections,
    ) {
        let mut rejected_count = 0_usize;
        rejections.send_if_modified(|all| {
            for statement in statements {
                if all.len() >= limits::STATEMENT_REJECTIONS_MAX {
                    break;
                }
                all.entry(statement.key.clone()).or_insert_with(|| {
                    rejected_count += 1;
                    let verdict = StatementVerdict::Invalid { message: message.into() };
                    StatementStatus::new(statement, verdict)
                });
            }
            rejected_count > 0
        });
        if rejected_count > 0 {
            let (cluster, reason) = (&self.cluster, message);
            tracing::warn!(%cluster, rejected_count, reason, "statements were rejected");
        }
    }

    /// Follows this node's state, whichever node leads, and sends the statuses that change.
    async fn send_statuses(&self, rejections: &Rejections) {
        let mut rejections = rejections.subscribe();
        // Unlike the revision, this also changes with a command that changes only a status.
        let mut applied = self.node.raft.status();
        let mut tracker = StatusTracker::default();
        let mut evaluated = None;
        let mut poll = limits::STATUS_POLL_INTERVAL_MIN;
        loop {
            applied.mark_unchanged();
            let state = self.node.store.copy();
            let mut pause = Duration::ZERO;
            if evaluated.replace(state.applied_index()) != Some(state.applied_index()) {
                let rejected: Vec<_> = rejections.borrow_and_update().values().cloned().collect();
                let (copy, cluster, began) = (state.clone(), self.cluster.clone(), Instant::now());
                let mut statuses =
                    run_blocking(move || statement_sync::stored_statuses(&copy, &cluster)).await;
                statuses.extend(rejected.into_iter().map(|status| (status, Revision::default())));
                tracker.handle_statuses(statuses);
                pause = began.elapsed() * limits::STATUS_PAUSE_FACTOR;
                poll = limits::STATUS_POLL_INTERVAL_MIN;
            }
            if tracker.awaits_gateways() {
                let own = || self.node.local_liveness();
                let (_, gathered) = self.node.members.liveness_coalesced(own).await;
                tracker.handle_acknowledged(|revision| {
                    let warnings = gathered.warnings.clone();
                    status::convergence(&state, &gathered.merged, revision, warnings).is_complete()
                });
            }
            drop(state);
            while let Some(batch) = tracker.poll_batch() {
                let json = serde_json::to_vec(&batch).expect("text keys only");
                self.reply(ToAgent::StatementStatuses(json.into())).await;
            }
            sleep(pause.min(limits::STATUS_POLL_INTERVAL_MAX)).await;
            tokio::select! {
                Ok(()) = rejections.changed() => evaluated = None,
                Ok(()) = applied.changed() => {}
                () = sleep(poll), if tracker.awaits_gateways() => {
                    poll = (poll * 2).min(limits::STATUS_POLL_INTERVAL_MAX);
                }
                else => return,
            }
        }
    }

    async fn reply(&self, message: ToAgent) {
        self.send(Ok(AgentReply { message: Some(message) })).await;
    }

    async fn send(&self, reply: Result<AgentReply, Status>) {
        // If the stream has closed, the agent's session aborts this task.
        let _ = self.replies.send(reply).await;
    }
}
