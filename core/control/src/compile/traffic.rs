//! Compiles each service's TrafficPolicies into one entry. Each section comes from the oldest
//! policy that sets it.

use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, NamespaceOwners, ServiceName};
use rialto_types::object::{Kind, Resource, Spec};
use rialto_types::resource::policy::{
    Fallback, FaultInjection, Importance, LimitBy, RateLimit, TargetRef, TrafficPolicySpec,
};
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{
    FallbackEntry, FaultEntry, FromPolicy, ImportanceEntry, LimitEntry, LimitKey, TrafficEntry,
};

use super::{access, external, oldest_first};
use crate::state::State;

mod balancing;
mod calls;

pub(super) fn compile(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> Option<TrafficEntry> {
    let mut entry = merge_policies(state, service, problems);
    if let Some(subset) = state.subset(service) {
        let whole = merge_policies(state, &subset.service, &mut Vec::new());
        super::subsets::inherit_traffic(&mut entry, whole);
    }
    (entry != TrafficEntry::new(service.clone())).then_some(entry)
}

fn merge_policies(
    state: &State,
    service: &ServiceName,
    problems: &mut Vec<Problem>,
) -> TrafficEntry {
    let mut entry = TrafficEntry::new(service.clone());
    for resource in oldest_first(state, service, Kind::TrafficPolicy) {
        let Spec::TrafficPolicy(spec) = &resource.spec else { continue };
        if !spec.target_refs.iter().any(|target| target.name == service.name) {
            continue;
        }
        let mut merger = SectionMerger { resource, service, problems };
        merger.merge(&mut entry.breaker, "breaker", spec.breaker.as_ref());
        merger.merge(&mut entry.ejection, "ejection", spec.ejection.as_ref());
        merger.merge(&mut entry.retry_budget, "retryBudget", spec.retry_budget.as_ref());
        merger.merge(&mut entry.balancing, "balancing", spec.balancing.as_ref());
        let capacity = Some(&spec.capacity).filter(|it| !it.is_empty());
        merger.merge(&mut entry.capacity, "capacity", capacity);
        let limits: Vec<_> = spec.limits.iter().filter_map(|it| compile_limit(state, it)).collect();
        let fallback =
            spec.fallback.as_ref().filter(|_| !external::is_ignored(state, resource, service));
        let fallback_entry = fallback.and_then(|it| compile_fallback(it, &service.namespace));
        merger.merge(&mut entry.fallback, "fallback", fallback_entry.as_ref());
        let faults: Vec<FaultEntry> =
            spec.faults.iter().map(|it| compile_fault(state, it)).collect();
        merger.merge(&mut entry.faults, "faults", Some(&faults).filter(|it| !it.is_empty()));
        merger.merge(&mut entry.limits, "limits", Some(&limits).filter(|it| !it.is_empty()));
        merger.merge(&mut entry.adaptive, "adaptive", spec.adaptive.as_ref());
        let rules: Vec<_> =
            spec.importance.iter().map(|it| compile_importance(state, it)).collect();
        merger.merge(&mut entry.importance, "importance", Some(&rules).filter(|it| !it.is_empty()));
    }
    entry
}

pub(super) fn compile_limit(state: &State, limit: &RateLimit) -> Option<LimitEntry> {
    let (amount, unit) = limit.amount()?;
    let each = limit.each.map(|each| match each {
        LimitBy::Identity => LimitKey::Identity,
        LimitBy::Cluster => LimitKey::Cluster,
        LimitBy::Workspace => LimitKey::Workspace(namespace_owners(state)),
        LimitBy::Header => LimitKey::Header(limit.header.clone().unwrap_or_default()),
        LimitBy::Endpoint => LimitKey::Endpoint,
    });
    Some(LimitEntry {
        amount,
        unit,
        per: limit.per,
        burst: limit.burst.unwrap_or(amount),
        each,
        from: limit.from.iter().map(|source| access::compile_source(source, state)).collect(),
        paths: limit.paths.clone(),
        scope: limit.scope,
        above: limit.above,
        guardrail: None,
    })
}

fn compile_importance(state: &State, rule: &Importance) -> ImportanceEntry {
    ImportanceEntry {
        class: rule.class,
        from: rule.from.iter().map(|source| access::compile_source(source, state)).collect(),
        paths: rule.paths.clone(),
        headers: rule.headers.clone(),
    }
}

fn compile_fault(state: &State, fault: &FaultInjection) -> FaultEntry {
    FaultEntry {
        until: fault.until,
        percent: fault.percent,
        headers: fault.headers.clone(),
        from: fault.from.iter().map(|source| access::compile_source(source, state)).collect(),
        delay: fault.delay,
        abort: fault.abort,
        reset: fault.reset,
        loss: fault.loss,
    }
}

fn compile_fallback(fallback: &Fallback, namespace: &Namespace) -> Option<FallbackEntry> {
    let service = |it: &TargetRef| ServiceName::new(namespace.clone(), it.name.clone());
    let service = fallback.backend_ref.as_ref().map(|it| FallbackEntry::Service(service(it)));
    service.or_else(|| fallback.answer.clone().map(FallbackEntry::Answer))
}

/// Maps each name and pattern to the workspace that owns it.
pub(super) fn namespace_owners(state: &State) -> NamespaceOwners {
    let mut owned = Vec::new();
    for resource in state.resources(Kind::Workspace) {
        let Spec::Workspace(spec) = &resource.spec else { continue };
        let owner = &resource.metadata.name;
        owned.extend(spec.namespaces.iter().map(|namespace| (namespace.clone(), owner.clone())));
    }
    owned.into_iter().collect()
}

/// Merges the sections of one policy into one service's entry.
struct SectionMerger<'a> {
    resource: &'a Resource,
    service: &'a ServiceName,
    problems: &'a mut Vec<Problem>,
}

