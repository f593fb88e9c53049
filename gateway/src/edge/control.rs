//! The control side of an edge: joins the snapshot, the local table and the edge table into the
//! tables that its workers serve, reloads certificates, and explains requests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Instant;

use rialto_gateway_stores::filters::FilterStore;
use rialto_gateway_tunnel::quic::ResetSecret;
use rialto_routing::edge;
use rialto_routing::explain::LocalView;
use rialto_routing::runtime::Runtime;
use rialto_routing::subsets::with_subsets;
use rialto_types::edge::{BackendTarget, EdgeExplainRequest, EdgeExplanation, EdgeTable};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use rialto_wire::identity;
use serde_json::{Value, json};
use tokio::sync::{Mutex, watch};
use tokio::task::spawn_blocking;

use super::{EdgeConfig, EdgeState, EdgeView};
use crate::jwt::KeyStore;
use crate::limits;
use crate::shared::Tables;
use crate::worker::Worker;
use crate::workers::{Stopping, Workers};

pub(crate) struct EdgeControl {
    cluster: ClusterName,
    pub(crate) state: Arc<EdgeState>,
    /// The newest edge table, for the admin endpoints.
    pub(crate) table: watch::Sender<Option<Arc<EdgeTable>>>,
    /// Held until the workers have the result, because two subscriptions deliver updates and the
    /// workers must get them in order.
    documents: Mutex<EdgeDocuments>,
}

/// The newest documents, and what is derived from them. A view is `None` while it is outdated.
#[derive(Default)]
struct EdgeDocuments {
    snapshot: Option<Arc<Snapshot>>,
    local: Option<Arc<LocalTable>>,
    routes: Option<Arc<EdgeView>>,
    snapshot_view: Option<(Arc<Snapshot>, Runtime)>,
    local_view: Option<Arc<LocalTable>>,
}

pub(crate) enum EdgeUpdate {
    Snapshot(Arc<Snapshot>),
    Local(Arc<LocalTable>),
    Routes(Arc<EdgeTable>),
}

impl EdgeControl {
    pub(crate) fn new(config: &EdgeConfig, cluster: &ClusterName) -> Self {
        let reset_secret = ResetSecret::load_or_create(&config.common().data_folder);
        let state = EdgeState { reset_secret, ..EdgeState::new(config, cluster) };
        let (table, documents) = Default::default();
        Self { cluster: cluster.clone(), state: Arc::new(state), table, documents }
    }

    /// Returns once all new flows use the update. The workers get nothing, and so open no listener,
    /// until all three documents are there: without a snapshot, access policies are unknown.
    /// `prepare` derives what the workers need together with a snapshot.
    pub(crate) async fn update(
        &self,
        update: EdgeUpdate,
        workers: &Workers,
        (keys, filters): (&KeyStore, &FilterStore),
        prepare: impl FnOnce(&Arc<Snapshot>) -> Runtime,
    ) -> Result<(), Stopping> {
        let mut documents = self.documents.lock().await;
        if let EdgeUpdate::Routes(table) = &update {
            keys.add_frontend(table.providers());
            filters.add_frontend(table.wasm_filters());
        }
        self.store(update, &mut documents).await?;
        let EdgeDocuments { snapshot, local, routes, snapshot_view, local_view } = &mut *documents;
        let Some(routes) = routes else { return Ok(()) };
        let table = routes.router.table();
        if let (Some(snapshot), Some(local)) = (snapshot, local) {
            let (snapshot, runtime) = snapshot_view.get_or_insert_with(|| {
                let view = Arc::new(edge::snapshot_view(snapshot, table, &self.cluster));
                let runtime = prepare(&view);
                (view, runtime)
            });
            let local = local_view.get_or_insert_with(|| {
                with_subsets(&Arc::new(edge::local_view(local, table)), &snapshot.subsets)
            });
            let tables = Tables {
                snapshot: Arc::clone(snapshot),
                local: Arc::clone(local),
                runtime: runtime.clone(),
                frontend: Some(routes.clone()),
            };
            workers.update_tables(|_| tables).await?;
            keys.retain(snapshot);
            filters.retain(snapshot);
            self.state.certificates.retain(table);
        }
        self.table.send_replace(Some(Arc::clone(table)));
        Ok(())
    }

