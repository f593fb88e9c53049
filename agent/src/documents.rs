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

use crate::limits;
use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_types::id::{InstanceId, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::report::{HealthSummary, VirtualIps};
use rialto_types::usage::EndpointUsage;
use rialto_wire::enroll::IdentityDir;
use rialto_wire::grpc::Routing;
use rialto_wire::identity::{Identity, file};
use tokio::sync::{mpsc, watch};

use crate::aggregate::{Aggregator, CheckTarget, VersionedReport};
use crate::check::{CheckResult, CheckTargets};
use crate::config::Config;
use crate::feed::{self, ComponentFindings};
use crate::gateways::{Advertised, GatewayTracker};
use crate::link;
use crate::metrics::Metrics;
use crate::provider::{self, Provider};

mod findings;

/// The senders on which the loop publishes.
pub(crate) struct Outputs {
    table: watch::Sender<Option<Arc<LocalTable>>>,
    report: watch::Sender<Option<VersionedReport>>,
    summaries: watch::Sender<Arc<Vec<HealthSummary>>>,
    check_targets: watch::Sender<CheckTargets>,
    errors: watch::Sender<Vec<String>>,
    findings: watch::Sender<Vec<Finding>>,
    virtual_ips: watch::Sender<Option<VirtualIps>>,
    unaddressed: watch::Sender<Vec<InstanceId>>,
    routing: watch::Sender<BTreeMap<InstanceId, Routing>>,
}

/// The receiving ends of [`Outputs`].
#[derive(Clone)]
pub(crate) struct OutputReceivers {
    pub(crate) table: watch::Receiver<Option<Arc<LocalTable>>>,
    pub(crate) report: watch::Receiver<Option<VersionedReport>>,
    pub(crate) summaries: watch::Receiver<Arc<Vec<HealthSummary>>>,
    pub(crate) check_targets: watch::Receiver<CheckTargets>,
    /// Current registry errors.
    pub(crate) errors: watch::Receiver<Vec<String>>,
    /// Findings about registry errors and failing endpoints.
    pub(crate) findings: watch::Receiver<Vec<Finding>>,
    /// The virtual IPs that the platform assigned to imported services; `None` until the registry
    /// is read.
    pub(crate) virtual_ips: watch::Receiver<Option<VirtualIps>>,
    /// Running gateways whose address is unknown.
    pub(crate) unaddressed: watch::Receiver<Vec<InstanceId>>,
    /// Whether the platform still sends connections to gateways that are being stopped.
    pub(crate) routing: watch::Receiver<BTreeMap<InstanceId, Routing>>,
}

impl Outputs {
    pub(crate) fn new() -> (Self, OutputReceivers) {
        let (table, table_read) = watch::channel(None);
        let (report, report_read) = watch::channel(None);
        let (summaries, summaries_read) = watch::channel(Arc::default());
        let (check_targets, targets_read) = watch::channel(Arc::default());
        let (errors, errors_read) = watch::channel(Vec::new());
        let (findings, findings_read) = watch::channel(Vec::new());
        let (virtual_ips, virtual_ips_read) = watch::channel(None);
        let (unaddressed, unaddressed_read) = watch::channel(Vec::new());
        let (routing, routing_read) = watch::channel(BTreeMap::new());
        let published = OutputReceivers {
            routing: routing_read,
            table: table_read,
            report: report_read,
            summaries: summaries_read,
            check_targets: targets_read,
            errors: errors_read,
            findings: findings_read,
            virtual_ips: virtual_ips_read,
            unaddressed: unaddressed_read,
        };
        let outputs = Self {
            table,
            report,
            summaries,
            check_targets,
            errors,
            findings,
            virtual_ips,
            unaddressed,
            routing,
        };
        (outputs, published)
    }
}

impl OutputReceivers {
    /// The inputs of the control plane session.
    pub(crate) fn sources(
        &self,
        (identity, dir): (Identity, IdentityDir),
        (epoch, pod): (u64, Option<String>),
        cluster: watch::Receiver<Vec<Finding>>,
        components: watch::Receiver<ComponentFindings>,
    ) -> link::LinkInputs {
        let report = self.report.clone();
        let summaries = self.summaries.clone();
        let findings =
            link::FindingSources { registry: self.findings.clone(), cluster, components };
        link::LinkInputs { identity, dir, epoch, pod, report, summaries, findings }
    }
}

/// The loop's inputs other than the registry.
pub(crate) struct Inputs {
    pub(crate) check_results: mpsc::Receiver<CheckResult>,
    pub(crate) gateway_events: mpsc::Receiver<feed::FeedEvent>,
    /// Endpoint load as the platform reports it.
    pub(crate) usage: watch::Receiver<BTreeMap<ServiceName, EndpointUsage>>,
}

/// The task that owns the documents.
pub(crate) struct EventLoop<P> {
    pub(crate) provider: P,
    pub(crate) core: LoopState,
}

/// The loop's provider-independent state.
pub(crate) struct LoopState {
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
}

enum LoopEvent {
    Registry(provider::RegistryEvent),
    Checked(CheckResult),
    Gateway(feed::FeedEvent),
    Usage,
    Due,
    Stop,
}

impl LoopState {
    pub(crate) fn new(
        config: &Config,
        fold: Aggregator,
        inputs: Inputs,
        metrics: Arc<Metrics>,
        outputs: Outputs,
    ) -> Self {
        let gateways_file = config.data_folder.join("gateways.json");
        let persisted = load_gateways(&gateways_file);
        let gateways = GatewayTracker::restore(persisted, Instant::now());
        let failing = BTreeMap::new();
        Self {
            inputs,
            aggregator: fold,
            gateways,
            gateways_file,
            metrics,
            outputs,
            failing,
            skipped: Vec::new(),
        }
    }
}

impl<P: Provider> EventLoop<P> {
    pub(crate) async fn run(self) {
        let Self { mut provider, mut core } = self;
        core.aggregator.handle_gateways(core.gateways.advertised());
        loop {
            let due = core.gateways.poll_timeout();
            let event = tokio::select! {
                event = provider.next() => LoopEvent::Registry(event),
                checked = core.inputs.check_results.recv() => match checked {
                    Some(checked) => LoopEvent::Checked(checked),
                    None => LoopEvent::Stop,
                },
                event = core.inputs.gateway_events.recv() => match event {
                    Some(event) => LoopEvent::Gateway(event),
                    None => LoopEvent::Stop,
                },
                // The sender is dropped if the platform reports no load.
                Ok(()) = core.inputs.usage.changed() => LoopEvent::Usage,
                () = sleep_until(due) => LoopEvent::Due,
            };
            match event {
                LoopEvent::Registry(event) => core.handle_registry(event),
                LoopEvent::Checked(checked) => core.handle_check(checked),
                LoopEvent::Gateway(event) => core.handle_gateway(event).await,
                LoopEvent::Usage => {
                    let usage = core.inputs.usage.borrow_and_update().clone();
                    core.aggregator.handle_usage(usage);
                }
                LoopEvent::Due => {
                    core.gateways.handle_timeout(Instant::now());
                    core.sync_gateways().await;
                }
                LoopEvent::Stop => return,
            }
            // Batch pending results into the same update.
            while let Ok(checked) = core.inputs.check_results.try_recv() {
                core.handle_check(checked);
            }
            core.publish();
        }
    }
}

impl LoopState {
    fn handle_registry(&mut self, event: provider::RegistryEvent) {
        match event {
            provider::RegistryEvent::Replaced(registry) => {
                let services = registry.services.len();
                tracing::info!(services, callers = registry.callers.len(), "registry read");
                self.metrics.count_registry_read("good");
                let virtual_ips = Some(registry.virtual_ips.clone().unwrap_or_default());
                self.outputs.virtual_ips.send_if_modified(|current| {
                    let differs = *current != virtual_ips;
                    *current = virtual_ips;
                    differs
                });
                if self.aggregator.report().is_none() {
                    let named = registry.gateways.keys().cloned();
                    self.gateways.handle_discovered(named, Instant::now());
                    self.aggregator.handle_gateways(self.gateways.advertised());
                }
                self.skipped.clone_from(&registry.skipped);
                self.outputs.routing.send_replace(registry.routing.clone());
                self.aggregator.handle_registry(registry);
                let checks = self.aggregator.checks();
                self.failing.retain(|target, _| checks.contains_key(target));
                self.outputs.check_targets.send_replace(Arc::new(checks));
                self.outputs.errors.send_replace(Vec::new());
            }
            provider::RegistryEvent::Failed(errors) => {
                for fault in &errors {
                    tracing::error!(%fault, "the registry is invalid; keeping the last valid one");
                }
                self.metrics.count_registry_read("bad");
                self.outputs.errors.send_replace(errors.iter().map(ToString::to_string).collect());
            }
        }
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

    fn publish(&mut self) {
        let changed = self.aggregator.refresh();
        let mut findings = findings::collect(&self.outputs.errors.borrow(), &self.failing);
        findings.extend(self.gateways.duplicate_ids().map(findings::duplicate_id));
        let unreported = self.aggregator.unreported().map(str::to_owned);
        findings.extend(findings::skipped(
            &self.skipped.iter().cloned().chain(unreported).collect::<Vec<_>>(),
        ));
        self.outputs.findings.send_if_modified(|current| {
            let differs = *current != findings;
            *current = findings;
            differs
        });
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
        let unaddressed = self.aggregator.unaddressed();
        self.outputs.unaddressed.send_if_modified(|current| {
            let differs = *current != unaddressed;
            *current = unaddressed;
            differs
        });
        if changed.summaries {
            self.outputs.summaries.send_replace(Arc::new(self.aggregator.summaries().to_vec()));
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Loads the gateways that an earlier agent saw. Without the file they reconnect anyway, but other
/// clusters have to learn them again.
fn load_gateways(path: &Path) -> BTreeMap<InstanceId, Advertised> {
    let bytes = file::read_private(path, limits::CONTACTS_FILE_BYTES_MAX);
    bytes.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}
