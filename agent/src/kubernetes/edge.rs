//! The controller of edge gateways: compiles the Gateways of Rialto's classes, and gives each a
//! Deployment, a Service and a ServiceAccount.
//!
//! ```text
//! watches ─▶ cache ──────────┐        ┌─▶ tables ─▶ feed
//! routes, from `statements` ─┼─▶ plan ┼─▶ route statuses ─▶ the status writer of `statements`
//! services, imports ─────────┘   ▲    └─▶ Plan ─▶ EdgeWriter ─▶ API server
//!                                └───── failures ──────┘
//! ```
//!
//! The writes run in tasks of their own, so that a slow API server does not delay a table.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rialto_routing::edge::{
    CaBundles, EdgeCompilation, EdgeCompiler, PortsByService, RouteStatuses,
};
use rialto_types::edge::ObjectName;
use rialto_types::finding::Finding;
use rialto_types::id::ClusterName;
use rialto_types::report::ClusterReport;
use rialto_types::resource::service::{AppProtocol, ServicePort};
use rialto_types::snapshot::Snapshot;
use rialto_wire::identity::{self, Fingerprint, Identity};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::api::KubeClient;
use super::cluster_local::AliasedNames;
use super::reflector::{self, WatchUpdate};
use super::statements::gateway_routes::{
    GatewayRoute, GatewayRouteStatus, GatewayRouteStatuses, GatewayRoutes,
};
use crate::aggregate::VersionedReport;
use crate::edge::findings::{publish_findings, status_findings};
use crate::edge::{EdgeTables, local_services, publish_tables};
use crate::events::{send_if_changed, services_changed};
use crate::inventory::InventorySender;
use crate::limits;

mod backend_tls;
mod cache;
mod inputs;
mod manifest;
mod plan;
mod status;
mod writer;

pub(crate) use backend_tls::TlsController;
use cache::{EdgeCache, EdgeObject};
pub(crate) use manifest::APP_LABEL;
pub use manifest::EdgePodsConfig;
use manifest::PodContext;
use plan::{Failures, Plan};
use writer::EdgeWriter;

pub(crate) struct EdgeController {
    pub(crate) api: KubeClient,
    pub(crate) config: EdgePodsConfig,
    pub(crate) cluster: ClusterName,
    /// The `HOST:PORT` at which edges reach the agent.
    pub(crate) agent_address: String,
    pub(crate) identity: Identity,
    pub(crate) bundles: watch::Receiver<Option<CaBundles>>,
    pub(crate) routes: watch::Receiver<Option<GatewayRoutes>>,
    pub(crate) failing_over: watch::Receiver<AliasedNames>,
    pub(crate) report: watch::Receiver<Option<VersionedReport>>,
    pub(crate) snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    pub(crate) tables: watch::Sender<Option<EdgeTables>>,
    pub(crate) findings: watch::Sender<Vec<Finding>>,
    pub(crate) inventory: InventorySender,
    pub(crate) route_statuses: watch::Sender<Option<GatewayRouteStatuses>>,
}

