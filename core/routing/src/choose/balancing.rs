//! The load balancing algorithms that a TrafficPolicy can select.
//!
//! The gateway that connects to the endpoint records calls in flight and latencies
//! ([`track_load`]). Selection only reads them, so `explain` has no side effects.

use std::cell::Cell;
use std::net::SocketAddr;
use std::time::Instant;

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::{Algorithm, LoadBalancing};
use rialto_types::snapshot::{FromPolicy, Snapshot, TrafficEntry};

use super::affinity::AffinityKey;
use super::weighted::{self, Weighted};
use super::{FlowKind, RouteRequest, mix, pick_index};
use crate::health::EndpointOutcome;
use crate::limits;
use crate::load_report::LoadReport;
use crate::runtime::{
    CountedCall, EndpointLoad, EndpointStats, GatewayView, Runtime, decay, endpoint_key,
};

#[derive(Debug, Clone, Copy)]
pub(super) struct BalancingPolicy<'a> {
    entry: &'a TrafficEntry,
    policy: &'a FromPolicy<Box<LoadBalancing>>,
}

impl<'a> BalancingPolicy<'a> {
    /// The backend's policy, or else the requested service's.
    pub(super) fn for_backend(
        snapshot: &'a Snapshot,
        dialled: &ServiceName,
        backend: &ServiceName,
    ) -> Option<Self> {
        if snapshot.traffic.is_empty() {
            return None;
        }
        let of = |service| {
            let entry = snapshot.traffic.get(service)?;
            Some(Self { entry, policy: entry.balancing.as_ref()? })
        };
        of(backend).or_else(|| if dialled == backend { None } else { of(dialled) })
    }

