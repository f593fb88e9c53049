//! The task that owns the documents: registry, checks and gateways in, table and report out.
//!
//! ```text
//!   provider ─┐                ┌─▶ checks (wanted)
//!   checks ───┼─▶ Loop: Fold ──┼─▶ table
//!   gateways ─┘                └─▶ report, summaries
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
use rialto_types::usage::Usage;
use rialto_wire::enroll::Folder;
use rialto_wire::grpc::Routing;
use rialto_wire::identity::{Identity, file};
use tokio::sync::{mpsc, watch};

use crate::check::{Checked, Wanted};
use crate::config::Config;
use crate::feed::{self, PartFindings};
use crate::fold::{Fold, Numbered, Target};
use crate::gateways::{Gateways, Stated};
use crate::link;
use crate::metrics::Metrics;
use crate::provider::{self, Provider};

mod told;

/// What the loop gives away.
pub(crate) struct Outputs {
    table: watch::Sender<Option<Arc<LocalTable>>>,
    report: watch::Sender<Option<Numbered>>,
    summaries: watch::Sender<Arc<Vec<HealthSummary>>>,
    wanted: watch::Sender<Wanted>,
    faults: watch::Sender<Vec<String>>,
    findings: watch::Sender<Vec<Finding>>,
    virtual_ips: watch::Sender<Option<VirtualIps>>,
    unaddressed: watch::Sender<Vec<InstanceId>>,
    routing: watch::Sender<BTreeMap<InstanceId, Routing>>,
}

/// Where it is read.
#[derive(Clone)]
pub(crate) struct Published {
    pub(crate) table: watch::Receiver<Option<Arc<LocalTable>>>,
    pub(crate) report: watch::Receiver<Option<Numbered>>,
    pub(crate) summaries: watch::Receiver<Arc<Vec<HealthSummary>>>,
    pub(crate) wanted: watch::Receiver<Wanted>,
    /// What is wrong with the registry as it stands.
    pub(crate) faults: watch::Receiver<Vec<String>>,
    /// The same for people, and why endpoints fail.
    pub(crate) findings: watch::Receiver<Vec<Finding>>,
    /// The addresses that the platform gave to imported services; `None` until it was asked.
    pub(crate) virtual_ips: watch::Receiver<Option<VirtualIps>>,
    /// Gateways that run and whose address is not known.
    pub(crate) unaddressed: watch::Receiver<Vec<InstanceId>>,
    /// Whether the platform still sends connections to gateways that are being stopped.
    pub(crate) routing: watch::Receiver<BTreeMap<InstanceId, Routing>>,
}

impl Outputs {
    pub(crate) fn new() -> (Self, Published) {
        let (table, table_read) = watch::channel(None);
        let (report, report_read) = watch::channel(None);
        let (summaries, summaries_read) = watch::channel(Arc::default());
        let (wanted, wanted_read) = watch::channel(Arc::default());
        let (faults, faults_read) = watch::channel(Vec::new());
        let (findings, findings_read) = watch::channel(Vec::new());
        let (virtual_ips, virtual_ips_read) = watch::channel(None);
        let (unaddressed, unaddressed_read) = watch::channel(Vec::new());
        let (routing, routing_read) = watch::channel(BTreeMap::new());
        let published = Published {
            routing: routing_read,
            table: table_read,
            report: report_read,
            summaries: summaries_read,
            wanted: wanted_read,
            faults: faults_read,
            findings: findings_read,
            virtual_ips: virtual_ips_read,
            unaddressed: unaddressed_read,
        };
        let outputs = Self {
            table,
            report,
            summaries,
            wanted,
            faults,
            findings,
            virtual_ips,
            unaddressed,
            routing,
        };
        (outputs, published)
    }
}

impl Published {
    /// What goes up to the bridge.
    pub(crate) fn sources(
        &self,
        (identity, folder): (Identity, Folder),
        (epoch, pod): (u64, Option<String>),
        of_cluster: watch::Receiver<Vec<Finding>>,
        of_parts: watch::Receiver<PartFindings>,
    ) -> link::Sources {
        let (report, summaries) = (self.report.clone(), self.summaries.clone());
        let findings = link::Findings { own: self.findings.clone(), of_cluster, of_parts };
        link::Sources { identity, folder, epoch, pod, report, summaries, findings }
    }
}