    /// The ServiceImports that the routes and their filters name.
    pub(crate) fn routed_imports(&self) -> BTreeSet<ServiceName> {
        let Some(table) = self.table.borrow().clone() else { return BTreeSet::new() };
        let targets = table.rules.iter().flat_map(|rule| rule.targets());
        let imports = targets.filter_map(|target| match target {
            BackendTarget::Import { service, .. } => Some(service.clone()),
            BackendTarget::Local { .. } | BackendTarget::Invalid { .. } => None,
        });
        let upstreams = table.wasm_filters().flat_map(|(_, filter)| &filter.upstreams);
        imports.chain(upstreams.map(|it| it.service.clone())).collect()
    }

    /// For the debug endpoint and support bundles. Rules are only counted, because their filters
    /// may set secret headers. Listeners have the paths of keys, never their content.
    pub(crate) fn to_json(&self) -> Value {
        let Some(table) = self.table.borrow().clone() else { return Value::Null };
        json!({
            "gateway": table.gateway.to_string(),
            "settings": table.settings,
            "listeners": table.listeners,
            "rules": table.rules.len(),
            "certificates": self.state.certificates.findings(identity::now()),
        })
    }

    async fn store(&self, update: EdgeUpdate, into: &mut EdgeDocuments) -> Result<(), Stopping> {
        match update {
            EdgeUpdate::Snapshot(snapshot) => {
                if into.snapshot.as_ref().is_some_and(|old| old.subsets != snapshot.subsets) {
                    into.local_view = None;
                }
                into.snapshot = Some(snapshot);
                into.snapshot_view = None;
            }
            EdgeUpdate::Local(local) => {
                into.local = Some(local);
                into.local_view = None;
            }
            EdgeUpdate::Routes(table) => {
                let (state, before) = (Arc::clone(&self.state), into.routes.clone());
                let routes = spawn_blocking(move || EdgeView::new(table, state, before.as_deref()));
                let routes = routes.await.map_err(|_| Stopping)?;
                let table = routes.router.table();
                let before = into.routes.as_ref().map(|before| before.router.table());
                // Each view is a copy of the whole document.
                if before.is_none_or(|before| {
                    before.services != table.services
                        || before.client_certificate != table.client_certificate
                }) {
                    into.snapshot_view = None;
                    into.local_view = None;
                }
                into.routes = Some(Arc::new(routes));
            }
        }
        Ok(())
    }
}

/// `None` until the worker serves a Gateway.
pub(crate) fn explain(worker: &Worker, request: &EdgeExplainRequest) -> Option<EdgeExplanation> {
    let tables = worker.shared.tables.current();
    let view = EdgeView::find(&tables)?;
    let health = worker.explained_health();
    let local = worker.shared.loops.without_loops(Arc::clone(&tables.local));
    let views = (&*tables.snapshot, LocalView { table: &local, health: &health });
    let now = (Instant::now(), identity::now());
    let router = (&view.router, &view.faults(worker.listeners.borrow().failed_ports()));
    let mut explained =
        edge::explain(router, views, &view.state.caller, request, now, rand::random());
    worker.complete_explanation(&mut explained.explanation);
    Some(explained)
}

/// Never returns.
pub(crate) async fn reload_certificates(state: Arc<EdgeState>) {
    loop {
        rialto_wire::ticks::tick(limits::EDGE_CERTIFICATE_RELOAD_INTERVAL).await;
        let state = Arc::clone(&state);
        if let Err(error) = spawn_blocking(move || state.certificates.reload()).await {
            tracing::error!(%error, "cannot reload the certificates");
        }
    }
}
