//! The REST backend that steers traffic: drain, shift, unshift and fault injection.

use std::sync::Arc;

use async_trait::async_trait;
use rialto_control::state::State;
use rialto_control::state::command::{Action, Put};
use rialto_control::state::traffic::shift::UnshiftScope;
use rialto_insight::view::subsets_confined_to;
use rialto_rest::server::{ActionWrites, ApiResult, TrafficApi, WriteContext};
use rialto_types::api::command;
use rialto_types::api::fault::FaultRequest;
use rialto_types::api::{
    DrainResult, Precondition, ShiftRequest, UnshiftRequest, WriteOutcome, WriteResponse,
};
use rialto_types::error::Problem;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Key, Kind, Resource};
use rialto_wire::identity::now;

use super::write::{dry_run_write, write, write_proposal};
use crate::node::Node;

#[derive(Debug)]
pub(super) struct SteeringService {
    pub(super) node: Arc<Node>,
}

#[async_trait]
impl TrafficApi for SteeringService {
    async fn set_drained(
        &self,
        cluster: ClusterName,
        drained: bool,
        context: WriteContext,
    ) -> ApiResult<DrainResult> {
        let command = command::drain(&cluster, drained, context.reason.as_deref());
        let visibility = self.node.visibility(&context.user);
        let written =
            write(&self.node, Action::SetDrained { cluster: cluster.clone(), drained }, context)
                .await?;
        let state = self.node.store.copy();
        let (mut moved, mut kept) = state.drain_effect(&cluster);
        // A drain must not wait for other nodes without need.
        if drained && state.resources(Kind::ServiceSubset).next().is_some() {
            let liveness = self.node.liveness_cached().await;
            kept.extend(subsets_confined_to(&state, &liveness.merged.agents, &cluster));
        }
        for services in [&mut moved, &mut kept] {
            services.retain(|service| visibility.sees_services_in(&service.namespace));
        }
        let unchanged = written.outcome == WriteOutcome::Unchanged;
        let revision = written.revision;
        Ok(DrainResult { cluster, drained, revision, moved, kept, unchanged, command })
    }

    async fn shift(
        &self,
        parent: ServiceName,
        request: ShiftRequest,
        context: WriteContext,
    ) -> ApiResult<WriteResponse> {
        self.node.read_barrier().await?;
        let ShiftRequest { weights, header, force, reason: _ } = request;
        let is_moving =
            self.node.store.read().rollout(&parent).is_some_and(|it| it.phase.is_active());
        let names_clusters = self.node.store.read().is_cluster_split(&parent, &weights);
        if !names_clusters && !force {
            self.node.store.read().check_shift(&parent, &weights)?;
        }
        if let Some(header) = header {
            let state = self.node.store.copy();
            let proposal = state.propose_shift_by_header(&parent, &weights, header);
            return write_proposal(&self.node, proposal?, context).await;
        }
        let proposal =
            self.node.store.read().propose_shift(&parent, &weights, self.node.store.format());
        let mut written = write_proposal(&self.node, proposal, context).await?;
        if is_moving && written.outcome != WriteOutcome::Unchanged {
            written.warnings.push("this ends the rollout that is in progress".into());
        }
        Ok(written)
    }

    /// Commits one ordinary put or delete for each route, so it needs no new storage format.
    async fn unshift(
        &self,
        service: ServiceName,
        request: UnshiftRequest,
        context: WriteContext,
    ) -> ApiResult<ActionWrites> {
        self.node.read_barrier().await?;
        let state = self.node.store.copy();
        let scope = if request.header { UnshiftScope::ByHeader } else { UnshiftScope::All };
        let unshift = state.plan_unshift(&service, scope);
        let unshift = unshift.map_err(|problem| problem.with_subject(&service))?;
        let mut written = Vec::new();
        let mut changed: Vec<String> = Vec::new();
        let mut revision = state.revision();
        for (key, route) in unshift.routes {
            let action = replace_route(&state, key.clone(), route);
            let result = async { write(&self.node, action?, context.clone()).await }.await;
            let result = result.map_err(|problem: Problem| match changed.join(", ").as_str() {
                "" => problem,
                keys => problem.with_hint(format!("{keys} changed already; unshift again")),
            })?;
            if !context.dry_run {
                revision = result.revision;
                changed.push(key.to_string());
            }
            written.push(result);
        }
        Ok(ActionWrites { written, revision, warnings: unshift.warnings })
    }

    async fn set_fault(
        &self,
        service: ServiceName,
        request: Option<FaultRequest>,
        context: WriteContext,
    ) -> ApiResult<ActionWrites> {
        self.node.read_barrier().await?;
        let mut state = self.node.store.copy();
        let read = state.revision();
        let actions = match request {
            Some(request) => state.plan_fault_start(&service, &request, now())?,
            None => state.plan_fault_stop(&service)?,
        };
        let mut written = Vec::new();
        for action in actions {
            written.push(match context.dry_run {
                true => dry_run_write(&self.node, action, context.clone(), &mut state).await?,
                false => write(&self.node, action, context.clone()).await?,
            });
        }
        let revision = written.last().filter(|_| !context.dry_run).map_or(read, |it| it.revision);
        let warnings = written.iter().flat_map(|it| it.warnings.clone()).collect();
        Ok(ActionWrites { written, revision, warnings })
    }
}

/// The put or delete of a route, which fails if the route has changed since `state`.
fn replace_route(state: &State, key: Key, route: Option<Resource>) -> ApiResult<Action> {
    let version = state.resource(&key).and_then(|stored| stored.metadata.resource_version);
    let precondition = version.map_or(Precondition::None, Precondition::IfMatch);
    let Some(route) = route else { return Ok(Action::Delete { key, precondition }) };
    // Validate it as if a user had sent it.
    let resource = route.to_document(None).into_resource()?;
    Ok(state.undo_action(Put { resource, precondition, fresh_issuer: None }))
}
