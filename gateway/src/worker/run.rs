//! The worker's main loop: commands, and changes of its tables.

use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use rialto_routing::admission::rate;
use rialto_routing::authorize::requirements;
use rialto_routing::choose::boundary;
use rialto_routing::health::{self, GatewayZones, HealthReport};
use rialto_routing::imports;
use rialto_types::finding::{Finding, FindingLevel};
use rialto_types::id::ServiceName;
use rialto_wire::identity::{self, ExpectedPeer};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use super::upkeep::UpkeepSchedule;
use super::{Worker, WorkerCommand};
use crate::ingress;
use crate::shared::Tables;

impl Worker {
    pub(super) async fn run(self: Rc<Self>, mut commands: mpsc::Receiver<WorkerCommand>) {
        self.apply_tables(self.shared.tables.with(Tables::clone));
        let http = Rc::clone(&self.http);
        self.shared.flows.spawn(async move { http.close_idle_at_drain().await });
        let now = Instant::now();
        let mut schedule = UpkeepSchedule::new();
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
                () = self.report_due.notified() => self.publish_report(),
                () = self.wait_for_tick(&mut schedule) => self.tick(&mut schedule),
            }
        }
        drop(commands);
        self.close().await;
    }

    pub(crate) fn apply_tables(&self, tables: Tables) {
        let before = self.shared.replace_tables(tables.clone());
        let now = std::time::Instant::now();
        self.shared.flows.activity.mark();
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
        self.shared.health.state.borrow_mut().handle_snapshot(snapshot, now);
        self.update_tunnels();
        self.review_peers();
        self.reconcile_listeners();
        self.publish_report();
    }

    /// A relay, and a gateway that cannot be dialled, keep tunnels to all clusters.
    pub(super) fn update_tunnels(&self) {
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let is_relay = snapshot.clusters.get(&local.cluster).is_some_and(|own| own.relay);
        let needs_all =
            self.frontend.is_none() && (is_relay || self.shared.pool.endpoint().is_outbound_only());
        self.shared.demand.update_clusters(&snapshot, &local.cluster, needs_all);
        self.shared.update_peers();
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

    /// The first worker reports for all, which tell each other of ejections.
    pub(super) fn publish_report(&self) {
        // Peers do not call such a gateway, and could not read the names of its own services.
        if !self.is_first() || self.frontend.is_some() || self.shared.flows.is_replaced() {
            return;
        }
        let Tables { snapshot, local, .. } = self.shared.tables.with(Tables::clone);
        let now = std::time::Instant::now();
        let summaries = self.shared.health.state.borrow().local_summaries(&snapshot, &local, now);
        let dead = health::dead_ports(&snapshot, &local);
        self.shared.pool.publish_report(HealthReport::new(summaries, dead));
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
