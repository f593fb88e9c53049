//! Decisions for clusters that import services on demand: which services belong together, which a
//! cluster may call, and which tunnels it needs.

use std::collections::BTreeSet;
use std::time::Duration;

use rialto_types::id::{ClusterName, Namespace, NamespacePattern, ServiceName};
use rialto_types::resource::cluster::{GatewayAddress, trust_domain};
use rialto_types::resource::policy::{AccessAction, AccessOperation};
use rialto_types::snapshot::{
    AccessEntry, CompiledRule, CompiledSource, FallbackEntry, RouteEntry, Snapshot, TrafficEntry,
};

use crate::limits;

/// The services to which gateways pass or copy a service's calls.
pub fn call_targets<'a>(
    route: Option<&'a RouteEntry>,
    traffic: Option<&'a TrafficEntry>,
) -> impl Iterator<Item = &'a ServiceName> {
    let of_rules = route.into_iter().flat_map(|it| &it.rules).flat_map(|rule| {
        let backends = rule.backends.iter().map(|it| &it.service);
        backends.chain(rule.mirrors.iter().map(|it| &it.service))
    });
    let fallback = traffic.and_then(|entry| match &entry.fallback.as_ref()?.value {
        FallbackEntry::Service(service) => Some(service),
        FallbackEntry::Answer(_) => None,
    });
    of_rules.chain(fallback)
}

/// `false` only if the entry denies every call from the cluster, whatever the caller and the
/// request. `namespaces` are the cluster's; `None` means all.
pub fn may_call(
    entry: &AccessEntry,
    cluster: &ClusterName,
    namespaces: Option<&[Namespace]>,
) -> bool {
    let has_any = |patterns: &[NamespacePattern]| {
        let is_present = |pattern: &NamespacePattern| {
            namespaces.is_none_or(|all| all.iter().any(|it| pattern.matches(it.as_str())))
        };
        patterns.iter().any(is_present)
    };
    let names_cluster =
        |source: &CompiledSource| source.clusters.is_empty() || source.clusters.contains(cluster);
    let matches_some = |source: &CompiledSource| {
        let mut domains = source.identities.iter().map(|it| it.split().0);
        names_cluster(source)
            && (source.identities.is_empty()
                || domains.any(|it| it == "*" || it == trust_domain(cluster).as_str()))
            && source.namespaces.as_deref().is_none_or(has_any)
    };
    let matches_all = |source: &CompiledSource| {
        names_cluster(source) && source.identities.is_empty() && source.namespaces.is_none()
    };
    let denies_all = |rule: &CompiledRule| {
        (rule.from.is_empty() || rule.from.iter().any(matches_all))
            && (rule.to.is_empty() || rule.to.iter().any(AccessOperation::matches_all))
    };
    let allows_some =
        |rule: &CompiledRule| rule.from.is_empty() || rule.from.iter().any(matches_some);
    let (allow, deny): (Vec<_>, Vec<_>) =
        entry.policies.iter().partition(|it| it.action == AccessAction::Allow);
    let is_allowed = match allow.is_empty() {
        true => entry.guardrails.deny_by_default.is_none(),
        false => allow.iter().flat_map(|it| &it.rules).any(allows_some),
    };
    is_allowed
        && entry.guardrails.isolation.iter().all(|it| has_any(&it.namespaces))
        && !deny.iter().filter(|it| it.jwt.is_none()).flat_map(|it| &it.rules).any(denies_all)
}

/// The clusters through which a gateway of `own` may connect to others. An outbound-only site dials
/// gateways and no edges, so an edge also uses the gateways of its own cluster.
pub fn relay_clusters(
    snapshot: &Snapshot,
    own: &ClusterName,
    is_edge: bool,
) -> BTreeSet<ClusterName> {
    let others = || snapshot.clusters.values().filter(|it| it.name != *own);
    let needs_own = is_edge && others().any(|it| has_outbound_only(&it.gateways));
    let relays = snapshot.clusters.values().filter(|it| it.relay);
    relays.map(|it| &it.name).filter(|it| needs_own || *it != own).cloned().collect()
}

fn has_outbound_only(gateways: &[GatewayAddress]) -> bool {
    gateways.iter().any(GatewayAddress::is_outbound_only)
}

/// The clusters whose tunnels stay open while nobody calls them: relays, those that cannot be
/// dialled, and the targets of a failover, whose health must be known before it begins.
pub fn standing_clusters(snapshot: &Snapshot, own: &ClusterName) -> BTreeSet<ClusterName> {
    let special =
        snapshot.clusters.values().filter(|it| it.relay || has_outbound_only(&it.gateways));
    let with_failover = snapshot
        .services
        .values()
        .filter(|service| service.clusters.contains_key(own) || service.failover.policy.is_some());
    let targets = with_failover.flat_map(|service| service.clusters.keys());
    special.map(|it| &it.name).chain(targets).cloned().collect()
}

/// The clusters that a call to the service may reach.
pub fn serving_clusters<'a>(
    snapshot: &'a Snapshot,
    service: &'a ServiceName,
) -> impl Iterator<Item = &'a ClusterName> {
    let targets = |it: &'a ServiceName| {
        let others = call_targets(snapshot.routes.get(it), snapshot.traffic.get(it));
        others.chain([it])
    };
    // A fallback may have a route, and a backend a fallback.
    let services: BTreeSet<&ServiceName> = targets(service).flat_map(targets).collect();
    let entries = services.into_iter().filter_map(|name| snapshot.services.get(name));
    entries.flat_map(|entry| entry.clusters.keys())
}

/// How long a tunnel that was opened on demand stays open after the last call.
pub fn tunnel_idle_timeout(import_timeout: Duration) -> Duration {
    import_timeout.min(limits::TUNNEL_IDLE_TIMEOUT)
}
