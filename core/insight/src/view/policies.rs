//! Describes the traffic policy that gateways apply to a service, in words.

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_types::duration;
use rialto_types::id::{ClusterName, ResourceName, ServiceName};
use rialto_types::object::Kind;
use rialto_types::resource::policy::{
    AdaptiveConcurrency, Capacity, CircuitBreakerSpec, ImportanceClass, LoadBalancing,
    OutlierDetection, RetryBudget,
};
use rialto_types::snapshot::{
    BreakerGuardrails, CompiledSource, FallbackEntry, FromPolicy, ImportanceEntry, LimitEntry,
    LimitKey, Snapshot, TrafficEntry, guardrail_as_policy,
};
use rialto_types::view::Ref;
use rialto_types::view::service::EffectivePolicy;

use super::access::{describe_source, guardrail_ref};
use super::changes::object_ref;

pub(super) fn effective_policies(
    snapshot: &Snapshot,
    service: &ServiceName,
) -> Vec<EffectivePolicy> {
    let entry = snapshot.traffic.get(service);
    let section = |field, title| Section { service, entry, field, title };
    let guardrails = entry.map(|it| it.breaker_guardrails.clone()).unwrap_or_default();
    vec![
        section("limits", "Rate limits").describe(entry.and_then(|it| it.limits.as_ref()), |all| {
            all.map(|all| all.iter().map(describe_limit).collect())
        }),
        section("breaker", "Circuit breaker")
            .describe(entry.and_then(|it| it.breaker.as_ref()), |it| {
                it.map(|it| describe_breaker(it, &guardrails))
            }),
        section("adaptive", "Adaptive concurrency")
            .describe(entry.and_then(|it| it.adaptive.as_ref()), |it| it.map(describe_adaptive)),
        section("importance", "Request priorities")
            .describe(entry.and_then(|it| it.importance.as_ref()), |all| {
                all.map(|all| all.iter().map(describe_importance).collect())
            }),
        section("capacity", "Capacity")
            .describe(entry.and_then(|it| it.capacity.as_ref()), |it| it.map(describe_capacity)),
        section("fallback", "Fallback")
            .describe(entry.and_then(|it| it.fallback.as_ref()), |it| it.map(describe_fallback)),
        section("balancing", "Load balancing")
            .describe(entry.and_then(|it| it.balancing.as_ref()), |it| {
                Some(describe_balancing(it.map_or(&LoadBalancing::DEFAULT, |it| it)))
            }),
        section("ejection", "Outlier detection")
            .describe(entry.and_then(|it| it.ejection.as_ref()), |it| {
                Some(describe_ejection(it.unwrap_or(&OutlierDetection::DEFAULT)))
            }),
        section("retryBudget", "Retry budget")
            .describe(entry.and_then(|it| it.retry_budget.as_ref()), |it| {
                Some(describe_retry_budget(it.unwrap_or(&RetryBudget::default())))
            }),
    ]
}

struct Section<'a> {
    service: &'a ServiceName,
    entry: Option<&'a TrafficEntry>,
    field: &'static str,
    title: &'static str,
}

impl Section<'_> {
    /// `words` gets `None` if no policy sets the section, and returns `None` if it is then off.
    fn describe<T>(
        self,
        set: Option<&FromPolicy<T>>,
        words: impl Fn(Option<&T>) -> Option<Vec<String>>,
    ) -> EffectivePolicy {
        EffectivePolicy {
            field: self.field.into(),
            title: self.title.into(),
            source: set.map(|set| self.source(&set.policy)),
            settings: words(set.map(|set| &set.value)).unwrap_or_default(),
        }
    }

    /// A section that no TrafficPolicy sets is named after a Guardrail.
    fn source(&self, policy: &ResourceName) -> Ref {
        let mut guardrails = self.entry.into_iter().flat_map(|entry| {
            let BreakerGuardrails { max_requests, max_connections } = &entry.breaker_guardrails;
            let limits = entry.rate_limits().iter().map(|limit| &limit.guardrail);
            limits.chain([max_requests, max_connections]).flatten()
        });
        match guardrails.find(|guardrail| guardrail_as_policy(guardrail) == *policy) {
            Some(guardrail) => guardrail_ref(guardrail),
            None => object_ref(Kind::TrafficPolicy, &self.service.namespace, policy.as_str()),
        }
    }
}