    pub(super) fn config(&self) -> &'a LoadBalancing {
        &self.policy.value
    }

    /// The policy's name, for `explain`.
    pub(super) fn policy_name(&self) -> String {
        format!("TrafficPolicy {}/{}", self.entry.service.namespace, self.policy.policy)
    }

    pub(super) fn is_hash(&self) -> bool {
        self.config().algorithm == Algorithm::ConsistentHash
    }

    /// The consistent hash key of a request; `None` if another algorithm is used or the value is
    /// missing.
    pub(super) fn hash_key(&self, request: &RouteRequest<'_>) -> Option<AffinityKey> {
        if !self.is_hash() {
            return None;
        }
        let service = &self.entry.service;
        let headers = match request.flow {
            FlowKind::Http(http) => http.headers,
            FlowKind::Tcp { .. } | FlowKind::Udp => &[],
        };
        let value = match (&self.config().header, &self.config().cookie) {
            (Some(name), _) => header_values(headers, name).next(),
            (None, Some(name)) => {
                header_values(headers, "cookie").find_map(|pairs| cookie(pairs, name))
            }
            (None, None) => return request.caller.map(|caller| AffinityKey::of(caller, service)),
        };
        value.map(|value| AffinityKey::from_value(value, service))
    }

    pub(super) fn describe_hash(&self) -> String {
        let what = match (&self.config().header, &self.config().cookie) {
            (Some(name), _) => format!("each value of the header `{name}`"),
            (None, Some(name)) => format!("each value of the cookie `{name}`"),
            (None, None) => "each caller's address".into(),
        };
        format!("{what} selects the target (ConsistentHash, {})", self.policy_name())
    }

    /// Describes the algorithm, for `explain`; `None` for `Random` and `ConsistentHash`.
    pub(super) fn describe(&self) -> Option<&'static str> {
        match self.config().algorithm {
            Algorithm::Random | Algorithm::ConsistentHash => None,
            Algorithm::RoundRobin => Some("RoundRobin: each endpoint in turn"),
            Algorithm::LeastRequest => {
                Some("LeastRequest: the less loaded of two random endpoints")
            }
            Algorithm::PeakEwma => Some("PeakEwma: the faster of two random endpoints"),
            Algorithm::BackendUtilization => Some("BackendUtilization: by reported capacity"),
        }
    }

    /// Describes what the algorithm knows of an endpoint, for `explain`.
    pub(super) fn describe_load(
        &self,
        runtime: &Runtime,
        endpoint: SocketAddr,
        now: Instant,
    ) -> String {
        let Some(stats) = self.stats(runtime) else { return String::new() };
        let load = stats.load(endpoint_key(endpoint));
        let mut text = match self.config().algorithm {
            Algorithm::Random | Algorithm::RoundRobin | Algorithm::ConsistentHash => {
                return String::new();
            }
            Algorithm::LeastRequest | Algorithm::PeakEwma => {
                format!(", {} in flight", load.map_or(0, EndpointLoad::in_flight))
            }
            Algorithm::BackendUtilization => {
                match load.and_then(|load| stats.reported_weight(load, now)) {
                    Some(weight) => format!(", reported capacity {weight:.0} requests a second"),
                    None => ", no reported capacity".into(),
                }
            }
        };
        text.extend(
            stats.utilization(endpoint, now).map(|it| format!(", {:.0} % utilized", it * 100.0)),
        );
        let rejected = load.map(|load| 100.0 * stats.rejection_rate(load, now));
        text.extend(rejected.filter(|it| *it >= 1.0).map(|it| format!(", rejects {it:.0} %")));
        text
    }

    pub(super) fn uses_reports(&self) -> bool {
        self.config().algorithm == Algorithm::BackendUtilization
    }

    /// Replaces configured weights by reported ones, if at least two endpoints have one. The others
    /// get the mean (gRFC A58).
    pub(super) fn apply_reports(
        &self,
        runtime: &Runtime,
        endpoints: &mut [Weighted<'_, SocketAddr>],
        now: Instant,
    ) {
        let Some(stats) = self.stats(runtime) else { return };
        let read = |endpoint: &Weighted<'_, SocketAddr>| {
            let load = stats.load(endpoint_key(endpoint.target))?;
            Some((stats.reported_weight(load, now), stats.rejection_rate(load, now)))
        };
        let loads: Vec<_> = endpoints.iter().map(|it| read(it).unwrap_or_default()).collect();
        let mut known: Vec<f64> = loads.iter().filter_map(|(weight, _)| *weight).collect();
        let spread = limits::LOAD_WEIGHT_SPREAD_MAX;
        if let count @ 2.. = known.len() {
            let median = *known.select_nth_unstable_by((count - 1) / 2, f64::total_cmp).1;
            let plausible = |weight: f64| weight.clamp(median / spread, median * spread);
            let mean = known.into_iter().map(plausible).sum::<f64>() / count as f64;
            for (endpoint, (weight, rejected)) in endpoints.iter_mut().zip(&loads) {
                endpoint.weight = weight.map_or(mean, plausible);
                // Rejecting is cheap, so such an endpoint reports many requests at little load.
                if *rejected > limits::REJECTION_RATE_TOLERATED {
                    endpoint.weight = endpoint.weight.min(median);
                }
            }
        }
        for (endpoint, (_, rejected)) in endpoints.iter_mut().zip(loads) {
            endpoint.weight *= (1.0 - rejected).max(1.0 / spread);
        }
    }

    /// Comparing two endpoints does not help if both picks are the one that rejects, as happens
    /// when it is heavy or alone in its zone. So it also loses weight.
    pub(super) fn apply_rejections(
        &self,
        runtime: &Runtime,
        endpoints: &mut [Weighted<'_, SocketAddr>],
        now: Instant,
    ) {
        let Some(stats) = self.stats(runtime) else { return };
        for endpoint in endpoints {
            let load = stats.load(endpoint_key(endpoint.target));
            let rejected = load.map_or(0.0, |load| stats.rejection_rate(load, now));
            if rejected > limits::REJECTION_RATE_TOLERATED {
                endpoint.weight *= (1.0 - rejected).max(1.0 / limits::LOAD_WEIGHT_SPREAD_MAX);
            }
        }
    }

    fn stats<'r>(&self, runtime: &'r Runtime) -> Option<&'r EndpointStats> {
        Some(&runtime.service(&self.entry.service)?.endpoints)
    }

    /// Picks one of `count` endpoints. `pass` is the number of earlier picks that were skipped.
    pub(super) fn pick(
        &self,
        runtime: &Runtime,
        port: u16,
        count: usize,
        (pass, draw): (u64, u64),
        nth: impl Fn(usize) -> SocketAddr,
        now: Instant,
    ) -> SocketAddr {
        let first = || nth(pick_index(draw, count));
        let Some(stats) = self.stats(runtime) else { return first() };
        match self.config().algorithm {
            Algorithm::Random | Algorithm::ConsistentHash | Algorithm::BackendUtilization => {
                first()
            }
            Algorithm::RoundRobin => nth(pick_index(turn(stats, port) + pass, count)),
            Algorithm::LeastRequest | Algorithm::PeakEwma if count < 2 => first(),
            Algorithm::LeastRequest | Algorithm::PeakEwma => {
                let second = pick_index(draw, count) + 1 + pick_index(mix(draw, 1), count - 1);
                self.cheaper(stats, [(first(), 1.0), (nth(second % count), 1.0)], draw, now)
            }
        }
    }

    /// Like [`Self::pick`], for endpoints whose weights differ.
    pub(super) fn pick_weighted(
        &self,
        runtime: &Runtime,
        port: u16,
        endpoints: &[Weighted<'_, SocketAddr>],
        (pass, draw): (u64, u64),
        now: Instant,
    ) -> SocketAddr {
        /// Its multiples spread evenly over all numbers, so turns interleave for any weights.
        const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
        let at = |position| weighted::pick(endpoints, position);
        let Some(stats) = self.stats(runtime) else { return at(draw).target };
        match self.config().algorithm {
            Algorithm::Random | Algorithm::ConsistentHash | Algorithm::BackendUtilization => {
                at(draw).target
            }
            Algorithm::RoundRobin => {
                at((turn(stats, port) + pass).wrapping_mul(GOLDEN_RATIO)).target
            }
            Algorithm::LeastRequest | Algorithm::PeakEwma => {
                let two = [at(draw), at(mix(draw, 1))].map(|it| (it.target, it.weight));
                self.cheaper(stats, two, draw, now)
            }
        }
    }

    /// The cheaper of two endpoints with their weights (P2C). One without statistics costs nothing.
    /// A quick rejection looks cheap, so an endpoint loses as often as it rejects calls.
    fn cheaper(
        &self,
        stats: &EndpointStats,
        two: [(SocketAddr, f64); 2],
        draw: u64,
        now: Instant,
    ) -> SocketAddr {
        let tolerated = weighted::fraction(mix(draw, 10));
        let [(first, first_rate), (second, second_rate)] = two.map(|(address, weight)| {
            let Some(load) = stats.load(endpoint_key(address)) else { return (0.0, 0.0) };
            let cost = if self.config().algorithm == Algorithm::PeakEwma {
                peak_ewma_cost(stats, load, now)
            } else {
                f64::from(load.in_flight()) / weight
            };
            (cost, stats.rejection_rate(load, now))
        });
        let takes_second = if (first_rate > tolerated) != (second_rate > tolerated) {
            first_rate > tolerated
        } else {
            // Few calls keep the rate low, so an endpoint that rejects more never wins by its cost.
            second < first && second_rate - first_rate < limits::REJECTION_SMOOTHING / 2.0
        };
        two[usize::from(takes_second)].0
    }
}

