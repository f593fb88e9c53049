//! The REST backend that reports on the federation: status, checks, convergence, explain and
//! traffic. It also runs the checks periodically, for the web UI and metrics.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use async_trait::async_trait;
use futures::FutureExt as _;
use rialto_control::compile::compile;
use rialto_control::rbac::Permissions;
use rialto_control::state::State;
use rialto_control::status;
use rialto_insight::causes::group_checks;
use rialto_insight::check::{
    CaStatus, CheckInput, InternalStatus, StoredObjects, check_upgrade_effects,
};
use rialto_insight::origins::add_origins;
use rialto_insight::visibility::Visibility;
use rialto_insight::{direct_access, inventory};
use rialto_operations::rollout::staged::explain_versions;
use rialto_rest::secret::TokenSecret;
use rialto_rest::server::{ApiResult, StatusApi};
use rialto_routing::explain::explain;
use rialto_types::api::check::{CheckOutcome, CheckReport};
use rialto_types::api::{Convergence, ExplainRequest, Explanation, FederationStatus};
use rialto_types::edge::{EdgeExplainRequest, EdgeExplanation};
use rialto_types::error::{Code, Problem};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::{ClusterName, InstanceId, Revision, ServiceName};
use rialto_types::inventory::{
    CertificateList, EndpointList, EndpointsQuery, EndpointsRequest, GatewayList,
};
use rialto_types::object::{Kind, Permission, RoleKind};
use rialto_types::rbac::{Location, UserInfo, Verb};
use rialto_types::resource::cluster::ContactState;
use rialto_types::snapshot::Snapshot;
use rialto_types::traffic::{TrafficHistory, TrafficHistoryQuery, TrafficQuery, TrafficSummary};
use rialto_wire::grpc::{ExplainAnswer, ExplainRelay};
use rialto_wire::identity::bundle::TrustAnchor;
use rialto_wire::identity::now;
use rialto_wire::ticks::tick;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::control::Subscribers;
use crate::authority;
use crate::blocking::{Priority, run_blocking};
use crate::config::Config;
use crate::hedge::first_response;
use crate::members::LivenessReports;
use crate::node::Node;
use crate::problem::unknown_cluster;
use crate::views::Views;
use crate::{limits, prometheus, trust};

#[derive(Debug)]
pub(super) struct DiagnosticsService {
    pub(super) node: Arc<Node>,
    pub(super) subscribers: Arc<Subscribers>,
    pub(super) views: Arc<Views>,
    pub(super) config: Config,
    /// The failures and warnings of the last check.
    pub(super) problems: watch::Sender<Vec<CheckOutcome>>,
}

#[async_trait]
impl StatusApi for DiagnosticsService {
    /// Works without a leader, which is when the status is needed most.
    async fn status(&self, user: &UserInfo) -> FederationStatus {
        let (visibility, gathered) = self.gather_liveness(user).await;
        let name = self.node.federation_name.clone();
        FederationStatus { name, ..federation_status(&visibility.state(), &gathered) }
    }

    async fn gateways(&self, user: &UserInfo) -> GatewayList {
        let LivenessReports { merged, warnings, .. } = self.node.gather_liveness().await;
        let mut list = inventory::gateways(&self.node.visibility(user), &merged);
        list.warnings.extend(warnings);
        list
    }

    async fn endpoints(&self, user: &UserInfo, query: EndpointsQuery) -> EndpointList {
        let LivenessReports { merged, warnings, .. } = self.node.gather_liveness().await;
        let visibility = self.node.visibility(user);
        let visible = || visibility.namespaces().cloned();
        let namespaces = query.namespace.map(|it| BTreeSet::from([it])).or_else(visible);
        let request = EndpointsRequest { namespaces, name: query.name };
        let clusters = inventory::clusters_to_ask(&visibility.state(), &request);
        let mut list = EndpointList { items: Vec::new(), warnings };
        for batch in clusters.chunks(limits::ENDPOINT_REQUESTS_MAX) {
            let mut requests = Vec::new();
            for cluster in batch {
                requests.push(self.ask_gateway(cluster, None, &request));
            }
            let responses = futures::future::join_all(requests).await;
            for (cluster, response) in batch.iter().zip(responses) {
                let response = response.as_ref().map(parse_answer::<EndpointList>);
                inventory::add_endpoints((&visibility, &merged), cluster, response, &mut list);
            }
        }
        list.items.sort_by(|one, other| one.service.cmp(&other.service));
        list
    }

