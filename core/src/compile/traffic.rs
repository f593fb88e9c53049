//! Traffic entries: how the calls of each service are treated. Each part is said by the oldest
//! policy that states it.

use std::collections::BTreeMap;

use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, ResourceName, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::policy::{
    Each, Fallback, FaultOnDemand, Importance, RateLimit, TargetRef, TrafficPolicySpec,
};
use rialto_types::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{
    FallbackEntry, FaultEntry, ImportanceEntry, LimitEntry, LimitKey, Stated, TrafficEntry,
};

use super::{access, oldest_first};
use crate::state::State;

mod balancing;

pub(super) fn compile(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> Option<TrafficEntry> {
    let mut entry = TrafficEntry::new(service.clone());
    for resource in oldest_first(state, service, Kind::TrafficPolicy) {
        let Spec::TrafficPolicy(spec) = &resource.spec else { continue };
        if !spec.target_refs.iter().any(|target| target.name == service.name) {
            continue;
        }
        let mut part = Part { resource, service, problems };
        part.take(&mut entry.breaker, "breaker", spec.breaker.as_ref());
        part.take(&mut entry.ejection, "ejection", spec.ejection.as_ref());
        part.take(&mut entry.retry_budget, "retryBudget", spec.retry_budget.as_ref());
        part.take(&mut entry.balancing, "balancing", spec.balancing.as_ref());
        let capacity = Some(&spec.capacity).filter(|it| !it.is_empty());
        part.take(&mut entry.capacity, "capacity", capacity);
        let limits: Vec<_> = spec.limits.iter().filter_map(|it| limit(state, it)).collect();
        let stands_in = spec.fallback.as_ref().and_then(|it| fallback(it, &service.namespace));
        part.take(&mut entry.fallback, "fallback", stands_in.as_ref());
        let faults: Vec<FaultEntry> = spec.faults.iter().map(|it| fault(state, it)).collect();
        part.take(&mut entry.faults, "faults", Some(&faults).filter(|it| !it.is_empty()));
        part.take(&mut entry.limits, "limits", Some(&limits).filter(|it| !it.is_empty()));
        part.take(&mut entry.adaptive, "adaptive", spec.adaptive.as_ref());
        let rules: Vec<_> = spec.importance.iter().map(|it| importance(state, it)).collect();
        part.take(&mut entry.importance, "importance", Some(&rules).filter(|it| !it.is_empty()));
    }
    (entry != TrafficEntry::new(service.clone())).then_some(entry)
}

fn limit(state: &State, limit: &RateLimit) -> Option<LimitEntry> {
    let (amount, unit) = limit.amount()?;
    let each = limit.each.map(|each| match each {
        Each::Identity => LimitKey::Identity,
        Each::Cluster => LimitKey::Cluster,
        Each::Workspace => LimitKey::Workspace(owners(state)),
        Each::Header => LimitKey::Header(limit.header.clone().unwrap_or_default()),
        Each::Endpoint => LimitKey::Endpoint,
    });
    Some(LimitEntry {
        amount,
        unit,
        per: limit.per,
        burst: limit.burst.unwrap_or(amount),
        each,
        from: limit.from.iter().map(|source| access::compiled_source(source, state)).collect(),
        paths: limit.paths.clone(),
        scope: limit.scope,
        above: limit.above,
    })
}

fn importance(state: &State, rule: &Importance) -> ImportanceEntry {
    ImportanceEntry {
        class: rule.class,
        from: rule.from.iter().map(|source| access::compiled_source(source, state)).collect(),
        paths: rule.paths.clone(),
        headers: rule.headers.clone(),
    }
}

fn fault(state: &State, fault: &FaultOnDemand) -> FaultEntry {
    FaultEntry {
        until: fault.until,
        percent: fault.percent,
        from: fault.from.iter().map(|source| access::compiled_source(source, state)).collect(),
        delay: fault.delay,
        abort: fault.abort,
        reset: fault.reset,
        loss: fault.loss,
    }
}

fn fallback(fallback: &Fallback, namespace: &Namespace) -> Option<FallbackEntry> {
    let service = |it: &TargetRef| ServiceName::new(namespace.clone(), it.name.clone());
    let service = fallback.backend_ref.as_ref().map(|it| FallbackEntry::Service(service(it)));
    service.or_else(|| fallback.answer.clone().map(FallbackEntry::Answer))
}

/// The workspace of each namespace that has one.
pub(super) fn owners(state: &State) -> BTreeMap<Namespace, ResourceName> {
    let owned = state.resources(Kind::Workspace).flat_map(|resource| {
        let Spec::Workspace(spec) = &resource.spec else { return Vec::new() };
        let owner = &resource.metadata.name;
        spec.namespaces.iter().map(|namespace| (namespace.clone(), owner.clone())).collect()
    });
    owned.collect()
}

/// One policy's word on one service.
struct Part<'a> {
    resource: &'a Resource,
    service: &'a ServiceName,
    problems: &'a mut Vec<Problem>,
}

