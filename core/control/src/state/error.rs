//! The reasons for which the state machine rejects a command, with error codes and hints.

use rialto_types::error::{Code, Problem};
use rialto_types::id::{
    ClusterName, InstanceId, NamespacePattern, ResourceName, Revision, Timestamp,
};
use rialto_types::object::{Key, Kind, UNPROTECT_HINT};
use rialto_types::rbac::Scope;
use rialto_types::resource::owner::Owner;

use crate::limits;

/// Why a command was rejected. A rejected command changes nothing but the audit log.
///
/// The audit log stores these messages, so their wording must not change. Hints are not stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    #[error("the federation was bootstrapped before")]
    AlreadyBootstrapped,
    #[error("{key} does not exist")]
    NotFound { key: Key },
    #[error("{key} exists already")]
    AlreadyExists { key: Key },
    #[error("{key} changed meanwhile: expected revision {expected}, found {}", or_none(.found))]
    Changed { key: Key, expected: Revision, found: Option<Revision> },
    #[error("{key} belongs to {owner}: the registry of that cluster exports the service itself")]
    NotOwner { key: Key, owner: Owner },
    #[error("{key} is stated by cluster {}", abbreviate(.clusters))]
    Stated { key: Key, clusters: Vec<ClusterName> },
    #[error("{key} cannot be released: no granted cluster states a valid spec for it")]
    NotStated { key: Key },
    #[error("{key} cannot be written: it is derived from what the clusters report")]
    ReadOnly { key: Key },
    #[error("{key} is needed by {}", abbreviate(.by))]
    InUse { key: Key, by: Vec<String>, hint: &'static str },
    #[error("{key} is protected from deletion")]
    Protected { key: Key },
    #[error("{key}: field `{field}`: {reason}")]
    Field { key: Key, field: String, reason: String },
    #[error("namespace {namespace} belongs to workspace {workspace}")]
    NamespaceTaken {
        key: Key,
        /// The narrower of the two patterns that overlap.
        namespace: NamespacePattern,
        workspace: ResourceName,
        field: String,
    },
    #[error("there are {max} objects of kind {kind}, and no more are allowed")]
    Quota { kind: Kind, max: usize },
    #[error("{key} exceeds the budget of {scope}: `{budget}` would be {needed} of {max}")]
    OverBudget { key: Key, scope: Scope, budget: &'static str, needed: usize, max: usize },
    #[error("no cluster is named {cluster}")]
    ClusterUnknown { cluster: ClusterName },
    #[error("{reason}")]
    Rotation { reason: String, hint: &'static str },
    #[error("cluster {cluster} is new, but the command brings no issuer for it")]
    IssuerMissing { cluster: ClusterName },
    #[error("join token {name} is not known")]
    TokenUnknown { name: ResourceName },
    #[error("join token {name} was used at {used_at}")]
    TokenUsed { name: ResourceName, used_at: Timestamp },
    #[error("join token {name} expired at {expires_at}")]
    TokenExpired { name: ResourceName, expires_at: Timestamp },
    #[error("cluster {cluster} reports {count} {what}, at most {max} are allowed")]
    ReportTooLarge { cluster: ClusterName, what: String, count: usize, max: usize },
    #[error("report of cluster {cluster}: {subject}: field `{field}`: {reason}")]
    ReportInvalid { cluster: ClusterName, subject: String, field: String, reason: String },
    #[error("report {stated} of cluster {cluster} is older than {held}, which is held")]
    ReportStale { cluster: ClusterName, stated: Revision, held: Revision },
    #[error(
        "report of cluster {cluster} builds on {base}, but {} is held: a full report is needed",
        held.map_or_else(|| "nothing".into(), |held| held.to_string())
    )]
    NeedsFull { cluster: ClusterName, base: Revision, held: Option<Revision> },
    #[error("revision {revision} is no longer kept; the oldest is {oldest}")]
    RevisionCompacted { revision: Revision, oldest: Revision },
    #[error("revision {revision} does not exist; the newest is {newest}")]
    RevisionUnknown { revision: Revision, newest: Revision },
    #[error("the control plane has a member {name} already, with the Raft id {held}, not {stated}")]
    MemberTaken { name: InstanceId, stated: u64, held: u64 },
    #[error("the Raft id {raft_id} belongs to member {held}, so that member {name} cannot have it")]
    RaftIdTaken { name: InstanceId, raft_id: u64, held: InstanceId },
    #[error(
        "the Raft id {raft_id} was a member's that is gone, so that member {name} cannot have it"
    )]
    RaftIdRetired { name: InstanceId, raft_id: u64 },
    #[error("the control plane has no member {name}")]
    MemberUnknown { name: InstanceId },
    #[error("the control plane has {max} members, and no more are allowed")]
    TooManyMembers { max: usize },
    #[error("the reason is {count} bytes long, at most {} are kept", limits::REASON_BYTES_MAX)]
    ReasonTooLong { count: usize },
    #[error("service {parent} cannot be shifted: {reason}")]
    Shift { parent: String, reason: String, hint: String },
    #[error("staged change: {reason}")]
    Staged { reason: String, hint: String },
}

