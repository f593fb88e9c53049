//! Compiles `only` and `sameRegion`. They all apply, also those of a FailoverPolicy whose order an
//! older one shadows, and those of the differing versions that clusters state.

use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::resource::policy::FailoverOrder;
use rialto_types::snapshot::Boundary;

use super::oldest_first;
use crate::state::State;

pub(super) fn compile(state: &State, service: &ServiceName) -> Vec<Boundary> {
    let guardrails = state.guardrails_in(&state.scope_of(&service.namespace)).into_iter();
    let guardrails = guardrails.filter_map(|(name, it)| {
        boundary(|| format!("Guardrail {name}"), &it.only, it.same_region)
    });
    guardrails.chain(of_policies(state, service)).collect()
}

pub(super) fn of_policies(state: &State, service: &ServiceName) -> impl Iterator<Item = Boundary> {
    let mut differing = Vec::new();
    for key in state.restricting_policies(service) {
        for spec in state.restrictions(&key) {
            if let Spec::FailoverPolicy(spec) = spec
                && spec.target_refs.iter().any(|target| target.name == service.name)
            {
                differing.extend(boundary(|| key.to_string(), &spec.only, spec.same_region));
            }
        }
    }
    let policies = oldest_first(state, service, Kind::FailoverPolicy).into_iter();
    let in_force = policies.filter_map(|policy| {
        let Spec::FailoverPolicy(spec) = &policy.spec else { return None };
        boundary(|| policy.key().to_string(), &spec.only, spec.same_region)
    });
    in_force.chain(differing)
}

fn boundary(
    source: impl Fn() -> String,
    only: &[ClusterName],
    same_region: bool,
) -> Option<Boundary> {
    let only = (!only.is_empty()).then(|| only.to_vec());
    (only.is_some() || same_region).then(|| Boundary { source: source(), only, same_region })
}

pub(super) fn allows(
    state: &State,
    boundaries: &[Boundary],
    call: (&ClusterName, &ClusterName),
) -> bool {
    boundaries.iter().all(|it| it.allows(call, |name| state.cluster(name)?.spec.region.as_deref()))
}

/// Warns of a FailoverPolicy that leaves a service no cluster, or needs what clusters do not state.
pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let Spec::FailoverPolicy(spec) = &resource.spec else { return };
    if spec.only.is_empty() && !spec.same_region && spec.order != FailoverOrder::Cheapest {
        return;
    }
    let mut add = |code, field: &str, detail: String, hint: &str| {
        let problem = Problem::new(code, detail).with_subject(resource.key());
        problems.push(problem.with_field(field).with_hint(hint));
    };
    for service in resource.services().filter(|service| state.is_exported(service)) {
        let (definition, boundaries) = (state.definition(&service), compile(state, &service));
        let allowed = definition.clusters.keys().filter(|it| allows(state, &boundaries, (it, it)));
        let allowed: Vec<_> = allowed.filter_map(|it| state.cluster(it)).collect();
        if allowed.is_empty() {
            let detail = format!("no allowed cluster exports {service}, so all its calls fail");
            add(Code::NotExported, "spec.only", detail, "export it in an allowed cluster");
        }
        if spec.same_region
            && let Some(lone) = allowed.iter().find(|it| it.spec.region.is_none())
        {
            let detail = format!("cluster {} has no region, so it serves only itself", lone.name);
            add(Code::Ineffective, "spec.sameRegion", detail, "set its `spec.region`");
        }
        if spec.order == FailoverOrder::Cheapest
            && let Some(unpriced) = allowed.iter().find(|it| it.spec.egress_prices.is_empty())
        {
            let name = unpriced.name;
            let detail = format!("cluster {name} has no prices, so other regions try it last");
            add(Code::Ineffective, "spec.order", detail, "set its `spec.egressPrices`");
        }
    }
}
