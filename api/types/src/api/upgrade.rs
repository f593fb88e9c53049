//! The status of a control plane upgrade.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{InstanceId, Revision};

/// The format that control plane nodes store, and the formats that they can read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Until the upgrade is finished, the previous release can still start on the data directories.
    pub finished: bool,
    /// The newest format that the nodes may store.
    #[schemars(with = "u32")]
    pub stored: Format,
    /// The format of the release that responded.
    #[schemars(with = "u32")]
    pub newest: Format,
    pub members: Vec<MemberFormat>,
    pub revision: Revision,
    /// What prevents the upgrade from finishing, on all nodes or on one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The format that a control plane node reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberFormat {
    pub id: InstanceId,
    /// Absent if the node does not respond.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u32>")]
    pub reads: Option<Format>,
}