impl SectionMerger<'_> {
    fn merge<T: Clone>(
        &mut self,
        slot: &mut Option<FromPolicy<T>>,
        field: &str,
        value: Option<&T>,
    ) {
        let Some(value) = value else { return };
        if let Some(older) = slot {
            let service = self.service;
            let policy = &older.policy;
            let detail = format!(
                "TrafficPolicy {}/{policy} is older and already sets `{field}` for {service}",
                service.namespace
            );
            let hint = "remove it from one of the two";
            let problem = Problem::new(Code::Shadowed, detail).with_subject(self.resource.key());
            self.problems.push(problem.with_field(format!("spec.{field}")).with_hint(hint));
            return;
        }
        let policy = self.resource.metadata.name.clone();
        *slot = Some(FromPolicy { policy, value: value.clone() });
    }
}

const HTTP_HINT: &str = "set the port's `appProtocol` to `http`, or remove this field";
const UDP_HINT: &str = "remove this field; a rate limit on `bytes` applies to datagrams";

/// Reports policy sections that apply to none of a target's ports.
pub(super) fn check_applicable(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let (Spec::TrafficPolicy(spec), Some(namespace)) =
        (&resource.spec, &resource.metadata.namespace)
    else {
        return;
    };
    balancing::check_applicable(state, (resource, spec), namespace, problems);
    for (service, ports) in targets(state, spec, namespace) {
        let has_http = ports.iter().any(|port| port.app_protocol.is_http());
        let mut protocols = ports.iter().map(|port| port.app_protocol);
        let has_tcp = protocols.any(|it| it != AppProtocol::Udp && !it.is_declared_http());
        let mut report = |is_unused: bool, field: &str, reason: &str, hint: &str| {
            if is_unused {
                let problem = Problem::new(Code::Ineffective, format!("{service} has {reason}"));
                let problem = problem.with_subject(resource.key()).with_field(field);
                problems.push(problem.with_hint(if has_http || has_tcp { hint } else { UDP_HINT }));
            }
        };
        let breaker = spec.breaker.unwrap_or_default();
        let no_http = "no HTTP port, and this applies only to HTTP requests";
        let is_unused = breaker.max_requests.is_some() && !has_http;
        report(is_unused, "spec.breaker.maxRequests", no_http, HTTP_HINT);
        let is_unused = spec.limits.iter().any(RateLimit::needs_http) && !has_http;
        report(is_unused, "spec.limits", no_http, HTTP_HINT);
        report(spec.retry_budget.is_some() && !has_http, "spec.retryBudget", no_http, HTTP_HINT);
        let is_unused = spec.ejection.is_some_and(|it| it.latency.is_some()) && !has_http;
        report(is_unused, "spec.ejection.latency", no_http, HTTP_HINT);
        report(spec.adaptive.is_some() && !has_http, "spec.adaptive", no_http, HTTP_HINT);
        report(!spec.importance.is_empty() && !has_http, "spec.importance", no_http, HTTP_HINT);
        let has_limit = spec.adaptive.is_some() || breaker.max_requests.is_some();
        let is_unused = !spec.importance.is_empty() && !has_limit;
        let no_limit = "no concurrency limit in this policy, so importance has no effect";
        let hint = "set `adaptive: {}` or `breaker.maxRequests`";
        report(is_unused, "spec.importance", no_limit, hint);
        report(spec.fallback.is_some() && !has_http, "spec.fallback", no_http, HTTP_HINT);
        let is_unused = spec.faults.iter().any(|it| !it.headers.is_empty()) && !has_http;
        report(is_unused, "spec.faults", no_http, HTTP_HINT);
        let is_unused = spec.fallback.is_some() && state.subset(&service).is_some();
        let no_name = "no name to dial, so only an edge's route to this subset uses the fallback";
        report(is_unused, "spec.fallback", no_name, "target the subset's service");
        for (field, reason, hint) in calls::unused_settings(spec, &ports) {
            report(true, field, &reason, hint);
        }
        let no_tcp = "no TCP port, and connection limits apply only to TCP";
        let is_unused = breaker.max_connections.is_some() && !has_tcp;
        report(is_unused, "spec.breaker.maxConnections", no_tcp, "set `maxRequests`");
        let is_unused = spec.limits.iter().any(|limit| limit.connections.is_some()) && !has_tcp;
        report(is_unused, "spec.limits", no_tcp, "limit `requests`");
    }
}

/// The services that a policy targets, each with its ports. Skips unexported services, which are
/// reported elsewhere.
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
