//! Names the callers that are served today, and that `rialto upgrade finish` would refuse.

use rialto_control::compile::Compilation;
use rialto_control::state::State;
use rialto_control::traffic::MetricsWindow;
use rialto_routing::authorize::{CallerInfo, Operation, authorize};
use rialto_types::finding::FindingOwner;
use rialto_types::id::ServiceName;

use super::{CheckOutcome, Level};
use crate::limits;

/// Only the calls of edges are treated differently after the upgrade.
pub fn check_upgrade_effects(state: &State, traffic: &MetricsWindow) -> Vec<CheckOutcome> {
    if state.covers_edges() {
        return Vec::new();
    }
    let flows = traffic.rates_by(limits::TRAFFIC_WINDOW_MAX, |flow| {
        let edge = flow.caller.filter(|caller| caller.is_edge_caller())?;
        Some((flow.service?.clone(), flow.from.clone(), edge.clone()))
    });
    let served = flows.into_iter().filter(|(_, rates)| {
        // A connection that is still open has not been counted as a call.
        rates
            .as_ref()
            .is_none_or(|it| it.requests == 0 || it.refused_per_second < it.requests_per_second)
    });
    let upgraded = &state.upgraded();
    let outcomes = served.filter_map(|((service, cluster, edge), _)| {
        check_edge(
            upgraded,
            &service,
            &CallerInfo { identity: Some(edge), cluster, address: None, has_certificate: true },
        )
    });
    outcomes.collect()
}

pub(super) fn check_edge(
    upgraded: &State,
    service: &ServiceName,
    edge: &CallerInfo,
) -> Option<CheckOutcome> {
    let snapshot = Compilation::compile_backend(upgraded, service);
    // Without a request, every rule that needs one counts against the caller.
    let decision = authorize(&snapshot, edge, &Operation { service, backend: service, http: None });
    let gains_policies = !upgraded.is_exported(service) && snapshot.access.contains_key(service);
    let has_limits = snapshot.traffic.get(service).is_some_and(|it| {
        it.limits.is_some()
            || it.breaker.is_some()
            || it.capacity.is_some()
            || it.adaptive.is_some()
    });
    let (effect, fix) = if let Some(guardrail) = decision.guardrail {
        let fix = "admit the Gateway first: by an ALLOW policy under `denyByDefault`, or by \
                   `exceptWorkspaces` under `isolation`";
        (format!("are denied by {guardrail}"), fix)
    } else if gains_policies && !decision.allowed {
        let fix = "name the Gateway in an ALLOW rule first, if all its calls are to be served";
        ("must pass its AccessPolicies, which deny some or all of them".into(), fix)
    } else if has_limits {
        ("count fully towards its limits".into(), "raise the limits first if they leave no room")
    } else {
        return None;
    };
    let (gateway, cluster) = (edge.identity.as_ref()?.as_edge_caller()?, &edge.cluster);
    let text = format!(
        "after `rialto upgrade finish`, calls from Gateway {gateway} in {cluster} to {service} \
         {effect}"
    );
    let outcome = CheckOutcome::new("upgrade", Level::Warning, text).with_fix(fix);
    Some(outcome.with_owner(FindingOwner::Service(service.clone())))
}
