//! Statements: the routes, policies and names that a cluster has as Kubernetes objects.
//!
//! The agent reports what its cluster states. The control plane keeps one statement for each object
//! and cluster, merges them into the object that is in force, and tells each agent what became of
//! its statements. Statements travel apart from the report of services, and each is accepted or
//! rejected alone.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::format::Format;
use crate::id::{ClusterName, ServiceName, Timestamp};
use crate::map::Map;
use crate::object::{Key, Kind, Spec};
use crate::resource::spec::ResourceSpec;
use crate::resource::staged::StagedPlan;

/// The kinds that a cluster can state. Workspaces, roles and clusters decide whom policies admit,
/// so they never come from a cluster.
pub const STATED_KINDS: [Kind; 11] = [
    Kind::AccessPolicy,
    Kind::FailoverPolicy,
    Kind::TrafficPolicy,
    Kind::HttpRoute,
    Kind::GrpcRoute,
    Kind::TcpRoute,
    Kind::TlsRoute,
    Kind::UdpRoute,
    Kind::ServiceAlias,
    Kind::ExternalService,
    Kind::ServiceSubset,
];

/// The first format in which the control plane stores statements of this kind.
pub fn first_format(kind: Kind) -> Format {
    if kind.is_namespaced() { kind.format().max(Format::EIGHTH) } else { Format::NINTH }
}

/// One Kubernetes object, as its cluster has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Statement {
    pub key: Key,
    pub source: StatementSource,
    pub content: StatementContent,
    /// From the object's annotations: how a change of its spec goes from cluster to cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged: Option<Box<StagedPlan>>,
}

impl Statement {
    /// The oldest format that can represent the content.
    pub fn format(&self) -> Format {
        if self.staged.is_some() {
            return Format::NINTH;
        }
        match &self.content {
            StatementContent::Valid(spec) => spec.format().max(Format::EIGHTH),
            StatementContent::Invalid(_) => Format::EIGHTH,
        }
    }
}

/// The version of a Kubernetes object. The control plane cannot verify any of it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StatementSource {
    pub uid: String,
    pub generation: u64,
    pub created_at: Timestamp,
    /// The field manager that last wrote the spec, such as `kustomize-controller`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
}

impl StatementSource {
    pub fn is_same_version(&self, other: &Self) -> bool {
        self.uid == other.uid && self.generation == other.generation
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum StatementContent {
    /// The spec, with its defaults filled in.
    Valid(Box<Spec>),
    Invalid(InvalidSpec),
}

/// A spec that Kubernetes accepted and Rialto cannot use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct InvalidSpec {
    /// The path of the field at fault, such as `spec.rules[0].matches`.
    pub field: String,
    pub reason: String,
    /// The targets of an AccessPolicy, as far as they are readable. A policy that never was valid
    /// denies them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub targets: Vec<ServiceName>,
}

/// Changes to one cluster's statements. A statement that is in neither list stays as it is, so
/// silence withdraws nothing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StatementChange {
    /// New or changed statements.
    pub stated: Vec<Statement>,
    pub withdrawn: Vec<Key>,
    /// When the cluster's CRD of AccessPolicy was created. An older policy was lost with an earlier
    /// CRD or cluster, so withdrawing it makes it an orphan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_crd_created_at: Option<Timestamp>,
}

/// What an agent has read from Kubernetes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ClusterStatements {
    /// The kinds that were listed completely. Only for these is a missing object a withdrawn one.
    pub listed: BTreeSet<Kind>,
    pub statements: Map<Key, Statement>,
    /// When the CRD of AccessPolicy was created, as read after the last policy disappeared.
    pub policy_crd_created_at: Option<Timestamp>,
}

/// What became of one cluster's statement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StatementStatus {
    pub key: Key,
    /// The version that this status is about.
    pub source: StatementSource,
    pub verdict: StatementVerdict,
    /// Why a reference leads nowhere, such as a backend that no cluster exports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unresolved: Vec<String>,
    /// Whether every connected gateway has served this version.
    pub is_served: bool,
    /// The shift, rollout, fault or drain that overrides the object, in words.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overridden: Option<String>,
}

impl StatementStatus {
    /// A status with nothing but a verdict.
    pub fn new(statement: &Statement, verdict: StatementVerdict) -> Self {
        Self {
            key: statement.key.clone(),
            source: statement.source.clone(),
            verdict,
            unresolved: Vec::new(),
            is_served: false,
            overridden: None,
        }
    }
}

/// Moves an object between the REST API and the clusters that state it, without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Handover {
    TakeOver,
    Release,
}

impl Handover {
    pub fn as_str(self) -> &'static str {
        match self {
            Handover::TakeOver => "take-over",
            Handover::Release => "release",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum StatementVerdict {
    /// The stated spec is in force.
    Accepted,
    /// Another cluster states a different spec, which stays in force until that cluster changes.
    Waiting { cluster: ClusterName, field: String },
    /// An object of this name was written through the REST API, which takes precedence.
    Shadowed,
    /// No role binding lets this cluster state the object, or an upgrade is not finished.
    Forbidden { message: String },
    /// The spec is unusable. The message says what is in force instead.
    Invalid { message: String },
    /// The spec goes from cluster to cluster. Only a statement with a plan gets this verdict and
    /// the next two.
    Staging { message: String },
    /// A guard failed, and the spec stays in force in the clusters that it has reached.
    Halted { message: String },
    /// A guard failed, and the previous spec is in force until the spec or its plan changes.
    Reverted { message: String },
}
