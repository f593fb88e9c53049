//! Compares the two sides of a prediction, and keeps what the user may read.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::traffic::to_thousandths;
use rialto_routing::admission::capacity;
use rialto_types::api::plan::{
    DeniedCaller, Impact, ObservedCaller, PredictedDestination, PredictedFailure, PredictedLoad,
    PredictedTransfer, RateChange, StrandedService, TrafficMove,
};
use rialto_types::error::Code;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::ordered::SharedSort as _;
use rialto_types::resource::cluster::Price;

use super::caveats::{self, Limitation};
use super::observed::ObservedTraffic;
use super::routing::{Flow, Load, Place, Routed};
use super::samples::Samples;
use super::scenario::Scenario;
use crate::limits;

pub(super) struct Report<'a> {
    before: &'a Scenario<'a>,
    after: &'a Scenario<'a>,
    traffic: &'a ObservedTraffic,
    /// The affected services that the user may read.
    readable: BTreeSet<ServiceName>,
    limitations: BTreeMap<Limitation, BTreeSet<ServiceName>>,
    /// Bytes per second before and after, by sender and receiver.
    transfers: BTreeMap<(ClusterName, ClusterName), [f64; 2]>,
    impact: Impact,
}

impl<'a> Report<'a> {
    pub(super) fn new(
        before: &'a Scenario<'a>,
        after: &'a Scenario<'a>,
        traffic: &'a ObservedTraffic,
        readable: BTreeSet<ServiceName>,
    ) -> Self {
        let (limitations, transfers, impact) = Default::default();
        Self { before, after, traffic, readable, limitations, transfers, impact }
    }

    pub(super) fn note(&mut self, limitation: Limitation, service: &ServiceName) {
        if self.readable.contains(service) {
            self.limitations.entry(limitation).or_default().insert(service.clone());
        }
    }

    pub(super) fn note_limitations(&mut self, service: &ServiceName) {
        let (before, after) = (self.before, self.after);
        let health = before.observed;
        let is_unknown = |it| health.stale.contains(it) || health.of(service, it).is_empty();
        let entry = before.snapshot.services.get(service);
        let mut calls = self.traffic.calls(service).iter();
        let mut found = Limitation::of_configuration(&before.snapshot, service);
        found.extend(Limitation::of_configuration(&after.snapshot, service));
        if before.exporters(service).chain(after.exporters(service)).any(is_unknown) {
            found.push(Limitation::UnknownHealth);
        }
        if entry.is_some_and(|entry| !entry.stateful.endpoint_ip_clusters.is_empty()) {
            found.push(Limitation::NamedEndpoints);
        } else if entry.is_some_and(|entry| entry.headless.is_some()) {
            found.push(Limitation::Headless);
        }
        if calls.any(|calls| !after.has_callers_in(&calls.caller.cluster)) {
            found.push(Limitation::LostCallers);
        }
        found.into_iter().for_each(|limitation| self.note(limitation, service));
    }

    pub(super) fn note_samples(&mut self, service: &ServiceName, samples: &Samples) {
        let found = [
            (samples.is_truncated, Limitation::TooManyRules),
            (samples.has_conditions, Limitation::Conditions),
            (samples.ports.len() > 1, Limitation::SeveralPorts),
        ];
        for (_, limitation) in found.into_iter().filter(|(applies, _)| *applies) {
            self.note(limitation, service);
        }
    }

    /// Notes that callers lose access who may not have been observed.
    pub(super) fn note_narrowed(&mut self, service: &ServiceName) {
        let entry = self.before.snapshot.services.get(service);
        if entry.is_some_and(|it| it.ports.iter().any(|port| !port.app_protocol.is_http())) {
            self.note(Limitation::IdleConnections, service);
        } else if !self.traffic.calls(service).is_empty() {
            self.note(Limitation::IdleCallers, service);
        }
    }

