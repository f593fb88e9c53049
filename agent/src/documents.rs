//! The agent's main loop: turns registry, health check and gateway events into the local table and
//! the report.
//!
//! ```text
//!   provider ─┐                         ┌─▶ health check targets
//!   checks ───┼─▶ EventLoop: Aggregator ┼─▶ table
//!   gateways ─┘                         └─▶ report, summaries
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use crate::discovery::publish::GatewayPresence;
use crate::edge::backend_tls::TlsUpdate;
use crate::limits;
use crate::machines::merge;
use crate::machines::roster::{MachineReport, Roster};
use crate::refused_exports::OversizedServices;
use rialto_routing::edge::PortsByService;
use rialto_types::backend_tls::TlsTable;
use rialto_types::edge::CertificateFiles;
use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_types::id::{InstanceId, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::report::{HealthSummary, VirtualIps};
use rialto_types::snapshot::Snapshot;
use rialto_types::usage::EndpointUsage;
use rialto_wire::identity::file;
use tokio::sync::{mpsc, watch};

use crate::aggregate::{Aggregator, CheckTarget, VersionedReport};
use crate::check::{CheckResult, CheckTargets};
use crate::config::Config;
use crate::events::{send_if_changed, sleep_until};
use crate::external::ExternalRegistry;
use crate::feed;
use crate::gateways::{Advertised, GatewayTracker};
use crate::metrics::Metrics;
use crate::provider::{self, Provider};

mod findings;

/// What the loop publishes. Only the loop may keep these senders: dropping them ends the streams
/// of gateways and DNS proxies.
#[derive(Default)]
pub(crate) struct Outputs {
    pub(crate) table: watch::Sender<Option<Arc<LocalTable>>>,
    pub(crate) report: watch::Sender<Option<VersionedReport>>,
    pub(crate) summaries: watch::Sender<Arc<Vec<HealthSummary>>>,
    /// For the fleet's other agents.
    pub(crate) machine: watch::Sender<Option<Arc<MachineReport>>>,
    pub(crate) check_targets: watch::Sender<CheckTargets>,
    /// Current registry errors.
    pub(crate) errors: watch::Sender<Vec<String>>,
    /// Findings about registry errors and failing endpoints.
    pub(crate) findings: watch::Sender<Vec<Finding>>,
    /// The virtual IPs that the platform assigned to imported services; `None` until the registry
    /// is read.
    pub(crate) virtual_ips: watch::Sender<Option<VirtualIps>>,
    /// For Gateways in files. Unlike the report, it does not wait for the BackendTLSPolicies.
    pub(crate) services: watch::Sender<Option<PortsByService>>,
    pub(crate) oversized: watch::Sender<OversizedServices>,
    pub(crate) gateways: watch::Sender<GatewayPresence>,
    /// Running gateways whose address is unknown.
    pub(crate) unaddressed: watch::Sender<Vec<InstanceId>>,
    /// Whether the platform still sends connections to gateways that are being stopped.
    pub(crate) routing: watch::Sender<provider::TerminatingPods>,
}

/// The loop's inputs other than the registry.
pub(crate) struct Inputs {
    pub(crate) check_results: mpsc::Receiver<CheckResult>,
    pub(crate) gateway_events: mpsc::Receiver<feed::FeedEvent>,
    /// Endpoint load as the platform reports it.
    pub(crate) usage: watch::Receiver<BTreeMap<ServiceName, EndpointUsage>>,
    pub(crate) external: watch::Receiver<Option<Arc<ExternalRegistry>>>,
    pub(crate) tls: watch::Receiver<TlsUpdate>,
    pub(crate) roster: watch::Receiver<Roster>,
    pub(crate) snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
}

pub(crate) struct EventLoop {
    inputs: Inputs,
    aggregator: Aggregator,
    gateways: GatewayTracker,
    gateways_file: PathBuf,
    metrics: Arc<Metrics>,
    outputs: Outputs,
    /// Why endpoints fail their health checks.
    failing: BTreeMap<CheckTarget, String>,
    /// Registry objects that cannot be parsed.
    skipped: Vec<String>,
    /// The provider's latest registry, without the external services.
    discovered: Option<provider::Registry>,
    /// About external services and BackendTLSPolicies.
    added_findings: Vec<Finding>,
    /// From this machine's BackendTLSPolicies alone.
    own_tls: Arc<TlsTable>,
    client_certificate: Option<CertificateFiles>,
}

impl EventLoop {
    pub(crate) fn new(
        config: &Config,
        aggregator: Aggregator,
        inputs: Inputs,
        metrics: Arc<Metrics>,
        outputs: Outputs,
    ) -> Self {
        let gateways_file = config.data_folder.join("gateways.json");
        let persisted = load_gateways(&gateways_file);
        let gateways = GatewayTracker::restore(persisted, Instant::now());
        Self {
            inputs,
            aggregator,
            gateways,
            gateways_file,
            metrics,
            outputs,
            failing: BTreeMap::new(),
            skipped: Vec::new(),
            discovered: None,
            added_findings: Vec::new(),
            own_tls: Arc::default(),
            client_certificate: config
                .backend_tls
                .client_certificate
                .clone()
                .map(|it| CertificateFiles { chain: it.certificate_file, key: it.key_file }),
        }
    }

    /// Runs until an input channel closes.
    pub(crate) async fn run(mut self, mut provider: impl Provider) {
        self.aggregator.handle_gateways(self.gateways.advertised());
        // Documents without the external services would withdraw them.
        if self.inputs.external.wait_for(Option::is_some).await.is_err() {
            return;
        }
        let mut published = Instant::now();
        let mut results_due = None;
        let mut roster_due = None;
        loop {
            tokio::select! {
                event = provider.next() => self.handle_registry(event),
                Ok(()) = self.inputs.external.changed() => self.apply_registry(),
                Ok(()) = self.inputs.tls.changed() => self.apply_registry(),
                Ok(()) = self.inputs.roster.changed(), if roster_due.is_none() => {
                    roster_due = Some(published + limits::ROSTER_INTERVAL);
                    continue;
                }
                () = sleep_until(roster_due) => {
                    roster_due = None;
                    self.apply_registry();
                }
                checked = self.inputs.check_results.recv() => {
                    let Some(checked) = checked else { return };
                    self.handle_check(checked);
                    results_due = Some(published + limits::CHECK_RESULTS_INTERVAL);
                    continue;
                }
                () = sleep_until(results_due) => {}
                Ok(()) = self.inputs.snapshot.changed() => {
                    let snapshot = self.inputs.snapshot.borrow_and_update().clone();
                    let subsets = snapshot.map(|it| it.subsets.clone()).unwrap_or_default();
                    if !self.aggregator.handle_subsets(subsets) {
                        continue;
                    }
                }
                event = self.inputs.gateway_events.recv() => match event {
                    Some(event) => self.handle_gateway(event).await,
                    None => return,
                },
                // The sender is dropped if the platform reports no load.
                Ok(()) = self.inputs.usage.changed() => {
                    self.aggregator.handle_usage(self.inputs.usage.borrow_and_update().clone());
                }
                () = sleep_until(self.gateways.poll_timeout()) => {
                    self.gateways.handle_timeout(Instant::now());
                    self.sync_gateways().await;
                }
            }
            self.publish();
            (published, results_due) = (Instant::now(), None);
        }
    }

    fn handle_registry(&mut self, event: provider::RegistryEvent) {
        match event {
            provider::RegistryEvent::Replaced(registry) => {
                let services = registry.services.len();
                tracing::info!(services, callers = registry.callers.len(), "registry read");
                let errors: Vec<String> = registry.errors.iter().map(ToString::to_string).collect();
                self.metrics.count_registry_read(if errors.is_empty() { "good" } else { "bad" });
                let virtual_ips = Some(registry.virtual_ips.clone().unwrap_or_default());
                send_if_changed(&self.outputs.virtual_ips, virtual_ips);
                if self.aggregator.report().is_none() {
                    let named = registry.gateways.keys().cloned();
                    self.gateways.handle_discovered(named, Instant::now());
                    self.aggregator.handle_gateways(self.gateways.advertised());
                }

                self.outputs.routing.send_replace(registry.routing.clone());
                self.discovered = Some(registry);
                self.apply_registry();
                self.outputs.errors.send_replace(errors);
            }
            provider::RegistryEvent::Failed(errors) => {
                for fault in &errors {
                    tracing::error!(%fault, "the registry is invalid and is not applied");
                }
                self.metrics.count_registry_read("bad");
                self.outputs.errors.send_replace(errors.iter().map(ToString::to_string).collect());
            }
        }
    }

    /// Passes the discovered and the external services on to the aggregator and the health checks.
    fn apply_registry(&mut self) {
        let Some(mut registry) = self.discovered.clone() else { return };
        let roster = self.inputs.roster.borrow_and_update().clone();
        if roster.awaits_peer {
            return;
        }
        merge::add_machines(&mut registry, &roster);
        self.skipped.clone_from(&registry.skipped);
        let external = self.inputs.external.borrow_and_update().clone().unwrap_or_default();
        self.added_findings = external.add_to(&mut registry);
        let tls = self.inputs.tls.borrow_and_update().clone();
        self.added_findings.extend(tls.findings(&registry));
        if !self.outputs.services.is_closed() {
            let services = registry.services.keys().map(|it| (it.clone(), registry.ports_of(it)));
            send_if_changed(&self.outputs.services, Some(Arc::new(services.collect())));
        }
        let Some(policies) = tls.policies else { return };
        let client_certificate = self.client_certificate.clone();
        self.own_tls =
            Arc::new(TlsTable { client_certificate, ..policies.table(|it| registry.ports_of(it)) });
        registry.tls = merge::with_peer_tls(&self.own_tls, &roster);
        self.aggregator.handle_registry(registry);
        let checks = self.aggregator.check_targets();
        self.failing.retain(|target, _| checks.contains_key(target));
        self.outputs.check_targets.send_replace(Arc::new(checks));
    }

    fn handle_check(&mut self, checked: CheckResult) {
        let CheckResult { target, health, why, usage } = checked;
        match why {
            Some(why) => {
                tracing::warn!(service = %target.service, why, "a health check fails");
                self.failing.insert(target.clone(), why);
            }
            None => {
                self.failing.remove(&target);
            }
        }
        self.aggregator.handle_check(target, health, usage);
    }

    async fn handle_gateway(&mut self, event: feed::FeedEvent) {
        match event {
            feed::FeedEvent::GatewayConnected { id, stated } => {
                if !self.gateways.handle_connected(id.clone(), stated) {
                    let limit = limits::GATEWAYS_PER_CLUSTER_MAX;
                    tracing::error!(%id, limit, "the cluster has too many gateways");
                    self.metrics.count_refused("gateways");
                }
            }
            feed::FeedEvent::TableAhead { epoch, revision } => {
                self.aggregator.handle_table_ahead(epoch, revision)
            }
            feed::FeedEvent::GatewayDisconnected { id, stated } => {
                self.gateways.handle_disconnected(&id, stated, Instant::now());
            }
        }
        self.sync_gateways().await;
    }

    async fn sync_gateways(&mut self) {
        let gateways = self.gateways.advertised();
        if gateways == *self.aggregator.gateways() {
            return;
        }
        self.metrics.gateways.set(i64::try_from(gateways.len()).unwrap_or(i64::MAX));
        let bytes = serde_json::to_vec(&gateways).expect("addresses are JSON");
        self.aggregator.handle_gateways(gateways);
        let path = self.gateways_file.clone();
        let write = move || file::write_private(&path, &bytes);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            let error = Chain(&error);
            tracing::warn!(%error, "cannot persist the gateway list for the next start");
        }
    }

    fn machine_report(&self) -> Option<Arc<MachineReport>> {
        self.inputs.roster.borrow().own?;
        let (own, table) = (self.discovered.as_ref()?, self.aggregator.table()?);
        let mut gateways = self.aggregator.report()?.report.gateways.clone();
        gateways.retain(|it| self.aggregator.gateways().contains_key(&it.id));
        Some(Arc::new(MachineReport {
            namespaces: own.namespaces.clone(),
            services: merge::shared_services(own, table),
            stale_sources: own.stale_sources.clone(),
            callers: own.callers.clone(),
            tls: self.own_tls.clone(),
            table: Some(self.inputs.roster.borrow().table.clone()),
            gateways,
            ..MachineReport::default()
        }))
    }

    fn publish(&mut self) {
        let changed = self.aggregator.refresh();
        send_if_changed(&self.outputs.machine, self.machine_report());
        let has_registry = self.discovered.is_some();
        let mut findings =
            findings::collect(&self.outputs.errors.borrow(), has_registry, &self.failing);
        findings.extend(self.added_findings.iter().cloned());
        findings.extend(self.gateways.duplicate_ids().map(findings::duplicate_id));
        let unreported = self.aggregator.unreported_reasons().map(str::to_owned);
        let skipped: Vec<String> = self.skipped.iter().cloned().chain(unreported).collect();
        findings.extend(findings::skipped_objects(&skipped));
        send_if_changed(&self.outputs.findings, findings);
        if changed.table
            && let Some(table) = self.aggregator.table()
        {
            self.metrics.set_endpoints(table);
            self.outputs.table.send_replace(Some(table.clone()));
        }
        if changed.report
            && let Some(report) = self.aggregator.report()
        {
            self.metrics.report_revision.set(report.revision);
            self.outputs.report.send_replace(Some(report.clone()));
        }
        send_if_changed(&self.outputs.oversized, self.aggregator.oversized());
        send_if_changed(&self.outputs.gateways, self.gateways.presence());
        send_if_changed(&self.outputs.unaddressed, self.aggregator.unaddressed_gateways());
        if changed.summaries {
            self.outputs.summaries.send_replace(Arc::new(self.aggregator.summaries().to_vec()));
        }
    }
}

/// Loads the gateways that an earlier agent saw. Without the file they reconnect anyway, but other
/// clusters have to learn them again.
fn load_gateways(path: &Path) -> BTreeMap<InstanceId, Advertised> {
    let bytes = file::read_private(path, limits::ADDRESS_FILE_BYTES_MAX);
    bytes.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}
