//! The worker's main loop: commands, periodic work and shutdown.

use std::rc::Rc;

use rialto_core::{explain, rate};
use rialto_types::api::{ExplainRequest, Explanation};
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::ServiceName;
use tokio::sync::mpsc;
use tokio::time::{MissedTickBehavior, interval};

use super::{
    BTreeMap, Duration, ExpectedPeer, GATEWAY, Instant, PeerId, SocketAddr, Tables, Worker,
    WorkerCommand, health, identity, limits, timeout,
};
use crate::metrics::{PeerLabel, PeerStats, Side};
use crate::trace::Tracer;
use crate::tunnel::pool::ConnectionReport;

enum WorkerEvent {
    Command(WorkerCommand),
    Tick,
    SummaryDue,
    /// The command channel was closed.
    Disconnected,
}

impl Worker {
    pub(super) async fn run(self, mut commands: mpsc::Receiver<WorkerCommand>) {
        self.apply_tables(Tables::clone(&self.shared().tables()));
        let mut ticks = interval(limits::WORKER_TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let log = self.shared().clone();
        self.shared().spawn(async move { log.access_log().flush_periodically().await });
        let http = Rc::clone(&self.inner.http);
        self.shared().spawn(async move { http.reap_idle().await });
        let mut timers = PeriodicTimers::new();
        let within = loop {
            let event = tokio::select! {
                biased;
                command = commands.recv() => {
                    command.map_or(WorkerEvent::Disconnected, WorkerEvent::Command)
                }
                () = self.inner.summary_due.notified() => WorkerEvent::SummaryDue,
                _ = ticks.tick() => WorkerEvent::Tick,
            };
            match event {
                WorkerEvent::Command(WorkerCommand::Snapshot { snapshot, runtime, done }) => {
                    let local = std::sync::Arc::clone(&self.shared().tables().local);
                    self.apply_tables(Tables { snapshot, local, runtime });
                    // The requester may be gone by now, so send errors are ignored here and below.
                    let _ = done.send(());
                }
                WorkerEvent::Command(WorkerCommand::Table { table, done }) => {
                    self.apply_tables(Tables {
                        local: table,
                        ..Tables::clone(&self.shared().tables())
                    });
                    let _ = done.send(());
                }
                WorkerEvent::Command(WorkerCommand::Renew) => self.shared().pool().renew(),
                WorkerEvent::Command(WorkerCommand::Recheck { rotated }) => {
                    self.recheck_identities(&rotated)
                }
                WorkerEvent::Command(WorkerCommand::Explain { request, reply }) => {
                    let _ = reply.send(self.explain(&request));
                }
                WorkerEvent::Command(WorkerCommand::Ejected { transport, address, duration }) => {
                    let event =
                        health::HealthEvent::EjectedElsewhere { transport, address, duration };
                    self.shared().observe(event);
                    self.inner.summary_due.notify_one();
                }
                WorkerEvent::Command(WorkerCommand::Traffic { reply }) => {
                    let _ = reply.send(self.report_traffic());
                }
                WorkerEvent::Command(WorkerCommand::Inspect { reply }) => {
                    let _ = reply.try_send(self.inspect());
                }
                WorkerEvent::Command(WorkerCommand::Stop { within }) => break within,
                WorkerEvent::Disconnected => break Duration::ZERO,
                WorkerEvent::SummaryDue => self.publish_summary(),
                WorkerEvent::Tick => self.tick(&mut timers),
            }
        };
        self.stop(within).await;
    }

    pub(super) fn apply_tables(&self, tables: Tables) {
        let before = self.shared().replace_tables(tables.clone());
        let Tables { snapshot, local, .. } = &tables;
        if !(before.snapshot.traffic.is_empty() && snapshot.traffic.is_empty()) {
            self.shared().health().borrow_mut().handle_policies(snapshot, local);
        }
        if self.shared().is_first() {
            self.shared().metrics().traffic.set_callers(&local.cluster, snapshot);
        }
        if !std::sync::Arc::ptr_eq(&before.local, local) {
            let tables = (&*before.local, &**local);
            let now = std::time::Instant::now();
            self.shared().health().borrow_mut().handle_table(snapshot, tables, now);
        }
        // Routes and policies concern neither peers nor listeners.
        if before.snapshot.clusters == snapshot.clusters
            && before.snapshot.services == snapshot.services
            && std::sync::Arc::ptr_eq(&before.local, local)
        {
            return;
        }
        let others = snapshot.clusters.values().filter(|entry| entry.name != local.cluster);
        let peers: BTreeMap<PeerId, SocketAddr> = others
            .flat_map(|entry| {
                entry.gateways.iter().map(|gateway| {
                    let cluster = entry.name.clone();
                    (PeerId { cluster, gateway: gateway.id.clone() }, gateway.address)
                })
            })
            .collect();
        self.shared().health().borrow_mut().handle_snapshot(snapshot);
        self.shared().pool().set_peers(&peers);
        self.reconcile();
        self.publish_summary();
    }

    /// Opens and closes listeners, and updates the findings.
    fn reconcile(&self) {
        self.inner.listeners.borrow_mut().reconcile(self.shared());
        if self.shared().is_first() {
            let mut findings = self.inner.listeners.borrow().findings();
            let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
            findings.extend(unmeasured(rate::unmeasured(&snapshot, &local)));
            self.shared().metrics().set_findings(findings);
        }
    }

    fn tick(&self, timers: &mut PeriodicTimers) {
        let now = std::time::Instant::now();
        let elapsed = now.saturating_duration_since(self.shared().tick(now));
        self.shared().reap_tasks();
        if elapsed > 2 * limits::WORKER_TICK {
            let paused = elapsed - limits::WORKER_TICK;
            self.shared().health().borrow_mut().handle_pause(paused, now);
        }
        let connections = self.shared().pool().connections();
        for report in connections.iter().filter(|report| report.idle_time < limits::WORKER_TICK) {
            let path =
                health::PathStats { rtt: report.stats.round_trip, pto: report.stats.probe_timeout };
            let peer = super::as_ref(&report.peer);
            self.shared().observe(health::HealthEvent::PeerSeen { peer, path });
        }
        self.shared().health().borrow_mut().handle_timeout(now);
        self.shared().dispatch_notices();
        [Side::Near, Side::Far].into_iter().for_each(|side| self.shared().counters(side).flush());
        self.shared().tracer().into_iter().for_each(Tracer::flush);
        if timers.is_due(limits::SUMMARY_INTERVAL, |timers| &mut timers.summary) {
            self.publish_summary();
            self.export_stats(&connections);
        }
        self.inner.listeners.borrow_mut().reopen(self.shared());
        if timers.is_due(limits::LISTEN_RETRY, |timers| &mut timers.listen) {
            self.reconcile();
        }
        if timers.is_due(limits::CERTIFICATE_CHECK_INTERVAL, |timers| &mut timers.certificates) {
            self.close_expired();
        }
    }

    fn export_stats(&self, connections: &[ConnectionReport]) {
        let mut peers: BTreeMap<PeerLabel, PeerStats> = BTreeMap::new();
        for ConnectionReport { peer, stats, .. } in connections {
            let label =
                PeerLabel { cluster: peer.cluster.to_string(), gateway: peer.gateway.to_string() };
            let gauges = PeerStats {
                connections: 1,
                round_trip: stats.round_trip,
                packets_lost: stats.packets_lost,
            };
            peers.entry(label).and_modify(|known| known.merge(&gauges)).or_insert(gauges);
        }
        self.shared().update_stats(|gauges| {
            gauges.access_log_dropped = self.shared().access_log().dropped();
            gauges.peers = peers;
        });
    }

    fn report_traffic(&self) -> rialto_types::traffic::TrafficReport {
        let connections = self.shared().pool().connections();
        let totals = &self.shared().metrics().traffic;
        self.shared().traffic().report(&connections, totals, std::time::Instant::now())
    }

    fn publish_summary(&self) {
        let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
        let now = std::time::Instant::now();
        let summaries = self.shared().health().borrow().summaries(&snapshot, &local, now);
        self.shared().pool().publish_summary(summaries, health::dead_ports(&snapshot, &local));
    }

    fn recheck_identities(&self, rotated: &identity::TrustBundle) {
        let bundle = self.inner.identity.bundle();
        self.shared().pool().close_if("trust was withdrawn", |certificates| {
            // An old connection may outlive its certificate, so only the issuing CA is checked.
            let Ok(validity) = identity::peer::validity(certificates) else { return true };
            let now = validity.verified_at(identity::now(), Duration::MAX);
            let expected = ExpectedPeer::Role(GATEWAY);
            let refuses =
                |bundle| identity::peer::verify(certificates, bundle, &expected, now).is_err();
            refuses(&bundle) && refuses(rotated)
        });
    }

    /// After its certificate and the grace period have expired, a connection stays open only if the
    /// same peer has another one with a valid certificate.
    fn close_expired(&self) {
        self.shared().pool().close_expired(|certificates| {
            let not_after = identity::peer::not_after(certificates);
            let grace = self.inner.identity.grace();
            not_after.is_ok_and(|end| end.plus(grace) < identity::now())
        });
    }

    fn explain(&self, request: &ExplainRequest) -> Explanation {
        let Tables { snapshot, local, .. } = Tables::clone(&self.shared().tables());
        let health = self.shared().health().borrow();
        let view = explain::LocalView { table: &local, health: &health };
        let now = (std::time::Instant::now(), identity::now());
        let mut explanation = explain::explain(&snapshot, Some(view), request, now, rand::random());
        self.shared().pool().explain_transports(&mut explanation.steps);
        Explanation { gateway: Some(self.inner.gateway.clone()), ..explanation }
    }

    /// Stops accepting, and lets open flows finish for at most `within`.
    async fn stop(&self, within: Duration) {
        let deadline = Instant::now() + within;
        let shared = self.shared();
        shared.drain();
        self.inner.listeners.borrow_mut().close_tcp();
        shared.pool().announce_draining();
        let left = || deadline.saturating_duration_since(Instant::now());
        // UDP flows do not end by themselves.
        let _ = timeout(left().min(limits::UDP_DRAIN_TIME), shared.no_flows(Side::Near)).await;
        self.inner.listeners.borrow_mut().close_all();
        // Outbound flows first, because they may still need to open streams.
        let timed_out = timeout(left(), shared.no_flows(Side::Near)).await.is_err()
            || timeout(left(), shared.pool().drain()).await.is_err()
            || timeout(left(), shared.no_flows(Side::Far)).await.is_err();
        if timed_out {
            let [near, far] = [Side::Near, Side::Far].map(|side| shared.open_flows(side));
            tracing::warn!(near, far, "closing flows that are still open after `drainTimeMax`");
        }
        shared.abort_tasks().await;
        shared.access_log().flush();
        shared.tracer().into_iter().for_each(Tracer::flush);
        [Side::Near, Side::Far].into_iter().for_each(|side| shared.counters(side).flush());
        shared.pool().close("the gateway stopped").await;
    }
}

/// The finding for services whose rate limits depend on endpoint load that is not reported.
fn unmeasured<'a>(mut services: impl Iterator<Item = &'a ServiceName>) -> Option<Finding> {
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

impl PeriodicTimers {
    fn new() -> Self {
        let now = Instant::now();
        Self { summary: now, listen: now, certificates: now }
    }

    fn is_due(&mut self, every: Duration, of: impl Fn(&mut Self) -> &mut Instant) -> bool {
        let now = Instant::now();
        let last = of(self);
        if now.duration_since(*last) < every {
            return false;
        }
        *last = now;
        true
    }
}