    /// Adds the services that lose their last cluster, and notes those that nobody calls.
    pub(super) fn add_stranded(&mut self, group: &BTreeSet<ServiceName>) {
        let traffic = self.traffic;
        let mut callers: BTreeMap<&ServiceName, BTreeMap<_, f64>> = BTreeMap::new();
        for dialled in group {
            for calls in traffic.calls(dialled) {
                let backends: BTreeSet<_> = calls.served.keys().map(|(name, _)| name).collect();
                let caller = (&calls.caller.cluster, &calls.caller.identity);
                *callers.entry(dialled).or_default().entry(caller).or_default() += calls.per_second;
                for backend in backends.into_iter().filter(|backend| *backend != dialled) {
                    let rates = calls.served.iter().filter(|(place, _)| place.0 == *backend);
                    let rate: f64 = rates.map(|(_, rate)| rate).sum();
                    *callers.entry(backend).or_default().entry(caller).or_default() += rate;
                }
            }
        }
        for service in group {
            let callers = callers.remove(service).unwrap_or_default();
            let idle = traffic.idle(service).iter();
            let idle: Vec<_> = idle
                .filter(|(it, _)| !callers.contains_key(&(&it.cluster, &it.identity)))
                .collect();
            match (callers.is_empty(), idle.is_empty()) {
                (true, true) => self.note(Limitation::NoTraffic, service),
                (true, false) => self.note(Limitation::OnlyIdleCallers, service),
                (false, _) => {}
            }
            let left = self.after.hosts(service);
            let is_stranded = !self.before.hosts(service).is_subset(&left)
                && left.iter().all(|it| self.after.observed.unreachable.contains(*it));
            if !is_stranded || !self.readable.contains(service) {
                continue;
            }
            let active = callers.into_iter().map(|(caller, rate)| (caller, rate, None));
            let idle = idle.iter().map(|(it, at)| ((&it.cluster, &it.identity), 0.0, Some(*at)));
            let remaining = active.chain(idle).filter(|(it, ..)| self.after.has_callers_in(it.0));
            let callers =
                remaining.map(|((cluster, identity), rate, last_served)| ObservedCaller {
                    cluster: cluster.clone(),
                    identity: identity.clone(),
                    requests_per_second: to_thousandths(rate),
                    last_served,
                });
            let mut callers: Vec<ObservedCaller> = callers.collect();
            sort_descending(&mut callers, |caller| caller.requests_per_second);
            let what = format!("callers of {service}");
            let caveat = caveats::truncate(&mut callers, limits::PLAN_CALLERS_MAX, &what);
            self.impact.caveats.extend(caveat);
            let clusters = self.before.exporters(service).cloned().collect();
            self.impact.stranded.push(StrandedService {
                service: service.clone(),
                clusters,
                callers,
            });
        }
    }

    pub(super) fn add_denials(&mut self, denials: Vec<DeniedCaller>) {
        for mut denial in denials.into_iter().filter(|it| self.readable.contains(&it.service)) {
            denial.reason = self.reason(&denial.service, Code::AccessDenied, &denial.reason);
            denial.caller.requests_per_second = to_thousandths(denial.caller.requests_per_second);
            self.impact.denials.push(denial);
        }
    }

    pub(super) fn add_routed(&mut self, before: &Routed, after: &Routed) {
        let none = Flow::default();
        for key in keys_of(&before.flows, &after.flows) {
            let (service, from) = key;
            let old = before.flows.get(key).unwrap_or(&none);
            if self.deviates(key, old) {
                let policy = self.before.snapshot.traffic.get(service);
                match policy.and_then(|it| it.balancing.as_ref()?.value.spillover_above()) {
                    Some(_) => self.note(Limitation::Spillover, service),
                    None => self.note(Limitation::Deviation, service),
                }
            }
            let new = after.flows.get(key).unwrap_or(&none);
            if new.served.keys().any(|(backend, to)| {
                self.after.needs_forbidden_relay((service, from), (backend, to))
            }) {
                self.note(Limitation::ForbiddenRelay, service);
            }
            if self.readable.contains(service) {
                self.add_transfers(key, [old, new]);
            }
            if self.readable.contains(service) && self.after.has_callers_in(from) {
                self.add_move(key, old, new);
                self.add_failure(key, old, new);
            }
        }
        for place in keys_of(&before.loads, &after.loads) {
            let (service, cluster) = place;
            let [old, new] =
                [before, after].map(|it| it.loads.get(place).copied().unwrap_or_default());
            let [was_limited, capacity] = [self.before, self.after]
                .map(|it| capacity::rate_of(&it.snapshot, service, cluster));
            let is_limited = was_limited.or(capacity).is_some();
            let rate = |load: Load| load.served + if is_limited { load.delegated } else { 0.0 };
            let requests_per_second = change(rate(old), rate(new));
            let overflow = change(old.overflow, new.overflow);
            let differs = has_changed(requests_per_second)
                || has_changed(overflow)
                || was_limited != capacity;
            if differs && self.readable.contains(service) {
                let (service, cluster) = place.clone();
                let load =
                    PredictedLoad { service, cluster, requests_per_second, capacity, overflow };
                self.impact.loads.push(load);
            }
        }
    }