    async fn certificates(&self, user: &UserInfo) -> CertificateList {
        let LivenessReports { merged, warnings, .. } = self.node.gather_liveness().await;
        let visibility = self.node.visibility(user);
        let authorities = authorities(&visibility.state());
        let mut list = inventory::certificates(&visibility, &merged, &authorities, now());
        list.warnings.extend(warnings);
        list
    }

    async fn check(&self, user: &UserInfo) -> ApiResult<CheckReport> {
        self.run_checks(user, Priority::Normal).await
    }

    async fn convergence(&self, user: &UserInfo, revision: Option<Revision>) -> Convergence {
        let revision = revision.unwrap_or_else(|| self.node.store.read().revision());
        let (visibility, gathered) = self.gather_liveness(user).await;
        status::convergence(&visibility.state(), &gathered.merged, revision, gathered.warnings)
    }

    async fn explain(&self, user: &UserInfo, request: ExplainRequest) -> ApiResult<Explanation> {
        let destination = Location::Namespace(request.service.namespace.clone());
        let permission = Permission::new(Verb::Read, Kind::Service);
        let state = self.node.store.copy();
        Permissions::of(&state, user).check(&state, permission, Some(&destination))?;
        if state.cluster(&request.from_cluster).is_none() {
            return Err(unknown_cluster(&request.from_cluster).with_field("fromCluster"));
        }
        let gateway = request.gateway.as_ref();
        if let Some(response) = self.ask_gateway(&request.from_cluster, gateway, &request).await {
            let mut explanation = parse_answer(&response)?;
            let origins = state.export_origins(&request.service);
            if !origins.is_empty() {
                let (_, gathered) = self.gather_liveness(user).await;
                add_origins(&mut explanation, &origins, &gathered.merged.agents);
            }
            return Ok(self.with_context(user, &request.service, explanation).await);
        }
        if let Some(gateway) = &request.gateway {
            let text = format!("gateway `{gateway}` of {} does not respond", request.from_cluster);
            return Err(Problem::new(Code::GatewaySilent, text));
        }
        let (entries, _) = compile(&state, &request.from_cluster);
        let snapshot = Snapshot::from_entries(state.revision(), entries);
        let now = (Instant::now(), now());
        let explanation = explain(&snapshot, None, &request, now, rand::random());
        Ok(self.with_context(user, &request.service, explanation).await)
    }

    async fn explain_edge(
        &self,
        user: &UserInfo,
        request: EdgeExplainRequest,
    ) -> ApiResult<Explanation> {
        let permission = Permission::new(Verb::Read, Kind::Service);
        let state = self.node.store.copy();
        let permissions = Permissions::of(&state, user);
        let location = Location::Namespace(request.gateway.namespace.clone());
        permissions.check(&state, permission, Some(&location))?;
        if let Some(name) = request.from_cluster.as_ref().filter(|it| state.cluster(it).is_none()) {
            return Err(unknown_cluster(name).with_field("fromCluster"));
        }
        let EdgeExplanation { explanation, namespaces } = self.ask_edge(&request).await?;
        if namespaces.iter().all(|it| permissions.may_read_services(&state, it)) {
            return Ok(explanation);
        }
        let gateway = &request.gateway;
        let text = format!("Gateway {gateway} has routes or backends that you may not read");
        let hint = "ask someone who may read the services of all their namespaces";
        Err(Problem::new(Code::Forbidden, text).with_hint(hint))
    }

    async fn traffic(&self, user: &UserInfo, query: TrafficQuery) -> ApiResult<TrafficSummary> {
        // Like the status, this works without a leader.
        let over = query.window()?;
        let window = self.subscribers.traffic.fetch_window(&self.node.store).await;
        let visibility = self.node.visibility(user);
        let mut traffic =
            run_blocking(move || visibility.window(&window).query(&query, over)).await;
        rialto_insight::cost::add_costs(&self.node.store.copy(), &mut traffic.flows);
        Ok(traffic)
    }

