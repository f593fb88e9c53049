//! What the control plane has observed of the affected services: their calls and their health.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rialto_control::liveness::AgentReport;
use rialto_control::state::State;
use rialto_control::traffic::MetricsWindow;
use rialto_routing::authorize::CallerInfo;
use rialto_types::id::{ClusterName, ServiceName, SpiffeId, Timestamp};
use rialto_types::ordered::SharedSort as _;
use rialto_types::report::HealthSummary;
use rialto_types::resource::cluster::ContactState;

use crate::past_callers::PastCallers;

/// The live data on which a prediction is based.
#[derive(Debug, Clone, Copy)]
pub struct Observations<'a> {
    pub agents: &'a [AgentReport],
    pub traffic: &'a MetricsWindow,
    pub past_callers: &'a PastCallers,
    /// The window over which rates are averaged.
    pub over: Duration,
    pub now: Instant,
}

/// The calls of one caller to one service.
#[derive(Debug, Clone)]
pub(super) struct Calls {
    pub(super) caller: CallerInfo,
    pub(super) count: u64,
    pub(super) per_second: f64,
    /// Payload per second, from the caller and to it.
    pub(super) bytes: [f64; 2],
    /// The calls per second that were not refused, by the backend and cluster that got them.
    pub(super) served: BTreeMap<(ServiceName, ClusterName), f64>,
}

/// A caller that made no call in the window, and when it was last served.
pub(super) type IdleCaller = (CallerInfo, Timestamp);

#[derive(Debug)]
pub(super) struct ObservedTraffic {
    /// By the service dialled, sorted by the caller's cluster.
    calls: BTreeMap<ServiceName, Vec<Calls>>,
    idle: BTreeMap<ServiceName, Vec<IdleCaller>>,
    /// Whether some traffic is missing, or was reported without its service.
    pub(super) has_gaps: bool,
}

impl ObservedTraffic {
    pub(super) fn new(observations: &Observations<'_>, services: &BTreeSet<ServiceName>) -> Self {
        let Observations { traffic, over, .. } = *observations;
        let flows = traffic.rates_by(over, |flow| {
            // The key `None` collects what gateways could not attribute to a service.
            let Some(service) = flow.service else { return Some(None) };
            services.contains(service).then(|| {
                let destination = flow.backend.cloned().zip(flow.to.cloned());
                Some((service.clone(), flow.from.clone(), flow.caller.cloned(), destination))
            })
        });
        let has_gaps = flows.contains_key(&None) || !traffic.gaps().is_empty();
        let mut by_service: BTreeMap<ServiceName, Vec<Calls>> = BTreeMap::new();
        for (key, rates) in flows {
            let Some(((service, cluster, identity, destination), rates)) = key.zip(rates) else {
                continue;
            };
            let caller = CallerInfo { identity, cluster, address: None, has_certificate: true };
            let all = by_service.entry(service).or_default();
            if all.last().is_none_or(|last| last.caller != caller) {
                all.push(Calls {
                    caller,
                    count: 0,
                    per_second: 0.0,
                    bytes: [0.0; 2],
                    served: BTreeMap::new(),
                });
            }
            let calls = all.last_mut().expect("pushed above");
            calls.count = calls.count.saturating_add(rates.requests);
            // Connections that outlast the window have bytes but no rate, and must be routed too.
            calls.per_second += rates.requests_per_second.max(1e-9);
            calls.bytes[0] += rates.request_bytes_per_second;
            calls.bytes[1] += rates.bytes_per_second - rates.request_bytes_per_second;
            let served = rates.requests_per_second - rates.refused_per_second;
            calls.served.extend(destination.map(|destination| (destination, served)));
        }
        let idle = services.iter().map(|service| {
            let calls = by_service.get(service).into_iter().flatten();
            let active: BTreeSet<_> =
                calls.map(|it| (&it.caller.cluster, &it.caller.identity)).collect();
            let past = observations.past_callers.of(service).iter();
            let idle = past.filter(|it| !active.contains(&(&it.cluster, &it.identity)));
            (service.clone(), idle.map(|it| (it.info(), it.last_served)).collect())
        });
        let idle = idle.collect();
        Self { calls: by_service, idle, has_gaps }
    }