fn turn(stats: &EndpointStats, port: u16) -> u64 {
    stats.load(port.into()).map_or(0, EndpointLoad::total).into()
}

/// The peak EWMA cost: the expected latency in seconds, if the calls in flight are served first.
fn peak_ewma_cost(stats: &EndpointStats, load: &EndpointLoad, now: Instant) -> f64 {
    let in_flight = f64::from(load.in_flight());
    match stats.latency(load, now) {
        Some((latency, age)) => latency.as_secs_f64() * decay(age) * (in_flight + 1.0),
        // An endpoint that has not responded yet may be slow.
        None => limits::LATENCY_UNKNOWN.as_secs_f64() * in_flight,
    }
}

fn header_values<'a>(
    headers: &'a [(&'a str, &'a [u8])],
    wanted: &'a str,
) -> impl Iterator<Item = &'a [u8]> {
    let of_name = headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case(wanted));
    of_name.map(|(_, value)| value.trim_ascii()).filter(|value| !value.is_empty())
}

fn cookie<'a>(pairs: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    pairs.split(|byte| *byte == b';').find_map(|pair| {
        let value = pair.trim_ascii().strip_prefix(wanted.as_bytes())?.strip_prefix(b"=")?;
        (!value.is_empty()).then_some(value)
    })
}

