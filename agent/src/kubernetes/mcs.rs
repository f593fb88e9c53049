//! Implements the Multi-Cluster Services API (KEP-1645): a ServiceImport and EndpointSlices for
//! each exported service, and the conditions of this cluster's ServiceExports.
//!
//! ```text
//! snapshot, addresses, exports ──▶ Desired ─┐
//! list                         ──▶ live    ─┴─▶ Reconciler: server-side apply, delete, status
//! ```
//!
//! The agent recognizes its own objects by field manager and never touches others. If another
//! controller creates ServiceImports, the agent creates none, because the two would overwrite each
//! other forever.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::events::{send_if_changed, services_changed};
use crate::limits;
use crate::refused_exports::{OversizedServices, RefusedExports};
use rialto_types::error::Chain;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::report::VirtualIps;
use rialto_types::resource::direct_access::DirectAccessDenial;
use rialto_types::resource::validate::FieldError;
use rialto_types::snapshot::Snapshot;
use rialto_wire::subscribe::Backoff;
use tokio::sync::watch;
use tokio::time::Instant;

use super::api::KubeClient;
use super::object::Condition;

mod condition;
mod desired;
mod live;
mod reconcile;
mod slice;

use desired::Desired;
use reconcile::{DetectedCrd, ForeignImport, ReconcileOutcome, Reconciler};

/// The agent's name as a field manager and as the controller of EndpointSlices.
pub(super) const MANAGER: &str = "rialto-agent";

/// The cluster's ServiceExports, reduced to what their status needs.
pub type Exports = BTreeMap<ServiceName, ExportState>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExportState {
    pub validity: ExportValidity,
    pub generation: i64,
    pub conditions: Vec<Condition>,
    pub deny_direct: Option<DirectAccessDenial>,
}

/// Whether the Service of an export's name can be exported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExportValidity {
    Valid,
    /// It is exported without the ports that the text names.
    ExcessPorts(String),
    NoService,
    InvalidServiceType,
    InvalidAnnotation(FieldError),
}

/// The import controller's state, for diagnostics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ImportHealth {
    /// Why the controller writes no imports, if it does not.
    pub stop_reason: Option<String>,
    /// The API server's error for a rejected import.
    pub refused: Option<String>,
    /// Services with unsupported ports, and those ports.
    pub unsupported: Vec<String>,
    /// One sample pod of each other cluster whose pods are dialled directly.
    pub sample_pods: BTreeMap<ClusterName, SocketAddr>,
}

/// Reconciles the MCS API objects.
#[derive(Debug)]
pub struct McsController {
    pub api: KubeClient,
    /// The ClusterRole that owns the objects. It is cluster-scoped, so it can own objects in any
    /// namespace.
    pub owner: Option<String>,
    pub snapshot: watch::Receiver<Option<Arc<Snapshot>>>,
    /// The virtual IPs of the cluster's Services; `None` until they are read.
    pub virtual_ips: watch::Receiver<Option<VirtualIps>>,
    pub exports: watch::Receiver<Arc<Exports>>,
    pub refused: watch::Receiver<RefusedExports>,
    pub oversized: watch::Receiver<OversizedServices>,
    pub health: watch::Sender<ImportHealth>,
}

