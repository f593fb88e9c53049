//! The extra state and tasks of an agent that runs inside Kubernetes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use futures::FutureExt;
use rialto_routing::edge::CaBundles;
use rialto_types::finding::Finding;
use rialto_types::id::{ClusterName, InstanceId, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::map::Map;
use rialto_types::object::Key;
use rialto_types::resource::direct_access::DirectAccessResults;
use rialto_types::resource::statement::{ClusterStatements, StatementStatus};
use rialto_types::snapshot::Snapshot;
use rialto_types::usage::EndpointUsage;
use rialto_wire::control_plane::ControlPlaneNodes;
use rialto_wire::enroll::{Enrolled, IdentityDir};
use rialto_wire::identity::Identity;
use rialto_wire::probe::GatewayProbes;
use rialto_wire::subscribe;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::join::load_or_join;
use crate::aggregate::VersionedReport;
use crate::config::{AgentMode, Config, KubernetesConfig};
use crate::documents::Outputs;
use crate::edge::EdgeTables;
use crate::edge::backend_tls::TlsUpdate;
use crate::inventory::InventorySender;
use crate::kubernetes::api::KubeClient;
use crate::kubernetes::cluster_local::{AliasedServices, ClusterLocalController};
use crate::kubernetes::diagnose::{ClusterDiagnostics, hostnames};
use crate::kubernetes::edge::{EdgeController, TlsController};
use crate::kubernetes::identity::IdentitySecret;
use crate::kubernetes::import::{ServiceController, SnapshotForwarder};
use crate::kubernetes::lease::Election;
use crate::kubernetes::mcs::{self, Exports};
use crate::kubernetes::network_policy::NetworkPolicyController;
use crate::kubernetes::provider::AgentContext;
use crate::kubernetes::review::TokenReviewer;
use crate::kubernetes::statements::gateway_routes::{GatewayRouteStatuses, GatewayRoutes};
use crate::kubernetes::statements::{StatementReader, StatusWriter};
use crate::kubernetes::successor::wait_for_successor;
use crate::kubernetes::tunnel_ports;
use crate::kubernetes::usage::MetricsPoller;
use crate::limits;
use crate::refused_exports::RefusedExports;

/// The agent's Kubernetes client, configuration and shared state.
pub(super) struct InCluster {
    pub(super) api: KubeClient,
    config: KubernetesConfig,
    holder: String,
    lease_renewed: watch::Sender<Instant>,
    pub(super) identity_secret: IdentitySecret,
    /// The cluster's ServiceExports, as the provider sees them.
    pub(super) exports: watch::Sender<Arc<Exports>>,
    pub(super) aliased: AliasedServices,
    pub(super) probes: GatewayProbes,
    cluster_local_findings: watch::Sender<Vec<Finding>>,
    hostname_findings: watch::Sender<Vec<Finding>>,
    import_status: watch::Sender<mcs::ImportHealth>,
    route_findings: watch::Sender<Vec<Finding>>,
    gateway_routes: watch::Sender<Option<GatewayRoutes>>,
    gateway_route_statuses: watch::Sender<Option<GatewayRouteStatuses>>,
    pub(super) snapshot: watch::Sender<Option<Arc<Snapshot>>>,
    bundles: watch::Sender<Option<CaBundles>>,
    pub(super) reviewer: TokenReviewer,
}

impl InCluster {
    pub(super) fn new(config: &KubernetesConfig) -> anyhow::Result<Self> {
        let api = KubeClient::new(&config.server).context("the cluster's API cannot be used")?;
        let namespace = config.namespace.clone();
        Ok(Self {
            config: config.clone(),
            holder: config.lease_holder()?,
            lease_renewed: watch::Sender::new(Instant::now()),
            exports: watch::Sender::default(),
            aliased: AliasedServices::default(),
            probes: GatewayProbes::default(),
            cluster_local_findings: watch::Sender::default(),
            hostname_findings: watch::Sender::default(),
            import_status: watch::Sender::default(),
            route_findings: watch::Sender::default(),
            gateway_routes: watch::Sender::default(),
            // With edges disabled, no route has a Gateway of Rialto's as its parent.
            gateway_route_statuses: watch::Sender::new(
                config.edge.is_none().then(GatewayRouteStatuses::default),
            ),
            snapshot: watch::Sender::default(),
            bundles: watch::Sender::default(),
            identity_secret: IdentitySecret::new(api.clone(), &namespace, &config.identity_secret),
            reviewer: TokenReviewer {
                api: api.clone(),
                namespace,
                accounts: config.accounts.clone(),
            },
            api,
        })
    }

    pub(super) fn agent_context(&self) -> AgentContext {
        let namespace = self.config.namespace.clone();
        AgentContext { namespace, pod: self.holder.clone(), mode: self.config.mode }
    }

    /// Starts Lease renewal and identity backup. If either task exits, the agent stops.
    pub(super) fn start_leader_tasks(
        &self,
        tasks: &mut JoinSet<&'static str>,
        election: Election,
        dir: &IdentityDir,
        identity: &Identity,
    ) {
        let renewed = self.lease_renewed.clone();
        tasks.spawn(async move {
            let why = election.keep_renewed(renewed).await;
            tracing::error!(why, "this agent must stop");
            "the Lease"
        });
        let keeping = self.identity_secret.clone().sync(dir.clone(), identity.clone());
        tasks.spawn(keeping.map(|()| "the identity Secret writer"));
    }

    pub(super) fn stop_when_replaced(
        &self,
        tasks: &mut JoinSet<&'static str>,
        table: watch::Receiver<Option<Arc<LocalTable>>>,
        port: u16,
    ) {
        let (renewed, namespace) = (self.lease_renewed.subscribe(), self.config.namespace.clone());
        tasks.spawn(wait_for_successor(renewed, table, namespace, port).map(|successor| {
            tracing::error!(%successor, "the Lease has expired, and another agent serves");
            "the Lease"
        }));
    }

    /// Hands the identity and the Lease over to the next agent.
    pub(super) async fn hand_over(&self, config: &Config) {
        let dir = IdentityDir::new(config.data_folder.join("identity"));
        let leaving = async {
            // An upgrade may just have replaced the Secret with an empty one.
            self.identity_secret.store_if_missing(&dir).await?;
            anyhow::Ok(self.election().release().await?)
        };
        match tokio::time::timeout(limits::KUBERNETES_LEAVE_TIME_MAX, leaving).await {
            Ok(Ok(())) => {}
            failed => {
                tracing::warn!(?failed, "the next agent has to wait for the Lease to expire")
            }
        }
    }

    fn election(&self) -> Election {
        let KubernetesConfig { namespace, lease, .. } = &self.config;
        Election::new(self.api.clone(), namespace, lease, self.holder.clone())
    }

    pub(super) fn start_diagnostics(
        &self,
        tasks: &mut JoinSet<&'static str>,
        unaddressed: watch::Receiver<Vec<InstanceId>>,
        findings: watch::Sender<Vec<Finding>>,
    ) {
        let diagnostics = ClusterDiagnostics {
            api: self.api.clone(),
            namespace: self.config.namespace.clone(),
            mode: self.config.mode,
            probe: self.config.gateway_probe.clone(),
            secret: self.config.identity_secret.clone(),
            lease: self.config.lease.clone(),
            unaddressed,
            imports: self.import_status.subscribe(),
            others: [&self.route_findings, &self.cluster_local_findings, &self.hostname_findings]
                .map(watch::Sender::subscribe),
            findings,
        };
        let ports = tunnel_ports::run(self.api.clone(), self.config.namespace.clone());
        tasks.spawn(ports.map(|()| "the gateway TCP port reconciler"));
        tasks.spawn(diagnostics.run().map(|()| "the cluster diagnostics"));
    }

    /// Reads the cluster's routes and policies and, in mode `Control`, writes their status.
    pub(super) fn start_statements(
        &self,
        tasks: &mut JoinSet<&'static str>,
        statements: watch::Sender<ClusterStatements>,
        statuses: watch::Receiver<Map<Key, StatementStatus>>,
    ) {
        let (objects, observed) = watch::channel(Map::default());
        let findings = self.route_findings.clone();
        let gateway_routes = self.config.edge.is_some().then(|| self.gateway_routes.clone());
        let api = self.api.clone();
        let reader = StatementReader { api, statements, objects, findings, gateway_routes };
        tasks.spawn(reader.run().map(|()| "the reader of routes and policies"));
        if self.config.mode == AgentMode::Control {
            let writer = StatusWriter {
                api: self.api.clone(),
                objects: observed,
                statuses,
                gateway_statuses: self.gateway_route_statuses.subscribe(),
            };
            tasks.spawn(writer.run().map(|()| "the status writer of routes and policies"));
        }
    }

    pub(super) fn tls_controller(
        &self,
        tables: watch::Receiver<Option<EdgeTables>>,
        updates: watch::Sender<TlsUpdate>,
    ) -> TlsController {
        let writes_statuses = self.config.mode == AgentMode::Control;
        TlsController {
            api: self.api.clone(),
            writes_statuses,
            tables,
            bundles: self.bundles.clone(),
            updates,
        }
    }

    pub(super) fn start_network_policies(
        &self,
        tasks: &mut JoinSet<&'static str>,
        mut report: watch::Receiver<Option<VersionedReport>>,
        tables: watch::Receiver<Option<EdgeTables>>,
        results: watch::Sender<DirectAccessResults>,
    ) {
        if self.config.mode == AgentMode::Observe {
            return;
        }
        let controller = NetworkPolicyController {
            api: self.api.clone(),
            namespace: self.config.namespace.clone(),
            pod: self.holder.clone(),
            gateway_labels: self.config.gateway_selector.clone(),
            owner: self.config.cluster_role.clone(),
            snapshot: self.snapshot.subscribe(),
            exports: self.exports.subscribe(),
            edges: if self.config.edge.is_some() {
                tables
            } else {
                watch::channel(Some(Arc::default())).1
            },
            probes: self.probes.clone(),
            results,
        };
        tasks.spawn(async move {
            // Until the first report, the exports are not listed, and would seem to be deleted.
            if report.wait_for(Option::is_some).await.is_ok() {
                controller.run().await;
            }
            "the controller of NetworkPolicies"
        });
    }

    /// Starts the controller of edge gateways, if they are enabled.
    pub(super) fn start_edge(
        &self,
        tasks: &mut JoinSet<&'static str>,
        config: &Config,
        (cluster, identity): (&ClusterName, &Identity),
        report: watch::Receiver<Option<VersionedReport>>,
        (tables, findings, inventory): (
            watch::Sender<Option<EdgeTables>>,
            watch::Sender<Vec<Finding>>,
            &InventorySender,
        ),
    ) {
        let Some(pods) = self.config.edge.clone() else { return };
        let controller = EdgeController {
            api: self.api.clone(),
            config: pods,
            cluster: cluster.clone(),
            agent_address: config.advertise.clone().unwrap_or_default(),
            identity: identity.clone(),
            routes: self.gateway_routes.subscribe(),
            failing_over: self.aliased.failing_over(),
            bundles: self.bundles.subscribe(),
            report,
            snapshot: self.snapshot.subscribe(),
            tables,
            findings,
            inventory: inventory.clone(),
            route_statuses: self.gateway_route_statuses.clone(),
        };
        tasks.spawn(controller.run().map(|()| "the controller of edge gateways"));
    }

    /// In mode `Control`, subscribes to the snapshot and writes other clusters' exports into this
    /// cluster. Also publishes pod load to `measures` where a policy needs it.
    pub(super) fn start_imports(
        &self,
        tasks: &mut JoinSet<&'static str>,
        bridges: &ControlPlaneNodes,
        config: &Config,
        (outputs, refused): (&Outputs, watch::Receiver<RefusedExports>),
        measures: watch::Sender<BTreeMap<ServiceName, EndpointUsage>>,
    ) {
        if self.config.mode == AgentMode::Observe {
            return;
        }
        let (snapshot, updates) = (self.snapshot.clone(), self.snapshot.subscribe());
        let writer = ServiceController {
            api: self.api.clone(),
            namespace: self.config.namespace.clone(),
            selector: self.config.gateway_selector.clone(),
            cluster_role: self.config.cluster_role.clone(),
            lease: self.config.lease.clone(),
            snapshot: updates.clone(),
            virtual_ips: outputs.virtual_ips.subscribe(),
        };
        tasks.spawn(writer.run().map(|()| "the writer of derived Services"));
        self.start_names(tasks);
        let meter =
            MetricsPoller { api: self.api.clone(), snapshot: updates.clone(), usage: measures };
        tasks.spawn(meter.run().map(|()| "the pod metrics poller"));
        let writer = mcs::McsController {
            api: self.api.clone(),
            owner: self.config.cluster_role.clone(),
            snapshot: updates,
            virtual_ips: outputs.virtual_ips.subscribe(),
            oversized: outputs.oversized.subscribe(),
            exports: self.exports.subscribe(),
            refused,
            health: self.import_status.clone(),
        };
        tasks.spawn(writer.run().map(|()| "the writer of ServiceImports"));
        let dir = config.data_folder.join("snapshot");
        let subscription =
            subscribe::Config { bridges: bridges.clone(), dir, agent: Default::default() };
        let imports = Arc::new(SnapshotForwarder { snapshot });
        tasks.spawn(async move {
            subscribe::watch_snapshot(subscription, imports, watch::Sender::default()).await;
            "the snapshot's subscription"
        });
    }

    /// Serves the `cluster.local` names of ServiceAliases, and checks that other names resolve.
    fn start_names(&self, tasks: &mut JoinSet<&'static str>) {
        let controller = ClusterLocalController {
            api: self.api.clone(),
            owner: self.config.cluster_role.clone(),
            snapshot: self.snapshot.subscribe(),
            aliased: self.aliased.clone(),
            findings: self.cluster_local_findings.clone(),
        };
        tasks.spawn(controller.run().map(|()| "the controller of cluster.local names"));
        let check = hostnames::run(self.snapshot.subscribe(), self.hostname_findings.clone());
        tasks.spawn(check.map(|()| "the check of host names"));
    }
}

/// Loads or obtains the identity. In Kubernetes, acquires the Lease first and persists the identity
/// before it is used.
pub(super) async fn acquire_identity(
    config: &Config,
    dir: &IdentityDir,
    kube: Option<&InCluster>,
    standby: impl Fn(),
) -> anyhow::Result<(Enrolled, Option<Election>)> {
    let Some(kube) = kube else { return Ok((load_or_join(config, dir).await?, None)) };
    let secret = &kube.identity_secret;
    let mut election = kube.election();
    election.acquire(standby).await?;
    secret.restore(dir).await?;
    let enrolled = load_or_join(config, dir).await?;
    secret.store(dir).await.context("cannot store the identity in its Secret")?;
    Ok((enrolled, Some(election)))
}