fn or_none(revision: &Option<Revision>) -> String {
    revision.map_or_else(|| "no object".into(), |revision| revision.to_string())
}

/// Joins the first few names and counts the rest.
pub(super) fn abbreviate<T: ToString>(names: &[T]) -> String {
    rialto_types::text::abbreviate(names, limits::NAMES_SHOWN_MAX)
}

impl ApplyError {
    pub fn code(&self) -> Code {
        match self {
            ApplyError::NotFound { .. } | ApplyError::MemberUnknown { .. } => Code::NotFound,
            ApplyError::AlreadyBootstrapped | ApplyError::AlreadyExists { .. } => {
                Code::AlreadyExists
            }
            ApplyError::Changed { .. }
            | ApplyError::RaftIdTaken { .. }
            | ApplyError::RaftIdRetired { .. } => Code::Conflict,
            ApplyError::NotOwner { .. } | ApplyError::Stated { .. } => Code::NotOwner,
            ApplyError::ReadOnly { .. } => Code::ReadOnly,
            ApplyError::InUse { .. } => Code::InUse,
            ApplyError::Protected { .. } => Code::DeletionProtected,
            ApplyError::Field { .. }
            | ApplyError::NamespaceTaken { .. }
            | ApplyError::NotStated { .. }
            | ApplyError::MemberTaken { .. }
            | ApplyError::ReasonTooLong { .. }
            | ApplyError::Staged { .. }
            | ApplyError::Shift { .. } => Code::Invalid,
            ApplyError::Quota { .. }
            | ApplyError::OverBudget { .. }
            | ApplyError::TooManyMembers { .. } => Code::QuotaReached,
            ApplyError::ClusterUnknown { .. } => Code::ClusterUnknown,
            ApplyError::IssuerMissing { .. } => Code::Internal,
            ApplyError::Rotation { .. } => Code::InUse,
            ApplyError::TokenUnknown { .. } => Code::TokenUnknown,
            ApplyError::TokenUsed { .. } => Code::TokenUsed,
            ApplyError::TokenExpired { .. } => Code::TokenExpired,
            ApplyError::ReportTooLarge { .. } => Code::ReportTooLarge,
            ApplyError::ReportInvalid { .. }
            | ApplyError::ReportStale { .. }
            | ApplyError::NeedsFull { .. } => Code::ReportRefused,
            ApplyError::RevisionCompacted { .. } => Code::RevisionGone,
            ApplyError::RevisionUnknown { .. } => Code::BadQuery,
        }
    }

    /// Whether the agent must send a full report.
    pub fn needs_full_report(&self) -> bool {
        matches!(self, ApplyError::NeedsFull { .. })
    }

    fn subject(&self) -> Option<String> {
        match self {
            ApplyError::NotFound { key }
            | ApplyError::AlreadyExists { key }
            | ApplyError::Changed { key, .. }
            | ApplyError::NotOwner { key, .. }
            | ApplyError::Stated { key, .. }
            | ApplyError::NotStated { key }
            | ApplyError::ReadOnly { key }
            | ApplyError::InUse { key, .. }
            | ApplyError::Protected { key }
            | ApplyError::OverBudget { key, .. }
            | ApplyError::Field { key, .. }
            | ApplyError::NamespaceTaken { key, .. } => Some(key.to_string()),
            ApplyError::ClusterUnknown { cluster }
            | ApplyError::IssuerMissing { cluster }
            | ApplyError::ReportTooLarge { cluster, .. }
            | ApplyError::ReportInvalid { cluster, .. }
            | ApplyError::ReportStale { cluster, .. }
            | ApplyError::NeedsFull { cluster, .. } => Some(format!("Cluster {cluster}")),
            ApplyError::TokenUnknown { name }
            | ApplyError::TokenUsed { name, .. }
            | ApplyError::TokenExpired { name, .. } => Some(format!("JoinToken {name}")),
            ApplyError::MemberTaken { name, .. }
            | ApplyError::MemberUnknown { name }
            | ApplyError::RaftIdTaken { name, .. }
            | ApplyError::RaftIdRetired { name, .. } => Some(format!("member {name}")),
            ApplyError::Shift { parent, .. } => Some(format!("Service {parent}")),
            ApplyError::AlreadyBootstrapped
            | ApplyError::Rotation { .. }
            | ApplyError::Staged { .. }
            | ApplyError::Quota { .. }
            | ApplyError::RevisionCompacted { .. }
            | ApplyError::RevisionUnknown { .. }
            | ApplyError::ReasonTooLong { .. }
            | ApplyError::TooManyMembers { .. } => None,
        }
    }