fn describe_limit(limit: &LimitEntry) -> String {
    let LimitEntry { amount, unit, per, burst, scope, each, from, paths, above, guardrail } = limit;
    let rate = format!("{amount} {} per {}", unit.as_str(), duration::format(*per));
    let each = each.as_ref().map(|key| match key {
        LimitKey::Identity => "for each caller".into(),
        LimitKey::Cluster => "for each calling cluster".into(),
        LimitKey::Workspace(_) => "for each workspace".into(),
        LimitKey::Header(name) => format!("for each value of {name}"),
        LimitKey::Endpoint => "for each endpoint".into(),
    });
    let scope = if scope.is_cluster() { "in each cluster" } else { "across the federation" };
    let usage = |what: &str, percent: Option<u32>| {
        percent.map(|percent| format!("while {what} is above {percent} %"))
    };
    let parts = [
        Some(format!("{rate} {scope}")),
        each,
        (burst != amount).then(|| format!("burst {burst}")),
        describe_selection(from, paths),
        usage("CPU", above.and_then(|it| it.cpu_percent)),
        usage("memory", above.and_then(|it| it.memory_percent)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ") + &set_by(guardrail.as_ref())
}

fn set_by(guardrail: Option<&ResourceName>) -> String {
    guardrail.map(|name| format!(" (Guardrail {name})")).unwrap_or_default()
}

/// The callers and paths that a rule is limited to; `None` if it applies to all.
fn describe_selection(from: &[CompiledSource], paths: &[String]) -> Option<String> {
    let from: Vec<String> = from.iter().map(describe_source).collect();
    let from = (!from.is_empty()).then(|| format!("from {}", from.join(" or ")));
    let paths = (!paths.is_empty()).then(|| format!("on {}", paths.join(" or ")));
    from.into_iter().chain(paths).reduce(|from, paths| format!("{from} {paths}"))
}

fn describe_breaker(breaker: &CircuitBreakerSpec, by: &BreakerGuardrails) -> Vec<String> {
    let CircuitBreakerSpec {
        max_requests,
        max_pending,
        pending_timeout,
        max_connections,
        idle_timeout,
    } = breaker;
    let wait = pending_timeout.map(|time| format!(" for up to {}", duration::format(time)));
    let settings = [
        max_requests.map(|max| {
            format!("at most {max} concurrent requests{}", set_by(by.max_requests.as_ref()))
        }),
        max_pending.map(|max| format!("{max} more may queue{}", wait.unwrap_or_default())),
        max_connections.map(|max| {
            format!("at most {max} TCP connections{}", set_by(by.max_connections.as_ref()))
        }),
        idle_timeout.map(|time| format!("idle connections close after {}", duration::format(time))),
    ];
    settings.into_iter().flatten().collect()
}

fn describe_adaptive(adaptive: &AdaptiveConcurrency) -> Vec<String> {
    let AdaptiveConcurrency { min_requests, max_requests } = adaptive;
    vec![format!("between {min_requests} and {max_requests} concurrent requests")]
}

fn describe_importance(rule: &ImportanceEntry) -> String {
    let class = match rule.class {
        ImportanceClass::High => "high",
        ImportanceClass::Low => "low",
    };
    let headers = rule.headers.iter().map(|it| format!("with header {}: {}", it.name, it.value));
    let conditions = describe_selection(&rule.from, &rule.paths).into_iter().chain(headers);
    conditions.fold(format!("{class} for requests"), |text, part| format!("{text} {part}"))
}

fn describe_capacity(capacities: &BTreeMap<ClusterName, Capacity>) -> Vec<String> {
    capacities.iter().map(|(cluster, capacity)| format!("{cluster}: {capacity}")).collect()
}

fn describe_fallback(fallback: &FallbackEntry) -> Vec<String> {
    let what = match fallback {
        FallbackEntry::Service(service) => format!("calls go to {service}"),
        FallbackEntry::Answer(response) => format!("callers get status {}", response.status),
    };
    vec![format!("when no cluster can serve, {what}")]
}

fn describe_balancing(balancing: &LoadBalancing) -> Vec<String> {
    let LoadBalancing {
        algorithm,
        header,
        cookie,
        slow_start,
        failback,
        zones,
        spillover_percent: _,
    } = balancing;
    let header = header.iter().map(|name| format!(" by header {name}"));
    let key: String =
        header.chain(cookie.iter().map(|name| format!(" by cookie {name}"))).collect();
    let ramp = |what: &str, time: Duration| {
        (!time.is_zero()).then(|| format!("{what} ramps up over {}", duration::format(time)))
    };
    let settings = [
        Some(format!("{algorithm:?}{key}")),
        ramp("a new endpoint", *slow_start),
        ramp("a recovered cluster", *failback),
        zones.map(|zones| format!("zone preference: {zones:?}")),
        balancing.spillover_above().map(|it| format!("spills over above {it} % utilization")),
    ];
    settings.into_iter().flatten().collect()
}

fn describe_ejection(ejection: &OutlierDetection) -> Vec<String> {
    let OutlierDetection { errors, breaks, success_percent, latency, max_percent, .. } = ejection;
    if *max_percent == 0 {
        return Vec::new();
    }
    let first = duration::format(ejection.duration);
    let settings = [
        Some(format!("after {errors} consecutive errors or {breaks} connection failures")),
        success_percent.map(|percent| format!("below a success rate of {percent} %")),
        latency.map(|time| format!("above a median latency of {}", duration::format(time))),
        Some(format!("ejects at most {max_percent} % of the endpoints, initially for {first}")),
    ];
    settings.into_iter().flatten().collect()
}

fn describe_retry_budget(budget: &RetryBudget) -> Vec<String> {
    vec![format!("{} % of requests, burst {}", budget.percent, budget.burst)]
}
