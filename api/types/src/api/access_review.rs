//! Questions about access, and their answers: what a user may do, who may change an object, and
//! who may call a service.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::id::{ClusterName, Namespace, ResourceName, Revision, ServiceName, SpiffeId, Timestamp};
use crate::object::{Key, Kind, Permission, RoleKind, RoleRule};
use crate::rbac::{Location, Scope, Verb};
use crate::resource::direct_access::DirectAccessByCluster;
use crate::resource::policy::AccessAction;
use crate::view::changes::ActorFilter;

/// The authenticated user, and everything that they are granted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoAmI {
    /// `user:NAME` or `token:NAME`, as the audit log shows it.
    pub actor: String,
    pub groups: Vec<String>,
    /// When the API token expires; absent for people and the administrator's token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    pub grants: Vec<GrantInfo>,
}

/// A role within a scope.
///
/// It allows a permission on a namespaced kind if `scope` is `federation` or `namespaces` has the
/// object's namespace. Only a grant in the federation can change tenants, workspaces and roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GrantInfo {
    pub role: ResourceName,
    pub scope: Scope,
    /// The RoleBinding or ApiToken; absent for the administrator's token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Key>,
    pub permissions: Vec<Permission>,
    /// The workspaces in the scope.
    pub workspaces: Vec<ResourceName>,
    /// The namespaces in the scope that a workspace names or an object is in. The federation also
    /// covers every other namespace.
    pub namespaces: Vec<Namespace>,
    /// Patterns such as `shop-*`, by which the scope also covers namespaces that are still empty.
    pub namespace_patterns: Vec<String>,
}

/// The roles that can be granted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RoleCatalog {
    /// The built-in roles, then the stored ones that the user may read.
    pub roles: Vec<RoleInfo>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoleInfo {
    pub name: ResourceName,
    pub built_in: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    pub rules: Vec<RoleRule>,
}

/// Asks whether a user has a permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CanIQuery {
    pub verb: Verb,
    pub kind: RoleKind,
    /// `federation`, `tenant:NAME`, `workspace:NAME`, `cluster:NAME` or `namespace:NAME`; anywhere
    /// by default.
    #[serde(rename = "in", default, skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
    /// Asks for `user:NAME`, `group:NAME`, `agent:CLUSTER` or `token:NAME` instead of the caller.
    /// Only grants that the caller may read count.
    #[serde(rename = "as", default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// With `as`: the user's groups, separated by commas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<String>,
}

/// Whether a user has a permission, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessDecision {
    pub allowed: bool,
    pub reason: String,
    /// If not allowed: who could grant it. The administrator's token always can, and is last.
    pub grantors: Vec<Grantor>,
}

/// Somebody who may write a RoleBinding with the permission, in the user's own team or above it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Grantor {
    /// `user:NAME`, `group:NAME` or `token:admin`.
    pub subject: String,
    pub role: ResourceName,
    pub scope: Scope,
}

/// Asks who has a permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct WhoCanQuery {
    pub verb: Verb,
    pub kind: RoleKind,
    /// `federation`, `tenant:NAME`, `workspace:NAME`, `cluster:NAME` or `namespace:NAME`; anywhere
    /// by default.
    #[serde(rename = "in", default, skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
    /// Who had the permission at this revision, within the retained history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at: Option<Revision>,
}

/// Who has a permission.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoCan {
    pub revision: Revision,
    pub holders: Vec<PermissionHolder>,
    /// What the list leaves out, such as grants that the caller may not read.
    pub notes: Vec<String>,
}

/// A subject or token that has a permission, with the grant that gives it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PermissionHolder {
    /// `user:NAME`, `group:NAME`, `agent:CLUSTER` or `token:NAME`.
    pub subject: String,
    pub role: ResourceName,
    pub scope: Scope,
    /// The RoleBinding or ApiToken; absent for the administrator's token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Key>,
    pub reason: String,
}

