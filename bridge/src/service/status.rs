//! Adds liveness data (soft state) to the status of documents.

use rialto_core::status;
use rialto_types::cluster::ClusterStatus;
use rialto_types::id::{ClusterName, ResourceName};
use rialto_types::object::{Category, Document, Kind};

use crate::members::LivenessReports;
use crate::store::Store;
use crate::trust;

/// Whether the status of this kind includes liveness data.
pub(super) fn has_live_status(kind: Kind) -> bool {
    match kind.category() {
        Category::Cluster | Category::Service => true,
        Category::Export | Category::Route | Category::Policy | Category::Plain => false,
    }
}

/// Combines the stored state with liveness reports.
pub(super) struct StatusBuilder<'a>(pub(super) &'a Store);

impl StatusBuilder<'_> {
    /// Adds liveness data to a document's status.
    pub(super) fn add_status(&self, document: &mut Document, gathered: &LivenessReports) {
        let Ok(kind) = document.kind.parse::<Kind>() else { return };
        match kind.category() {
            Category::Cluster => {
                let status = self.cluster_status(&document.metadata.name, gathered);
                document.status = status.and_then(|status| serde_json::to_value(status).ok());
            }
            Category::Service => status::add_health(document, &gathered.merged),
            Category::Export | Category::Route | Category::Policy | Category::Plain => {}
        }
    }

    fn cluster_status(
        &self,
        name: &ResourceName,
        gathered: &LivenessReports,
    ) -> Option<ClusterStatus> {
        let name: ClusterName = name.as_str().parse().ok()?;
        let state = self.0.read();
        let status = status::cluster(&state, &gathered.merged, &name)?;
        Some(ClusterStatus {
            anchor_fingerprint: trust::anchor_fingerprint(&state, &name),
            ..status
        })
    }
}
