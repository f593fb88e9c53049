//! Compiles the replicated state into the entries of one cluster's snapshot.
//!
//! ```text
//!  clusters, reports, objects --> Compilation --+--> entries: clusters, names, services, policies
//!                            per-cluster data --+--> problems: what cannot take effect, and why
//! ```
//!
//! Nothing is dropped silently: configuration that does not reach the snapshot is reported as a
//! problem. Entries depend only on the state and are compiled per service, so a change recompiles
//! only the services that it touches.

use rialto_routing::rules::default_failover;
use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::cluster::trust_domain;
use rialto_types::resource::policy::FailoverOrder;
use rialto_types::snapshot::{ClusterEntry, FailoverEntry, SnapshotEntry};

use crate::state::catalog::merge::Definition;
use crate::state::{ClusterView, State};

mod access;
mod boundary;
mod budget;
mod bypass;
mod external;
mod guardrail;
mod identities;
mod overridden;
pub mod problems;
pub(crate) mod routes;
mod sources;
mod subsets;
mod traffic;
pub mod weights;

pub use access::has_allow_policy;
pub use sources::{Compilation, CompiledService, EntrySource, ServiceAddresses};

/// Returns the snapshot entries for a cluster's gateways and DNS proxies, ordered by kind, and all
/// problems found. An unknown cluster gets no entries.
pub fn compile(state: &State, cluster: &ClusterName) -> (Vec<SnapshotEntry>, Vec<Problem>) {
    let mut problems = Vec::new();
    let common = Compilation::with_problems(state, &Compilation::default(), &mut problems);
    let sources = common.sources(cluster);
    let entries = sources.iter().map(|(_, source)| source.to_entry());
    (entries.collect(), common.problems(cluster, problems))
}

fn cluster_entry(cluster: &ClusterView<'_>) -> ClusterEntry {
    let mut gateways = cluster.gateways.to_vec();
    gateways.shared_sort();
    ClusterEntry {
        name: cluster.name.clone(),
        trust_domain: trust_domain(cluster.name),
        anchors: cluster.cas().trusted().map(|ca| ca.certificate.clone()).collect(),
        gateways,
        drained: cluster.spec.drained,
        relay: cluster.spec.relay,
        region: cluster.spec.region.clone(),
        egress_prices: cluster.spec.egress_prices.clone(),
    }
}

/// Merges all exports of a service. `None` if no cluster exports it.
fn merge_exports(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> Option<Definition> {
    let definition = state.definition(service);
    if definition.clusters.is_empty() {
        return None;
    }
    for conflict in definition.conflict_texts() {
        let problem = Problem::new(Code::DefinitionConflict, conflict);
        let hint = "make the definitions agree; until then the oldest export wins";
        problems.push(problem.with_subject(format!("Service {service}")).with_hint(hint));
    }
    Some(definition)
}

fn compile_failover(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> FailoverEntry {
    let own = own_failover(state, service, problems);
    let Some(subset) = state.subset(service) else { return own };
    subsets::inherit_failover(own, own_failover(state, &subset.service, &mut Vec::new()))
}

/// Compiles the FailoverPolicy that targets the service. If there are several, the oldest wins.
fn own_failover(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> FailoverEntry {
    let mut chosen: Option<(FailoverEntry, String)> = None;
    for resource in oldest_first(state, service, Kind::FailoverPolicy) {
        let Spec::FailoverPolicy(spec) = &resource.spec else { continue };
        for (at, target) in spec.target_refs.iter().enumerate() {
            if target.name != service.name {
                continue;
            }
            if let Some((_, older)) = &chosen {
                let detail = format!("{older} is older and already sets the failover of {service}");
                let hint = "delete one of the two, or remove the target from it";
                let problem = Problem::new(Code::Shadowed, detail).with_subject(resource.key());
                problems.push(problem.with_field(format!("spec.targetRefs[{at}]")).with_hint(hint));
                continue;
            }
            let entry = FailoverEntry {
                policy: Some(resource.metadata.name.clone()),
                order: spec.order.clusters().to_vec(),
                cheapest: spec.order == FailoverOrder::Cheapest,
                boundaries: Vec::new(),
                overprovisioning_percent: spec.overprovisioning_percent,
            };
            chosen = Some((entry, resource.key().to_string()));
        }
    }
    let entry = chosen.map_or_else(default_failover, |(entry, _)| entry);
    FailoverEntry { boundaries: state.boundaries(service), ..entry }
}

/// Collects the problems that can be found in each object on its own.
fn check_objects(state: &State, problems: &mut Vec<Problem>) {
    for resource in Kind::with_problem_status().flat_map(|kind| state.resources(kind)) {
        problems::check_references(state, resource, problems);
        routes::check_weights(resource, problems);
        weights::check(state, resource, problems);
        boundary::check(state, resource, problems);
        access::check_operations(state, resource, problems);
        traffic::check_applicable(state, resource, problems);
        overridden::check(state, resource, problems);
        budget::check(state, resource, problems);
        external::check(state, resource, problems);
        subsets::check(state, resource, problems);
    }
}

/// The objects of a kind that refer to a service, by age and then name. The first wins a conflict.
fn oldest_first<'a>(state: &'a State, service: &ServiceName, kind: Kind) -> Vec<&'a Resource> {
    let mut resources: Vec<&Resource> = state.referrers_of_kind(service, kind).collect();
    resources.retain(|it| it.parents().is_empty() || !external::is_ignored(state, it, service));
    resources.shared_sort_by_key(|resource| age_sort_key(resource));
    resources
}

fn age_sort_key(resource: &Resource) -> impl Ord + use<'_> {
    let metadata = &resource.metadata;
    (metadata.created_at, &metadata.namespace, &metadata.name)
}

#[cfg(test)]
mod tests;
