//! Compiles a FailoverPolicy's weights into route rules whose backends name clusters, which
//! gateways of release `508d764` already follow.
//!
//! A backend that names a cluster, as those of a shift do, is left as it is and so takes
//! precedence.

use std::collections::{BTreeMap, BTreeSet};

use rialto_types::error::{Code, Problem};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::object::{Key, Kind, Resource, Spec};
use rialto_types::ordered::CollectTree as _;
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::{RouteEntry, RouteRule, WeightedBackend};

use super::oldest_first;
use crate::state::catalog::merge::Definition;
use crate::state::{Reference, State};

/// The weights of the FailoverPolicy that is in effect for a service.
struct ClusterWeights<'a> {
    policy: Key,
    weights: &'a BTreeMap<ClusterName, u32>,
}

impl<'a> ClusterWeights<'a> {
    fn of(state: &'a State, service: &ServiceName) -> Option<Self> {
        let policy = *oldest_first(state, service, Kind::FailoverPolicy).first()?;
        let Spec::FailoverPolicy(spec) = &policy.spec else { return None };
        (!spec.weights.is_empty()).then(|| Self { policy: policy.key(), weights: &spec.weights })
    }

    /// Above 0, because validation rejects weights that are all 0.
    fn total(&self) -> u64 {
        self.weights.values().map(|weight| u64::from(*weight)).sum()
    }

    /// One backend for each cluster. Together they have `scale` times the weight of `backend`.
    fn divide(&self, backend: &WeightedBackend, scale: u64) -> Vec<WeightedBackend> {
        let whole = u64::from(backend.weight) * scale;
        let total = self.total();
        let part = |(cluster, weight): (&ClusterName, &u32)| WeightedBackend {
            cluster: Some(cluster.clone()),
            weight: saturate((whole * u64::from(*weight)).div_ceil(total)),
            ..backend.clone()
        };
        self.weights.iter().map(part).collect()
    }
}

/// Applies the weights of every backend to a service's compiled routes. If the service itself has
/// weights, its ports without a route get a rule.
pub(super) fn apply(
    state: &State,
    service: &ServiceName,
    definition: Option<&Definition>,
    routes: Option<RouteEntry>,
) -> Option<RouteEntry> {
    let has_route = routes.is_some();
    let mut rules = routes.map(|entry| entry.rules).unwrap_or_default();
    rules.iter_mut().for_each(|rule| divide_backends(state, rule));
    // Clients of a headless service connect to its endpoints, and not to a gateway.
    if let Some(definition) = definition.filter(|definition| !definition.headless)
        && let Some(weights) = ClusterWeights::of(state, service)
    {
        for port in definition.all_ports() {
            if !is_routed(&rules, &port) {
                rules.push(port_rule(service, &port, &weights));
            }
        }
    }
    (has_route || !rules.is_empty()).then(|| RouteEntry { service: service.clone(), rules })
}

/// The services whose route entries depend on the weights of `service`.
pub(super) fn dependents(state: &State, service: &ServiceName) -> BTreeSet<ServiceName> {
    let mut services = BTreeSet::from([service.clone()]);
    for route in state.referrers(&Reference::Service(service.clone())) {
        services.extend(route.parents().iter().map(|parent| parent.service(&service.namespace)));
    }
    services
}

/// Reports weights that cannot take effect. `check_references` reports unknown clusters and
/// services that are not exported.
pub(super) fn check(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    check_pinned_backends(state, resource, problems);
    let Spec::FailoverPolicy(spec) = &resource.spec else { return };
    if spec.weights.is_empty() {
        return;
    }
    for service in resource.services().filter(|service| state.is_exported(service)) {
        let definition = state.definition(&service);
        let mut add = |code: Code, field: String, detail: String, hint: &str| {
            let problem = Problem::new(code, detail).with_subject(resource.key());
            problems.push(problem.with_field(field).with_hint(hint));
        };
        if definition.headless {
            let detail = format!("{service} is headless, so its clients choose the endpoint");
            let hint = "remove the weights, or this target";
            add(Code::Ineffective, "spec.weights".into(), detail, hint);
            continue;
        }
        if state.pinning(&service).is_some() {
            let detail = format!("{service} has `disableFailover`, so each caller has one cluster");
            let hint = "remove the weights; the first cluster of `order` serves the callers";
            add(Code::Ineffective, "spec.weights".into(), detail, hint);
            continue;
        }
        for (cluster, weight) in &spec.weights {
            let is_known = state.cluster(cluster).is_some();
            if *weight > 0 && is_known && !definition.clusters.contains_key(cluster) {
                let detail =
                    format!("cluster {cluster} does not export {service}, so its share fails over");
                let hint = "export the service from the cluster, or remove its weight";
                add(Code::Dangling, format!("spec.weights.{cluster}"), detail, hint);
            }
        }
    }
}

