//! The load balancing algorithms that a TrafficPolicy can select.
//!
//! The gateway that connects to the endpoint records calls in flight and latencies
//! ([`track_load`]). Selection only reads them, so `explain` has no side effects.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::{Algorithm, LoadBalancing};
use rialto_types::snapshot::{FromPolicy, Snapshot, TrafficEntry};

use super::affinity::AffinityKey;
use super::{FlowKind, RouteRequest, mix, pick_index};
use crate::health::EndpointOutcome;
use crate::limits;
use crate::runtime::{CountedCall, EndpointLoad, EndpointStats, GatewayView, Runtime};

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
        }
    }

    /// Describes an endpoint's calls in flight, for `explain`; empty if the algorithm ignores them.
    pub(super) fn describe_load(&self, runtime: &Runtime, endpoint: SocketAddr) -> String {
        if !matches!(self.config().algorithm, Algorithm::LeastRequest | Algorithm::PeakEwma) {
            return String::new();
        }
        let load = self.stats(runtime).and_then(|stats| stats.load(endpoint_key(endpoint)));
        format!(", {} in flight", load.map_or(0, EndpointLoad::in_flight))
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
            Algorithm::Random | Algorithm::ConsistentHash => first(),
            Algorithm::RoundRobin => {
                let turn = stats.load(port.into()).map_or(0, EndpointLoad::total);
                nth(pick_index(u64::from(turn) + pass, count))
            }
            Algorithm::LeastRequest => {
                power_of_two_choices(stats, count, draw, nth, |it| it.in_flight().into())
            }
            Algorithm::PeakEwma => {
                power_of_two_choices(stats, count, draw, nth, |it| peak_ewma_cost(stats, it, now))
            }
        }
    }
}

/// Picks the cheaper of two random endpoints (P2C). An endpoint without statistics costs nothing.
fn power_of_two_choices(
    stats: &EndpointStats,
    count: usize,
    draw: u64,
    nth: impl Fn(usize) -> SocketAddr,
    cost: impl Fn(&EndpointLoad) -> f64,
) -> SocketAddr {
    let first = pick_index(draw, count);
    if count < 2 {
        return nth(first);
    }
    let second = nth((first + 1 + pick_index(mix(draw, 1), count - 1)) % count);
    let first = nth(first);
    let cost = |address| stats.load(endpoint_key(address)).map_or(0.0, &cost);
    if cost(second) < cost(first) { second } else { first }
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

/// The weight of a latency sample of this age.
fn decay(age: Duration) -> f64 {
    (-age.as_secs_f64() / limits::LATENCY_DECAY_TIME.as_secs_f64()).exp()
}

fn endpoint_key(endpoint: SocketAddr) -> u64 {
    let mut hasher = DefaultHasher::new();
    endpoint.hash(&mut hasher);
    // Set the top bit, because round robin uses port numbers as keys.
    hasher.finish() | 1 << 63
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
    is_timed: bool,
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
        Algorithm::LeastRequest | Algorithm::PeakEwma => endpoint_key(endpoint),
    };
    let call = view.runtime.service(&balancer.entry.service)?.endpoints.start_call(key, now);
    let is_timed = algorithm == Algorithm::PeakEwma;
    Some(LoadGuard { call, is_timed, sent: Cell::default(), responded: Cell::default() })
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

    /// Updates the peak EWMA: a higher latency applies at once, a lower one gradually.
    pub fn record_outcome(&self, outcome: EndpointOutcome, now: Instant) {
        let Some(load) = self.call.load().filter(|_| self.is_timed) else { return };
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