/// Counts a call as in flight at its endpoint until this is dropped.
#[derive(Debug)]
pub struct LoadGuard {
    call: CountedCall,
    algorithm: Algorithm,
    /// When the request was fully sent and when the response started. Upload and download times do
    /// not count towards the endpoint's latency.
    sent: Cell<Option<Instant>>,
    responded: Cell<Option<Instant>>,
}

/// Starts tracking a call to an endpoint, if the load balancing algorithm needs it. `port` is the
/// backend's port.
pub fn track_load(
    view: GatewayView<'_>,
    (dialled, backend): (&ServiceName, &ServiceName),
    (port, endpoint): (u16, SocketAddr),
    now: Instant,
) -> Option<LoadGuard> {
    let balancer = BalancingPolicy::for_backend(view.snapshot, dialled, backend)?;
    let algorithm = balancer.config().algorithm;
    let key = match algorithm {
        Algorithm::Random | Algorithm::ConsistentHash => return None,
        Algorithm::RoundRobin => port.into(),
        Algorithm::LeastRequest | Algorithm::PeakEwma | Algorithm::BackendUtilization => {
            endpoint_key(endpoint)
        }
    };
    let call = view.runtime.service(&balancer.entry.service)?.endpoints.start_call(key, now);

    Some(LoadGuard { call, algorithm, sent: Cell::default(), responded: Cell::default() })
}

impl LoadGuard {
    /// Records that the request is fully sent, unless the response has already started.
    pub fn record_sent(&self, now: Instant) {
        if self.responded.get().is_none() {
            self.sent.set(Some(now));
        }
    }

    pub fn record_response(&self, now: Instant) {
        self.responded.set(Some(now));
    }

    /// Whether the gateway takes the load report out of the response.
    pub fn reads_reports(&self) -> bool {
        self.algorithm == Algorithm::BackendUtilization
    }

    pub fn record_report(&self, report: &LoadReport, now: Instant) {
        self.call.record_report(report, now);
    }

    /// Updates the rejection rate and the peak EWMA. A higher latency applies at once, a lower one
    /// gradually.
    pub fn record_outcome(&self, outcome: EndpointOutcome, now: Instant) {
        let Some(load) = self.call.load() else { return };
        let rate = self.call.stats().rejection_rate(load, now);
        let latest = f64::from(outcome != EndpointOutcome::Success);
        if latest != rate {
            self.call.record_rejections(rate + (latest - rate) * limits::REJECTION_SMOOTHING, now);
        }
        if self.algorithm != Algorithm::PeakEwma {
            return;
        }
        let end = self.responded.get().unwrap_or(now);
        let since_sent = |sent| end.saturating_duration_since(sent);
        let sample = self.sent.get().map_or_else(|| self.call.elapsed(end), since_sent);
        let before = self.call.stats().latency(load, now);
        let latency = before.map_or(sample, |(before, age)| {
            let left = decay(age);
            let decayed = before.mul_f64(left);
            let is_faster = outcome == EndpointOutcome::Success && sample < before;
            // A fast failure must not make an endpoint look fast.
            if is_faster { decayed + sample.mul_f64(1.0 - left) } else { sample.max(decayed) }
        });
        self.call.record_latency(latency, now);
    }
}