/// What the loop hears, besides its registry.
pub(crate) struct Inputs {
    pub(crate) check_results: mpsc::Receiver<Checked>,
    pub(crate) gateway_events: mpsc::Receiver<feed::Event>,
    /// How busy endpoints are, where the platform says so.
    pub(crate) usage: watch::Receiver<BTreeMap<ServiceName, Usage>>,
}

/// The task that owns the documents.
pub(crate) struct Loop<P> {
    pub(crate) provider: P,
    pub(crate) core: Core,
}

/// What it is made of, whatever its registry is.
pub(crate) struct Core {
    inputs: Inputs,
    fold: Fold,
    gateways: Gateways,
    gateways_file: PathBuf,
    metrics: Arc<Metrics>,
    outputs: Outputs,
    /// Why endpoints fail their checks.
    failing: BTreeMap<Target, String>,
    /// Objects of the registry that cannot be read.
    skipped: Vec<String>,
}

enum Event {
    Registry(provider::Event),
    Checked(Checked),
    Gateway(feed::Event),
    Usage,
    Due,
    Stop,
}

impl Core {
    pub(crate) fn new(
        config: &Config,
        fold: Fold,
        inputs: Inputs,
        metrics: Arc<Metrics>,
        outputs: Outputs,
    ) -> Self {
        let gateways_file = config.data_folder.join("gateways.json");
        let kept = kept_gateways(&gateways_file);
        let gateways = Gateways::restore(kept, Instant::now());
        let failing = BTreeMap::new();
        Self {
            inputs,
            fold,
            gateways,
            gateways_file,
            metrics,
            outputs,
            failing,
            skipped: Vec::new(),
        }
    }
}

impl<P: Provider> Loop<P> {
    pub(crate) async fn run(self) {
        let Self { mut provider, mut core } = self;
        core.fold.handle_gateways(core.gateways.stated());
        loop {
            let due = core.gateways.poll_timeout();
            let event = tokio::select! {
                event = provider.next() => Event::Registry(event),
                checked = core.inputs.check_results.recv() => match checked {
                    Some(checked) => Event::Checked(checked),
                    None => Event::Stop,
                },
                event = core.inputs.gateway_events.recv() => match event {
                    Some(event) => Event::Gateway(event),
                    None => Event::Stop,
                },
                // Where no platform says anything, the sender is gone.
                Ok(()) = core.inputs.usage.changed() => Event::Usage,
                () = sleep_until(due) => Event::Due,
            };
            match event {
                Event::Registry(event) => core.handle_registry(event),
                Event::Checked(checked) => core.handle_check(checked),
                Event::Gateway(event) => core.handle_gateway(event).await,
                Event::Usage => {
                    let usage = core.inputs.usage.borrow_and_update().clone();
                    core.fold.handle_usage(usage);
                }
                Event::Due => {
                    core.gateways.handle_timeout(Instant::now());
                    core.take_gateways().await;
                }
                Event::Stop => return,
            }
            // Whatever else is ready goes into the same documents.
            while let Ok(checked) = core.inputs.check_results.try_recv() {
                core.handle_check(checked);
            }
            core.publish();
        }
    }
}

