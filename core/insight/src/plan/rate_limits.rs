//! Rate limits in the steady state: a bucket passes its rate, and rejects its callers evenly.

use std::collections::BTreeMap;

use rialto_routing::admission::rate;
use rialto_routing::authorize::{Call, CallerInfo, Operation};
use rialto_routing::choose::CallError;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::policy::Unit;
use rialto_types::snapshot::{LimitEntry, LimitKey};

use super::scenario::Scenario;

/// One caller's calls to one backend in one cluster.
pub(super) struct Offer<'a> {
    pub(super) caller: &'a CallerInfo,
    pub(super) operation: Operation<'a>,
    pub(super) cluster: &'a ClusterName,
    pub(super) is_http: bool,
    /// Calls per second; afterwards, those that pass.
    pub(super) rate: f64,
    pub(super) rejection: Option<(CallError, f64)>,
}

/// Whether the metrics record everything that the limit depends on.
pub(super) fn is_predictable(limit: &LimitEntry) -> bool {
    matches!(limit.unit, Unit::Requests | Unit::Connections)
        && limit.paths.is_empty()
        && limit.above.is_none()
        && !matches!(limit.each, Some(LimitKey::Header(_)))
}

pub(super) fn per_second(limit: &LimitEntry) -> f64 {
    f64::from(limit.amount.get()) / limit.per.as_secs_f64()
}

/// Reduces each offer to what its limits pass. A rejected call uses up no other limit, so the
/// smallest buckets come first.
pub(super) fn apply(scenario: &Scenario<'_>, offers: &mut [Offer<'_>]) {
    let mut buckets = BTreeMap::new();
    for (at, &Offer { caller, operation, cluster, is_http, .. }) in offers.iter().enumerate() {
        let unit = if is_http { Unit::Requests } else { Unit::Connections };
        let entries = operation
            .services(&scenario.snapshot)
            .filter_map(|it| scenario.snapshot.traffic.get(it));
        for entry in entries {
            let limits = entry.rate_limits().iter().enumerate().filter(|(_, limit)| {
                limit.unit == unit
                    && is_predictable(limit)
                    && rate::selects(limit, caller, is_http.then_some("/"))
            });
            for (number, limit) in limits {
                let service = &entry.service;
                let key = rate::bucket_key(limit, &Call { caller, operation, headers: None });
                let key = (service, number, limit.scope.is_cluster().then_some(cluster), key);
                let allowed = allowed_rate(scenario, limit, service, cluster);
                buckets.entry(key).or_insert((allowed, service, limit, Vec::new())).3.push(at);
            }
        }
    }
    let mut buckets: Vec<_> = buckets.into_values().collect();
    buckets.shared_sort_by(|a, b| a.0.total_cmp(&b.0));
    for (allowed, service, limit, members) in buckets {
        let offered: f64 = members.iter().map(|at| offers[*at].rate).sum();
        for at in members.into_iter().filter(|_| offered > allowed) {
            let offer = &mut offers[at];
            let rejected = offer.rate * (1.0 - allowed / offered);
            let text = format!("rate limit exceeded: `{service}` allows {}", rate::describe(limit));
            let error = CallError::new(Code::LimitReached, text);
            offer.rejection.get_or_insert((error, 0.0)).1 += rejected;
            offer.rate -= rejected;
        }
    }
}

fn allowed_rate(
    scenario: &Scenario<'_>,
    limit: &LimitEntry,
    service: &ServiceName,
    cluster: &ClusterName,
) -> f64 {
    let ports = scenario.observed.of(service, cluster).iter();
    let ports = ports.filter(|_| limit.each == Some(LimitKey::Endpoint));
    per_second(limit) * f64::from(ports.map(|port| port.healthy).fold(1, u32::max))
}