    pub(super) fn idle(&self, service: &ServiceName) -> &[IdleCaller] {
        self.idle.get(service).map_or(&[], Vec::as_slice)
    }

    pub(super) fn calls(&self, service: &ServiceName) -> &[Calls] {
        self.calls.get(service).map_or(&[], Vec::as_slice)
    }

    /// The calls of edge gateways to one service; `None` if there are none.
    pub(super) fn of_edges(&self, service: &ServiceName) -> Option<Self> {
        let is_edge = |it: &CallerInfo| it.identity.as_ref().is_some_and(SpiffeId::is_edge_caller);
        let calls = self.calls(service).iter().filter(|it| is_edge(&it.caller));
        let calls: Vec<Calls> = calls.cloned().collect();
        let idle: Vec<_> = self.idle(service).iter().filter(|it| is_edge(&it.0)).cloned().collect();
        (!calls.is_empty() || !idle.is_empty()).then(|| Self {
            calls: [(service.clone(), calls)].into(),
            idle: [(service.clone(), idle)].into(),
            has_gaps: self.has_gaps,
        })
    }

    pub(super) fn call_count(&self, services: &BTreeSet<ServiceName>) -> u64 {
        let calls = services.iter().flat_map(|service| self.calls(service));
        calls.fold(0, |sum, calls| sum.saturating_add(calls.count))
    }
}

/// The agents' last health summaries. Gateways also keep using those of an agent that is gone.
#[derive(Debug)]
pub(super) struct ObservedHealth {
    /// Sorted by service and port.
    pub(super) summaries: BTreeMap<ClusterName, Vec<HealthSummary>>,
    /// Clusters whose agent is not connected.
    pub(super) stale: BTreeSet<ClusterName>,
    /// Those of them to which no gateway reports a connection either.
    pub(super) unreachable: BTreeSet<ClusterName>,
    /// The clusters that relay between two others.
    pub(super) relays: BTreeMap<(ClusterName, ClusterName), BTreeSet<ClusterName>>,
    pub(super) now: Instant,
}

impl ObservedHealth {
    pub(super) fn new(
        observations: &Observations<'_>,
        state: &State,
        services: &BTreeSet<ServiceName>,
    ) -> Self {
        let mut stale: BTreeSet<ClusterName> = state.clusters().map(|it| it.name.clone()).collect();
        let mut summaries = BTreeMap::new();
        for agent in observations.agents {
            let affected = agent.health.iter().filter(|it| services.contains(&it.service));
            let mut affected: Vec<HealthSummary> = affected.cloned().collect();
            affected.shared_sort_by(|a, b| (&a.service, a.port).cmp(&(&b.service, b.port)));
            summaries.insert(agent.cluster.clone(), affected);
            if agent.contact.state == ContactState::Connected {
                stale.remove(&agent.cluster);
            }
        }
        let mut unreachable = stale.clone();
        if !stale.is_empty() {
            let links = observations.traffic.links(observations.over);
            for link in links.iter().filter(|link| link.connections > 0) {
                unreachable.remove(&link.from);
                unreachable.remove(&link.to);
            }
        }
        let mut relays: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        if state.clusters().any(|it| it.spec.relay) {
            for link in observations.traffic.links(observations.over) {
                // An edge's own cluster is no third one.
                let is_used = |relay: &ClusterName| link.connections > 0 && *relay != link.from;
                let Some(relay) = link.relay.filter(is_used) else { continue };
                for pair in [(link.from.clone(), link.to.clone()), (link.to, link.from)] {
                    relays.entry(pair).or_default().insert(relay.clone());
                }
            }
        }
        Self { summaries, stale, unreachable, relays, now: observations.now }
    }

    /// The summaries of a service's ports in one cluster.
    pub(super) fn of(&self, service: &ServiceName, cluster: &ClusterName) -> &[HealthSummary] {
        let all = self.summaries.get(cluster).map_or(&[][..], Vec::as_slice);
        let rest = &all[all.partition_point(|it| it.service < *service)..];
        &rest[..rest.partition_point(|it| it.service == *service)]
    }
}
