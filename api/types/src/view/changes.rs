//! The change history view of the web UI.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Ref;
use crate::id::{Revision, Timestamp};

/// Filters the history.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct ChangesQuery {
    /// The number of entries, 1 to 200; 50 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 200))]
    pub limit: Option<usize>,
    /// Only changes older than this revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Revision>,
    /// Only changes newer than this revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Revision>,
    pub by: ActorFilter,
    /// Only changes that affect this object: `KIND/NAME` or `KIND/NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Words that must all occur in the actor, summary, reason, refusal, revision or objects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<String>,
    /// Only entries at or after this time (RFC 3339).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Only entries before this time (RFC 3339).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// Filters changes by actor.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "By")]
pub enum ActorFilter {
    #[default]
    All,
    /// Excludes automatic changes by agents and control plane nodes, sign-ins and backups.
    People,
}

/// Who changed what, newest first.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Changes")]
pub struct ChangesView {
    pub items: Vec<ChangeLine>,
    /// Whether there are older entries. To get them, pass the last revision as `before`.
    pub more: bool,
    /// The oldest revision that a revert can bring back.
    pub oldest: Revision,
    pub revision: Revision,
}

/// One change, in a line.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangeLine {
    pub revision: Revision,
    pub time: Timestamp,
    pub age_ms: u64,
    /// `token:NAME`, `agent:CLUSTER`, `member:ID`, `rollout:SERVICE`.
    pub actor: String,
    /// Whether an agent or control plane node made the change automatically.
    #[serde(default)]
    pub automatic: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub summary: String,
    /// Why the write was rejected. A rejected write changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// The objects that it changed, and the services that they refer to.
    pub subjects: Vec<Ref>,
    /// A unified diff of YAML; only in the changes view.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diff: Option<String>,
    /// How to revert it; absent if there is nothing to revert.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<Undo>,
}

/// Reverts to the state before a change, which also reverts all later changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Undo {
    /// The revision to revert to.
    pub to: Revision,
    pub command: String,
}
