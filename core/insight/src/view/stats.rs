//! Aggregates the gateways' recent metrics for the views.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rialto_control::saturate::millis;
use rialto_control::traffic::{self, FlowCounts, MetricsWindow, RateGroups};
use rialto_types::id::{ClusterName, ServiceName, SpiffeId};
use rialto_types::ordered::CollectTree as _;
use rialto_types::snapshot::WeightedBackend;
use rialto_types::traffic::{LinkRates, Rates, ReportingGap, Series};

use super::level::CallCounts;
use super::{Catalog, RefusedCallers};
use crate::limits;

/// Rates over one time span, grouped as the views need them. An absent key had no traffic; a `None`
/// value is unknown.
#[derive(Debug, Clone, Default)]
pub struct ViewMetrics {
    pub(crate) rate_window: Duration,
    pub total: Option<Rates>,
    pub series: Series,
    /// By the service that was called.
    pub(crate) by_service: BTreeMap<ServiceName, Option<Rates>>,
    /// By the backend that a route chose, if that is a different service.
    pub(crate) by_backend: BTreeMap<ServiceName, Option<Rates>>,
    /// Requests per second that leave their cluster, by the service that was called.
    pub(crate) remote_rps: BTreeMap<ServiceName, f64>,
    /// By the cluster that served.
    pub(crate) by_cluster: BTreeMap<ClusterName, Option<Rates>>,
    /// From a [`super::CallerHistory`], which looks further back than the window.
    pub refused: BTreeMap<ServiceName, RefusedCallers>,
    pub flows: Vec<FlowStats>,
    pub links: Vec<LinkRates>,
    pub gaps: Vec<ReportingGap>,
    /// Whether every gateway reports, and none has unlabelled overflow counts.
    pub is_complete: bool,
    /// Used for queries about a single service.
    pub window: Option<Arc<MetricsWindow>>,
}

/// The rates from one caller to one service in one cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct FlowStats {
    pub from: ClusterName,
    pub caller: Option<SpiffeId>,
    /// The backend that served, or the called service if no backend was chosen.
    pub service: ServiceName,
    /// `None` if no cluster was tried.
    pub to: Option<ClusterName>,
    pub rates: Option<Rates>,
}

impl ViewMetrics {
    /// Aggregates a window for a catalog's services and clusters, over the last 30 seconds.
    pub fn new(window: Arc<MetricsWindow>, catalog: &Catalog) -> Self {
        Self::aggregate(window, catalog, limits::TRAFFIC_WINDOW_DEFAULT)
    }

    pub fn aggregate(window: Arc<MetricsWindow>, catalog: &Catalog, over: Duration) -> Self {
        let names = NameInterner::new(catalog);
        let mut groups = ViewGroups::default();
        let intern = |flow: &traffic::FlowSelector<'_>| Some(names.intern(flow));
        window.visit_flows(over, intern, |flow, counts| groups.add(&flow, counts));
        let ViewGroups { called, routed, remote, served, flows, overflow, total } = groups;
        let total = total.into_rates().next().map_or_else(|| window.idle_rates(), |it| it.1);
        let callers = names.callers();
        let flow = |((from, service, to, caller), rates): (FlowIds, Option<Rates>)| FlowStats {
            from: names.clusters[from].clone(),
            service: names.services[service].clone(),
            to: to.map(|to| names.clusters[to].clone()),
            caller: caller.and_then(|caller| callers.get(&caller).cloned()),
            rates,
        };
        let per_second = |rates: Option<Rates>| rates.map(|rates| rates.requests_per_second);
        Self {
            rate_window: over,
            is_complete: total.is_some()
                && overflow.into_rates().next().is_none()
                && !window.hides_overflow(over)
                && window.gaps().is_empty(),
            total,
            series: window.total_series(),
            by_service: resolve_names(&names.services, called),
            by_backend: resolve_names(&names.services, routed),
            remote_rps: resolve_names(&names.services, remote)
                .into_iter()
                .filter_map(|(service, rates)| Some((service, per_second(rates)?)))
                .collect(),
            by_cluster: resolve_names(&names.clusters, served),
            refused: BTreeMap::new(),
            flows: flows.into_rates().map(flow).collect(),
            links: window.links(over),
            gaps: window.gaps().to_vec(),
            window: Some(window),
        }
    }

