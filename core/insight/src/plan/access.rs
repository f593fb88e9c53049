//! Finds the observed callers that access policies would newly deny.

use std::collections::BTreeSet;

use rialto_routing::authorize::{CallerInfo, Operation, authorize};
use rialto_routing::choose::{HttpRequest, shares};
use rialto_types::api::plan::{DenialExtent, DeniedCaller, ObservedCaller};
use rialto_types::id::ServiceName;
use rialto_types::snapshot::FallbackEntry;

use super::budget::{DecisionBudget, Exhausted};
use super::observed::ObservedTraffic;
use super::samples::{SamplePort, Samples};
use super::scenario::Scenario;

/// One port, with the backends that its route can select.
struct PortBackends<'a> {
    requests: Vec<Option<HttpRequest<'a>>>,
    before: BTreeSet<ServiceName>,
    after: BTreeSet<ServiceName>,
}

pub(super) fn new_denials(
    service: &ServiceName,
    traffic: &ObservedTraffic,
    samples: &Samples,
    before: &Scenario<'_>,
    after: &Scenario<'_>,
    budget: &DecisionBudget,
) -> Result<Vec<DeniedCaller>, Exhausted> {
    if !after.reach(service).iter().any(|it| after.snapshot.access.contains_key(it)) {
        return Ok(Vec::new());
    }
    let port_backends = |port: &SamplePort| PortBackends {
        requests: samples.access_requests(port),
        before: backends(service, port, samples, before),
        after: backends(service, port, samples, after),
    };
    let ports: Vec<PortBackends<'_>> = samples.ports.iter().map(port_backends).collect();
    let cost = |it: &PortBackends<'_>| it.requests.len() * (it.before.len() + it.after.len());
    let cost: usize = ports.iter().map(cost).sum();
    let mut denials = Vec::new();
    let active = traffic.calls(service).iter().map(|it| (&it.caller, it.per_second, None));
    let idle = traffic.idle(service).iter().map(|(caller, at)| (caller, 0.0, Some(*at)));
    for (caller, requests_per_second, last_served) in active.chain(idle) {
        budget.spend(cost)?;
        if !after.has_callers_in(&caller.cluster) {
            continue;
        }
        let Some((extent, reason)) = new_denial(service, caller, &ports, before, after) else {
            continue;
        };
        // A request that was not sampled may still be allowed.
        let extent = if samples.is_truncated { DenialExtent::Some } else { extent };
        let caller = ObservedCaller {
            cluster: caller.cluster.clone(),
            identity: caller.identity.clone(),
            requests_per_second,
            last_served,
        };
        denials.push(DeniedCaller { service: service.clone(), caller, extent, reason });
    }
    Ok(denials)
}

/// The fallback and its backends take the place of backends without endpoints.
fn backends(
    service: &ServiceName,
    port: &SamplePort,
    samples: &Samples,
    scenario: &Scenario<'_>,
) -> BTreeSet<ServiceName> {
    let mut backends = routed_backends(service, port, samples, scenario);
    let is_empty = |backend: &ServiceName| scenario.hosts(backend).is_empty();
    let fallback = scenario.snapshot.traffic.get(service).and_then(|it| it.fallback.as_ref());
    if let Some(FallbackEntry::Service(other)) = fallback.map(|it| &it.value)
        && port.is_http
        && backends.iter().any(is_empty)
    {
        backends.retain(|backend| !is_empty(backend));
        backends.extend(routed_backends(other, port, samples, scenario));
        backends.insert(other.clone());
    }
    backends
}

fn routed_backends(
    service: &ServiceName,
    port: &SamplePort,
    samples: &Samples,
    scenario: &Scenario<'_>,
) -> BTreeSet<ServiceName> {
    let shares = samples.for_routes.iter().flat_map(|sample| {
        port.with_request(service, sample, |it| shares::backend_shares(&scenario.snapshot, it))
    });
    shares.filter_map(|(backend, _)| Some(backend.ok()?.service)).collect()
}

/// A denial is new if the request was allowed somewhere, and this backend did not deny it already.
fn new_denial(
    service: &ServiceName,
    caller: &CallerInfo,
    ports: &[PortBackends<'_>],
    before: &Scenario<'_>,
    after: &Scenario<'_>,
) -> Option<(DenialExtent, String)> {
    let mut extent = DenialExtent::All;
    let mut reason = None;
    for port in ports {
        for http in port.requests.iter().copied() {
            let was_allowed = |backend: &ServiceName| {
                authorize(&before.snapshot, caller, &Operation { service, backend, http }).allowed
            };
            let was_usable = port.before.iter().any(was_allowed);
            for backend in &port.after {
                let operation = Operation { service, backend, http };
                let decision = authorize(&after.snapshot, caller, &operation);
                if decision.allowed {
                    extent = DenialExtent::Some;
                } else if reason.is_none()
                    && was_usable
                    && (!port.before.contains(backend) || was_allowed(backend))
                {
                    reason = Some(decision.to_string());
                }
            }
        }
    }
    Some((extent, reason?))
}
