//! Sends the observed calls of one group of services through one scenario, as rates.
//!
//! ```text
//!  calls ─▶ backend by weight ─▶ access ─▶ cluster by priority ─▶ capacity ─▶ served
//!    ▲                             │         │        ▲              │
//!    └──── fallback ◀──────────────│─────────┘        └── overflow ◀─┘
//!                                denied
//! ```

use std::collections::{BTreeMap, BTreeSet};

use rialto_routing::admission::capacity;
use rialto_routing::authorize::{CallerInfo, Operation, authorize};
use rialto_routing::choose::shares::{self, RoutedBackend};
use rialto_routing::choose::{self, CallError, Excluded, FlowKind, HttpRequest, SEE_EXPLAIN};
use rialto_routing::failure::fallback;
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::{FallbackEntry, Snapshot};

use super::budget::{DecisionBudget, Exhausted};
use super::observed::ObservedTraffic;
use super::rate_limits::{self, Offer};
use super::samples::{SamplePort, SampleRequest, Samples};
use super::scenario::Scenario;
use crate::limits;

/// A service in a cluster.
pub(super) type Place = (ServiceName, ClusterName);

/// Where the calls go. All numbers are calls per second.
#[derive(Debug, Clone, Default)]
pub(super) struct Routed {
    /// By the service dialled and the callers' cluster.
    pub(super) flows: BTreeMap<Place, Flow>,
    pub(super) loads: BTreeMap<Place, Load>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Flow {
    pub(super) served: BTreeMap<Place, f64>,
    pub(super) denied: f64,
    pub(super) failed: BTreeMap<Code, (f64, String)>,
}

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Load {
    /// What the service's own endpoints serve.
    pub(super) served: f64,
    /// What other backends of its route serve. That counts against its capacity too.
    pub(super) delegated: f64,
    pub(super) overflow: f64,
    /// The HTTP requests that ask for capacity, from local and from remote callers.
    offered: (f64, f64),
}

/// The admitted fractions of local and of remote requests, where a capacity is exceeded.
type Admitted = BTreeMap<Place, (f64, f64)>;

pub(super) fn route(
    scenario: &Scenario<'_>,
    samples: &BTreeMap<&ServiceName, Samples>,
    traffic: &ObservedTraffic,
    budget: &DecisionBudget,
) -> Result<Routed, Exhausted> {
    let mut router = Router { scenario, budget, unserved: Routed::default(), demands: Vec::new() };
    for (service, samples) in samples {
        let reach = scenario.reach(service);
        for calls in traffic.calls(service).chunk_by(|a, b| a.caller.cluster == b.caller.cluster) {
            let from = &calls[0].caller.cluster;
            if !scenario.has_callers_in(from) {
                continue;
            }
            let snapshot = &scenario.snapshot_at(from, &reach);
            let flow = &((*service).clone(), from.clone());
            for port in &samples.ports {
                let parts = (samples.ports.len() * port.typical.len()) as f64;
                let callers: Vec<_> =
                    calls.iter().map(|it| (&it.caller, it.per_second / parts)).collect();
                let requests = &samples.access_requests(port);
                for sample in &port.typical {
                    router.add(
                        &Call { snapshot, flow, port, sample, requests },
                        service,
                        &callers,
                    )?;
                }
            }
        }
    }
    router.apply_rate_limits()?;
    router.settle()
}

/// One kind of call from one cluster.
struct Call<'a> {
    snapshot: &'a Snapshot,
    /// The service dialled and the callers' cluster.
    flow: &'a Place,
    port: &'a SamplePort,
    sample: &'a SampleRequest,
    /// The requests with which access is tested.
    requests: &'a [Option<HttpRequest<'a>>],
}

