//! The overview: federation health, current problems, and the changes that preceded them.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::changes::ChangeLine;
use super::clusters::ClusterCard;
use super::{Level, LevelCounts, Ref};
use crate::api::MemberStatus;
use crate::api::check::CheckOutcome;
use crate::duration;
use crate::id::{Revision, Timestamp};
use crate::traffic::{Rates, ReportingGap, Series};

/// How far back to look.
#[derive(
    Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct OverviewQuery {
    /// The window for rates and series, 2s to 5m. By default 30s for rates and 5m for series.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
}

#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub revision: Revision,
    /// The federation in one line.
    pub sentence: String,
    pub level: Level,
    /// When the level last changed, as observed by this control plane node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    pub services: LevelCounts,
    pub clusters: Vec<ClusterCard>,
    /// Problems that need attention, widest impact first.
    pub attention: Vec<Attention>,
    /// How many items were left out of the list.
    pub attention_omitted: u32,
    /// The failures and warnings of `rialto check`, a few seconds old.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckOutcome>,
    pub traffic: OverviewTraffic,
    /// The latest changes by users, newest first.
    pub changes: Vec<ChangeLine>,
    pub members: Vec<MemberStatus>,
    pub gaps: Vec<ReportingGap>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OverviewTraffic {
    /// Absent when unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub now: Option<Rates>,
    /// The window for rates.
    pub over_ms: u64,
    pub series: Series,
    /// The share of requests that leave their cluster, 0 to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote_share: Option<f64>,
}

/// A problem that needs attention.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Attention {
    pub level: Level,
    pub subject: Ref,
    pub title: String,
    /// What is wrong with it.
    pub detail: String,
    /// When the problem started, as observed by this control plane node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<u64>,
    /// The number of affected services.
    pub services: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests_per_second: Option<f64>,
    /// The causes, one per entry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub why: Vec<String>,
    /// How to fix it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fix: Option<String>,
    /// What to run next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<String>,
    /// The latest related change, unless something else is known to be the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_change: Option<ChangeLine>,
}
