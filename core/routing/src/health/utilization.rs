//! The utilization of a service in each cluster, and the share of requests that each one keeps.
//!
//! The share shrinks a little each second while the cluster is above its threshold, and grows while
//! it is below (an integral controller). A share computed from the latest report alone would
//! oscillate, because the report lags behind the traffic.

use std::collections::BTreeMap;
use std::time::Instant;

use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::{EndpointHealth, LocalTable};
use rialto_types::ordered::CollectTree as _;
use rialto_types::report::HealthSummary;
use rialto_types::snapshot::Snapshot;

use super::Health;
use crate::limits;
use crate::runtime::{EndpointStats, endpoint_key};

/// Only has the services that are balanced by `BackendUtilization`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Utilizations(BTreeMap<ServiceName, BTreeMap<ClusterName, ClusterUtilization>>);

#[derive(Debug, Clone, Copy)]
struct ClusterUtilization {
    reported: Option<(u16, Instant)>,
    share: f64,
}

impl Utilizations {
    pub(crate) fn percent(&self, service: &ServiceName, cluster: &ClusterName) -> Option<u16> {
        Some(self.0.get(service)?.get(cluster)?.reported?.0)
    }

    /// The fraction of its requests that a cluster keeps.
    pub(crate) fn share(&self, service: &ServiceName, cluster: &ClusterName) -> f64 {
        self.0.get(service).and_then(|all| all.get(cluster)).map_or(1.0, |it| it.share)
    }

    /// A gateway that has had no requests reports nothing, which must not erase another's report.
    pub(super) fn handle_summaries<'a>(
        &mut self,
        cluster: &ClusterName,
        summaries: impl IntoIterator<Item = &'a HealthSummary>,
        now: Instant,
    ) {
        for summary in summaries {
            if let Some(percent) = summary.utilization_percent
                && let Some(known) =
                    self.0.get_mut(&summary.service).and_then(|it| it.get_mut(cluster))
            {
                known.reported = Some((percent, now));
            }
        }
    }
}

impl ClusterUtilization {
    const UNKNOWN: Self = Self { reported: None, share: 1.0 };

    fn adjust(&mut self, threshold: u32, now: Instant) {
        self.reported
            .take_if(|(_, at)| now.saturating_duration_since(*at) >= limits::SUMMARY_AGE_MAX);
        let max = limits::SPILLOVER_ERROR_MAX;
        let room = self.reported.map_or(max, |(it, _)| f64::from(threshold) / f64::from(it.max(1)));
        let step = room.clamp(1.0 / max, max).powf(limits::SPILLOVER_GAIN);
        self.share = (self.share * step).clamp(limits::SPILLOVER_SHARE_MIN, 1.0);
    }
}

impl Health {
    /// Whether any service is balanced by utilization, as of the last `handle_utilization`.
    pub fn has_spillover(&self) -> bool {
        !self.utilizations.0.is_empty()
    }

    /// Reads the local endpoints' reports, and adjusts spillover. Call it once a second.
    pub fn handle_utilization(&mut self, snapshot: &Snapshot, table: &LocalTable, now: Instant) {
        if self.has_spillover() {
            for (cluster, peer) in &self.peers {
                for report in peer.gateways.values().filter_map(|it| it.current_report()) {
                    self.utilizations.handle_summaries(cluster, report.summaries(), now);
                }
            }
        }
        let before = std::mem::take(&mut self.utilizations.0);
        for (service, entry) in &snapshot.traffic {
            let Some(threshold) =
                entry.balancing.as_ref().and_then(|it| it.value.spillover_above())
            else {
                continue;
            };
            let Some(state) = self.runtime.service(service) else { continue };
            let rules = snapshot.routes.get(service).into_iter().flat_map(|it| &it.rules);
            let backends = rules.flat_map(|rule| &rule.backends).map(|it| &it.service);
            let inheriting = backends
                .filter(|it| snapshot.traffic.get(*it).is_none_or(|own| own.balancing.is_none()));
            for backend in inheriting.chain([service]).filter_map(|it| snapshot.services.get(it)) {
                let name = &backend.name;
                let local = mean_percent(&state.endpoints, table, name, now);
                // Another service with the same backend may have had requests.
                if local.is_none() && self.utilizations.0.contains_key(name) {
                    continue;
                }
                let clusters = backend.clusters.keys().map(|cluster| {
                    let known = before.get(name).and_then(|all| all.get(cluster));
                    let mut next = known.copied().unwrap_or(ClusterUtilization::UNKNOWN);
                    if *cluster == table.cluster {
                        next.reported = local.map(|percent| (percent, now));
                    }
                    next.adjust(threshold, now);
                    (cluster.clone(), next)
                });
                self.utilizations.0.insert(name.clone(), clusters.collect_tree());
            }
        }
    }
}

/// An endpoint that rejects calls is full, whatever it reports, and one wrong report cannot make a
/// whole cluster so.
fn mean_percent(
    stats: &EndpointStats,
    table: &LocalTable,
    service: &ServiceName,
    now: Instant,
) -> Option<u16> {
    let usable =
        table.services.get(service)?.iter().filter(|it| it.health != EndpointHealth::Unhealthy);
    let utilization = |(_, address)| {
        let rejected = stats.rejection_rate(stats.load(endpoint_key(address))?, now);
        let reported = stats.utilization(address, now);
        let is_rejecting = rejected > limits::REJECTION_RATE_TOLERATED;
        if is_rejecting { Some(reported.map_or(1.0, |it| it.max(1.0))) } else { reported }
    };
    let mut all: Vec<f64> = usable.flat_map(|it| it.targets()).filter_map(utilization).collect();
    let middle = all.len().checked_sub(1)? / 2;
    let max =
        *all.select_nth_unstable_by(middle, f64::total_cmp).1 + limits::UTILIZATION_SPREAD_MAX;
    let sum: f64 = all.iter().map(|it| it.min(max)).sum();
    Some(f64::round(100.0 * sum / all.len() as f64) as u16)
}
