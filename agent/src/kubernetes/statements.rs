//! Reads the cluster's routes and policies as statements, and writes back what became of them.
//!
//! ```text
//! watches ───▶ convert ─▶ cache ─┬─▶ statements ─▶ link ─▶ control plane
//!                                ├─▶ objects ─▶ StatusWriter ◀─ statuses ─┘
//!                                └─▶ routes of Gateways ─▶ edge ─▶ statuses ─▶ StatusWriter
//! ```
//!
//! The agent never writes a spec and adds no finalizer. A kind that the cluster lacks, or that the
//! agent may not read, is not listed, so the control plane keeps its earlier statements.

use rialto_types::error::Chain;
use rialto_types::finding::Finding;
use rialto_types::object::Kind;
use rialto_types::resource::statement::{ClusterStatements, STATED_KINDS};
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::api::KubeClient;
use super::reflector::{self, Collection, WatchUpdate};
use crate::events::send_if_changed;
use crate::limits;

mod cache;
mod convert;
pub(crate) mod gateway_routes;
mod status;
mod writer;

use cache::{ObservedObjects, StatementCache};
use convert::LiveObject;
pub(crate) use convert::items;
use gateway_routes::{GatewayRouteCache, GatewayRoutes};
pub(crate) use rialto_control::statement_sync::CONTROLLER;
pub(crate) use status::{conditions_of, replace_entries};
pub(crate) use writer::StatusWriter;

#[derive(Debug)]
pub(crate) struct StatementReader {
    pub(crate) api: KubeClient,
    pub(crate) statements: watch::Sender<ClusterStatements>,
    /// The objects whose status the agent writes.
    pub(crate) objects: watch::Sender<ObservedObjects>,
    pub(crate) findings: watch::Sender<Vec<Finding>>,
    /// Set if edge gateways are enabled. The routes are `None` until every kind was listed.
    pub(crate) gateway_routes: Option<watch::Sender<Option<GatewayRoutes>>>,
}

impl StatementReader {
    /// Runs until dropped.
    pub(crate) async fn run(self) {
        let (sender, mut updates) = mpsc::channel(limits::KUBERNETES_UPDATES_MAX);
        let mut watchers = JoinSet::new();
        for kind in STATED_KINDS {
            let wrap = move |update: WatchUpdate<LiveObject>| (kind, update);
            watchers.spawn(reflector::run(
                self.api.clone(),
                collection(kind, self.gateway_routes.is_some()),
                sender.clone(),
                wrap,
            ));
        }
        let mut cache = StatementCache::new(self.gateway_routes.is_some());
        let mut gateway_routes = GatewayRouteCache::default();
        let mut batch = Vec::new();
        loop {
            tokio::select! {
                _ = updates.recv_many(&mut batch, limits::KUBERNETES_UPDATES_MAX) => {}
                () = sleep(limits::KUBERNETES_MISSING_KIND_POLL), if cache.needs_crd_check => {}
            }
            for (kind, update) in batch.drain(..) {
                if self.gateway_routes.is_some() {
                    gateway_routes.handle(kind, &update);
                }
                cache.handle(kind, update);
            }
            if let Some(sender) = &self.gateway_routes {
                send_if_changed(sender, gateway_routes.routes());
            }
            if cache.needs_crd_check {
                cache.handle_crd(self.access_policy_crd().await.as_ref());
            }
            send_if_changed(&self.statements, cache.to_report());
            send_if_changed(&self.objects, cache.objects.clone());
            send_if_changed(&self.findings, cache.findings());
        }
    }

    /// `None` unless the CRD is known to exist.
    async fn access_policy_crd(&self) -> Option<Value> {
        const PATH: &str =
            "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/accesspolicies.rialto.dev";
        match self.api.get::<Value>(PATH).await {
            Ok(crd) => Some(crd),
            Err(error) if error.is_not_found() => None,
            Err(error) => {
                let error = Chain(&error);
                tracing::warn!(%error, "deleted AccessPolicies stay until their CRD can be read");
                None
            }
        }
    }
}

fn collection(kind: Kind, has_edges: bool) -> Collection<LiveObject> {
    let path = |version: &&str| format!("/apis/{version}/{}", kind.plural());
    Collection {
        name: kind.as_str(),
        paths: kind.api_versions().iter().map(path).collect(),
        filter: "",
        may_be_missing: true,
        // Older charts grant nothing for these kinds, and have no edges. To edges, a forbidden kind
        // that counted as missing would look like an empty list of routes.
        may_be_forbidden: !has_edges || !kind.is_namespaced(),
        identify: LiveObject::identify,
    }
}

#[cfg(test)]
mod tests;