    fn add_move(&mut self, (service, from): &Place, old: &Flow, new: &Flow) {
        let rate = |flow: &Flow, place: &Place| flow.served.get(place).copied().unwrap_or(0.0);
        let destinations = keys_of(&old.served, &new.served).map(|place| PredictedDestination {
            backend: place.0.clone(),
            cluster: place.1.clone(),
            requests_per_second: change(rate(old, place), rate(new, place)),
        });
        let shown = destinations.filter(|it| {
            self.readable.contains(&it.backend) && it.requests_per_second != RateChange::default()
        });
        let destinations: Vec<PredictedDestination> = shown.collect();
        let unserved = change(old.denied + old.failed_total(), new.denied + new.failed_total());
        let moves = destinations.iter().any(|it| has_changed(it.requests_per_second));
        if moves || has_changed(unserved) {
            let (service, from) = (service.clone(), from.clone());
            self.impact.moves.push(TrafficMove { service, from, destinations, unserved });
        }
    }

    /// Assumes that a cluster's calls to a service keep their mean size, wherever they go.
    fn add_transfers(&mut self, (service, from): &Place, flows: [&Flow; 2]) {
        let served: f64 = flows[0].served.values().sum();
        if served <= 0.0 {
            return;
        }
        let calls = self.traffic.calls(service).iter().filter(|it| it.caller.cluster == *from);
        let [request, response] =
            [0, 1].map(|at| calls.clone().map(|it| it.bytes[at]).sum::<f64>() / served);
        for (side, flow) in flows.into_iter().enumerate() {
            let remote = flow
                .served
                .iter()
                .filter(|((backend, to), _)| to != from && self.readable.contains(backend));
            for ((_, to), rate) in remote {
                for (sender, receiver, bytes) in [(from, to, request), (to, from, response)] {
                    let link = (sender.clone(), receiver.clone());
                    self.transfers.entry(link).or_default()[side] += rate * bytes;
                }
            }
        }
    }

    fn changed_transfers(&self) -> Vec<PredictedTransfer> {
        let changed = self.transfers.iter().filter_map(|((from, to), [before, after])| {
            let [old, new] = [self.before, self.after]
                .map(|it| it.snapshot.clusters.get(from).zip(it.snapshot.clusters.get(to)));
            let leaves_region = old.iter().chain(&new).any(|(from, to)| from.region != to.region);
            // A cluster that is added or deleted has its price on the other side only.
            let [old, new] = [old.or(new), new.or(old)]
                .map(|ends| ends.and_then(|(from, to)| from.price_to(to)));
            let is_charged = old.iter().chain(&new).any(|price| *price != Price::FREE);
            let prices = old.zip(new);
            let cost_per_month =
                prices.map(|(old, new)| change(old.per_month(*before), new.per_month(*after)));
            let bytes_per_second = change(before.round(), after.round());
            let differs = has_changed(bytes_per_second) || (old != new && *after > 0.0);
            let (from, to) = (from.clone(), to.clone());
            let transfer = PredictedTransfer { from, to, bytes_per_second, cost_per_month };
            ((leaves_region || is_charged) && differs).then_some(transfer)
        });
        changed.collect()
    }

    /// Names the error whose rate grows most.
    fn add_failure(&mut self, (service, from): &Place, old: &Flow, new: &Flow) {
        let requests_per_second = change(old.failed_total(), new.failed_total());
        let growth = |code: &Code, rate: f64| rate - old.failed.get(code).map_or(0.0, |it| it.0);
        let errors =
            new.failed.iter().map(|(code, (rate, text))| (growth(code, *rate), code, text));
        let worst = errors.max_by(|a, b| a.0.total_cmp(&b.0));
        if let Some((_, code, text)) = worst.filter(|_| has_grown(requests_per_second)) {
            let reason = self.reason(service, *code, text);
            let (service, from, code) = (service.clone(), from.clone(), *code);
            let failure = PredictedFailure { service, from, requests_per_second, code, reason };
            self.impact.failures.push(failure);
        }
    }

