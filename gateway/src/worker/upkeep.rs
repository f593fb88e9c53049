//! A worker's periodic work, which it does only as often as there is any.
//!
//! | while | a tick every |
//! | --- | --- |
//! | flows begin or end, or peers or tables change | `WORKER_TICK` |
//! | flows or idle connections are open, or a feature needs it | `UPKEEP_INTERVAL` |
//! | otherwise | `LISTEN_RETRY`, or `IDLE_WORKER_TICK` |

use std::collections::BTreeMap;
use std::time::Duration;

use rialto_gateway_tunnel::pool::ConnectionReport;
use rialto_routing::imports;
use rialto_types::traffic::TrafficReport;
use rialto_wire::identity;
use rialto_wire::ticks::next_tick;
use tokio::time::Instant;

use super::{Worker, shortages};
use crate::metrics::{PeerLabel, PeerStats};
use crate::shared::Tables;
use crate::{limits, traffic};

/// Work that is done at most once in its interval, at the first tick after it is due.
#[derive(Debug)]
struct Periodic {
    interval: Duration,
    due: Instant,
}

impl Periodic {
    fn new(interval: Duration) -> Self {
        Self { interval, due: next_tick(interval) }
    }

    fn take_due(&mut self) -> bool {
        let is_due = self.due <= Instant::now();
        if is_due {
            self.due = next_tick(self.interval);
        }
        is_due
    }
}

#[derive(Debug)]
pub(super) struct UpkeepSchedule {
    next_tick: Instant,
    /// Whether anything has happened since the last upkeep.
    has_changes: bool,
    access_log: Periodic,
    upkeep: Periodic,
    listeners: Periodic,
    certificates: Periodic,
}

impl UpkeepSchedule {
    pub(super) fn new() -> Self {
        Self {
            next_tick: Instant::now(),
            has_changes: true,
            access_log: Periodic::new(limits::ACCESS_LOG_DELAY_MAX),
            upkeep: Periodic::new(limits::UPKEEP_INTERVAL),
            listeners: Periodic::new(limits::LISTEN_RETRY),
            certificates: Periodic::new(limits::CERTIFICATE_CHECK_INTERVAL),
        }
    }
}

impl Worker {
    /// Waits until a tick is due. Cancel-safe.
    pub(super) async fn wait_for_tick(&self, schedule: &mut UpkeepSchedule) {
        let timeout = self.shared.health.state.borrow().poll_timeout().map(Instant::from_std);
        let due = schedule.next_tick.min(timeout.unwrap_or(schedule.next_tick));
        if tokio::time::timeout_at(due, self.shared.flows.activity.marked()).await.is_ok() {
            schedule.next_tick = due.min(next_tick(limits::WORKER_TICK));
            tokio::time::sleep_until(schedule.next_tick).await;
        }
    }

    pub(super) fn tick(&self, schedule: &mut UpkeepSchedule) {
        let shared = &self.shared;
        let now = std::time::Instant::now();
        let was_active = shared.flows.activity.take();
        schedule.has_changes |= was_active;
        shared.metrics.workers.update(self.group.index, |it| it.idle_links = None);
        shared.flows.reap_tasks();
        shared.health.state.borrow_mut().handle_timeout(now);
        shared.telemetry.flush();
        shared.telemetry.taps.handle_timeout(now);
        if schedule.access_log.take_due() {
            shared.telemetry.access_log.flush();
        }
        if schedule.upkeep.take_due() {
            schedule.has_changes = was_active;
            self.upkeep(now);
        }
        shared.health.dispatch_notices();
        self.listeners.borrow_mut().reopen_recovered(shared, self.group.index);
        if schedule.listeners.take_due() {
            self.reconcile_listeners();
        }
        if schedule.certificates.take_due() {
            self.close_expired();
        }
        schedule.next_tick = if was_active {
            schedule.access_log.due
        } else if schedule.has_changes || self.needs_upkeep() {
            schedule.upkeep.due
        } else if self.is_first() || self.listeners.borrow().has_problems() {
            // The first worker also updates the findings then.
            schedule.listeners.due
        } else {
            next_tick(limits::IDLE_WORKER_TICK)
        };
    }

