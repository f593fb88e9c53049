//! Drives rollouts on the leader and serves the rollout API. `operations::rollout` makes the
//! decisions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use async_trait::async_trait;
use rialto_control::rbac::Permissions;
use rialto_control::state::command::Action;
use rialto_control::state::traffic::rollout::{ACTOR, RolloutRecord, RolloutTransition};
use rialto_control::traffic::MetricsWindow;
use rialto_insight::visibility::Visibility;
use rialto_operations::rollout::control::{self, ControlPlan};
use rialto_operations::rollout::{self, CanaryMetrics, NextAction, RolloutMonitor};
use rialto_rest::server::{ApiResult, RolloutApi, WriteContext};
use rialto_types::api::WriteResponse;
use rialto_types::id::{Namespace, Revision, ServiceName, Timestamp};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::rollout::{RolloutControl, RolloutRequest};
use rialto_types::resource::route::BackendRef;
use rialto_types::resource::staged::{Rollouts, StagedRequest, StagedWrites};
use rialto_wire::identity::now;
use rialto_wire::ticks::tick;

use super::staged::StagedChanges;
use super::write::{write, write_proposal};
use crate::limits;
use crate::mutex::lock;
use crate::node::Node;
use crate::traffic::TrafficStore;

#[derive(Debug)]
pub(super) struct RolloutService {
    node: Arc<Node>,
    traffic: Arc<TrafficStore>,
    /// This node's traffic statistics for each active rollout.
    monitors: Mutex<BTreeMap<ServiceName, RolloutMonitor>>,
    staged: StagedChanges,
}

impl RolloutService {
    pub(super) fn new(node: Arc<Node>, traffic: Arc<TrafficStore>) -> Self {
        let staged = StagedChanges::new(node.clone(), traffic.clone());
        Self { node, traffic, monitors: Mutex::default(), staged }
    }

    /// Measures the current step of every rollout, and advances rollouts while this node is the
    /// leader. Followers measure too, so that a new leader has data older than the five-minute
    /// traffic window.
    pub(super) async fn run(&self) {
        loop {
            tick(limits::TRAFFIC_INTERVAL).await;
            let open = self.active_rollouts();
            lock(&self.monitors).retain(|service, _| open.iter().any(|(open, _)| open == service));
            if !self.staged.retain_active() && open.is_empty() {
                continue;
            }
            if !self.node.is_leader() {
                let window = self.traffic.fetch_window(&self.node.store).await;
                for (service, rollout) in &open {
                    self.update_monitor(service, rollout, &window);
                }
                self.staged.assess(&window).await;
                continue;
            }
            // A new leader may not have applied its predecessor's commands yet.
            match self.node.read_barrier().await {
                Ok(()) => self.advance_rollouts().await,
                Err(problem) => tracing::debug!(%problem, "rollouts wait for a quorum"),
            }
        }
    }

    /// Updates and returns the rollout's statistics, and the time at which to evaluate them.
    fn update_monitor(
        &self,
        service: &ServiceName,
        rollout: &RolloutRecord,
        window: &MetricsWindow,
    ) -> (CanaryMetrics, Timestamp) {
        let mut monitors = lock(&self.monitors);
        let monitor = monitors.entry(service.clone()).or_default();
        let now = monitor.evaluation_time(rollout, now(), Instant::now());
        (monitor.observe(service, rollout, window, now), now)
    }

    fn active_rollouts(&self) -> Vec<(ServiceName, RolloutRecord)> {
        let state = self.node.store.read();
        let open = state.rollouts().filter(|(_, rollout)| rollout.phase.is_active());
        open.map(|(service, rollout)| (service.clone(), rollout.clone())).collect()
    }

    async fn advance_rollouts(&self) {
        let window = self.traffic.fetch_window(&self.node.store).await;
        self.staged.advance(&window).await;
        for (service, rollout) in self.active_rollouts() {
            let state = self.node.store.copy();
            if state.awaits_stated_route(&service, now()) {
                continue;
            }
            let by_hand = state.manual_change(&service);
            let (stats, now) = self.update_monitor(&service, &rollout, &window);
            let NextAction::Propose(order) = rollout::next_action(&rollout, by_hand, &stats, now)
            else {
                continue;
            };
            // Another node may be the leader by now.
            if !self.node.is_leader() {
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
        if let Err(problem) = self.node.commit(actor, None, action).await {
            tracing::warn!(%service, %problem, "cannot advance a rollout");
        }
    }
}

#[async_trait]
impl RolloutApi for RolloutService {
    async fn begin(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.node.read_barrier().await?;
        let RolloutRequest { to, plan, deadline, force, .. } = request;
        let proposal = {
            let state = self.node.store.read();
            let weights = [(to.clone(), 1)].into();
            let to = if state.is_cluster_split(&parent, &weights) {
                BackendRef::in_cluster(&parent, &to, 1)
            } else {
                if !force {
                    state.check_shift(&parent, &weights)?;
                }
                BackendRef::new(to, 1)
            };
            state.propose_rollout(&parent, to, plan, deadline, self.node.store.format())
        };
        write_proposal(&self.node, proposal, context).await
    }

    async fn begin_staged(
        &self,
        namespace: Namespace,
        request: StagedRequest,
        context: WriteContext,
    ) -> ApiResult<StagedWrites> {
        self.staged.begin(namespace, request, context).await
    }

    async fn control(
        &self,
        parent: ServiceName,
        steer: RolloutControl,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let permissions = Permissions::of(&state, &context.user);
        let ControlPlan { mut actions, warnings } =
            control::plan(&state, &permissions, &parent, steer)?;
        let last = actions.pop().expect("without an action there is an error");
        for action in actions {
            write(&self.node, action, context.clone()).await?;
        }
        let mut written = write(&self.node, last, context).await?;
        written.warnings.extend(warnings);
        Ok(written)
    }

    async fn list(&self, user: &UserInfo) -> ApiResult<Rollouts> {
        self.node.read_barrier().await?;
        let staged = self.staged.list(user).await;
        let window = if self.active_rollouts().is_empty() {
            None
        } else {
            Some(self.traffic.fetch_window(&self.node.store).await)
        };
        let state = self.node.store.copy();
        let visibility = Visibility::of(state.clone(), user);
        let visible = state.rollouts().filter(|(it, _)| visibility.sees_services_in(&it.namespace));
        let items = visible.map(|(service, stored)| {
            let window = window.as_ref().filter(|_| stored.phase.is_active());
            let stats = window.map(|window| self.update_monitor(service, stored, window));
            let (stats, now) = stats.unwrap_or_else(|| (CanaryMetrics::default(), now()));
            rollout::status(&state, service, stored, &stats, now)
        });
        Ok(Rollouts { items: items.collect(), staged })
    }
}