    pub fn over_ms(&self) -> u64 {
        millis(self.rate_window)
    }

    /// A service's rates as a called service or as a route's backend, whichever has more requests.
    pub(super) fn service_rates(&self, service: &ServiceName) -> Option<Rates> {
        let called = self.by_service.get(service);
        let routed = self.by_backend.get(service);
        if called.is_none() && routed.is_none() {
            return self.idle_rates();
        }
        let known = |rates: Option<&Option<Rates>>| rates.cloned().flatten();
        match (known(called), known(routed)) {
            (Some(called), Some(routed)) if routed.requests > called.requests => Some(routed),
            (called, routed) => called.or(routed),
        }
    }

    /// The rates of the calls to `service` that its routes sent to `backend`.
    pub(super) fn backend_rates(
        &self,
        service: &ServiceName,
        backend: &WeightedBackend,
    ) -> Option<Rates> {
        self.window.as_ref()?.rates(self.rate_window, |flow| {
            flow.service == Some(service)
                && flow.backend.unwrap_or(service) == &backend.service
                && backend.cluster.as_ref().is_none_or(|cluster| flow.to == Some(cluster))
        })
    }

    /// The rates of the calls that a cluster serves.
    pub(super) fn cluster_rates(&self, cluster: &ClusterName) -> Option<Rates> {
        self.by_cluster.get(cluster).cloned().unwrap_or_else(|| self.idle_rates())
    }

    /// The rates of something that had no traffic: zero if the metrics are complete, otherwise
    /// unknown.
    pub(super) fn idle_rates(&self) -> Option<Rates> {
        self.is_complete.then(Rates::default)
    }

    pub(super) fn remote_share(&self, service: &ServiceName) -> Option<f64> {
        let called = self.by_service.get(service)?.as_ref()?;
        let remote = self.remote_rps.get(service).copied().unwrap_or_default();
        share(remote, called.requests_per_second)
    }

    /// The share of all requests that leave their cluster.
    pub(super) fn remote_share_of_all(&self) -> Option<f64> {
        let total = self.total.as_ref()?;
        share(self.remote_rps.values().sum(), total.requests_per_second)
    }
}

/// Call counts by service and serving cluster.
#[derive(Debug, Default)]
pub(super) struct ServedCalls<'a>(
    BTreeMap<&'a ServiceName, BTreeMap<Option<&'a ClusterName>, CallCounts>>,
);

impl<'a> ServedCalls<'a> {
    pub(super) fn from_flows(flows: &'a [FlowStats]) -> Self {
        let mut served = Self::default();
        for flow in flows {
            let of_service = served.0.entry(&flow.service).or_default();
            let calls = CallCounts::from_rates(flow.rates.as_ref());
            of_service.entry(flow.to.as_ref()).or_default().add(calls);
        }
        served
    }

    /// A service's calls in one cluster. Calls for which no cluster was tried count in every
    /// cluster, but only if none of the service's calls reached one.
    pub(super) fn get(&self, service: &ServiceName, cluster: &ClusterName) -> CallCounts {
        let Some(of_service) = self.0.get(service) else { return CallCounts::default() };
        let is_tried = of_service.keys().any(Option::is_some);
        of_service.get(&is_tried.then_some(cluster)).copied().unwrap_or_default()
    }
}

/// Adds `more` to `sum`. Quantiles cannot be added, so a sum of several flows has none.
pub(super) fn add_rates(sum: &mut Rates, more: &Rates) {
    let is_first = sum.requests == 0 && sum.bytes_per_second == 0.0;
    sum.requests = sum.requests.saturating_add(more.requests);
    sum.errors = sum.errors.saturating_add(more.errors);
    sum.refused = sum.refused.saturating_add(more.refused);
    sum.requests_per_second += more.requests_per_second;
    sum.errors_per_second += more.errors_per_second;
    sum.refused_per_second += more.refused_per_second;
    sum.bytes_per_second += more.bytes_per_second;
    sum.error_share = if sum.requests == 0 { 0.0 } else { sum.errors as f64 / sum.requests as f64 };
    let only = |value: Option<f64>| value.filter(|_| is_first);
    (sum.p50_ms, sum.p95_ms, sum.p99_ms) =
        (only(more.p50_ms), only(more.p95_ms), only(more.p99_ms));
}

