//! The health of one peer cluster: the liveness of its gateways, and its endpoint summaries.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::limits;
use rialto_types::id::{InstanceId, ServiceName};
use rialto_types::report::{DeadPort, HealthSummary};

use super::{HealthCounts, HealthReport, PathStats};

impl fmt::Display for GatewayState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Up { rtt } => write!(f, "connected, round trip {} ms", rtt.as_millis()),
            Self::Down => f.write_str("unreachable"),
            Self::Draining => f.write_str("draining"),
            Self::Unknown => f.write_str("never connected"),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct PeerCluster {
    pub(super) gateways: BTreeMap<InstanceId, PeerGatewayHealth>,
    summaries: BTreeMap<ServiceName, Vec<PortSummary>>,
    summaries_count: usize,
    dead: BTreeSet<DeadPort>,
    dead_freshness: Option<Freshness>,
    /// Whether all gateways went down.
    is_lost: bool,
    /// When a gateway came back up after that.
    recovered_at: Option<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct PortSummary {
    port: u16,
    counts: HealthCounts,
    freshness: Freshness,
    /// When the port regained a usable endpoint.
    recovered_at: Option<Instant>,
}

/// How long something that a peer has reported stays true.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Freshness {
    /// A gateway that responds has reported it, and would report a change.
    Current,
    /// It was last known to be true at this time, and expires.
    AsOf(Instant),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GatewayState {
    Up {
        rtt: Duration,
    },
    /// Unresponsive or disconnected; it gets no calls.
    Down,
    /// It announced that it accepts no new calls.
    Draining,
    /// Never connected: used when no gateway of the cluster is up.
    Unknown,
}

#[derive(Debug, Clone, Default)]
pub(super) struct PeerGatewayHealth {
    contact: Option<GatewayLiveness>,
    is_draining: bool,
    report: Option<Arc<HealthReport>>,
    /// The ports without a usable endpoint in that report.
    unserved: BTreeMap<ServiceName, Vec<u16>>,
}

#[derive(Debug, Clone, Copy)]
enum GatewayLiveness {
    Responds { rtt: Duration },
    Lost,
}

impl Freshness {
    fn age(self, now: Instant) -> Duration {
        match self {
            Self::Current => Duration::ZERO,
            Self::AsOf(at) => now.saturating_duration_since(at),
        }
    }

    fn is_fresh(self, now: Instant) -> bool {
        self.age(now) < limits::SUMMARY_AGE_MAX
    }

    fn expires_at(self) -> Option<Instant> {
        match self {
            Self::Current => None,
            Self::AsOf(at) => Some(at + limits::SUMMARY_AGE_MAX),
        }
    }

    fn begin_ageing(&mut self, now: Instant) {
        if *self == Self::Current {
            *self = Self::AsOf(now);
        }
    }
}

impl PathStats {
    /// The silence after which the peer gets no more calls.
    pub(super) fn silence_max(self) -> Duration {
        let probes = self.pto.saturating_mul(limits::PEER_SILENCE_PTOS);
        probes.clamp(limits::PEER_SILENCE_MIN, limits::PEER_SILENCE_MAX)
    }
}

impl PeerGatewayHealth {
    pub(super) fn state(&self) -> GatewayState {
        match self.contact {
            None => GatewayState::Unknown,
            Some(GatewayLiveness::Lost) => GatewayState::Down,
            Some(GatewayLiveness::Responds { .. }) if self.is_draining => GatewayState::Draining,
            Some(GatewayLiveness::Responds { rtt }) => GatewayState::Up { rtt },
        }
    }

    pub(super) fn responds(&self) -> bool {
        matches!(self.contact, Some(GatewayLiveness::Responds { .. }))
    }

    /// Records a sign of life. Returns whether the gateway was unknown or lost before.
    pub(super) fn mark_seen(&mut self, path: PathStats) -> bool {
        let is_new = !self.responds();
        self.contact = Some(GatewayLiveness::Responds { rtt: path.rtt });
        is_new
    }

    /// Marks the gateway as lost. Returns whether that is a change.
    pub(super) fn mark_lost(&mut self) -> bool {
        let changed = !matches!(self.contact, Some(GatewayLiveness::Lost));
        self.contact = Some(GatewayLiveness::Lost);
        changed
    }

    /// Whether this changed anything.
    pub(super) fn set_draining(&mut self, is_draining: bool) -> bool {
        std::mem::replace(&mut self.is_draining, is_draining) != is_draining
    }

    pub(super) fn lacks(&self, service: &ServiceName, port: u16) -> bool {
        self.unserved.get(service).is_some_and(|ports| ports.contains(&port))
    }

    /// Returns whether the report is new.
    pub(super) fn set_report(&mut self, report: &Arc<HealthReport>) -> bool {
        if self.report.as_ref().is_some_and(|known| Arc::ptr_eq(known, report)) {
            return false;
        }
        self.unserved.clear();
        for summary in report.summaries().filter(|it| it.healthy == 0) {
            self.unserved.entry(summary.service.clone()).or_default().push(summary.port);
        }
        self.report = Some(Arc::clone(report));
        true
    }

    /// Its report, if it would send a newer one.
    pub(super) fn current_report(&self) -> Option<&Arc<HealthReport>> {
        self.report.as_ref().filter(|_| self.responds())
    }

    fn serves(&self, service: &ServiceName, port: u16) -> bool {
        let summary = self.current_report().and_then(|report| report.summary(service, port));
        !self.is_draining && summary.is_some_and(|it| it.healthy > 0)
    }
}

impl PeerCluster {
    /// Derives the cluster's health from the reports of the gateways that respond. That of
    /// `newest` wins. Returns whether any port recovered.
    pub(super) fn merge_reports(&mut self, newest: Option<&InstanceId>, now: Instant) -> bool {
        let summaries = self.summaries.values_mut().flatten().map(|it| &mut it.freshness);
        summaries.chain(&mut self.dead_freshness).for_each(|it| it.begin_ageing(now));
        let others = self.gateways.iter().filter(|(id, _)| Some(*id) != newest).map(|(_, it)| it);
        let gateways = others.chain(newest.and_then(|id| self.gateways.get(id)));
        let reports: Vec<_> =
            gateways.filter_map(PeerGatewayHealth::current_report).cloned().collect();
        let mut any_recovered = false;
        for report in &reports {
            any_recovered |= self.update_summaries(report.summaries(), Freshness::Current, now);
        }
        if let Some(report) = reports.last() {
            self.set_dead_ports(report.dead(), Freshness::Current);
        }
        any_recovered
    }

    /// Stores the summaries. Returns whether any port recovered.
    ///
    /// A port stays usable while any gateway reaches its endpoints.
    pub(super) fn update_summaries<'a>(
        &mut self,
        summaries: impl IntoIterator<Item = &'a HealthSummary>,
        freshness: Freshness,
        now: Instant,
    ) -> bool {
        let mut any_recovered = false;
        for summary in summaries {
            let HealthSummary { service, port, healthy, total, .. } = summary;
            let counts = HealthCounts { usable: (*healthy).min(*total), total: *total };
            let new = PortSummary { port: *port, counts, freshness, recovered_at: None };
            let mut known = self.summaries.get_mut(service).into_iter().flatten();
            if let Some(old) = known.find(|old| old.port == *port) {
                if counts.usable == 0 && self.gateways.values().any(|it| it.serves(service, *port))
                {
                    continue;
                }
                let recovered = old.counts.usable == 0 && counts.usable > 0;
                any_recovered |= recovered;
                let recovered_at = if recovered { Some(now) } else { old.recovered_at };
                *old = PortSummary { recovered_at, ..new };
            } else if self.summaries_count < limits::SUMMARIES_PER_PEER_MAX {
                self.summaries.entry(service.clone()).or_default().push(new);
                self.summaries_count += 1;
            }
        }
        any_recovered
    }

    /// Marks the cluster as lost if no gateway is up any more.
    pub(super) fn mark_lost_if_all_down(&mut self) {
        let is_up =
            |gateway: &PeerGatewayHealth| matches!(gateway.state(), GatewayState::Up { .. });
        self.is_lost |= !self.gateways.values().any(is_up);
    }

    /// Records that a gateway came up. Returns whether the cluster recovered by that.
    pub(super) fn mark_recovered(&mut self, now: Instant) -> bool {
        let recovered = std::mem::take(&mut self.is_lost);
        if recovered {
            self.recovered_at = Some(now);
        }
        recovered
    }

    /// The time since the cluster or this port last recovered.
    pub(super) fn since_recovery(
        &self,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> Option<Duration> {
        let ports = self.summaries.get(service).into_iter().flatten();
        let of_port = ports.filter(|it| it.port == port).find_map(|summary| summary.recovered_at);
        let latest = of_port.max(self.recovered_at);
        latest.map(|at| now.saturating_duration_since(at))
    }

    pub(super) fn set_dead_ports<'a>(
        &mut self,
        ports: impl IntoIterator<Item = &'a DeadPort>,
        freshness: Freshness,
    ) {
        self.dead = ports.into_iter().take(limits::SUMMARIES_PER_PEER_MAX).cloned().collect();
        self.dead_freshness = Some(freshness);
    }

    pub(super) fn is_dead(&self, service: &ServiceName, port: u16, now: Instant) -> bool {
        self.dead_freshness.is_some_and(|it| it.is_fresh(now))
            && self.dead.contains(&DeadPort { service: service.clone(), port })
    }

    pub(super) fn summary(
        &self,
        service: &ServiceName,
        port: u16,
        now: Instant,
    ) -> Option<(HealthCounts, Duration)> {
        let found = self.summaries.get(service)?.iter().find(|summary| summary.port == port)?;
        found.freshness.is_fresh(now).then(|| (found.counts, found.freshness.age(now)))
    }

    pub(super) fn expire_summaries(&mut self, now: Instant) {
        self.summaries.retain(|_, ports| {
            ports.retain(|it| it.freshness.is_fresh(now));
            !ports.is_empty()
        });
        self.summaries_count = self.summaries.values().map(Vec::len).sum();
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.summaries.values().flatten().filter_map(|it| it.freshness.expires_at()).min()
    }
}
