//! Drives rollouts on the leader and serves the rollout API. `core::rollout` makes the decisions.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use rialto_core::rollout::{self, CanaryMetrics, NextAction, RolloutMonitor};
use rialto_core::state::command::Action;
use rialto_core::state::rollout::{ACTOR, RolloutRecord, RolloutTransition};
use rialto_core::state::shift::ShiftProposal;
use rialto_core::traffic::MetricsWindow;
use rialto_types::api::WriteResponse;
use rialto_types::error::Problem;
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::rollout::{RolloutControl, RolloutRequest, Rollouts};
use rialto_types::route::BackendRef;
use rialto_wire::identity::now;
use rialto_wire::rest::WriteContext;
use tokio::time::MissedTickBehavior;

use super::{ApiResult, NodeService};
use crate::limits;
use crate::raft;

/// This node's traffic statistics for each open rollout.
#[derive(Debug, Default)]
pub(crate) struct RolloutTrackers(Mutex<BTreeMap<ServiceName, RolloutMonitor>>);

impl RolloutTrackers {
    /// Updates and returns the rollout's statistics, and the time at which to evaluate them.
    fn observe(
        &self,
        service: &ServiceName,
        rollout: &RolloutRecord,
        window: &MetricsWindow,
    ) -> (CanaryMetrics, Timestamp) {
        let mut watches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let watch = watches.entry(service.clone()).or_default();
        let now = watch.clock(rollout, now(), Instant::now());
        (watch.observe(service, rollout, window, now), now)
    }

    fn retain(&self, open: &[(ServiceName, RolloutRecord)]) {
        let mut watches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(|service, _| open.iter().any(|(open, _)| open == service));
    }
}

impl NodeService {
    /// Measures the current step of every rollout, and advances rollouts while this node is the
    /// leader. Followers measure too, so that a new leader has data older than the five-minute
    /// traffic window.
    pub(crate) async fn watch_rollouts(&self) {
        let mut ticks = tokio::time::interval(limits::TRAFFIC_STEP);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            let open = self.open_rollouts();
            self.rollout_stats.retain(&open);
            if open.is_empty() {
                continue;
            }
            if !self.is_leader() {
                let window = self.traffic().await;
                for (service, rollout) in &open {
                    self.rollout_stats.observe(service, rollout, &window);
                }
                continue;
            }
            // A new leader may not have applied its predecessor's commands yet.
            match self.catch_up().await {
                Ok(()) => self.advance_rollouts().await,
                Err(problem) => tracing::debug!(%problem, "rollouts wait for a quorum"),
            }
        }
    }

    fn is_leader(&self) -> bool {
        self.raft.status().borrow().role == raft::RaftRole::Leader
    }

    fn open_rollouts(&self) -> Vec<(ServiceName, RolloutRecord)> {
        let state = self.store.read();
        let open = state.rollouts().filter(|(_, rollout)| rollout.phase.is_active());
        open.map(|(service, rollout)| (service.clone(), rollout.clone())).collect()
    }

    pub(super) fn has_open_rollout(&self, service: &ServiceName) -> bool {
        self.store.read().rollout(service).is_some_and(|rollout| rollout.phase.is_active())
    }

    async fn advance_rollouts(&self) {
        let window = self.traffic().await;
        for (service, rollout) in self.open_rollouts() {
            let by_hand = self.store.read().manual_change(&service);
            let (stats, now) = self.rollout_stats.observe(&service, &rollout, &window);
            let NextAction::Propose(order) = rollout::next(&rollout, by_hand, &stats, now) else {
                continue;
            };
            // Another node may be the leader by now.
            if !self.is_leader() {
                return;
            }
            self.commit_rollout_step(service, rollout.began, order).await;
        }
    }

    async fn commit_rollout_step(
        &self,
        service: ServiceName,
        began: Revision,
        order: RolloutTransition,
    ) {
        let actor = format!("{ACTOR}{service}");
        tracing::info!(%service, ?order, "advancing a rollout");
        let action = Action::SteerRollout { parent: service.clone(), began, order };
        if let Err(problem) = self.commit(actor, None, action).await {
            tracing::warn!(%service, %problem, "cannot advance a rollout");
        }
    }

    pub(super) async fn begin_rollout(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.catch_up().await?;
        let RolloutRequest { to, plan, deadline, force, .. } = request;
        let proposal = {
            let state = self.store.read();
            let weights = [(to.clone(), 1)].into();
            let to = if state.names_clusters(&parent, &weights) {
                BackendRef::in_cluster(&parent, &to, 1)
            } else {
                if !force {
                    state.check_shift(&parent, &weights).map_err(Problem::from)?;
                }
                BackendRef::new(to, 1)
            };
            state.propose_rollout(&parent, to, plan, deadline, self.store.format())
        };
        self.write_proposal(proposal, context).await
    }

    /// Writes a shift, and adds warnings about traffic that it does not move.
    pub(super) async fn write_proposal(
        &self,
        proposal: ShiftProposal,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        let mut written = self.write(proposal.action, context).await?;
        written.warnings.extend(proposal.warnings);
        Ok(written)
    }

    pub(super) async fn steer_rollout(
        &self,
        parent: ServiceName,
        steer: RolloutControl,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.catch_up().await?;
        let action = self.store.read().steer(&parent, steer).map_err(Problem::from)?;
        self.write(action, context).await
    }

    /// Lists all stored rollouts, and what the open ones are waiting for.
    pub(super) async fn rollouts(&self) -> ApiResult<Rollouts> {
        self.catch_up().await?;
        let window =
            if self.open_rollouts().is_empty() { None } else { Some(self.traffic().await) };
        let state = self.store.copy();
        let items = state.rollouts().map(|(service, stored)| {
            let window = window.as_ref().filter(|_| stored.phase.is_active());
            let stats = window.map(|window| self.rollout_stats.observe(service, stored, window));
            let (stats, now) = stats.unwrap_or_else(|| (CanaryMetrics::default(), now()));
            rollout::status(&state, service, stored, &stats, now)
        });
        Ok(Rollouts { items: items.collect() })
    }
}
