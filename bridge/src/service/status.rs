//! Adds liveness data (soft state) to the status of documents.

use rialto_control::liveness::LivenessReport;
use rialto_control::state::State;
use rialto_control::status;
use rialto_insight::visibility::Visibility;
use rialto_types::id::{ClusterName, ResourceName};
use rialto_types::object::{Category, Document, Kind};
use rialto_types::rbac::UserInfo;
use rialto_types::resource::cluster::ClusterStatus;

use crate::members::LivenessReports;
use crate::node::Node;
use crate::trust;

/// Whether the status of this kind includes liveness data.
pub(super) fn has_live_status(kind: Kind) -> bool {
    match kind.category() {
        Category::Cluster | Category::Service | Category::Host => true,
        Category::Export
        | Category::Route
        | Category::Policy
        | Category::Naming
        | Category::Plain => false,
    }
}

/// Combines the stored state with liveness reports, both as one user sees them.
pub(super) struct StatusBuilder {
    visibility: Visibility,
    state: State,
    liveness: LivenessReport,
    /// Why live components may be missing.
    pub(super) warnings: Vec<String>,
}

impl StatusBuilder {
    pub(super) async fn gather(node: &Node, user: &UserInfo) -> Self {
        let LivenessReports { merged, warnings, .. } = node.gather_liveness().await;
        let visibility = node.visibility(user);
        Self {
            state: visibility.state(),
            liveness: visibility.liveness(merged),
            visibility,
            warnings,
        }
    }

    /// Adds liveness data to a document's status, and removes what the user may not read.
    pub(super) fn add_status(&self, document: &mut Document) {
        let Ok(kind) = document.kind.parse::<Kind>() else { return };
        match kind.category() {
            Category::Cluster => {
                self.visibility.redact(document);
                let status = self.cluster_status(&document.metadata.name);
                document.status = status.and_then(|status| serde_json::to_value(status).ok());
            }
            Category::Host => status::add_host_status(document, &self.liveness),
            Category::Service => status::add_health(document, &self.liveness),
            Category::Export
            | Category::Route
            | Category::Policy
            | Category::Naming
            | Category::Plain => {}
        }
    }

    fn cluster_status(&self, name: &ResourceName) -> Option<ClusterStatus> {
        let name: ClusterName = name.as_str().parse().ok()?;
        let status = status::cluster(&self.state, &self.liveness, &name)?;
        Some(ClusterStatus {
            anchor_fingerprint: trust::anchor_fingerprint(&self.state, &name),
            ..status
        })
    }
}