impl EdgeController {
    /// Runs until dropped.
    pub(crate) async fn run(mut self) {
        self.inventory.expect_gateways();
        let (sender, mut updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
        let mut tasks = JoinSet::new();
        let mut cache = EdgeCache::new(&self.config.secret_namespaces);
        for source in cache.unlisted() {
            let collection = source.collection();
            let wrap = move |update: WatchUpdate<EdgeObject>| (source.clone(), update);
            tasks.spawn(reflector::run(self.api.clone(), collection, sender.clone(), wrap));
        }
        let (plans, planned) = watch::channel(Arc::<Plan>::default());
        let (failed, mut failures) = watch::channel(Failures::new());
        tasks.spawn(writer::write_statuses(self.api.clone(), planned.clone()));
        tasks.spawn(EdgeWriter::new(self.api.clone(), planned, failed).run());
        let mut renewals = self.identity.watch();
        cache.pull_secrets = read_pull_secrets(&self.config).await;
        let mut rereads = tokio::time::interval(limits::KUBERNETES_RESYNC);
        let mut previous = PreviousCompilation::default();
        loop {
            tokio::select! {
                Some((source, update)) = updates.recv() => cache.handle(&source, update),
                Ok(()) = self.routes.changed() => {}
                Ok(()) = self.report.changed() => {}
                Ok(()) = self.bundles.changed() => {}
                Ok(()) = self.failing_over.changed() => {}
                _ = rereads.tick(), if !self.config.pull_secret_files.is_empty() => {
                    cache.pull_secrets = read_pull_secrets(&self.config).await;
                }
                Ok(()) = services_changed(&mut self.snapshot, previous.snapshot.as_deref()) => {}
                Ok(()) = failures.changed() => {}
                Ok(()) = renewals.changed() => {}
                // Only a panic ends one of them.
                _ = tasks.join_next() => return,
            }
            previous.set_snapshot(self.snapshot.borrow_and_update().clone());
            for _ in 0..updates.len() {
                let Ok((source, update)) = updates.try_recv() else { break };
                cache.handle(&source, update);
            }
            let failures = failures.borrow_and_update().clone();
            if let Some(plan) = self.compile(&cache, &failures, &mut previous).await {
                send_if_changed(&plans, Arc::new(plan));
            }
            // A single change is compiled at once, and a burst in batches.
            tokio::time::sleep(limits::KUBERNETES_DEBOUNCE).await;
        }
    }

    /// Publishes tables and route statuses. Does nothing until all inputs are known, because a
    /// partial set would take routes out of service.
    async fn compile(
        &mut self,
        cache: &EdgeCache,
        failures: &Failures,
        previous: &mut PreviousCompilation,
    ) -> Option<Plan> {
        let routes = self.routes.borrow_and_update().clone();
        let report = self.report.borrow_and_update().clone();
        let (routes, report) = routes.zip(report).filter(|_| cache.is_complete())?;
        let mut inputs = inputs::collect(cache);
        let needs_bundles =
            inputs.gateways.iter().flat_map(|it| &it.spec).any(|it| it.tls.validates_clients());
        if needs_bundles {
            inputs.bundles = self.bundles.borrow_and_update().clone()?;
        }
        inputs.routes = routes.values().map(|it| it.route.clone()).collect();
        inputs.services = previous.services(&report.report);
        inputs.imports.clone_from(&previous.imports);
        inputs.failing_over = self.failing_over.borrow_and_update().clone();
        inputs.served_settings = crate::edge::served_settings(&self.tables);
        inputs.admin_port = Some(self.config.admin_port());
        let compilation = previous.compiler.compile(&inputs);
        publish_tables(&compilation, &self.tables);
        // The task that sends a table to the edges waits for this thread.
        tokio::task::yield_now().await;
        let mut findings = inputs::unusable_names(cache);
        findings.extend(status_findings(&compilation));
        publish_findings(findings, &self.findings);
        self.inventory.set_gateways(&compilation);
        send_if_changed(&self.route_statuses, Some(previous.route_statuses(routes, &compilation)));
        let svid = self.identity.svid();
        let context = PodContext {
            config: &self.config,
            cluster: &self.cluster,
            agent_address: &self.agent_address,
            anchor: svid
                .chain()
                .get(1)
                .map(|ca| Fingerprint::of(ca).to_string())
                .unwrap_or_default(),
        };
        Some(plan::build(cache, &inputs, &compilation, &context, failures, identity::now()))
    }
}

async fn read_pull_secrets(config: &EdgePodsConfig) -> Vec<Vec<u8>> {
    let mut secrets = Vec::new();
    for path in &config.pull_secret_files {
        match tokio::fs::read(path).await {
            Ok(secret) => secrets.push(secret),
            Err(error) => tracing::warn!(?path, %error, "cannot read an image pull Secret"),
        }
    }
    secrets
}

/// What the next compilation reuses, so that a changed route costs no pass over all services.
#[derive(Default)]
struct PreviousCompilation {
    compiler: EdgeCompiler,
    report: Option<Arc<ClusterReport>>,
    services: PortsByService,
    snapshot: Option<Arc<Snapshot>>,
    imports: Option<PortsByService>,
    routes: GatewayRoutes,
    parents: RouteStatuses,
    statuses: GatewayRouteStatuses,
}

impl PreviousCompilation {
    fn services(&mut self, report: &Arc<ClusterReport>) -> PortsByService {
        if self.report.replace(Arc::clone(report)).is_none_or(|old| !Arc::ptr_eq(&old, report)) {
            self.services = local_services(report);
        }
        Arc::clone(&self.services)
    }

    fn set_snapshot(&mut self, snapshot: Option<Arc<Snapshot>>) {
        let [old, new] = [&self.snapshot, &snapshot].map(|it| it.as_ref().map(|it| &it.services));
        if old != new {
            self.imports = snapshot.as_deref().map(imported_ports);
        }
        self.snapshot = snapshot;
    }

    /// Updates the statuses of the routes that were edited or have other conditions.
    fn route_statuses(
        &mut self,
        routes: GatewayRoutes,
        compilation: &EdgeCompilation,
    ) -> GatewayRouteStatuses {
        let differences = compilation.routes.diff_since(&self.parents);
        let names: BTreeSet<&ObjectName> = differences.iter().map(|it| &it.key.name).collect();
        let recompiled = routes.iter().filter(|(_, it)| names.contains(&it.route.meta.name));
        let edited = routes.diff_since(&self.routes).into_iter().map(|it| (it.key, it.after));
        for (id, route) in edited.chain(recompiled.map(|(id, route)| (id, Some(route)))) {
            let Some(GatewayRoute { route, uid, generation }) = route else {
                self.statuses.remove(id);
                continue;
            };
            let parents = compilation.routes.get(&route.key()).cloned().unwrap_or_default();
            let status = GatewayRouteStatus { uid: uid.clone(), generation: *generation, parents };
            self.statuses.insert(id.clone(), status);
        }
        (self.routes, self.parents) = (routes, compilation.routes.clone());
        self.statuses.clone()
    }
}

fn imported_ports(snapshot: &Snapshot) -> PortsByService {
    let mut imports = BTreeMap::new();
    for (name, service) in &snapshot.services {
        let udp = service.udp_ports.iter().map(|udp| ServicePort {
            name: udp.name.clone(),
            port: udp.port,
            app_protocol: AppProtocol::Udp,
        });
        imports.insert(name.clone(), service.ports.iter().cloned().chain(udp).collect());
    }
    Arc::new(imports)
}

#[cfg(test)]
mod tests;
