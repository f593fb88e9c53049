//! Faults on demand as people start and stop them; a TrafficPolicy holds them.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::WriteResponse;
use crate::duration;
use crate::id::Revision;
use crate::policy::IdentityPattern;

/// What is to go wrong with a share of a service's calls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FaultRequest {
    /// How long it lasts, by the bridge's clock: at most an hour.
    #[serde(rename = "for", with = "duration")]
    #[schemars(with = "duration::Text")]
    pub time: Duration,
    /// The share of the calls: 1 to 100.
    pub percent: u32,
    /// Whose calls; all by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub from: Vec<IdentityPattern>,
    /// How long a call waits before it goes on or ends: at most a minute.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::Text>")]
    pub delay: Option<Duration>,
    /// The status that a request is answered with: 400 to 599.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub abort: Option<u16>,
    /// The caller's connection is reset.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset: bool,
    /// Calls get no answer, and datagrams are dropped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub loss: bool,
}

/// What starting or stopping faults did, or would do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FaultsChanged {
    /// One for each policy; none if there was nothing to stop.
    pub written: Vec<WriteResponse>,
    /// Of the last write; of the state read for a dry run or when nothing changed.
    pub revision: Revision,
    /// Those of all writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What changes, as a unified diff of YAML.
    pub diff: String,
    /// The command line that does the same.
    pub command: String,
}
