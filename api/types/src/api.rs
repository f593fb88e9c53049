//! REST API types other than resources: history, status, convergence and explanations.

pub mod access_review;
pub mod backup;
pub mod catalog;
pub mod check;
pub mod command;
mod csv;
pub mod fault;
pub mod plan;
pub mod rotation;
pub mod session;
pub mod suggest;
pub mod tap;
pub mod upgrade;

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::error::Problem;
use crate::id::{ClusterName, FederationName, InstanceId, Revision, Timestamp};
use crate::object::{Document, Key};
use crate::resource::cluster::{ContactState, SubscriberStatus};

/// A page of resources, all read at one revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "List")]
pub struct DocumentList {
    pub items: Vec<Document>,
    pub revision: Revision,
    /// Pass this as `continue` to get the next page.
    #[serde(rename = "continue", default, skip_serializing_if = "Option::is_none")]
    pub continue_token: Option<String>,
    /// How many items follow this page.
    pub remaining: u64,
    /// Why the response is incomplete, for example an unreachable control plane node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The result of a write or its dry run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Written")]
pub struct WriteResponse {
    pub outcome: WriteOutcome,
    /// The revision of the change. For a dry run or a no-op, the revision that was read.
    pub revision: Revision,
    /// The object before; absent if it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Arc<Document>>,
    /// The object after; absent if it was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Arc<Document>>,
    /// Further routes that the same shift created, changed or deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_routes: Vec<Key>,
    /// Callers that the change newly allows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gains: Vec<access_review::AccessGain>,
    /// Valid but suspicious configuration, for example a route to a service that is not exported.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Outcome")]
pub enum WriteOutcome {
    Created,
    Changed,
    Unchanged,
    Deleted,
}

/// One event of a watch, as the data of a server-sent event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", tag = "event", content = "data")]
pub enum WatchEvent {
    /// The object's current version.
    Put(Box<Document>),
    Delete(Key),
    /// Everything up to this revision has been sent.
    Bookmark(Revision),
    /// The requested revision is no longer available; list again.
    Reset(Revision),
}

/// One revision of the desired state.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    pub revision: Revision,
    pub time: Timestamp,
    /// Who made the change: `token:NAME`, `agent:CLUSTER`, `member:ID` or `rollout:SERVICE`.
    pub actor: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// A one-line description of the change.
    pub summary: String,
    /// The objects that changed, before and after.
    pub changes: Vec<ObjectChange>,
    /// Why the write was rejected. Rejected writes are audited but change nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

impl HistoryEntry {
    /// Whether the change came from a user or a rollout, not from an agent or control plane node.
    pub fn is_user_initiated(&self) -> bool {
        !self.actor.starts_with("agent:") && !self.actor.starts_with("member:")
    }

    /// Whether the entry is shown by default: a user caused it, or a stated object changed.
    pub fn is_shown_by_default(&self) -> bool {
        self.is_user_initiated() || self.changes.iter().any(ObjectChange::is_stated)
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Change")]
pub struct ObjectChange {
    pub key: Key,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Arc<Document>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Arc<Document>>,
}

impl ObjectChange {
    /// Whether a cluster stated the object before the change, or does after it.
    pub fn is_stated(&self) -> bool {
        self.before.iter().chain(&self.after).any(|document| document.metadata.is_stated())
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct History {
    /// Newest first.
    pub items: Vec<HistoryEntry>,
    /// The oldest retained revision.
    pub oldest: Revision,
}

/// Which subscribers have acknowledged a revision.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Convergence {
    pub revision: Revision,
    pub acked: u32,
    /// Subscribers with a live lease, and those whose state is Unknown.
    pub total: u32,
    pub missing: Vec<SubscriberStatus>,
    /// Unreachable gateways, which are not counted. They may have stopped, or may still serve an
    /// earlier revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unreachable: Vec<SubscriberStatus>,
    /// Control plane nodes that did not respond. Their subscribers are not counted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl Convergence {
    pub fn is_complete(&self) -> bool {
        self.missing.is_empty() && self.warnings.is_empty()
    }

    /// Whether waiting is over: every subscriber has either acknowledged or rejected the revision.
    pub fn is_settled(&self) -> bool {
        self.warnings.is_empty() && self.missing.iter().all(|missing| missing.refused.is_some())
    }
}

/// The state of the whole federation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Status")]
pub struct FederationStatus {
    /// The `federationName` of the control plane node that responded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<FederationName>,
    pub revision: Revision,
    pub members: Vec<MemberStatus>,
    pub clusters: Vec<ClusterSummary>,
    pub subscribers: Vec<SubscriberStatus>,
    /// A control plane node became unreachable or restarted a few seconds ago. Components that were
    /// connected to it may be running but have not reconnected yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unsettled: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    pub id: InstanceId,
    pub address: String,
    pub role: MemberRole,
    pub state: ContactState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// Entries that the leader has committed and this member has not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag: Option<u64>,
    /// Present if the node's state is wrong or does not advance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<MemberFault>,
}

/// What is wrong with a control plane node's copy of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberFault {
    pub kind: MemberFaultKind,
    pub text: String,
    /// What to do next.
    pub fix: String,
}

/// `Diverged`: more nodes agree on another state. `Disputed`: as many do. `Stalled`: the node is
/// behind and applies nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberFaultKind {
    Diverged,
    Disputed,
    Stalled,
}

/// The status of a route, policy or export. Present only if it has problems, or if a cluster
/// states it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObjectStatus {
    /// What prevents the object, or part of it, from taking effect.
    pub problems: Vec<Problem>,
    /// The clusters that have the object in Kubernetes, and a grant for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stated_by: Vec<StatedBy>,
}

/// One cluster's version of an object, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatedBy {
    pub cluster: ClusterName,
    /// The `metadata.generation` of the Kubernetes object.
    pub generation: u64,
    /// The field manager that last wrote its spec, as the cluster reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// `Accepted`, `Waiting`, `Shadowed` or `Invalid`.
    pub verdict: String,
    /// Why this version is not in force, or what overrides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The cluster's agent is not connected, so this version blocks no change of other clusters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unreachable: bool,
}

/// Replaces the admin token. The client generates the token, so a lost response cannot lose it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TokenReplacement {
    /// SHA-256 of the new token, in hex.
    pub token_hash: String,
}

