//! The worker's main loop: commands and periodic work.

use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_tunnel::pool::ConnectionReport;
use rialto_routing::admission::rate;
use rialto_routing::authorize::requirements;
use rialto_routing::choose::boundary;
use rialto_routing::health::{self, GatewayZones, HealthEvent};
use rialto_routing::imports;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::ServiceName;
use rialto_wire::identity::{self, ExpectedPeer};
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use super::{Worker, WorkerCommand, shortages};
use crate::metrics::{PeerLabel, PeerStats};
use crate::shared::Tables;
use crate::{ingress, limits, traffic};

impl Worker {
    pub(super) async fn run(self: Rc<Self>, mut commands: mpsc::Receiver<WorkerCommand>) {
        self.apply_tables(self.shared.tables.with(Tables::clone));
        let mut ticks = interval(limits::WORKER_TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let flows = &self.shared.flows;
        let shared = Rc::clone(&self.shared);
        flows.spawn(async move { shared.telemetry.access_log.flush_periodically().await });
        let http = Rc::clone(&self.http);
        flows.spawn(async move { http.reap_idle().await });
        let now = Instant::now();
        let mut timers = PeriodicTimers { summary: now, listen: now, certificates: now };
        // Commands and timers continue during the drain, so policies and trust still apply.
        let mut deadline: Option<Instant> = None;
        let mut drained = pin!(self.drain());
        let mut has_commands = true;
        loop {
            tokio::select! {
                biased;
                command = commands.recv(), if has_commands => match command {
                    Some(WorkerCommand::Request(serve)) => serve(&self),
                    Some(WorkerCommand::Stop { within }) => {
                        deadline = deadline.into_iter().chain([Instant::now() + within]).min();
                    }
                    None => {
                        has_commands = false;
                        deadline.get_or_insert_with(Instant::now);
                    }
                },
                () = &mut drained, if deadline.is_some() => break,
                () = sleep_until(deadline.unwrap_or(now)), if deadline.is_some() => break,
                () = self.summary_due.notified() => self.publish_summary(),
                _ = ticks.tick() => self.tick(&mut timers),
            }
        }
        drop(commands);
        self.close().await;
    }

    pub(crate) fn apply_tables(&self, tables: Tables) {
        let before = self.shared.replace_tables(tables.clone());
        let Tables { snapshot, local, .. } = &tables;
        let edge = tables.frontend.as_ref().map(|it| it.caller());
        let zones = GatewayZones::from_table(&local.zones, &self.gateway, edge);
        self.shared.health.state.borrow_mut().zones = zones.unwrap_or_else(|| self.zones.clone());
        if !(before.snapshot.traffic.is_empty() && snapshot.traffic.is_empty()) {
            self.shared.health.state.borrow_mut().handle_policies(snapshot, local);
        }
        if self.is_first() {
            self.shared.metrics.traffic.set_caller_labels(&local.cluster, snapshot);
        }
        if !std::sync::Arc::ptr_eq(&before.local, local) {
            self.reset_revoked_hosts();
            let tables = (&*before.local, &**local);
            let now = std::time::Instant::now();
            self.shared.health.state.borrow_mut().handle_table(snapshot, tables, now);
        }
        // Routes and policies concern no listener, and only the tunnels that open on demand.
        if before.snapshot.clusters == snapshot.clusters
            && before.snapshot.services == snapshot.services
            && before.snapshot.on_demand() == snapshot.on_demand()
            && std::sync::Arc::ptr_eq(&before.local, local)
        {
            if self.shared.demand.is_on_demand() {
                self.update_tunnels();
            }
            if tables.frontend.is_some() {
                self.listeners.borrow_mut().reconcile(&self.shared, self.group.index);
                self.has_stale_findings.set(true);
            }
            return;
        }
        let relays = imports::relay_clusters(snapshot, &local.cluster, self.frontend.is_some());
        let is_relay = snapshot.clusters.get(&local.cluster).is_some_and(|own| own.relay);
        self.shared.pool.avoid_relays(boundary::avoided_relays(snapshot, &local.cluster, &relays));
        self.shared.pool.set_relays(relays, is_relay);
        self.shared.health.state.borrow_mut().handle_snapshot(snapshot);
        self.update_tunnels();
        self.reconcile_listeners();
        self.publish_summary();
    }

    /// A relay, and a gateway that cannot be dialled, keep tunnels to all clusters.
    fn update_tunnels(&self) {
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let is_relay = snapshot.clusters.get(&local.cluster).is_some_and(|own| own.relay);
        let needs_all =
            self.frontend.is_none() && (is_relay || self.shared.pool.endpoint().is_outbound_only());
        self.shared.demand.update_clusters(&snapshot, &local.cluster, needs_all);
        self.shared.update_peers();
    }

    fn close_idle_tunnels(&self, now: std::time::Instant) {
        let timeout = self.shared.tables.with(|it| Some(it.snapshot.on_demand()?.idle_timeout));
        let timeout = imports::tunnel_idle_timeout(timeout.unwrap_or(Duration::MAX));
        if self.shared.demand.sweep(timeout, now) && self.shared.demand.is_on_demand() {
            self.update_tunnels();
        }
    }

    /// Opens and closes listeners, and updates the findings.
    pub(super) fn reconcile_listeners(&self) {
        self.listeners.borrow_mut().reconcile(&self.shared, self.group.index);
        self.update_findings();
    }

    pub(crate) fn update_findings(&self) {
        self.has_stale_findings.set(false);
        if self.shared.flows.is_replaced() {
            // The new process reports on this machine.
            self.shared.metrics.set_findings(Vec::new());
        } else if self.is_first() {
            let tables = self.shared.tables.current();
            let listeners = self.listeners.borrow();
            let mut findings = match self.frontend {
                Some(frontend) => frontend.findings(&tables, &listeners.failed),
                None => ingress::findings(&listeners.failed),
            };
            findings.extend(listeners.contested_ports());
            findings.extend(self.shared.loops.findings(&tables));
            let unreported = rate::services_without_usage(&tables.snapshot, &tables.local);
            findings.extend(missing_load_finding(unreported));
            findings.extend(self.shared.pool.endpoint().paths.findings(&self.gateway));
            findings.extend(self.shared.tokens.keys.findings());
            findings.extend(self.shared.metrics.filters.findings());
            findings.extend(self.caller_tls.as_ref().and_then(|it| it.finding()));
            findings.extend(self.shared.metrics.recent_failures.findings());
            findings.extend(requirements::missing_authorizers(&tables.snapshot, &tables.local));
            findings.extend(self.shared.metrics.endpoint_tls.findings(&tables.local.tls));
            findings.extend(self.shared.metrics.memory.finding());
            findings.extend(self.shared.metrics.shared_addresses.borrow().clone());
            self.shared.metrics.set_findings(findings);
        }
    }

    fn tick(&self, timers: &mut PeriodicTimers) {
        let now = std::time::Instant::now();
        self.shared.flows.reap_tasks();
        self.shared.health.handle_tick(now);
        let connections = self.live_connections();
        let to_gateways = connections.iter().filter(|report| self.is_call_target(&report.peer));
        for report in to_gateways.filter(|report| report.idle_time < limits::WORKER_TICK) {
            let path = super::path_stats(&report.stats);
            let peer = super::peer_ref(&report.peer);
            self.shared.health.observe(HealthEvent::PeerSeen { peer, path });
        }
        self.shared.health.state.borrow_mut().handle_timeout(now);
        self.shared.health.dispatch_notices();
        self.shared.telemetry.flush();
        self.shared.telemetry.taps.handle_timeout(now);
        if reset_if_due(&mut timers.summary, limits::SUMMARY_INTERVAL) {
            let Tables { snapshot, local, .. } = &*self.shared.tables.current();
            self.shared.health.state.borrow_mut().handle_utilization(snapshot, local, now);
            self.publish_summary();
            // A host may have been revoked while it was being dialled.
            self.reset_revoked_hosts();
            self.export_stats(&connections);
            self.close_idle_tunnels(now);
            shortages::check_open_files(&self.shared.metrics);
            if self.has_stale_findings.get() {
                self.update_findings();
            }
        }
        self.listeners.borrow_mut().reopen_recovered(&self.shared, self.group.index);
        if reset_if_due(&mut timers.listen, limits::LISTEN_RETRY) {
            self.reconcile_listeners();
        }
        if reset_if_due(&mut timers.certificates, limits::CERTIFICATE_CHECK_INTERVAL) {
            self.close_expired();
        }
    }

    /// A connection that waits out an outage must not make its peer look connected.
    fn live_connections(&self) -> Vec<ConnectionReport> {
        let mut connections = self.shared.pool.connections();
        connections.retain(|report| report.idle_time < limits::REPORTED_IDLE_MAX);
        connections
    }

    fn export_stats(&self, connections: &[ConnectionReport]) {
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

    pub(crate) fn report_traffic(&self) -> rialto_types::traffic::TrafficReport {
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
        report
    }

    fn publish_summary(&self) {
        // Peers do not call such a gateway, and could not read the names of its own services.
        if self.frontend.is_some() || self.shared.flows.is_replaced() {
            return;
        }
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let now = std::time::Instant::now();
        let summaries = self.shared.health.state.borrow().local_summaries(&snapshot, &local, now);
        self.shared.pool.publish_summary(summaries, health::dead_ports(&snapshot, &local));
    }

    /// Connections that were authenticated by a CA in `rotated` may stay open.
    pub(crate) fn recheck_identities(&self, rotated: &identity::TrustBundle) {
        let bundle = self.identity.bundle();
        self.shared.pool.close_if("trust was withdrawn", |certificates| {
            // An old connection may outlive its certificate, so only the issuing CA is checked.
            let Ok(validity) = identity::peer::validity(certificates) else { return true };
            let now = validity.verification_time(identity::now(), Duration::MAX);
            let expected = ExpectedPeer::TunnelClient;
            let refuses =
                |bundle| identity::peer::verify(certificates, bundle, &expected, now).is_err();
            refuses(&bundle) && refuses(rotated)
        });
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

/// The finding for services whose rate limits depend on endpoint load that is not reported.
fn missing_load_finding<'a>(
    mut services: impl Iterator<Item = &'a ServiceName>,
) -> Option<Finding> {
    let first = services.next()?;
    let others = match services.count() {
        0 => String::new(),
        count => format!(" (and {count} other services)"),
    };
    let text = format!(
        "the rate limits with `above` of {first}{others} are not enforced: the endpoints' load is \
         not reported"
    );
    let fix = "return the header `endpoint-load-metrics` in responses to its HTTP health check; in \
         Kubernetes, install metrics-server and set resource requests or limits for its pods";
    Some(Finding::new("usage", FindingLevel::Warning, text).with_fix(fix))
}

/// When each periodic task last ran.
struct PeriodicTimers {
    summary: Instant,
    listen: Instant,
    certificates: Instant,
}

fn reset_if_due(last: &mut Instant, every: Duration) -> bool {
    let is_due = last.elapsed() >= every;
    if is_due {
        *last = Instant::now();
    }
    is_due
}