/// Allowed calls that have a backend and a cluster to try.
struct Demand {
    flow: Place,
    /// The service whose route chose the backend: the one dialled, or its fallback.
    service: ServiceName,
    backend: RoutedBackend,
    table: LocalTable,
    first_attempt: Vec<(ClusterName, f64)>,
    is_http: bool,
    rate: f64,
    /// Empty unless a rate limit may apply.
    callers: Vec<(CallerInfo, f64)>,
}

struct Router<'a> {
    scenario: &'a Scenario<'a>,
    budget: &'a DecisionBudget,
    /// The calls that end before they ask for capacity.
    unserved: Routed,
    demands: Vec<Demand>,
}

impl Router<'_> {
    /// Routes calls to `service`, which is the one dialled or its fallback.
    fn add(
        &mut self,
        call: &Call<'_>,
        service: &ServiceName,
        callers: &[(&CallerInfo, f64)],
    ) -> Result<(), Exhausted> {
        let backends = call.port.with_request(service, call.sample, |request| {
            let is_redirected = matches!(request.flow, FlowKind::Http(http)
                if choose::route_filters(call.snapshot, service, request.port, http)
                    .is_some_and(|filters| filters.redirects()));
            if is_redirected { Vec::new() } else { shares::backend_shares(call.snapshot, request) }
        });
        for (backend, share) in backends {
            self.budget.spend(1 + callers.len() * call.requests.len())?;
            let callers = callers.iter().map(|(caller, rate)| (*caller, rate * share));
            match backend {
                Ok(mut backend) => {
                    let dialled = choose::boundary::of(call.snapshot, &call.flow.0);
                    backend.inherited.extend_from_slice(dialled);
                    self.add_backend(call, service, backend, callers.collect())?;
                }
                Err(error) => self.flow(call).fail(&error, callers.map(|(_, rate)| rate).sum()),
            }
        }
        Ok(())
    }

    /// A caller counts as denied only if every request is, because its requests are not known.
    fn add_backend(
        &mut self,
        call: &Call<'_>,
        service: &ServiceName,
        backend: RoutedBackend,
        callers: Vec<(&CallerInfo, f64)>,
    ) -> Result<(), Exhausted> {
        let (allowed, denied): (Vec<_>, Vec<_>) = callers.into_iter().partition(|(caller, _)| {
            call.requests.iter().any(|http| {
                let operation = Operation { service, backend: &backend.service, http: *http };
                authorize(call.snapshot, caller, &operation).allowed
            })
        });
        self.flow(call).denied += total(&denied);
        let Scenario { health, observed, .. } = self.scenario;
        let table = self.scenario.table_at(&call.flow.1, &backend);
        let policies = [service, &backend.service].map(|it| call.snapshot.traffic.get(it));
        let is_limited = policies.into_iter().flatten().any(|it| !it.rate_limits().is_empty());
        let limited = allowed.iter().filter(|_| is_limited);
        match shares::cluster_shares(call.snapshot, &table, health, &backend, &[], observed.now) {
            Ok(first_attempt) => self.demands.push(Demand {
                flow: call.flow.clone(),
                service: service.clone(),
                backend,
                table,
                first_attempt,
                is_http: call.port.is_http,
                rate: total(&allowed),
                callers: limited.map(|(caller, rate)| ((*caller).clone(), *rate)).collect(),
            }),
            // Only HTTP requests fall back, and only once.
            Err(error) if call.port.is_http && *service == call.flow.0 => {
                self.fall_back(call, &error, &allowed)?;
            }
            Err(error) => self.flow(call).fail(&error, total(&allowed)),
        }
        Ok(())
    }

    fn fall_back(
        &mut self,
        call: &Call<'_>,
        error: &CallError,
        callers: &[(&CallerInfo, f64)],
    ) -> Result<(), Exhausted> {
        let service = &call.flow.0;
        let entry = callers.iter().find_map(|(caller, _)| {
            call.requests.iter().find_map(|http| {
                let operation = Operation { service, backend: service, http: *http };
                fallback::find(call.snapshot, caller, &operation, error.code)
            })
        });
        match entry {
            Some(FallbackEntry::Service(other)) if other != service => {
                return self.add(call, other, callers);
            }
            Some(FallbackEntry::Answer(_)) => {
                let text = format!("{error}; callers get the fallback response");
                self.flow(call).fail(&CallError::new(error.code, text), total(callers));
            }
            Some(FallbackEntry::Service(_)) | None => self.flow(call).fail(error, total(callers)),
        }
        Ok(())
    }

    fn flow(&mut self, call: &Call<'_>) -> &mut Flow {
        self.unserved.flows.entry(call.flow.clone()).or_default()
    }

    /// Takes the calls over a rate limit out of the demands; they are not retried.
    fn apply_rate_limits(&mut self) -> Result<(), Exhausted> {
        let mut offers = Vec::new();
        for Demand { service, backend, first_attempt, is_http, callers, .. } in &self.demands {
            self.budget.spend(first_attempt.len() * callers.len())?;
            let operation = Operation { service, backend: &backend.service, http: None };
            for (cluster, share) in first_attempt {
                offers.extend(callers.iter().map(|(caller, rate)| {
                    let (is_http, rate) = (*is_http, rate * share);
                    Offer { caller, operation, cluster, is_http, rate, rejection: None }
                }));
            }
        }
        rate_limits::apply(self.scenario, &mut offers);
        let results: Vec<_> = offers.into_iter().map(|it| (it.rate, it.rejection)).collect();
        let mut results = results.into_iter();
        for demand in self.demands.iter_mut().filter(|demand| !demand.callers.is_empty()) {
            let flow = self.unserved.flows.entry(demand.flow.clone()).or_default();
            for (_, passed) in &mut demand.first_attempt {
                *passed = 0.0;
                for (rate, rejection) in results.by_ref().take(demand.callers.len()) {
                    *passed += rate;
                    rejection.into_iter().for_each(|(error, rate)| flow.fail(&error, rate));
                }
            }
            demand.rate = demand.first_attempt.iter().map(|(_, passed)| passed).sum();
            let whole = demand.rate.max(f64::MIN_POSITIVE);
            demand.first_attempt.iter_mut().for_each(|(_, passed)| *passed /= whole);
        }
        Ok(())
    }

    /// What one cluster rejects adds to the load of others, so this repeats until nothing changes.
    fn settle(&self) -> Result<Routed, Exhausted> {
        let mut admitted = Admitted::new();
        let mut rounds = 0;
        loop {
            let mut routed = self.unserved.clone();
            for demand in &self.demands {
                self.attempt(demand, &admitted, &mut routed)?;
            }
            let exceeded = routed.loads.iter().filter_map(|(place, load)| {
                let rate = capacity::rate_of(&self.scenario.snapshot, &place.0, &place.1)?;
                let fractions = capacity::sustained_fractions(rate, load.offered);
                (fractions != (1.0, 1.0)).then(|| (place.clone(), fractions))
            });
            let next: Admitted = exceeded.collect();
            rounds += 1;
            if is_settled(&admitted, &next) || rounds == limits::PLAN_OVERFLOW_ROUNDS_MAX {
                return Ok(routed);
            }
            admitted = next;
        }
    }

    /// Offers the calls to their clusters. What a full cluster rejects is retried without it.
    fn attempt(
        &self,
        demand: &Demand,
        admitted: &Admitted,
        routed: &mut Routed,
    ) -> Result<(), Exhausted> {
        let mut pending = BTreeMap::from([(BTreeSet::new(), demand.rate)]);
        let mut rejected = 0.0;
        for _ in 0..limits::REQUEST_ATTEMPTS_MAX {
            for (full, rate) in merge_if_many(std::mem::take(&mut pending)) {
                let shares = self.cluster_shares(demand, &full);
                self.budget.spend(1 + shares.len())?;
                if shares.is_empty() {
                    rejected += rate;
                }
                for (cluster, share) in shares {
                    let overflow = routed.offer(demand, &cluster, rate * share, admitted);
                    if overflow > 0.0 {
                        let full: BTreeSet<_> = full.iter().cloned().chain([cluster]).collect();
                        *pending.entry(full).or_default() += overflow;
                    }
                }
            }
        }
        rejected += pending.values().sum::<f64>();
        if rejected > 0.0 {
            let text = format!("no cluster has spare capacity for `{}`", demand.backend.service);
            let flow = routed.flows.entry(demand.flow.clone()).or_default();
            flow.fail(&CallError::new(Code::Overloaded, text), rejected);
        }
        Ok(())
    }

    fn cluster_shares(
        &self,
        demand: &Demand,
        full: &BTreeSet<ClusterName>,
    ) -> Vec<(ClusterName, f64)> {
        if full.is_empty() {
            return demand.first_attempt.clone();
        }
        let Scenario { snapshot, health, observed, .. } = self.scenario;
        let Demand { table, backend, .. } = demand;
        let excluded: Vec<Excluded<'_>> = full.iter().map(Excluded::Cluster).collect();
        shares::cluster_shares(snapshot, table, health, backend, &excluded, observed.now)
            .unwrap_or_default()
    }
}