/// How many of a caller's requests the policies allow.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallAccess {
    Allowed,
    /// Only some accounts, clusters, methods or paths, or only with a token.
    Partly,
    Denied,
}

impl CallAccess {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Allowed => "allowed",
            Self::Partly => "partly",
            Self::Denied => "denied",
        }
    }
}

/// Who may call a service, and who does.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoCanCall {
    pub service: ServiceName,
    pub revision: Revision,
    /// The answer in one sentence.
    pub summary: String,
    /// The rules that gateways evaluate, DENY before ALLOW, and those in audit mode last.
    pub rules: Vec<CallRule>,
    /// The callers that gateways reported in the last minutes.
    pub observed: Vec<ObservedCaller>,
    /// Whether calls can bypass the gateways, by cluster. Absent without an ALLOW policy or
    /// `directAccess: Deny`.
    #[serde(default, skip_serializing_if = "DirectAccessByCluster::is_empty")]
    pub direct_access: DirectAccessByCluster,
}

/// One rule of a service's compiled access entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallRule {
    pub action: AccessAction,
    /// The callers that it matches.
    pub callers: String,
    /// The requests that it matches.
    pub requests: String,
    /// The policy and rule, or the guardrail.
    pub reason: String,
    /// Whether gateways only log what it would deny.
    pub audit: bool,
}

/// A workload that called the service, and what today's policies say about it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ObservedCaller {
    /// Absent if the agent does not know the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub identity: Option<SpiffeId>,
    pub cluster: ClusterName,
    pub requests_per_second: f64,
    pub access: CallAccess,
    pub reason: String,
}

/// Selects a part of the access matrix.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct AccessMatrixQuery {
    /// What a column stands for.
    pub by: CallerGrouping,
    /// Only services of this namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<Namespace>,
    /// Only services whose `NAMESPACE/NAME` contains this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub search: Option<String>,
    /// Only callers whose name contains this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caller: Option<String>,
    /// The number of services to skip.
    #[schemars(range(max = u32::MAX))]
    pub offset: u32,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CallerGrouping {
    /// A namespace without a workspace has a column of its own.
    #[default]
    Workspace,
    Namespace,
}

/// Which callers may call which services. It has at most 100 rows and 50 columns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessMatrix {
    pub revision: Revision,
    /// The columns: callers that the user may read, then one for all others.
    pub callers: Vec<CallerGroup>,
    pub rows: Vec<AccessMatrixRow>,
    /// The number of services that match the query, on all pages.
    pub services_total: u32,
    /// The number of columns that were left out because of the limit.
    pub callers_omitted: u32,
}

/// The workloads of one workspace or namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CallerGroup {
    /// The column's heading.
    pub name: String,
    /// `workspace:NAME` or `namespace:NAME`; absent for the column of all other callers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessMatrixRow {
    pub service: ServiceName,
    /// One for each of `callers`.
    pub cells: Vec<AccessCell>,
    /// Whether calls can bypass the gateways, by cluster. Absent without an ALLOW policy or
    /// `directAccess: Deny`.
    #[serde(default, skip_serializing_if = "DirectAccessByCluster::is_empty")]
    pub direct_access: DirectAccessByCluster,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessCell {
    pub access: CallAccess,
    pub reason: String,
}

/// Selects history entries. Every field that is set must match.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct HistoryFilter {
    pub kind: Option<Kind>,
    pub namespace: Option<Namespace>,
    pub name: Option<ResourceName>,
    pub actor: Option<String>,
    pub by: Option<ActorFilter>,
    pub search: Option<String>,
    pub since: Option<Timestamp>,
    pub until: Option<Timestamp>,
}

/// Calls to a service that a change newly allows.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessGain {
    pub service: ServiceName,
    /// Who gains access, in words, such as `every caller`.
    pub callers: String,
    /// What they may newly send, in words, such as `GET /reviews/*`.
    pub requests: String,
    /// The rule that allows it, or that there is none.
    pub reason: String,
}
