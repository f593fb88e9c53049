//! The REST backend for plans and rehearsals. It applies a change to a copy of the state and
//! collects the live data; `insight::plan` makes the prediction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use rialto_control::compile::Compilation;
use rialto_control::rbac::Permissions;
use rialto_control::state::command::Put;
use rialto_control::state::{Action, Command, State};
use rialto_insight::plan::{self, Observations};
use rialto_insight::visibility::Visibility;
use rialto_operations::upgrade;
use rialto_rest::diff;
use rialto_rest::server::{ApiResult, PlanApi};
use rialto_types::api::plan::{Plan, PlanRequest, PlannedObject, Rehearsal, RehearsalRequest};
use rialto_types::api::{Precondition, WriteResponse};
use rialto_types::error::{Code, Problem};
use rialto_types::object::{self, Document, Key, Kind, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::UserInfo;
use rialto_types::resource::cluster::SubscriberStatus;
use rialto_types::traffic::TrafficQuery;
use rialto_wire::identity::now;
use tokio::sync::Semaphore;

use super::control::Subscribers;
use super::write::{add_warnings, fresh_issuer, hide_objects};
use crate::blocking::run_blocking;
use crate::callers::CallerStore;
use crate::limits;
use crate::node::Node;
use crate::problem::unknown_cluster;

#[derive(Debug)]
pub(super) struct PlanService {
    node: Arc<Node>,
    subscribers: Arc<Subscribers>,
    callers: Arc<CallerStore>,
    running: Arc<Semaphore>,
}

/// The federation at one moment.
struct Live<'a> {
    node: &'a Node,
    state: &'a State,
    compilation: &'a Compilation,
    observations: Observations<'a>,
    subscribers: &'a [SubscriberStatus],
}

#[async_trait]
impl PlanApi for PlanService {
    async fn plan(&self, user: UserInfo, request: PlanRequest) -> ApiResult<Plan> {
        let PlanRequest { apply, delete, over } = request;
        let count = apply.len() + delete.len();
        if !(1..=limits::PLAN_OBJECTS_MAX).contains(&count) {
            let expected = format!("1 to {} in `apply` and `delete`", limits::PLAN_OBJECTS_MAX);
            let problem = Problem::new(Code::Invalid, format!("the plan has {count} objects"));
            return Err(problem.with_field("apply").with_expected(expected));
        }
        self.node.read_barrier().await?;
        self.predict(over, move |live| {
            let mut draft = Draft { node: live.node, user: &user, state: live.state.clone() };
            let mut writes = Vec::with_capacity(count);
            for document in apply {
                writes.push(draft.put(document)?);
            }
            for key in delete {
                writes.push(draft.delete(key)?);
            }
            let after = &draft.state;
            let visibility = Visibility::of(live.state.clone(), &user);
            let subscribers = visibility.subscribers(live.subscribers);
            let describe = |(key, written): (Key, WriteResponse)| {
                let WriteResponse { outcome, before, after, warnings, .. } =
                    add_warnings(written, after, &subscribers);
                let diff =
                    diff::unified_or_error(&key.to_string(), before.as_deref(), after.as_deref());
                PlannedObject { key, outcome, diff, warnings }
            };
            let objects = writes.into_iter().map(describe).collect();
            let impact = plan::plan(live.compilation, after, &live.observations, &visibility);
            Ok(Plan { revision: live.state.revision(), objects, impact })
        })
        .await
    }

    /// Works without a quorum, as during the outage that a rehearsal prepares for.
    async fn rehearse(&self, user: UserInfo, request: RehearsalRequest) -> ApiResult<Rehearsal> {
        let lost: BTreeSet<_> = request.lose.into_iter().collect_tree();
        if lost.is_empty() {
            let problem = Problem::new(Code::Invalid, "the rehearsal loses no cluster");
            return Err(problem.with_field("lose").with_expected("at least one cluster"));
        }
        self.predict(request.over, move |live| {
            if let Some(unknown) = lost.iter().find(|name| live.state.cluster(name).is_none()) {
                return Err(unknown_cluster(unknown).with_field("lose"));
            }
            let visibility = Visibility::of(live.state.clone(), &user);
            let impact = plan::rehearse(live.compilation, &lost, &live.observations, &visibility);
            let lost = lost.into_iter().collect();
            Ok(Rehearsal { revision: live.state.revision(), lost, impact })
        })
        .await
    }
}