impl Core {
    fn handle_registry(&mut self, event: provider::Event) {
        match event {
            provider::Event::Replaced(registry) => {
                let services = registry.services.len();
                tracing::info!(services, callers = registry.callers.len(), "registry read");
                self.metrics.count_registry_read("good");
                let virtual_ips = Some(registry.virtual_ips.clone().unwrap_or_default());
                self.outputs.virtual_ips.send_if_modified(|held| {
                    let differs = *held != virtual_ips;
                    *held = virtual_ips;
                    differs
                });
                if self.fold.report().is_none() {
                    let named = registry.gateways.keys().cloned();
                    self.gateways.handle_named(named, Instant::now());
                    self.fold.handle_gateways(self.gateways.stated());
                }
                self.skipped.clone_from(&registry.skipped);
                self.outputs.routing.send_replace(registry.routing.clone());
                self.fold.handle_registry(registry);
                let checks = self.fold.checks();
                self.failing.retain(|target, _| checks.contains_key(target));
                self.outputs.wanted.send_replace(Arc::new(checks));
                self.outputs.faults.send_replace(Vec::new());
            }
            provider::Event::Failed(faults) => {
                for fault in &faults {
                    tracing::error!(%fault, "the registry is not good; the last good one stays");
                }
                self.metrics.count_registry_read("bad");
                self.outputs.faults.send_replace(faults.iter().map(ToString::to_string).collect());
            }
        }
    }

    fn handle_check(&mut self, checked: Checked) {
        let Checked { target, health, why, usage } = checked;
        match why {
            Some(why) => {
                tracing::warn!(service = %target.service, why, "an endpoint fails its check");
                self.failing.insert(target.clone(), why);
            }
            None => {
                self.failing.remove(&target);
            }
        }
        self.fold.handle_check(target, health, usage);
    }

    async fn handle_gateway(&mut self, event: feed::Event) {
        match event {
            feed::Event::GatewayConnected { id, stated } => {
                if !self.gateways.handle_connected(id.clone(), stated) {
                    let limit = limits::GATEWAYS_PER_CLUSTER_MAX;
                    tracing::error!(%id, limit, "the cluster has too many gateways");
                    self.metrics.count_refused("gateways");
                }
            }
            feed::Event::TableHeld { epoch, revision } => {
                self.fold.handle_held_table(epoch, revision)
            }
            feed::Event::GatewayGone { id, stated } => {
                self.gateways.handle_gone(&id, stated, Instant::now());
            }
        }
        self.take_gateways().await;
    }

    async fn take_gateways(&mut self) {
        let gateways = self.gateways.stated();
        if gateways == *self.fold.gateways() {
            return;
        }
        self.metrics.gateways.set(i64::try_from(gateways.len()).unwrap_or(i64::MAX));
        let bytes = serde_json::to_vec(&gateways).expect("addresses are JSON");
        self.fold.handle_gateways(gateways);
        let path = self.gateways_file.clone();
        let write = move || file::write_private(&path, &bytes);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
            let error = Chain(&error);
            tracing::warn!(%error, "the gateways could not be kept for the next start");
        }
    }

    fn publish(&mut self) {
        let changed = self.fold.refresh();
        let mut findings = told::findings(&self.outputs.faults.borrow(), &self.failing);
        findings.extend(self.gateways.shared_ids().map(told::shared_id));
        let unreported = self.fold.unreported().map(str::to_owned);
        findings.extend(told::left_out(
            &self.skipped.iter().cloned().chain(unreported).collect::<Vec<_>>(),
        ));
        self.outputs.findings.send_if_modified(|held| {
            let differs = *held != findings;
            *held = findings;
            differs
        });
        if changed.table
            && let Some(table) = self.fold.table()
        {
            self.metrics.set_endpoints(table);
            self.outputs.table.send_replace(Some(table.clone()));
        }
        if changed.report
            && let Some(report) = self.fold.report()
        {
            self.metrics.report_revision.set(report.revision);
            self.outputs.report.send_replace(Some(report.clone()));
        }
        let unaddressed = self.fold.unaddressed();
        self.outputs.unaddressed.send_if_modified(|held| {
            let differs = *held != unaddressed;
            *held = unaddressed;
            differs
        });
        if changed.summaries {
            self.outputs.summaries.send_replace(Arc::new(self.fold.summaries().to_vec()));
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// The gateways that an earlier agent saw. Without the file they come back by themselves, only the
/// other clusters would have to learn them again.
fn kept_gateways(path: &Path) -> BTreeMap<InstanceId, Stated> {
    let bytes = file::read_private(path, limits::CONTACTS_FILE_BYTES_MAX);
    bytes.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}
