//! AccessPolicies that are suggested from observed traffic.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::duration;
use crate::id::{ClusterName, SpiffeId, Timestamp};
use crate::object::Document;
use crate::resource::policy::AccessMode;
use crate::traffic::ReportingGap;

/// Which traffic to consider, and which kind of policy to write.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct SuggestionQuery {
    /// Only the callers of this period, 2s to 5m. By default, those of the last 30 days.
    #[serde(skip_serializing_if = "Option::is_none", with = "duration::option")]
    #[schemars(with = "Option<duration::ShortWindow>")]
    pub over: Option<Duration>,
    /// The policy's mode; `Audit` by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<AccessMode>,
    /// Allow each caller's service account in every cluster, not only where it was seen.
    pub any_cluster: bool,
}

/// An AccessPolicy that allows the observed callers of a service, and nobody else.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicySuggestion {
    pub policy: Document,
    /// The period that the reports of every gateway cover. It is shorter than requested after a
    /// restart.
    pub observed_ms: u64,
    /// The start of the period from which earlier callers are included. Absent with `over`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remembered_since: Option<Timestamp>,
    /// Every caller that was seen, including those that the policy leaves out.
    pub callers: Vec<CandidateCaller>,
    /// Components that did not report; their callers may be missing.
    pub gaps: Vec<ReportingGap>,
    /// What to consider before enforcing the policy, including the gaps.
    pub warnings: Vec<String>,
}

/// A caller of a service, as its source gateways counted it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CandidateCaller {
    pub cluster: ClusterName,
    /// Absent for all workloads of the cluster that its agent does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    /// Requests and flows that ended; 0 if a connection only carried data.
    pub calls: u64,
    /// The calls that an AccessPolicy denied.
    pub denied: u64,
    /// Whether the suggested policy allows the caller.
    pub allowed: bool,
    /// For a caller that made no call in the last minutes, when it was last served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_served: Option<Timestamp>,
}