impl McsController {
    /// Reconciles until dropped.
    pub async fn run(mut self) {
        let mut backoff = Backoff::default();
        let mut written: Option<(Desired, Instant)> = None;
        let mut reported = None;
        let kind = DetectedCrd::default();
        loop {
            let Some((snapshot, virtual_ips)) = self.wait_for_inputs().await else { return };
            let exports = self.exports.borrow_and_update().clone();
            let mut refused = self.refused.borrow_and_update().clone();
            refused.oversized = self.oversized.borrow_and_update().clone();
            let wanted = desired::build(&snapshot, &virtual_ips, &exports, &refused);
            let is_due = |(last, at): &(Desired, Instant)| {
                *last != wanted || at.elapsed() >= limits::KUBERNETES_RESYNC
            };
            let mut wait = limits::KUBERNETES_RESYNC;
            if written.as_ref().is_none_or(is_due) {
                let owner = self.owner.as_deref();
                match Reconciler::new(&self.api, owner, &wanted, &exports, &kind).run().await {
                    Ok(outcome) => {
                        report_outcome(&self.api, &outcome, &mut reported).await;
                        self.publish_health(&wanted, outcome.stop_reason());
                        backoff.reset();
                        written = Some((wanted, Instant::now()));
                    }
                    Err(error) => {
                        let text = Chain(&error).to_string();
                        tracing::warn!(error = text, "imports are not all written; trying again");
                        if error.is_permanent() {
                            self.health.send_modify(|health| health.refused = Some(text));
                        }
                        wait = error.retry_delay(&mut backoff);
                        written = None;
                    }
                }
            }
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                changed = services_changed(&mut self.snapshot, Some(&*snapshot)) => {
                    if changed.is_err() {
                        return;
                    }
                }
                changed = self.virtual_ips.changed() => if changed.is_err() { return },
                changed = self.exports.changed() => if changed.is_err() { return },
                changed = self.refused.changed() => if changed.is_err() { return },
                changed = self.oversized.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Waits for both inputs. With only one, every import would lose its address and slices
    /// whenever an agent starts. Returns `None` if a sender is dropped.
    async fn wait_for_inputs(&mut self) -> Option<(Arc<Snapshot>, VirtualIps)> {
        let snapshot = self.snapshot.wait_for(Option::is_some).await.ok()?.clone()?;
        let virtual_ips = self.virtual_ips.wait_for(Option::is_some).await.ok()?.clone()?;
        Some((snapshot, virtual_ips))
    }

    fn publish_health(&self, desired: &Desired, stop_reason: Option<String>) {
        let unsupported = desired.unsupported.clone();
        let sample_pods = desired.sample_pods.clone();
        let health = ImportHealth { stop_reason, refused: None, unsupported, sample_pods };
        send_if_changed(&self.health, health);
    }
}

impl ReconcileOutcome {
    /// Why nothing was written.
    fn stop_reason(&self) -> Option<String> {
        match self {
            ReconcileOutcome::Written => None,
            ReconcileOutcome::NoCrd => Some("the cluster has no ServiceImport CRD".to_owned()),
            ReconcileOutcome::Foreign(ForeignImport { manager, namespace, name, .. }) => {
                Some(format!("`{manager}` makes ServiceImports here, such as {namespace}/{name}"))
            }
        }
    }
}

/// Reports once when another controller appears, and once when it is gone.
async fn report_outcome(
    api: &KubeClient,
    outcome: &ReconcileOutcome,
    reported: &mut Option<ReconcileOutcome>,
) {
    if reported.as_ref() == Some(outcome) {
        return;
    }
    match outcome {
        ReconcileOutcome::Foreign(foreign) => {
            let ForeignImport { manager, namespace, name, .. } = foreign;
            let message = format!(
                "`{manager}` makes ServiceImports here, such as {namespace}/{name}, so that rialto \
                 writes none of its own; remove that controller and its ServiceImports, or install \
                 rialto with `mode: Observe`"
            );
            tracing::error!("{message}");
            if let Err(error) = reconcile::emit_event(api, foreign, &message).await {
                let text = Chain(&error).to_string();
                tracing::warn!(error = text, "cannot write an Event about the other controller");
            }
        }
        ReconcileOutcome::NoCrd => tracing::warn!(
            "the cluster has no ServiceImport CRD, so the agent writes none; apply the chart's \
             crds/"
        ),
        ReconcileOutcome::Written if reported.is_some() => {
            tracing::info!("ServiceImports are written again")
        }
        ReconcileOutcome::Written => {}
    }
    *reported = Some(outcome.clone());
}
