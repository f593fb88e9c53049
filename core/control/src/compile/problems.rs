//! Finds the parts of one object that cannot take effect, to report on write and in its status.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::api::ObjectStatus;
use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Document, Key, Kind, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::rbac::{Scope, Subject};
use rialto_types::resource::validate::FieldError;
use rialto_types::snapshot::SnapshotEntry;

use super::{
    Compilation, access, boundary, budget, bypass, compile_failover, external, identities,
    overridden, routes, subsets, traffic, weights,
};
use crate::state::{Affects, KindRules, Reference, State};

/// Finds problems in one state. Objects that share a service compile it only once.
#[derive(Default)]
pub struct ProblemFinder {
    compiled: BTreeMap<(Kind, ServiceName), ServiceProblems>,
}

/// What compiling the routes or policies of one service has found.
struct ServiceProblems {
    by_object: BTreeMap<String, Vec<Problem>>,
    is_too_large: bool,
}

pub fn find(state: &State, resource: &Resource) -> Vec<Problem> {
    ProblemFinder::default().find(state, resource)
}

impl ProblemFinder {
    /// An object as the API returns it, with its problems in its status.
    pub fn document(&mut self, state: &State, key: &Key) -> Option<Document> {
        let mut document = state.get(key)?;
        let problems = state.resource(key).map(|it| self.find(state, it)).unwrap_or_default();
        if !problems.is_empty() {
            let status = serde_json::to_value(ObjectStatus { problems, stated_by: Vec::new() });
            document.status = Some(status.expect("text keys only"));
        }
        Some(document)
    }

    fn find(&mut self, state: &State, resource: &Resource) -> Vec<Problem> {
        let mut problems = own_problems(state, resource);
        let (kind, key) = (resource.spec.kind(), resource.key().to_string());
        for service in resource.services().filter(|it| !budget::is_closed(state, it)) {
            let compiled = self.compiled.entry((kind, service.clone()));
            let found = compiled.or_insert_with(|| ServiceProblems::of(state, kind, &service));
            let too_large =
                found.is_too_large.then(|| budget::too_large(state, resource, &service));
            for problem in found.by_object.get(&key).into_iter().flatten().chain(&too_large) {
                if !problems.contains(problem) {
                    problems.push(problem.clone());
                }
            }
        }
        failures_first(problems)
    }
}

impl ServiceProblems {
    fn of(state: &State, kind: Kind, service: &ServiceName) -> Self {
        let mut found = Vec::new();
        let mut is_too_large = false;
        match KindRules::of(kind).affects {
            Affects::Routes => {
                let common = Compilation::for_services(state, &routed_services(state, service));
                let entry = routes::compile(state, service, common.services(), &mut found);
                // The estimate of a service's size knows neither its ports nor its weights.
                let entry = weights::apply(state, service, None, entry).map(SnapshotEntry::Route);
                is_too_large = entry.as_ref().is_some_and(budget::exceeds_message);
            }
            Affects::Failover => drop(compile_failover(state, service, &mut found)),
            Affects::Traffic => drop(traffic::compile(state, service, &mut found)),
            // Objects of these kinds cannot shadow each other.
            Affects::Nothing
            | Affects::Cluster
            | Affects::Service
            | Affects::Owners
            | Affects::Grants
            | Affects::Guardrails
            | Affects::Hosts
            | Affects::Access => {}
        }
        let mut by_object: BTreeMap<String, Vec<Problem>> = BTreeMap::new();
        for problem in found {
            let Some(subject) = &problem.subject else { continue };
            let object = subject.split_once(" rule ").map_or(subject.as_str(), |(it, _)| it);
            by_object.entry(object.to_owned()).or_default().push(problem);
        }
        Self { by_object, is_too_large }
    }
}

/// The services that the routes of `parent` name, including itself.
fn routed_services(state: &State, parent: &ServiceName) -> Vec<ServiceName> {
    let referrers = state.referrers(&Reference::Service(parent.clone()));
    let is_route = |it: &&Resource| it.parents().iter().any(|it| it.name == parent.name);
    let services: BTreeSet<_> = referrers.filter(is_route).flat_map(Resource::services).collect();
    services.into_iter().collect()
}

/// The problems that need no compilation.
fn own_problems(state: &State, resource: &Resource) -> Vec<Problem> {
    let mut problems = Vec::new();
    check_references(state, resource, &mut problems);
    routes::check_weights(resource, &mut problems);
    weights::check(state, resource, &mut problems);
    boundary::check(state, resource, &mut problems);
    boundary::check_guardrail(state, resource, &mut problems);
    access::check_operations(state, resource, &mut problems);
    access::check_empty_rules(state, resource, &mut problems);
    access::check_cookies(state, resource, &mut problems);
    identities::check(state, resource, &mut problems);
    bypass::check(state, resource, &mut problems);
    traffic::check_applicable(state, resource, &mut problems);
    overridden::check(state, resource, &mut problems);
    check_agent_grant(resource, &mut problems);
    budget::check(state, resource, &mut problems);
    external::check(state, resource, &mut problems);
    subsets::check(state, resource, &mut problems);
    problems
}

/// Warns of a binding that looks as if it let an agent export everything in its cluster.
fn check_agent_grant(resource: &Resource, problems: &mut Vec<Problem>) {
    let Spec::RoleBinding(binding) = &resource.spec else { return };
    let binds_agent = binding.subjects.iter().any(|subject| matches!(subject, Subject::Agent(_)));
    if binds_agent && matches!(binding.scope, Scope::Cluster(_)) {
        let detail = "a cluster contains no namespaces, so this lets the agent export nothing";
        let problem = Problem::new(Code::Ineffective, detail).with_subject(resource.key());
        let hint = "grant `workspace:NAME`, `tenant:NAME` or `federation`";
        problems.push(problem.with_field("spec.scope").with_hint(hint));
    }
}

/// Puts problems that make calls fail first, and drops other problems about the same fields.
fn failures_first(problems: Vec<Problem>) -> Vec<Problem> {
    let is_failure = |problem: &Problem| problem.code == Code::NotExported;
    let (mut failures, others): (Vec<_>, Vec<_>) = problems.into_iter().partition(is_failure);
    let fields: BTreeSet<_> = failures.iter().map(|problem| problem.field.clone()).collect_tree();
    failures.extend(others.into_iter().filter(|other| !fields.contains(&other.field)));
    failures
}

/// Reports references to services, clusters and workspaces that do not exist.
pub(super) fn check_references(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    for FieldError { field, reason } in state.field_warnings(resource) {
        let problem = Problem::new(Code::Dangling, reason).with_subject(resource.key());
        let hint = "correct the name, or wait until it exists";
        problems.push(problem.with_field(field).with_hint(hint));
    }
}

#[cfg(test)]
mod tests;
