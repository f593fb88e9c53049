//! Begins, measures and advances staged changes, for the loop and the API of rollouts.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use rialto_control::rbac::Permissions;
use rialto_control::state::command::{Action, Put};
use rialto_control::state::traffic::rollout::ACTOR;
use rialto_control::state::traffic::staged::{ENDS_STAGED_CHANGE, StagedRecord, UNPROVEN_VERSION};
use rialto_control::state::{Command, State};
use rialto_control::traffic::MetricsWindow;
use rialto_operations::rollout::control;
use rialto_operations::rollout::staged::{self, Assessment, Observation, StagedMonitor};
use rialto_rest::server::{ApiResult, WriteContext};
use rialto_types::api::{Precondition, WriteOutcome};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::Document;
use rialto_types::rbac::UserInfo;
use rialto_types::resource::staged::{StagedChange, StagedRequest, StagedWrites};
use rialto_wire::identity::now;

use super::write::{dry_run_write, write};
use crate::mutex::lock;
use crate::node::Node;
use crate::traffic::TrafficStore;

#[derive(Debug)]
pub(super) struct StagedChanges {
    node: Arc<Node>,
    traffic: Arc<TrafficStore>,
    /// This node's traffic statistics for each active change, by its id and first revision.
    monitors: Mutex<BTreeMap<(u64, Revision), StagedMonitor>>,
}

impl StagedChanges {
    pub(super) fn new(node: Arc<Node>, traffic: Arc<TrafficStore>) -> Self {
        Self { node, traffic, monitors: Mutex::default() }
    }

    /// Drops the statistics of the changes that have ended, and returns whether any is active.
    pub(super) fn retain_active(&self) -> bool {
        let state = self.node.store.copy();
        let active = state.active_staged_changes().map(|(id, record)| (id, record.began));
        let active: Vec<(u64, Revision)> = active.collect();
        lock(&self.monitors).retain(|key, _| active.contains(key));
        !active.is_empty()
    }

    /// Measures the active changes. The state is newer than the window, so that no call of a stage
    /// counts as one from before it.
    pub(super) async fn assess(
        &self,
        window: &MetricsWindow,
    ) -> (State, BTreeMap<u64, Assessment>) {
        let liveness = self.node.liveness_cached().await;
        let subscribers = &liveness.merged.subscribers;
        // The lock also keeps a monitor from seeing an older state after a newer one.
        let mut monitors = lock(&self.monitors);
        let state = self.node.store.copy();
        let seen = Observation { window, subscribers, wall: now(), now: Instant::now() };
        let mut assessments = BTreeMap::new();
        for (id, record) in state.active_staged_changes() {
            let monitor = monitors.entry((id, record.began)).or_default();
            assessments.insert(id, monitor.assess(record, seen));
        }
        (state, assessments)
    }

    pub(super) async fn advance(&self, window: &MetricsWindow) {
        let (state, mut assessments) = self.assess(window).await;
        let active: Vec<(u64, &StagedRecord)> = state.active_staged_changes().collect();
        for (id, record) in active {
            let order = assessments.remove(&id).and_then(Assessment::into_transition);
            // Another node may be the leader by now.
            let Some(order) = order.filter(|_| self.node.is_leader()) else { continue };
            let service = record.first_service();
            tracing::info!(%service, ?order, "advancing a staged change");
            let action = Action::SteerStaged { id, began: record.began, order };
            if let Err(problem) = self.node.commit(format!("{ACTOR}{service}"), None, action).await
            {
                tracing::warn!(%service, %problem, "cannot advance a staged change");
            }
        }
    }

    /// The changes of which the user may read the services and all objects.
    pub(super) async fn list(&self, user: &UserInfo) -> Vec<StagedChange> {
        let (state, mut assessments) = if self.retain_active() {
            let window = self.traffic.fetch_window(&self.node.store).await;
            self.assess(&window).await
        } else {
            (self.node.store.copy(), BTreeMap::new())
        };
        let permissions = Permissions::of(&state, user);
        let visible =
            state.staged_changes().filter(|it| control::may_read(&permissions, &state, it.1));
        visible.map(|(id, record)| staged::status(record, assessments.remove(&id))).collect()
    }

    pub(super) async fn begin(
        &self,
        namespace: Namespace,
        request: StagedRequest,
        context: WriteContext,
    ) -> ApiResult<StagedWrites> {
        self.node.read_barrier().await?;
        let StagedRequest { objects, plan, if_unchanged } = request;
        let mut puts = Vec::new();
        for document in objects {
            let precondition = match (if_unchanged, document.metadata.resource_version) {
                (false, _) => Precondition::None,
                (true, Some(version)) => Precondition::IfMatch(version),
                (true, None) => Precondition::IfNoneMatch,
            };
            let resource = in_namespace(document, &namespace)?.into_resource()?;
            self.node.check_change(&context.user, &resource.key(), Some(&resource))?;
            puts.push(Put { resource, precondition, fresh_issuer: None });
        }
        let action = Action::BeginStaged { puts: puts.clone(), plan: Box::new(plan) };
        self.node.check_format(&action).await?;
        let mut state = self.node.store.copy();
        let (actor, reason) = (context.user.actor.clone(), context.reason.clone());
        let (planned, applied) =
            state.dry_run(Command { now: now(), actor, reason, action: action.clone() });
        let mut revision = state.revision();
        if !context.dry_run {
            revision = write(&self.node, action, context.clone()).await?.revision;
        }
        if let Err(refused) = &applied.outcome {
            return Err(Problem::from(refused));
        }
        // One command writes all objects, so each one's outcome and warnings come from a dry run.
        let mut written = Vec::new();
        for put in puts {
            let action = Action::Put(Box::new(put));
            let mut one = dry_run_write(&self.node, action, context.clone(), &mut state).await?;
            one.revision = revision;
            if let Some(after) =
                one.after.as_mut().filter(|_| one.outcome != WriteOutcome::Unchanged)
            {
                Arc::make_mut(after).metadata.resource_version = Some(revision);
            }
            one.warnings.retain(|it| it != ENDS_STAGED_CHANGE && !it.ends_with(UNPROVEN_VERSION));
            written.push(one);
        }
        let is_new = |record: &&StagedRecord| {
            record.began == applied.revision && !applied.changed.is_empty()
        };
        let begun = planned.active_staged_changes().map(|it| it.1).find(is_new);
        let change = begun.map(|it| StagedChange { began: revision, ..staged::status(it, None) });
        Ok(StagedWrites { written, revision, change })
    }
}

/// Gives a document the namespace of the request's path, unless it has another.
fn in_namespace(mut document: Document, namespace: &Namespace) -> ApiResult<Document> {
    if document.metadata.namespace.get_or_insert_with(|| namespace.clone()) == namespace {
        return Ok(document);
    }
    let text = format!("{} is not in namespace {namespace}", document.subject());
    let problem = Problem::new(Code::Invalid, text).with_field("metadata.namespace");
    Err(problem.with_hint("stage one namespace at a time"))
}
