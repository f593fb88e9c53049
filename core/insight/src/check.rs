//! The checks behind `rialto check`: what is wrong with a federation, by group, and how to fix it.
//!
//! A control plane node runs them for `rialto check`, the web UI and its metrics. If the node runs
//! an earlier release, the CLI runs them itself on data from the REST API.

use rialto_control::compile::{has_allow_policy, problems};
use rialto_control::liveness::LivenessReport;
use rialto_control::state::State;
use rialto_control::status;
use rialto_types::api::check::{CheckLevel as Level, CheckOutcome};
use rialto_types::api::upgrade::Upgrade;
use rialto_types::api::{FederationStatus, ObjectStatus};
use rialto_types::error::Code;
use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind};
use rialto_types::resource::service::ServiceStatus;
use rialto_types::traffic::TrafficSummary;
use rialto_types::view::services::ServiceRow;

use crate::view::FederationView;

mod clusters;
mod components;
mod direct_access;
mod edges;
mod exports;
mod external;
mod internal;
mod rules;
mod services;
mod staged;
mod stateful;
mod statements;
mod subsets;
pub mod text;
mod upgrade;

pub use internal::{CaStatus, InternalStatus};
pub use upgrade::check_upgrade_effects;

/// The data that the checks inspect.
#[derive(Debug, Clone)]
pub struct CheckInput {
    pub status: FederationStatus,
    /// `None` without a quorum, because the state cannot be read consistently.
    pub stored: Option<StoredObjects>,
    /// `None` if the node runs the first release.
    pub upgrade: Option<Upgrade>,
    /// `None` if this node has no traffic metrics.
    pub traffic: Option<TrafficSummary>,
    /// The services that need attention, as the web UI shows them.
    pub failing_services: Vec<ServiceRow>,
    pub internal: InternalStatus,
}

/// The stored objects, each with its status.
#[derive(Debug, Clone, Default)]
pub struct StoredObjects {
    pub clusters: Vec<Document>,
    pub services: Vec<CheckedService>,
    /// Routes, policies, exports, aliases, external services, workspaces near their budget, and
    /// Guardrails that name nothing or that calls can bypass.
    pub rules: Vec<Document>,
    /// The outcomes about subsets and what clusters state, which no document shows.
    pub statements: Vec<CheckOutcome>,
}

/// A service with its endpoint health.
#[derive(Debug, Clone)]
pub struct CheckedService {
    /// `NAMESPACE/NAME`
    name: String,
    status: ServiceStatus,
    /// `false` for a service from a document, which does not show it.
    has_allow_policy: bool,
}

impl CheckedService {
    /// `None` if the document has no status of a service.
    pub fn from_document(document: &Document) -> Option<Self> {
        Some(Self {
            name: text::object_name(document),
            status: text::parse_status(document)?,
            has_allow_policy: false,
        })
    }
}

impl StoredObjects {
    pub fn from_state(state: &State, liveness: &LivenessReport) -> Self {
        let documents = |kind| {
            let mut finder = problems::ProblemFinder::default();
            state.keys(kind, None).filter_map(|key| finder.document(state, &key)).collect()
        };
        let mut clusters: Vec<Document> = documents(Kind::Cluster);
        for (document, view) in clusters.iter_mut().zip(state.clusters()) {
            let status = status::cluster(state, liveness, view.name);
            document.status = status.and_then(|status| serde_json::to_value(status).ok());
        }
        let services = state.services().filter_map(|name| {
            let mut status = state.status_without_addresses(name)?;
            liveness.add_health(name, &mut status);
            let has_allow_policy = has_allow_policy(state, name);
            Some(CheckedService { name: name.to_string(), status, has_allow_policy })
        });
        let services = services.collect();
        let near_budget = documents(Kind::Workspace).into_iter();
        let near_budget = near_budget.filter(|it| has_problem(it, Code::QuotaReached));
        let bypassed = documents(Kind::Guardrail).into_iter();
        let bypassed =
            bypassed.filter(|it| has_problem(it, Code::Invalid) || has_problem(it, Code::Dangling));
        let rules = Kind::with_problem_status().flat_map(documents);
        let rules = rules.chain(near_budget).chain(bypassed).collect();
        let mut statements = statements::check_statements(state);
        statements.extend(staged::check_staged(state));
        statements.extend(subsets::check_subsets(state, liveness));
        Self { clusters, services, rules, statements }
    }
}

fn has_problem(object: &Document, code: Code) -> bool {
    let status = text::parse_status::<ObjectStatus>(object);
    status.is_some_and(|it| it.problems.iter().any(|problem| problem.code == code))
}

impl CheckInput {
    /// Starts with only the status. The caller fills in the other fields that it knows.
    pub fn new(status: FederationStatus) -> Self {
        let failing_services = Vec::new();
        let internal = InternalStatus::default();
        Self { status, stored: None, upgrade: None, traffic: None, failing_services, internal }
    }

    /// Runs all checks. `version` is the release of the program that runs them.
    pub fn check(&self, version: &str, now: Timestamp) -> Vec<CheckOutcome> {
        let mut checks = components::check_control_plane(&self.status);
        checks.extend(self.upgrade.as_ref().and_then(components::check_upgrade));
        checks.extend(self.internal.check_control_plane(&self.status, now));
        let Some(stored) = &self.stored else {
            checks.extend(components::check_cut_off(&self.status));
            let text = "cannot check clusters, services and rules while this node has no leader";
            checks.push(CheckOutcome::new("everything else", Level::Skipped, text));
            return checks;
        };
        checks.extend(components::check_clusters(&self.status));
        checks.extend(components::check_data_planes(&self.status));
        checks.extend(edges::check_edges(&self.status));
        checks.extend(self.internal.check_agent_connections(&self.status));
        checks.extend(self.internal.check_starvation(&self.status));
        checks.extend(clusters::check_each(&stored.clusters, version));
        checks.extend(clusters::check_connectivity(&stored.clusters, self.traffic.as_ref()));
        let gateways = clusters::gateways_by_cluster(&stored.clusters);
        checks.extend(services::check_services(
            &stored.services,
            &self.failing_services,
            &gateways,
        ));
        let disconnected = &clusters::disconnected_pairs(&stored.clusters, self.traffic.as_ref());
        let paths = stateful::Reachability { gateways: &gateways, disconnected };
        checks.extend(stateful::check_stateful(&stored.services, &paths));
        checks.extend(direct_access::check_direct_access(&stored.services));
        checks.extend(exports::check_exports(&stored.clusters, &stored.services));
        checks.extend(external::check_external(&stored.rules, &stored.services));
        checks.extend(rules::check_rules(&stored.rules, now));
        checks.extend(stored.statements.iter().cloned());
        checks
    }
}

/// Only the checks of services, routes and policies, whose cost follows the size of `state`.
pub fn check_workloads(state: &State, view: &FederationView, now: Timestamp) -> Vec<CheckOutcome> {
    let liveness = LivenessReport { agents: view.agents().to_vec(), ..LivenessReport::default() };
    let stored = StoredObjects::from_state(state, &liveness);
    let mut checks = services::check_services(
        &stored.services,
        &view.failing_services(),
        view.gateways_by_cluster(),
    );
    let paths = stateful::Reachability { gateways: view.gateways_by_cluster(), disconnected: &[] };
    checks.extend(stateful::check_stateful(&stored.services, &paths));
    checks.extend(direct_access::check_direct_access(&stored.services));
    checks.extend(exports::check_exports(&[], &stored.services));
    checks.extend(rules::check_rules(&stored.rules, now));
    checks.extend(stored.statements);
    checks
}

#[cfg(test)]
mod tests;