    async fn traffic_history(
        &self,
        user: &UserInfo,
        query: TrafficHistoryQuery,
    ) -> ApiResult<TrafficHistory> {
        let visibility = self.node.visibility(user);
        prometheus::query_history(self.config.prometheus.as_ref(), &query, visibility.namespaces())
            .await
    }
}

impl DiagnosticsService {
    async fn run_checks(&self, user: &UserInfo, priority: Priority) -> ApiResult<CheckReport> {
        // Fails without a quorum.
        let upgrade = self.node.upgrade_status().await.ok();
        let ((visibility, gathered), federation) =
            tokio::join!(self.gather_liveness(user), self.views.federation(priority));
        let state = visibility.state();
        let status = federation_status(&state, &gathered);
        let now = now();
        let group_size = self.config.group.as_ref().map(|group| group.peers.len() + 1);
        let over = TrafficQuery::default().window()?;
        let items = priority.run_blocking(move || {
            let mut failing = federation.failing_services();
            failing.retain(|row| visibility.reads_services_in(&row.namespace));
            let window = federation.metrics_window().map(|it| visibility.window(it));
            let mut seen = CheckInput {
                status,
                stored: upgrade
                    .is_some()
                    .then(|| StoredObjects::from_state(&state, &gathered.merged)),
                upgrade,
                traffic: window.as_ref().map(|it| it.links_only(over)),
                failing_services: failing,
                internal: InternalStatus { group_size, ..internal_status(&state, gathered) },
            };
            if !visibility.reads_all(RoleKind::Federation) {
                // A node's findings name its files, and any cluster.
                seen.internal.nodes.clear();
            }
            let mut items = seen.check(env!("CARGO_PKG_VERSION"), now);
            items.extend(window.iter().flat_map(|it| check_upgrade_effects(&state, it)));
            items
        });
        Ok(CheckReport { items: items.await })
    }

    /// Runs the checks periodically until dropped.
    pub(super) async fn run_periodic_checks(&self) {
        let mut pause = limits::CHECK_INTERVAL;
        loop {
            match pause > limits::CHECK_INTERVAL {
                true => tokio::time::sleep(pause).await,
                false => tick(limits::CHECK_INTERVAL).await,
            }
            self.node.token_finding.send_replace(self.check_token_file());
            let began = Instant::now();
            let checks =
                self.run_checks(&UserInfo::admin(), Priority::Low).await.unwrap_or_default();
            let mut problems: Vec<_> = checks.problems().cloned().collect();
            // Each subject keeps its own series while there is room.
            if problems.len() > limits::CHECKS_SHOWN_MAX {
                problems = group_checks(problems);
                problems.truncate(limits::CHECKS_SHOWN_MAX);
            }
            self.problems.send_replace(problems);
            // Time spent waiting for an unreachable node does not count as work.
            let work = began.elapsed().min(limits::MEMBER_RPC_TIMEOUT);
            pause = limits::CHECK_INTERVAL.max(work * limits::CHECK_DUTY_DIVISOR);
        }
    }

    /// What the user may read, and the liveness reports restricted to it.
    async fn gather_liveness(&self, user: &UserInfo) -> (Visibility, LivenessReports) {
        let gathered = self.node.gather_liveness().await;
        let visibility = self.node.visibility(user);
        let merged = visibility.liveness(gathered.merged);
        (visibility, LivenessReports { merged, ..gathered })
    }

    async fn with_context(
        &self,
        user: &UserInfo,
        service: &ServiceName,
        mut explanation: Explanation,
    ) -> Explanation {
        let is_staged = self.node.store.read().active_staged_changes().next().is_some();
        if is_staged {
            let state = self.node.visibility(user).state();
            explanation.steps.splice(..0, explain_versions(&state, service));
        }
        let is_denied = !self.node.store.read().definition(service).deny_direct.is_empty();
        if is_denied {
            let (visibility, gathered) = self.gather_liveness(user).await;
            direct_access::add_steps(
                &visibility.state(),
                &gathered.merged.agents,
                service,
                &mut explanation,
            );
        }
        explanation
    }