impl Part<'_> {
    fn take<T: Clone>(&mut self, held: &mut Option<Stated<T>>, field: &str, says: Option<&T>) {
        let Some(says) = says else { return };
        if let Some(older) = held {
            let (service, policy) = (self.service, &older.policy);
            let detail = format!(
                "TrafficPolicy {}/{policy} is older and states the `{field}` of {service}",
                service.namespace
            );
            self.problems.push(
                Problem::new(Code::Shadowed, detail)
                    .with_subject(self.resource.key())
                    .with_field(format!("spec.{field}"))
                    .with_hint("take it out of one of the two"),
            );
            return;
        }
        let policy = self.resource.metadata.name.clone();
        *held = Some(Stated { policy, says: says.clone() });
    }
}

const HTTP: &str = "set the port's `appProtocol` to `http`, or take this out";
const UDP: &str = "take this out; a limit of `bytes` bounds datagrams";

/// Parts that no port of a target has a use for.
pub(super) fn uses_of(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let (Spec::TrafficPolicy(spec), Some(namespace)) =
        (&resource.spec, &resource.metadata.namespace)
    else {
        return;
    };
    balancing::uses_of(state, (resource, spec), namespace, problems);
    for (service, ports) in targets(state, spec, namespace) {
        let has_http = ports.iter().any(|port| port.app_protocol.is_http());
        let has_tcp = ports
            .iter()
            .map(|port| port.app_protocol)
            .any(|it| it != AppProtocol::Udp && !it.is_stated_http());
        let mut tell = |is_idle: bool, field: &str, lack: &str, hint: &str| {
            if is_idle {
                let problem = Problem::new(Code::Ineffective, format!("{service} has {lack}"));
                let problem = problem.with_subject(resource.key()).with_field(field);
                problems.push(problem.with_hint(if has_http || has_tcp { hint } else { UDP }));
            }
        };
        let breaker = spec.breaker.unwrap_or_default();
        let no_http = "no port that is carried as HTTP, and only there requests are seen";
        let is_idle = breaker.max_requests.is_some() && !has_http;
        tell(is_idle, "spec.breaker.maxRequests", no_http, HTTP);
        let is_idle = spec.limits.iter().any(RateLimit::looks_at_requests) && !has_http;
        tell(is_idle, "spec.limits", no_http, HTTP);
        tell(spec.retry_budget.is_some() && !has_http, "spec.retryBudget", no_http, HTTP);
        let is_idle = spec.ejection.is_some_and(|it| it.latency.is_some()) && !has_http;
        tell(is_idle, "spec.ejection.latency", no_http, HTTP);
        tell(spec.adaptive.is_some() && !has_http, "spec.adaptive", no_http, HTTP);
        tell(!spec.importance.is_empty() && !has_http, "spec.importance", no_http, HTTP);
        let has_bound = spec.adaptive.is_some() || breaker.max_requests.is_some();
        let is_idle = !spec.importance.is_empty() && !has_bound;
        let no_bound = "no bound in this policy that its requests could fill";
        tell(is_idle, "spec.importance", no_bound, "state `adaptive: {}` or `breaker.maxRequests`");
        tell(spec.fallback.is_some() && !has_http, "spec.fallback", no_http, HTTP);
        let no_tcp = "no port that is carried as TCP, and only there connections are bounded";
        let is_idle = breaker.max_connections.is_some() && !has_tcp;
        tell(is_idle, "spec.breaker.maxConnections", no_tcp, "state `maxRequests`");
        let is_idle = spec.limits.iter().any(|limit| limit.connections.is_some()) && !has_tcp;
        tell(is_idle, "spec.limits", no_tcp, "limit `requests`");
    }
}

/// The services that a policy treats, each with its ports; without those that nobody exports, of
/// which people are told already.
fn targets(
    state: &State,
    spec: &TrafficPolicySpec,
    namespace: &Namespace,
) -> Vec<(ServiceName, Vec<ServicePort>)> {
    let targets = spec.target_refs.iter().map(|target| {
        let service = ServiceName::new(namespace.clone(), target.name.clone());
        let ports = state.definition(&service).all_ports();
        (service, ports)
    });
    targets.filter(|(_, ports)| !ports.is_empty()).collect()
}
