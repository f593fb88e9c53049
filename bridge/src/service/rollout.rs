//! Rollouts: what the leader does for them, and what people ask of them. What is to be done is
//! decided in `core::rollout`.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use rialto_core::rollout::{self, Next, Seen, Watch};
use rialto_core::state::command::Action;
use rialto_core::state::rollout::{ACTOR, Order, Rollout};
use rialto_core::state::shift::Proposal;
use rialto_core::traffic::Window;
use rialto_types::api::Written;
use rialto_types::error::Problem;
use rialto_types::id::{Revision, ServiceName, Timestamp};
use rialto_types::rollout::{RolloutRequest, Rollouts, Steer};
use rialto_types::route::BackendRef;
use rialto_wire::identity::now;
use rialto_wire::rest::Context;
use tokio::time::MissedTickBehavior;

use super::{Answer, Service};
use crate::limits;
use crate::raft;

/// What this member has counted for each open rollout.
#[derive(Debug, Default)]
pub(crate) struct Watches(Mutex<BTreeMap<ServiceName, Watch>>);

impl Watches {
    /// What is known of the rollout, and the time by which it is judged.
    fn observe(
        &self,
        service: &ServiceName,
        rollout: &Rollout,
        window: &Window,
    ) -> (Seen, Timestamp) {
        let mut watches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let watch = watches.entry(service.clone()).or_default();
        let now = watch.clock(rollout, now(), Instant::now());
        (watch.observe(service, rollout, window, now), now)
    }

    fn retain(&self, open: &[(ServiceName, Rollout)]) {
        let mut watches = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        watches.retain(|service, _| open.iter().any(|(open, _)| open == service));
    }
}

impl Service {
    /// Counts the traffic of every rollout's step. While this member leads, it moves them on, too.
    /// Followers count as well, so that a new leader knows what came before its five minutes.
    pub(crate) async fn watch_rollouts(&self) {
        let mut looks = tokio::time::interval(limits::TRAFFIC_STEP);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            looks.tick().await;
            let open = self.open_rollouts();
            self.watches.retain(&open);
            if open.is_empty() {
                continue;
            }
            if !self.leads() {
                let window = self.traffic().await;
                for (service, rollout) in &open {
                    self.watches.observe(service, rollout, &window);
                }
                continue;
            }
            // A new leader may not have applied yet what the last one did.
            match self.catch_up().await {
                Ok(()) => self.move_on().await,
                Err(problem) => tracing::debug!(%problem, "rollouts wait for a majority"),
            }
        }
    }

    fn leads(&self) -> bool {
        self.raft.status().borrow().role == raft::Role::Leader
    }

    fn open_rollouts(&self) -> Vec<(ServiceName, Rollout)> {
        let state = self.store.read();
        let open = state.rollouts().filter(|(_, rollout)| rollout.phase.is_open());
        open.map(|(service, rollout)| (service.clone(), rollout.clone())).collect()
    }

    pub(super) fn has_open_rollout(&self, service: &ServiceName) -> bool {
        self.store.read().rollout(service).is_some_and(|rollout| rollout.phase.is_open())
    }

    async fn move_on(&self) {
        let window = self.traffic().await;
        for (service, rollout) in self.open_rollouts() {
            let by_hand = self.store.read().changed_by_hand(&service);
            let (seen, now) = self.watches.observe(&service, &rollout, &window);
            let Next::Order(order) = rollout::next(&rollout, by_hand, &seen, now) else {
                continue;
            };
            // Another member may lead by now.
            if !self.leads() {
                return;
            }
            self.order(service, rollout.began, order).await;
        }
    }

    async fn order(&self, service: ServiceName, began: Revision, order: Order) {
        let actor = format!("{ACTOR}{service}");
        tracing::info!(%service, ?order, "a rollout moves on");
        let action = Action::SteerRollout { parent: service.clone(), began, order };
        if let Err(problem) = self.commit(actor, None, action).await {
            tracing::warn!(%service, %problem, "a rollout does not move on");
        }
    }

    pub(super) async fn begin_rollout(
        &self,
        parent: ServiceName,
        request: RolloutRequest,
        context: Context,
    ) -> Answer<Written> {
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

    /// Writes a shift, and adds what it does not move to the warnings.
    pub(super) async fn write_proposal(
        &self,
        proposal: Proposal,
        context: Context,
    ) -> Answer<Written> {
        let mut written = self.write(proposal.action, context).await?;
        written.warnings.extend(proposal.warnings);
        Ok(written)
    }

    pub(super) async fn steer_rollout(
        &self,
        parent: ServiceName,
        steer: Steer,
        context: Context,
    ) -> Answer<Written> {
        self.catch_up().await?;
        let action = self.store.read().steer(&parent, steer).map_err(Problem::from)?;
        self.write(action, context).await
    }

    /// All that are remembered, with what those under way wait for.
    pub(super) async fn rollouts(&self) -> Answer<Rollouts> {
        self.catch_up().await?;
        let window =
            if self.open_rollouts().is_empty() { None } else { Some(self.traffic().await) };
        let state = self.store.copy();
        let items = state.rollouts().map(|(service, held)| {
            let window = window.as_ref().filter(|_| held.phase.is_open());
            let seen = window.map(|window| self.watches.observe(service, held, window));
            let (seen, now) = seen.unwrap_or_else(|| (Seen::default(), now()));
            rollout::shown(&state, service, held, &seen, now)
        });
        Ok(Rollouts { items: items.collect() })
    }
}