impl Routed {
    /// Returns the part of `rate` that the cluster rejects.
    fn offer(
        &mut self,
        demand: &Demand,
        cluster: &ClusterName,
        rate: f64,
        admitted: &Admitted,
    ) -> f64 {
        let is_local = *cluster == demand.flow.1;
        let backend = (demand.backend.service.clone(), cluster.clone());
        let parent =
            (demand.service != backend.0).then(|| (demand.service.clone(), cluster.clone()));
        let mut left = rate;
        for place in std::iter::once(&backend).chain(&parent).filter(|_| demand.is_http) {
            let (local, remote) = admitted.get(place).copied().unwrap_or((1.0, 1.0));
            let load = self.loads.entry(place.clone()).or_default();
            *(if is_local { &mut load.offered.0 } else { &mut load.offered.1 }) += left;
            let passed = left * if is_local { local } else { remote };
            load.overflow += left - passed;
            left = passed;
        }
        if let Some(parent) = parent {
            self.loads.entry(parent).or_default().delegated += left;
        }
        self.loads.entry(backend.clone()).or_default().served += left;
        let flow = self.flows.entry(demand.flow.clone()).or_default();
        *flow.served.entry(backend).or_default() += left;
        rate - left
    }
}

impl Flow {
    fn fail(&mut self, error: &CallError, rate: f64) {
        let first = || (0.0, error.text.replace(SEE_EXPLAIN, ""));
        self.failed.entry(error.code).or_insert_with(first).0 += rate;
    }

    pub(super) fn failed_total(&self) -> f64 {
        self.failed.values().map(|(rate, _)| rate).sum()
    }
}

fn total(callers: &[(&CallerInfo, f64)]) -> f64 {
    callers.iter().map(|(_, rate)| rate).sum()
}

fn is_settled(last: &Admitted, next: &Admitted) -> bool {
    let is_close = |a: &(f64, f64), b: &(f64, f64)| (a.0 - b.0).abs().max((a.1 - b.1).abs()) < 1e-7;
    last.keys().eq(next.keys()) && last.values().zip(next.values()).all(|(a, b)| is_close(a, b))
}

/// Beyond the limit, all retries avoid every cluster that has rejected any of them.
fn merge_if_many(
    pending: BTreeMap<BTreeSet<ClusterName>, f64>,
) -> BTreeMap<BTreeSet<ClusterName>, f64> {
    if pending.len() <= limits::PLAN_RETRY_PATHS_MAX {
        return pending;
    }
    let rate: f64 = pending.values().sum();
    BTreeMap::from([(pending.into_keys().flatten().collect(), rate)])
}