/// The previous token is rejected from this revision on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenReplaced {
    pub revision: Revision,
    /// Side effects, such as finishing an upgrade.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The result of removing a control plane node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberRemoved {
    pub id: InstanceId,
    pub revision: Revision,
    /// Side effects, such as finishing an upgrade.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum MemberRole {
    Leader,
    Follower,
    Candidate,
    Learner,
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSummary {
    pub name: ClusterName,
    pub drained: bool,
    pub agent: crate::resource::cluster::ComponentContact,
    /// Gateways that the agent knows, plus those that died in the last few minutes.
    pub gateways: u32,
    pub gateways_live: u32,
    pub services: u32,
    pub exports: u32,
}

/// A hypothetical request to explain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExplainRequest {
    /// The source cluster.
    pub from_cluster: ClusterName,
    /// The caller: a SPIFFE ID; absent for an unknown caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub caller: Option<crate::id::SpiffeId>,
    pub service: crate::id::ServiceName,
    /// One endpoint of a headless service, as `HOST.CLUSTER`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<crate::id::EndpointName>,
    /// The service's first port by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub method: Option<String>,
    /// Path with query.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    #[serde(default)]
    pub headers: std::collections::BTreeMap<String, String>,
    /// Selects the UDP port if a TCP port has the same number.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub udp: bool,
    /// The TLS server name (SNI).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// A gateway of the cluster; any by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<InstanceId>,
}

/// How a request would be routed, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    pub steps: Vec<ExplainStep>,
    /// The destination, or why there is none, in one line.
    pub outcome: String,
    pub allowed: bool,
    /// The gateway that responded, using its own view of health. Absent if the control plane
    /// responded without one; endpoint health is then Unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<InstanceId>,
    pub revision: Revision,
}

impl Explanation {
    /// Whether the call would fail. The outcome starts with an error code if the call is allowed
    /// but nothing serves it.
    pub fn is_failure(&self) -> bool {
        !self.allowed || self.outcome.starts_with("RIA")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExplainStep {
    /// `listener`, `name`, `route`, `access`, `health`, `cluster`, `gateway`, `endpoint`, `fault`,
    /// `fallback`, `retry`, `staged`.
    pub stage: String,
    pub text: String,
}

/// What draining a cluster would do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrainResult {
    pub cluster: ClusterName,
    pub drained: bool,
    pub revision: Revision,
    /// Services whose traffic leaves (or comes back to) the cluster.
    pub moved: Vec<crate::id::ServiceName>,
    /// Services that no other cluster may serve, so that this one keeps serving them.
    pub kept: Vec<crate::id::ServiceName>,
    /// The cluster was already in the requested state.
    #[serde(default)]
    pub unchanged: bool,
    /// The equivalent CLI command.
    #[serde(default)]
    pub command: String,
}

/// The result of a traffic shift or its dry run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Shifted")]
pub struct ShiftResult {
    #[serde(flatten)]
    pub written: WriteResponse,
    /// What changes, as a unified diff of YAML.
    #[serde(default)]
    pub diff: String,
    /// The equivalent CLI command.
    pub command: String,
}

/// The result of a revert or its dry run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "Reverted")]
pub struct RevertResult {
    #[serde(flatten)]
    pub entry: HistoryEntry,
    /// Callers that the change newly allows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gains: Vec<access_review::AccessGain>,
    /// What is valid but probably unintended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What changes, as a unified diff of YAML.
    #[serde(default)]
    pub diff: String,
    /// The equivalent CLI command.
    pub command: String,
}

/// Shifts a parent service's traffic between backends by rewriting one route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ShiftRequest {
    /// Backend services of the parent's namespace, by name, with their weights.
    pub weights: std::collections::BTreeMap<crate::id::ResourceName, u32>,
    /// Shifts only calls with this header; other calls are unaffected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub header: Option<crate::resource::route::HeaderMatch>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Allows backends that no cluster exports. Their share of calls fails until one does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Ends a shift of a service's traffic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct UnshiftRequest {
    /// Removes only the rule that a shift by header added.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub header: bool,
}

/// The result of ending a shift, or of its dry run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UnshiftResult {
    /// One for each route that is changed or deleted; none if the service is not shifted.
    pub written: Vec<WriteResponse>,
    /// The revision of the last write. For a dry run or a no-op, the revision that was read.
    pub revision: Revision,
    /// One warning for each rule that keeps other backends.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What changes, as a unified diff of YAML.
    pub diff: String,
    /// The equivalent CLI command.
    pub command: String,
}

/// The precondition of a write (If-Match, If-None-Match).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum Precondition {
    #[default]
    None,
    /// The object is at this revision.
    IfMatch(Revision),
    /// The object does not exist.
    IfNoneMatch,
}