    /// Whether time alone changes something that `upkeep` looks at.
    fn needs_upkeep(&self) -> bool {
        self.has_flows()
            || self.http.has_idle_connections()
            || self.shared.telemetry.taps.is_active()
            || self.shared.demand.awaits_expiry()
            || self.shared.health.state.borrow().has_spillover()
    }

    fn upkeep(&self, now: std::time::Instant) {
        let Tables { snapshot, local, .. } = &*self.shared.tables.current();
        self.review_peers();
        self.shared.health.state.borrow_mut().handle_utilization(snapshot, local, now);
        if self.shared.health.state.borrow().has_spillover() {
            self.publish_report();
        }
        // A host may have been revoked while it was being dialled.
        self.reset_revoked_hosts();
        self.http.close_expired();
        self.export_stats();
        self.close_idle_tunnels(now);
        shortages::check_open_files(&self.shared.metrics);
        if self.has_stale_findings.get() {
            self.update_findings();
        }
    }

    fn close_idle_tunnels(&self, now: std::time::Instant) {
        let timeout = self.shared.tables.with(|it| Some(it.snapshot.on_demand()?.idle_timeout));
        let timeout = imports::tunnel_idle_timeout(timeout.unwrap_or(Duration::MAX));
        if self.shared.demand.sweep(timeout, now) && self.shared.demand.is_on_demand() {
            self.update_tunnels();
        }
    }

    /// A connection that waits out an outage must not make its peer look connected.
    fn live_connections(&self) -> Vec<ConnectionReport> {
        let mut connections = self.shared.pool.connections();
        connections.retain(|report| report.idle_time < limits::REPORTED_IDLE_MAX);
        connections
    }

    fn export_stats(&self) {
        let connections = self.live_connections();
        let mut peers: BTreeMap<PeerLabel, PeerStats> = BTreeMap::new();
        for ConnectionReport { peer, stats, .. } in connections.iter().filter(|it| !it.borrowed) {
            let label =
                PeerLabel { cluster: peer.cluster.to_string(), gateway: peer.gateway.to_string() };
            let gauges = PeerStats {
                connections: 1,
                round_trip: stats.round_trip,
                packets_lost: stats.packets_lost,
            };
            peers.entry(label).and_modify(|known| known.merge(&gauges)).or_insert(gauges);
        }
        self.shared.metrics.workers.update(self.group.index, |gauges| {
            let dropped = self.shared.telemetry.access_log.dropped();
            if std::mem::replace(&mut gauges.access_log_dropped, dropped) < dropped {
                shortages::report_dropped_lines(&self.shared.metrics);
            }
            gauges.peers = peers;
        });
    }

    pub(crate) fn report_traffic(&self) -> TrafficReport {
        let connections = self.live_connections();
        let totals = &self.shared.metrics.traffic;
        let now = std::time::Instant::now();
        let mut report = self.shared.telemetry.traffic.take_report(&connections, totals, now);
        if self.frontend.is_some()
            || self.shared.tables.with(|it| it.snapshot.on_demand().is_some())
        {
            traffic::add_failed_links(&mut report, self.shared.pool.unreachable_peers());
        }
        // An edge's connection to its own cluster's relay links no two clusters.
        self.shared.tables.with(|it| report.links.retain(|link| link.cluster != it.local.cluster));
        // Until its next tick, this worker would only repeat these links, so nobody asks it.
        if !self.is_first() && report.entries.is_empty() && !self.has_flows() {
            let links = Some(report.links.clone());
            self.shared.metrics.workers.update(self.group.index, |it| it.idle_links = links);
        }
        report
    }

    /// After its certificate and the grace period have expired, a connection stays open only if the
    /// same peer has another one with a valid certificate.
    fn close_expired(&self) {
        self.shared.pool.close_expired(|certificates| {
            let not_after = identity::peer::not_after(certificates);
            let grace = self.identity.grace();
            not_after.is_ok_and(|end| end.plus(grace) < identity::now())
        });
    }
}