    fn field(&self) -> Option<&str> {
        if let ApplyError::Field { field, .. }
        | ApplyError::NamespaceTaken { field, .. }
        | ApplyError::ReportInvalid { field, .. } = self
        {
            return Some(field);
        }
        // This field tells the agent to raise its epoch.
        matches!(self, ApplyError::ReportStale { .. }).then_some("epoch")
    }

    /// What to do next.
    fn hint(&self) -> Option<String> {
        let hint = match self {
            ApplyError::AlreadyBootstrapped => {
                "a new member joins with a token of role `member` instead"
            }
            ApplyError::NotFound { .. } => "`rialto get KIND` lists what exists",
            ApplyError::AlreadyExists { .. } => "leave out `If-None-Match` to change it",
            ApplyError::Changed { .. } => "read the object again, redo the change, write it again",
            ApplyError::NotOwner { .. } => {
                "change it in that cluster's registry, or name only other clusters in \
                 `spec.clusters`"
            }
            ApplyError::Stated { .. } => {
                "change it in the clusters that state it, or write it with `rialto apply \
                 --take-over`"
            }
            ApplyError::NotStated { .. } => {
                "apply it in a cluster first; `rialto check` lists forbidden and invalid statements"
            }
            ApplyError::ReadOnly { .. } => {
                "change it in the registries of the clusters that have it"
            }
            ApplyError::InUse { hint, .. } | ApplyError::Rotation { hint, .. } => hint,
            ApplyError::Field { .. } | ApplyError::ReportInvalid { .. } => return None,
            ApplyError::NamespaceTaken { .. } => {
                "a namespace belongs to one workspace; remove it from the other one first"
            }
            ApplyError::Protected { .. } => UNPROTECT_HINT,
            ApplyError::OverBudget { scope: Scope::Workspace(_), .. } => {
                "delete or shrink objects, or ask an administrator to raise the Workspace's \
                 `spec.budget`"
            }
            ApplyError::Quota { .. } | ApplyError::OverBudget { .. } => "delete unused objects",
            ApplyError::ClusterUnknown { .. } => "apply a document of kind Cluster first",
            ApplyError::IssuerMissing { .. } => {
                "this is a bug in the control plane; please report it"
            }
            ApplyError::TokenUsed { .. } => {
                "a join that was refused also uses its token up; make a new one with `rialto join \
                 token`"
            }
            ApplyError::TokenUnknown { .. } | ApplyError::TokenExpired { .. } => {
                "make a new one with `rialto join token`"
            }
            ApplyError::ReportTooLarge { .. } => "let the agent report less, or split the cluster",
            ApplyError::ReportStale { .. } => {
                "is a second agent running for this cluster? stop one of the two"
            }
            ApplyError::NeedsFull { .. } => "the agent sends a full report by itself",
            ApplyError::RevisionCompacted { .. } | ApplyError::RevisionUnknown { .. } => {
                "`rialto history` lists the revisions that are kept"
            }
            ApplyError::MemberTaken { name, .. } => {
                return Some(format!(
                    "give the new node another name; or, if it replaces the node of this name, \
                     remove that one first: `rialto members remove {name}`"
                ));
            }
            ApplyError::MemberUnknown { .. } => "`rialto members` lists them",
            ApplyError::RaftIdTaken { .. } | ApplyError::RaftIdRetired { .. } => {
                "use the next id; the control plane does this automatically"
            }
            ApplyError::TooManyMembers { .. } => {
                "scale with more gateways and agents, not more control plane nodes"
            }
            ApplyError::ReasonTooLong { .. } => "shorten the reason, and link to the details",
            ApplyError::Shift { hint, .. } | ApplyError::Staged { hint, .. } => hint,
        };
        Some(hint.into())
    }
}

impl From<&ApplyError> for Problem {
    fn from(refused: &ApplyError) -> Problem {
        let mut problem = Problem::new(refused.code(), refused.to_string());
        problem.subject = refused.subject();
        problem.field = refused.field().map(Into::into);
        problem.hint = refused.hint();
        if let ApplyError::Changed { expected, found, .. } = refused {
            problem.expected = Some(expected.to_string());
            problem.found = found.map(|found| found.to_string());
        }
        problem
    }
}

impl From<ApplyError> for Problem {
    fn from(refused: ApplyError) -> Problem {
        Problem::from(&refused)
    }
}