    /// A gateway's message can name the policies and clusters of another team's backend.
    fn reason(&self, service: &ServiceName, code: Code, text: &str) -> String {
        let is_readable = self.after.reach(service).is_subset(&self.readable);
        if is_readable { text.into() } else { code.title().into() }
    }

    /// Whether the observed calls were divided differently than `computed` says.
    fn deviates(&self, (service, from): &Place, computed: &Flow) -> bool {
        let mut observed: BTreeMap<Place, f64> = BTreeMap::new();
        let mut count: u64 = 0;
        for calls in self.traffic.calls(service).iter().filter(|it| it.caller.cluster == *from) {
            count = count.saturating_add(calls.count);
            for (place, rate) in &calls.served {
                *observed.entry(place.clone()).or_default() += rate;
            }
        }
        let totals = [&observed, &computed.served].map(|rates| rates.values().sum::<f64>());
        if count < limits::PLAN_DEVIATION_CALLS_MIN || totals.contains(&0.0) {
            return false;
        }
        let excess = observed.iter().map(|(place, rate)| {
            let expected = computed.served.get(place).copied().unwrap_or(0.0);
            (rate / totals[0] - expected / totals[1]).max(0.0)
        });
        excess.sum::<f64>() > limits::PLAN_DEVIATION_MAX
    }

    pub(super) fn finish(self) -> Impact {
        let mut transfers = self.changed_transfers();
        let mut impact = self.impact;
        let Impact { moves, loads, denials, failures, stranded, caveats, .. } = &mut impact;
        let disruptive = !denials.is_empty()
            || !failures.is_empty()
            || !stranded.is_empty()
            || moves.iter().any(|it| has_grown(it.unserved))
            || loads.iter().any(|it| it.overflow.before == 0.0 && it.overflow.after > 0.0);
        let size = |rates: RateChange| (rates.after - rates.before).abs();
        sort_descending(moves, |it| {
            let moved = it.destinations.iter().map(|to| size(to.requests_per_second));
            moved.sum::<f64>() + size(it.unserved)
        });
        loads.shared_sort_by(|a, b| (&a.service, &a.cluster).cmp(&(&b.service, &b.cluster)));
        sort_descending(loads, |it| it.overflow.after);
        sort_descending(denials, |it| it.caller.requests_per_second);
        sort_descending(failures, |it| size(it.requests_per_second));
        sort_descending(stranded, |it| it.callers.iter().map(|it| it.requests_per_second).sum());
        let max = limits::PLAN_ENTRIES_MAX;
        caveats.truncate(limits::PLAN_NAMES_MAX);
        caveats.extend(caveats::truncate(moves, max, "moves"));
        caveats.extend(caveats::truncate(loads, max, "loads"));
        sort_descending(&mut transfers, |it| size(it.bytes_per_second));
        caveats.extend(caveats::truncate(&mut transfers, max, "transfers"));
        caveats.extend(caveats::truncate(denials, max, "denied callers"));
        caveats.extend(caveats::truncate(failures, max, "failures"));
        caveats.extend(caveats::truncate(stranded, max, "stranded services"));
        let has_gaps = self.traffic.has_gaps && !self.readable.is_empty();
        caveats.extend(has_gaps.then(caveats::reporting_gap));
        caveats.extend(self.limitations.into_iter().map(|(it, services)| it.caveat(services)));
        let services = u32::try_from(self.readable.len()).unwrap_or(u32::MAX);
        Impact { disruptive, services, transfers, ..impact }
    }
}

fn keys_of<'a, V>(
    one: &'a BTreeMap<Place, V>,
    other: &'a BTreeMap<Place, V>,
) -> impl Iterator<Item = &'a Place> {
    one.keys().chain(other.keys()).collect::<BTreeSet<_>>().into_iter()
}

/// Adding zero turns the negative zero of an empty sum into zero.
fn change(before: f64, after: f64) -> RateChange {
    RateChange { before: to_thousandths(before) + 0.0, after: to_thousandths(after) + 0.0 }
}

/// A difference of one in the last digit can be rounding.
fn has_grown(rates: RateChange) -> bool {
    rates.after - rates.before > 0.0015
}

fn has_changed(rates: RateChange) -> bool {
    has_grown(rates) || has_grown(RateChange { before: rates.after, after: rates.before })
}

fn sort_descending<T>(list: &mut [T], key: impl Fn(&T) -> f64) {
    list.shared_sort_by(|a, b| key(b).total_cmp(&key(a)));
}