/// The ratio of `part` to `whole`, from 0 to 1. `None` if `whole` is zero.
pub(super) fn share(part: f64, whole: f64) -> Option<f64> {
    (whole > 0.0).then(|| (part / whole).clamp(0.0, 1.0))
}

/// The interned source cluster, service, destination cluster and caller of a flow.
type FlowIds = (usize, usize, Option<usize>, Option<usize>);

/// A flow's key in each of the [`ViewGroups`] to which it belongs.
struct GroupKeys {
    called: Option<usize>,
    routed: Option<usize>,
    remote: Option<usize>,
    served: Option<usize>,
    flow: Option<FlowIds>,
    is_overflow: bool,
}

/// The sums behind [`ViewMetrics`], which one pass over a window fills.
#[derive(Default)]
struct ViewGroups {
    called: RateGroups<usize>,
    routed: RateGroups<usize>,
    remote: RateGroups<usize>,
    served: RateGroups<usize>,
    flows: RateGroups<FlowIds>,
    /// The gateways' unlabelled overflow counts, which could belong to any service.
    overflow: RateGroups<()>,
    total: RateGroups<()>,
}

impl ViewGroups {
    fn add(&mut self, keys: &GroupKeys, counts: FlowCounts<'_>) {
        for (groups, key) in [
            (&mut self.called, keys.called),
            (&mut self.routed, keys.routed),
            (&mut self.remote, keys.remote),
            (&mut self.served, keys.served),
        ] {
            if let Some(key) = key {
                groups.add(key, counts);
            }
        }
        if let Some(flow) = keys.flow {
            self.flows.add(flow, counts);
        }
        if keys.is_overflow {
            self.overflow.add((), counts);
        }
        self.total.add((), counts);
    }
}

/// Interns names as indices, because a window contains each name thousands of times.
struct NameInterner {
    services: Vec<ServiceName>,
    clusters: Vec<ClusterName>,
    callers: RefCell<BTreeMap<SpiffeId, usize>>,
}

impl NameInterner {
    fn new(catalog: &Catalog) -> Self {
        let services = catalog.services.keys().cloned().collect();
        Self {
            services,
            clusters: catalog.clusters.keys().cloned().collect(),
            callers: RefCell::default(),
        }
    }

    fn intern(&self, flow: &traffic::FlowSelector<'_>) -> GroupKeys {
        let called = self.service(flow.service);
        let other_backend = flow.backend.filter(|backend| Some(*backend) != flow.service);
        let routed = self.service(other_backend);
        let served = self.cluster(flow.to);
        // A subset has no row of its own, so its calls count for the service that was called.
        let backend = routed.or(called);
        let ids = |(from, backend)| (from, backend, served, self.intern_caller(flow.caller));
        GroupKeys {
            called,
            routed,
            remote: called.filter(|_| flow.to.is_some_and(|to| to != flow.from)),
            served,
            flow: self.cluster(Some(flow.from)).zip(backend).map(ids),
            is_overflow: flow.service.is_none(),
        }
    }

    fn service(&self, service: Option<&ServiceName>) -> Option<usize> {
        self.services.binary_search(service?).ok()
    }

    fn cluster(&self, cluster: Option<&ClusterName>) -> Option<usize> {
        self.clusters.binary_search(cluster?).ok()
    }

    fn intern_caller(&self, caller: Option<&SpiffeId>) -> Option<usize> {
        let caller = caller?;
        let mut callers = self.callers.borrow_mut();
        if let Some(known) = callers.get(caller) {
            return Some(*known);
        }
        let next = callers.len();
        callers.insert(caller.clone(), next);
        Some(next)
    }

    fn callers(&self) -> BTreeMap<usize, SpiffeId> {
        let callers = self.callers.borrow();
        callers.iter().map(|(caller, number)| (*number, caller.clone())).collect_tree()
    }
}

fn resolve_names<N: Clone + Ord>(
    names: &[N],
    numbered: RateGroups<usize>,
) -> BTreeMap<N, Option<Rates>> {
    numbered.into_rates().map(|(number, rates)| (names[number].clone(), rates)).collect_tree()
}

/// Whether the service is the flow's called service or its backend.
pub(crate) fn involves(flow: &traffic::FlowSelector<'_>, service: &ServiceName) -> bool {
    flow.service == Some(service) || flow.backend == Some(service)
}

#[cfg(test)]
mod tests;