impl PlanService {
    pub(super) fn new(
        node: Arc<Node>,
        subscribers: Arc<Subscribers>,
        callers: Arc<CallerStore>,
    ) -> Self {
        let running = Arc::new(Semaphore::new(limits::PLANS_CONCURRENT_MAX));
        Self { node, subscribers, callers, running }
    }

    /// Collects the live data of all nodes, and runs `work` on a blocking thread.
    async fn predict<T: Send + 'static>(
        &self,
        over: Option<Duration>,
        work: impl FnOnce(Live<'_>) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let over = TrafficQuery { over, ..TrafficQuery::default() }.window()?;
        let permit = self.running.clone().acquire_owned().await.expect("it is never closed");
        let (node, subscribers) = (self.node.clone(), self.subscribers.clone());
        let callers = self.callers.clone();
        let (gathered, traffic) =
            tokio::join!(node.gather_liveness(), subscribers.traffic.fetch_window(&node.store));
        run_blocking(move || {
            // The work goes on if the client leaves, so the permit must too.
            let _permit = permit;
            let state = &node.store.copy();
            let compilation = &subscribers.publisher.compile(state);
            let agents = &gathered.merged.agents;
            let past_callers = &callers.past_callers();
            let observations =
                Observations { agents, traffic: &traffic, past_callers, over, now: Instant::now() };
            let subscribers = &gathered.merged.subscribers;
            work(Live { node: &node, state, compilation, observations, subscribers })
        })
        .await
    }
}

/// A copy of the state that takes writes as the API would, one after another.
struct Draft<'a> {
    node: &'a Node,
    user: &'a UserInfo,
    state: State,
}

impl Draft<'_> {
    fn put(&mut self, document: Document) -> ApiResult<(Key, WriteResponse)> {
        let keeps_drain = document.spec.get("drained").is_none();
        let mut resource = document.into_resource()?;
        let key = resource.key();
        if keeps_drain && let Spec::Cluster(spec) = &mut resource.spec {
            let current = self.state.resource(&key).map(|current| &current.spec);
            spec.drained = matches!(current, Some(Spec::Cluster(current)) if current.drained);
        }
        Permissions::of(&self.state, self.user).check_change(&self.state, &key, Some(&resource))?;
        let fresh_issuer = fresh_issuer(self.node, &self.state, &key)?;
        let put = Put { resource, precondition: Precondition::None, fresh_issuer };
        self.write(key, Action::Put(Box::new(put)))
    }

    fn delete(&mut self, key: Key) -> ApiResult<(Key, WriteResponse)> {
        if !key.kind.is_writable() && key.kind != Kind::ApiToken {
            return Err(object::Error::ReadOnly(key.kind).into());
        }
        if key.kind.is_namespaced() != key.namespace.is_some() {
            let expected = if key.kind.is_namespaced() { "a namespace" } else { "no namespace" };
            let problem = Problem::new(Code::Invalid, format!("a {} has {expected}", key.kind));
            return Err(problem.with_subject(&key).with_field("delete"));
        }
        Permissions::of(&self.state, self.user).check_change(&self.state, &key, None)?;
        self.write(key.clone(), Action::Delete { key, precondition: Precondition::None })
    }

    fn write(&mut self, key: Key, action: Action) -> ApiResult<(Key, WriteResponse)> {
        let of_object =
            |problem: Problem| hide_objects(self.node, self.user, problem).with_subject(&key);
        upgrade::check_write(&action, self.node.store.format()).map_err(of_object)?;
        let command = Command { now: now(), actor: self.user.actor.clone(), reason: None, action };
        let applied = self.state.apply(self.state.applied_index() + 1, command);
        let written = applied.into_write_response().map_err(|error| of_object(error.into()))?;
        Ok((key, written))
    }
}