    fn check_token_file(&self) -> Option<Finding> {
        let path = self.config.given_token_file.as_deref()?;
        let given = TokenSecret::read(path).ok().map(|secret| secret.hash());
        if given.as_ref() == Some(&self.node.store.read().federation()?.admin_token_hash) {
            return None;
        }
        let text = format!("`{}` does not hold the current one", path.display());
        let fix = "put the token there, or into its Secret: new nodes and backups need it";
        Some(Finding::new("administrator's token", FindingLevel::Warning, text).with_fix(fix))
    }

    /// Sends an `explain` request to a gateway of the cluster, at whichever node it is subscribed.
    async fn ask_gateway(
        &self,
        cluster: &ClusterName,
        gateway: Option<&InstanceId>,
        request: &(impl Serialize + Sync),
    ) -> Option<ExplainAnswer> {
        let bytes = bytes::Bytes::from(serde_json::to_vec(request).expect("text keys only"));
        let direct = self.subscribers.explain(cluster, gateway, bytes.clone());
        let gateway = gateway.map(ToString::to_string).unwrap_or_default();
        let relay = ExplainRelay { cluster: cluster.to_string(), gateway, request: bytes };
        first_response(vec![direct.boxed(), self.node.members.relay_explain(relay).boxed()]).await
    }

    /// Asks the Gateway's connected edges in turn, until one can explain the request.
    async fn ask_edge(&self, request: &EdgeExplainRequest) -> ApiResult<EdgeExplanation> {
        let EdgeExplainRequest { gateway, from_cluster, .. } = request;
        let mut edges = self.node.gather_liveness().await.merged.subscribers;
        edges.retain(|it| {
            it.gateway.as_ref() == Some(gateway)
                && from_cluster.as_ref().is_none_or(|cluster| *cluster == it.cluster)
        });
        let place = from_cluster.as_ref().map(|it| format!(" in {it}")).unwrap_or_default();
        let code = if edges.is_empty() { Code::NotFound } else { Code::GatewaySilent };
        let mut problem =
            Problem::new(code, format!("no edge of Gateway {gateway} responds{place}"))
                .with_hint("`rialto status` lists the edge gateways that are connected");
        edges.retain(|it| it.contact.state == ContactState::Connected);
        edges.truncate(limits::EXPLAIN_EDGES_MAX);
        for edge in edges {
            let response = self.ask_gateway(&edge.cluster, Some(&edge.id), request).await;
            match response.as_ref().map(parse_answer::<EdgeExplanation>) {
                Some(Ok(explained)) => return Ok(explained),
                Some(Err(failure)) => problem = failure,
                None => {}
            }
        }
        Err(problem)
    }
}

fn federation_status(state: &State, gathered: &LivenessReports) -> FederationStatus {
    status::federation(state, &gathered.merged, gathered.statuses.clone(), &gathered.warnings)
}

fn parse_answer<T: DeserializeOwned>(response: &ExplainAnswer) -> ApiResult<T> {
    let unreadable = |error: serde_json::Error| {
        Problem::new(Code::Internal, format!("the gateway's response: {error}"))
    };
    if response.failed {
        let problem: Problem = serde_json::from_slice(&response.answer).map_err(unreadable)?;
        return Err(problem);
    }
    serde_json::from_slice(&response.answer).map_err(unreadable)
}

fn internal_status(state: &State, gathered: LivenessReports) -> InternalStatus {
    let reports = gathered.members.into_iter();
    let nodes =
        reports.filter_map(|report| Some((state.member(report.raft_id)?.name.clone(), report.own)));
    InternalStatus {
        nodes: nodes.collect(),
        group_size: None,
        authorities: authorities(state),
        heartbeats: gathered.merged.standings,
    }
}

fn authorities(state: &State) -> Vec<CaStatus> {
    let authorities = state.all_cas().filter_map(|(cluster, ca)| {
        let certificate = authority::trust_anchor(&trust::domain_of(cluster), ca.issuer).ok()?;
        let anchor = TrustAnchor::parse(&certificate).ok()?;
        Some(CaStatus {
            cluster: cluster.cloned(),
            not_before: anchor.not_before(),
            not_after: anchor.not_after(),
            rotation: ca.rotation.map(|rotation| rotation.phase),
        })
    });
    authorities.collect()
}
