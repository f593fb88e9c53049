//! Tracks when each health level last changed, as observed by this node since it started.

use std::collections::BTreeMap;

use rialto_types::id::{ClusterName, ServiceName, Timestamp};
use rialto_types::view::Level;

use super::FederationView;

/// Health levels with the time of their last change, which is unknown for those first observed.
#[derive(Debug, Clone, Default)]
pub struct LevelHistory {
    overall: Option<TimedLevel>,
    services: BTreeMap<ServiceName, ServiceLevels>,
    clusters: BTreeMap<ClusterName, TimedLevel>,
    has_observed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct TimedLevel {
    level: Level,
    since: Option<Timestamp>,
}

#[derive(Debug, Clone)]
struct ServiceLevels {
    overall: TimedLevel,
    clusters: BTreeMap<ClusterName, TimedLevel>,
}

impl LevelHistory {
    pub fn observe(&mut self, view: &FederationView) {
        let now = view.now;
        let has_observed = self.has_observed;
        let update = |timed: Option<TimedLevel>, level: Level| match timed {
            Some(timed) if timed.level == level => timed,
            Some(_) => TimedLevel { level, since: Some(now) },
            // A new item's level dates from now, except on the first observation.
            None => TimedLevel { level, since: has_observed.then_some(now) },
        };
        self.overall = Some(update(self.overall, view.overall_level()));
        self.services.retain(|name, _| view.rows.contains_key(name));
        for (name, row) in &view.rows {
            let before = self.services.remove(name);
            let timed = update(before.as_ref().map(|before| before.overall), row.level);
            let before = before.map(|before| before.clusters).unwrap_or_default();
            let cells = row.clusters.iter().map(|cell| {
                (cell.name.clone(), update(before.get(&cell.name).copied(), cell.level))
            });
            let clusters = cells.collect();
            self.services.insert(name.clone(), ServiceLevels { overall: timed, clusters });
        }
        self.clusters.retain(|name, _| view.component_health.contains_key(name));
        for (name, (level, _)) in &view.component_health {
            let timed = update(self.clusters.get(name).copied(), *level);
            self.clusters.insert(name.clone(), timed);
        }
        self.has_observed = true;
    }

    pub(super) fn overall_since(&self) -> Option<Timestamp> {
        self.overall.and_then(|timed| timed.since)
    }

    pub(super) fn service_since(&self, service: &ServiceName) -> Option<Timestamp> {
        self.services.get(service).and_then(|service| service.overall.since)
    }

    pub(super) fn service_since_in(
        &self,
        service: &ServiceName,
        cluster: &ClusterName,
    ) -> Option<Timestamp> {
        self.services.get(service)?.clusters.get(cluster)?.since
    }

    /// When the level of the cluster's agent and gateways last changed.
    pub(super) fn cluster_since(&self, cluster: &ClusterName) -> Option<Timestamp> {
        self.clusters.get(cluster).and_then(|timed| timed.since)
    }
}
