//! The backup file from which a control plane can be restored.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{Revision, Timestamp};

/// A control plane backup. It unlocks every CA key, so its holder can impersonate any identity.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backup {
    /// The federation's id.
    pub federation: String,
    pub taken_at: Timestamp,
    /// The revision of the state.
    pub revision: Revision,
    /// The sealing key that decrypts the CA keys, in base64.
    pub seal_key: String,
    /// The whole state, as control plane nodes store it, in base64.
    pub state: String,
    /// SHA-256 of the state's bytes, in hex. A truncated or modified file is rejected.
    pub digest: String,
}

impl fmt::Debug for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { federation, taken_at, revision, .. } = self;
        let mut shown = f.debug_struct("Backup");
        shown.field("federation", federation).field("taken_at", taken_at);
        shown.field("revision", revision).finish_non_exhaustive()
    }
}