/// Reports a route's backends that name a cluster of a service whose failover is disabled.
fn check_pinned_backends(state: &State, resource: &Resource, problems: &mut Vec<Problem>) {
    let Some(namespace) = &resource.metadata.namespace else { return };
    for (rule, backends) in resource.spec.backends().into_iter().enumerate() {
        let by_cluster = backends.iter().filter(|backend| backend.cluster.is_some());
        let mut services = by_cluster.map(|backend| backend.service(namespace));
        let Some(service) = services.find(|it| state.pinning(it).is_some()) else { continue };
        let detail = format!("{service} has `disableFailover`, so `cluster` is ignored");
        let problem = Problem::new(Code::Ineffective, detail).with_subject(resource.key());
        let hint = "move its callers with the `order` of a FailoverPolicy";
        problems
            .push(problem.with_field(format!("spec.rules[{rule}].backendRefs")).with_hint(hint));
    }
}

/// Whether a route decides about the port's traffic. Adding a rule beside it would let through
/// what the route does not match.
fn is_routed(rules: &[RouteRule], port: &ServicePort) -> bool {
    let mut of_port = rules.iter().filter(|rule| rule.port.is_none_or(|it| it == port.port.get()));
    of_port.any(|rule| match port.app_protocol {
        AppProtocol::Http => rule.http,
        AppProtocol::Http2 | AppProtocol::Auto | AppProtocol::Dubbo | AppProtocol::Thrift => {
            !rule.udp
        }
        AppProtocol::Tcp | AppProtocol::Detect => !rule.http && !rule.udp,
        AppProtocol::Udp => rule.udp,
    })
}

/// Only `http` ports get an HTTP rule, because on other ports it would change protocol detection.
/// There the rule for connections also applies to each request.
fn port_rule(service: &ServiceName, port: &ServicePort, weights: &ClusterWeights<'_>) -> RouteRule {
    let itself = WeightedBackend { service: service.clone(), port: None, cluster: None, weight: 1 };
    RouteRule {
        source: weights.policy.to_string(),
        port: Some(port.port.get()),
        http: port.app_protocol == AppProtocol::Http,
        udp: port.app_protocol == AppProtocol::Udp,
        backends: weights.divide(&itself, weights.total()),
        ..RouteRule::default()
    }
}

/// Divides each backend that has weights between its clusters, and keeps the backends' shares.
fn divide_backends(state: &State, rule: &mut RouteRule) {
    let weights_of = |backend: &WeightedBackend| {
        let is_open = backend.cluster.is_none() && backend.weight > 0;
        is_open.then(|| ClusterWeights::of(state, &backend.service)).flatten()
    };
    let weights: Vec<Option<ClusterWeights<'_>>> = rule.backends.iter().map(weights_of).collect();
    let policies: BTreeSet<String> =
        weights.iter().flatten().map(|it| it.policy.to_string()).collect_tree();
    if policies.is_empty() {
        return;
    }
    // A common multiple of the totals divides exactly. Where that would overflow a weight, the
    // shares are rounded up.
    let sum: u64 = rule.backends.iter().map(|backend| u64::from(backend.weight)).sum();
    let scale_max = u64::from(u32::MAX) / sum;
    let totals: BTreeSet<u64> = weights.iter().flatten().map(ClusterWeights::total).collect_tree();
    let scale = totals.into_iter().fold(1, u64::saturating_mul).min(scale_max);
    let mut divided: Vec<WeightedBackend> = Vec::new();
    for (backend, weights) in rule.backends.iter().zip(&weights) {
        let weight = saturate(u64::from(backend.weight) * scale);
        let parts = match weights {
            Some(weights) => weights.divide(backend, scale),
            None => vec![WeightedBackend { weight, ..backend.clone() }],
        };
        parts.into_iter().for_each(|part| add_backend(&mut divided, part));
    }
    rule.backends = divided;
    let policies = Vec::from_iter(policies).join(", ");
    rule.source = format!("{} (with the weights of {policies})", rule.source);
}

/// A rollout names a cluster that the weights may name too; the rule lists it once.
fn add_backend(backends: &mut Vec<WeightedBackend>, new: WeightedBackend) {
    let is_same = |it: &&mut WeightedBackend| {
        it.service == new.service && it.port == new.port && it.cluster == new.cluster
    };
    match backends.iter_mut().find(is_same) {
        Some(same) => same.weight = same.weight.saturating_add(new.weight),
        None => backends.push(new),
    }
}

fn saturate(weight: u64) -> u32 {
    u32::try_from(weight).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
