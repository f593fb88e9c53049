//! Warns of boundaries and failover orders that cannot work as written.

use rialto_types::error::{Code, Problem};
use rialto_types::id::ServiceName;
use rialto_types::object::{Resource, Spec};
use rialto_types::resource::policy::FailoverOrder;
use rialto_types::text::abbreviate;

use crate::limits;
use crate::state::State;

/// Warns of a Guardrail that leaves services no cluster.
pub(super) fn check_guardrail(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let Spec::Guardrail(spec) = &resource.spec else { return };
    if spec.only.is_empty() {
        return;
    }
    let is_stranded = |service: &&ServiceName| {
        state.guardrail_names(&service.namespace).contains(&resource.metadata.name)
            && state.is_exported(service)
            && state.definition(service).clusters.keys().all(state.exclusion(service))
    };
    let stranded: Vec<_> = state.services().filter(is_stranded).collect();
    if !stranded.is_empty() {
        let names = abbreviate(&stranded, limits::STRANDED_NAMES_MAX);
        let detail = format!("no allowed cluster exports {names}, so those calls fail");
        let problem = Problem::new(Code::NotExported, detail).with_subject(resource.key());
        problems
            .push(problem.with_field("spec.only").with_hint("export each in an allowed cluster"));
    }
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
        let (definition, is_excluded) = (state.definition(&service), state.exclusion(&service));
        let allowed = definition.clusters.keys().filter(|it| !is_excluded(it));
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
