//! Where an upgrade of the control plane stands.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{InstanceId, Revision};

/// What the members store, and what they could.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Upgrade {
    /// Until then the release before can be started again on the members' folders.
    pub finished: bool,
    /// The format up to which the members store.
    #[schemars(with = "u32")]
    pub stored: Format,
    /// The format of the release that answers.
    #[schemars(with = "u32")]
    pub newest: Format,
    pub members: Vec<MemberFormat>,
    pub revision: Revision,
    /// What keeps it from being finished, at all members or at one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The format that a member reads.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberFormat {
    pub id: InstanceId,
    /// Absent if it does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<u32>")]
    pub reads: Option<Format>,
}
