//! The commands of the Raft log. The proposer fills in times, names and secrets, so that every node
//! applies a command identically.

use std::collections::BTreeMap;
use std::time::Duration;

pub use rialto_types::api::Precondition;
use rialto_types::duration;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Revision, ServiceName, Timestamp};
use rialto_types::object::{Key, Resource};
use rialto_types::report::ReportChange;
use rialto_types::resource::cluster::JoinTokenSpec;
use rialto_types::resource::host::HostSpec;
use rialto_types::resource::rollout::{RolloutControl, RolloutPlan};
use rialto_types::resource::route::BackendRef;
use rialto_types::resource::staged::StagedPlan;
use rialto_types::resource::statement::{Statement, StatementChange};
use rialto_types::resource::tenancy::ApiTokenSpec;
use rialto_types::snapshot::AssignedAddresses;
use serde::{Deserialize, Serialize};

use super::access::oidc::OidcSessionChange;
use super::rotation;
use super::traffic::rollout::RolloutTransition;
pub use super::trust::{Bootstrap, RedeemToken};
use super::trust::{Member, SealedCa};
use crate::limits;

/// One entry of the replicated log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Command {
    /// The proposer's clock. The state's own clock never decreases, whatever this value is.
    pub now: Timestamp,
    /// Who made the change: `token:NAME`, `agent:CLUSTER` or `member:ID`.
    pub actor: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Action {
    /// Initializes a federation. It is the first command and is accepted only once.
    Bootstrap(Bootstrap),
    Put(Box<Put>),
    Delete {
        key: Key,
        precondition: Precondition,
    },
    CreateToken {
        name: ResourceName,
        spec: JoinTokenSpec,
    },
    RedeemToken(RedeemToken),
    /// An agent's report: either complete, or a delta against its revision `base`.
    ApplyReport(Box<ReportChange>),
    /// Adds a control plane node, or updates its address.
    PutMember(Member),
    /// Splits a service's traffic between clusters.
    ShiftClusters {
        parent: ServiceName,
        weights: BTreeMap<ResourceName, u32>,
    },
    /// Replaces the administrator's token.
    ReplaceToken {
        /// SHA-256 of the new one, in hex.
        admin_token_hash: String,
    },
    /// Removes a control plane node permanently and frees its name.
    RemoveMember {
        name: InstanceId,
    },
    /// Restarts the control plane from this state after a restore or recovery. The only node
    /// applies it directly; it is never proposed.
    Refound(Restore),
    /// Lets the nodes store data up to this format. Older releases can no longer start.
    FinishUpgrade {
        format: Format,
    },
    /// Makes a new revision in which every object is as it was at `to`.
    Revert {
        to: Revision,
    },
    /// Like `Revert`, for these objects only. It is rejected unless all preconditions hold.
    RevertObjects {
        to: Revision,
        objects: Vec<(Key, Precondition)>,
    },
    /// Rewrites the weights of the only route of `parent`, or creates that route.
    Shift {
        parent: ServiceName,
        weights: BTreeMap<ResourceName, u32>,
    },
    /// Splits the traffic of every port and rule of `parent` between backends.
    ShiftService {
        parent: ServiceName,
        backends: Vec<BackendRef>,
    },
    /// Begins a rollout of every port and rule of `parent`, and makes its first step.
    BeginServiceRollout {
        parent: ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
        /// The longest that a step may last.
        #[serde(with = "duration")]
        deadline: Duration,
    },
    /// Begins a rollout of the only route of `parent`, and makes its first step.
    BeginRollout {
        parent: ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
    },
    /// Advances, pauses or ends the rollout that began at revision `began`.
    SteerRollout {
        parent: ServiceName,
        began: Revision,
        order: RolloutTransition,
    },
    /// Writes routes and policies, which only the clusters of the first stage get at once.
    BeginStaged {
        puts: Vec<Put>,
        plan: Box<StagedPlan>,
    },
    /// Advances, pauses or ends the staged change that began at revision `began`.
    SteerStaged {
        id: u64,
        began: Revision,
        order: RolloutTransition,
    },
    SetDrained {
        cluster: ClusterName,
        drained: bool,
    },
    /// Signs a browser out: no node accepts its session cookie again.
    EndSession {
        /// SHA-256 of the session's secret, in hex.
        id: String,
        expires: Timestamp,
    },
    /// Opens or refreshes the session of a user who signed in by OpenID Connect.
    OidcSession {
        id: String,
        change: Box<OidcSessionChange>,
    },
    /// From now on the cluster's agent is the one that redeemed this token. `None` if that agent
    /// is of an earlier release, which does not remember its token.
    AdmitAgent {
        cluster: ClusterName,
        token: Option<ResourceName>,
    },
    /// Gives services back the addresses that the cluster's callers used before a restore.
    AdoptAddresses {
        cluster: ClusterName,
        addresses: AssignedAddresses,
    },
    /// One step in the rotation of a cluster's CA, or of the control plane's.
    Rotate {
        cluster: Option<ClusterName>,
        order: rotation::RotationAction,
    },
    Reseal(rotation::Reseal),
    CreateApiToken {
        name: ResourceName,
        spec: ApiTokenSpec,
    },
    /// Changes to the routes and policies that a cluster states.
    ApplyStatements {
        cluster: ClusterName,
        change: Box<StatementChange>,
    },
    /// Records whether a cluster's agent is unreachable. Its next statements also end that.
    SetSilent {
        cluster: ClusterName,
        is_silent: bool,
    },
    /// Records that a cluster uses these services, and imports those that it lacks.
    RequestImports {
        cluster: ClusterName,
        services: Vec<ServiceName>,
    },
    /// Removes the requested imports that a cluster has not used for its idle timeout.
    ExpireImports {
        cluster: ClusterName,
    },
    /// A put that also replaces a stated object, which from then on belongs to the API's users.
    TakeOver(Box<Put>),
    /// Replaces an object that a user wrote with what the clusters state.
    Release {
        key: Key,
        precondition: Precondition,
    },
    /// A put by which a shift or a fault changes a stated object, which stays stated.
    Override(Box<Put>),
    /// An override that takes an earlier change back, and so counts as a rollback.
    Undo(Box<Put>),
    /// Like `RevertObjects` to the revision before `revision`, which changed these objects.
    UndoObjects {
        revision: Revision,
        objects: Vec<(Key, Precondition)>,
    },
    /// Records where a gateway machine listens.
    PutHost {
        name: InstanceId,
        spec: Box<HostSpec>,
    },
    /// Removes hosts that are gone. Unlike deleted ones, they may join again.
    ForgetHosts {
        cluster: ClusterName,
        names: Vec<InstanceId>,
    },
    /// Adds an entry to the audit log for something that changes no object, such as a sign-in or a
    /// write that the user's roles do not allow.
    Audit {
        summary: String,
        refused: Option<String>,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Restore {
    /// Higher than every earlier epoch, so that components discard revisions newer than the backup.
    pub epoch: u64,
    /// The only node of the restored control plane.
    pub member: Member,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Put {
    pub resource: Resource,
    #[serde(default)]
    pub precondition: Precondition,
    /// The CA certificate and sealed key of a new cluster. Ignored for other writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fresh_issuer: Option<SealedCa>,
}

/// Why a command could not be decoded.
#[derive(Debug, thiserror::Error)]
pub enum CommandDecodeError {
    #[error("the encoded command is empty")]
    Empty,
    #[error(
        "a command of format {0}, but this node reads up to format {own}; run the release that \
         wrote it, or a newer one",
        own = Format::CURRENT.number()
    )]
    Newer(u8),
    #[error("cannot parse the command")]
    Body(#[source] serde_json::Error),
}

impl Command {
    /// Encodes the command for the log: one byte for the oldest format that can read it, then JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(limits::COMMAND_BYTES_TYPICAL);
        bytes.push(self.action.format().number());
        serde_json::to_writer(&mut bytes, self).expect("a command has text keys only");
        bytes
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, CommandDecodeError> {
        let (format, body) = bytes.split_first().ok_or(CommandDecodeError::Empty)?;
        Format::from_stored(*format).ok_or(CommandDecodeError::Newer(*format))?;
        serde_json::from_slice(body).map_err(CommandDecodeError::Body)
    }
}

impl Action {
    /// The oldest format that can represent this action.
    pub fn format(&self) -> Format {
        match self {
            Action::ApplyReport(report) => report.format(),
            Action::PutHost { .. }
            | Action::ForgetHosts { .. }
            | Action::UndoObjects { .. }
            | Action::BeginStaged { .. }
            | Action::SteerStaged { .. } => Format::NINTH,
            Action::BeginServiceRollout { plan, .. } => plan.format().max(Format::EIGHTH),
            Action::BeginRollout { plan, .. } => plan.format(),
            Action::CreateToken { spec, .. } if spec.role.grows_fleet() || spec.hosts.is_some() => {
                Format::NINTH
            }
            Action::Undo(put) => put.resource.format().max(Format::NINTH),
            Action::TakeOver(put) | Action::Override(put) => {
                put.resource.format().max(Format::EIGHTH)
            }
            Action::ApplyStatements { change, .. } => {
                change.stated.iter().map(Statement::format).fold(Format::EIGHTH, Format::max)
            }
            Action::ShiftService { .. }
            | Action::RevertObjects { .. }
            | Action::AdmitAgent { .. }
            | Action::AdoptAddresses { .. }
            | Action::OidcSession { .. }
            | Action::Rotate { .. }
            | Action::Reseal(_)
            | Action::CreateApiToken { .. }
            | Action::SetSilent { .. }
            | Action::RequestImports { .. }
            | Action::ExpireImports { .. }
            | Action::Release { .. }
            | Action::Audit { .. } => Format::EIGHTH,
            Action::SteerRollout { .. } => Format::FIFTH,
            Action::ReplaceToken { .. } | Action::ShiftClusters { .. } => Format::FOURTH,
            Action::RemoveMember { .. } | Action::Refound(_) => Format::THIRD,
            // Older nodes would store the annotation, and delete the object all the same.
            Action::Put(put) if put.resource.metadata.is_protected() => {
                put.resource.format().max(Format::EIGHTH)
            }
            Action::Put(put) => put.resource.format(),
            Action::Bootstrap(Bootstrap { format, .. }) | Action::FinishUpgrade { format } => {
                *format
            }
            // Released nodes wrote the first format for the delete of any kind that they knew.
            Action::Delete { key, .. } if key.kind.format() >= Format::EIGHTH => key.kind.format(),
            Action::Delete { .. }
            | Action::CreateToken { .. }
            | Action::RedeemToken(_)
            | Action::PutMember(_)
            | Action::Revert { .. }
            | Action::Shift { .. }
            | Action::SetDrained { .. }
            | Action::EndSession { .. } => Format::FIRST,
        }
    }

    pub(super) fn is_rollback(&self) -> bool {
        use RolloutTransition::{GiveUp, GoBack, Steer};
        matches!(
            self,
            Action::Revert { .. }
                | Action::RevertObjects { .. }
                | Action::Undo(_)
                | Action::UndoObjects { .. }
                | Action::SteerRollout { order: GoBack { .. } | GiveUp { .. } | Steer(_), .. }
                | Action::SteerStaged { order: GoBack { .. } | Steer(RolloutControl::Stop), .. }
        )
    }

    /// Downgrades an agent's report to the format `reader`. Other actions are unchanged.
    #[must_use]
    pub fn for_reader(self, reader: Format) -> Self {
        let Action::ApplyReport(report) = self else { return self };
        Action::ApplyReport(Box::new(report.for_reader(reader)))
    }

    /// One line that describes the attempt, stored in the audit entry if it is rejected.
    pub fn summary(&self) -> String {
        match self {
            Action::Bootstrap(bootstrap) => {
                format!("bootstrap federation {}", bootstrap.federation)
            }
            Action::Put(put) | Action::Undo(put) => put.resource.key().with_verb("put"),
            Action::Delete { key, .. } => format!("delete {key}"),
            Action::CreateToken { name, .. } => format!("create JoinToken {name}"),
            Action::RedeemToken(redeem) => {
                format!("redeem JoinToken {} for {}", redeem.name, redeem.instance)
            }
            Action::ApplyReport(report) => format!(
                "report of cluster {} at {}.{}",
                report.cluster, report.epoch, report.revision
            ),
            Action::PutHost { name, .. } => format!("put Host {name}"),
            Action::ForgetHosts { cluster, .. } => format!("forget hosts of {cluster}"),
            Action::PutMember(member) => format!("put member {}", member.name),
            Action::ReplaceToken { .. } => "replace the administrator's token".into(),
            Action::RemoveMember { name } => format!("remove member {name}"),
            Action::Refound(restore) => {
                format!("begin anew with member {}", restore.member.name)
            }
            Action::FinishUpgrade { .. } => "finish the upgrade".into(),
            Action::Revert { to } | Action::RevertObjects { to, .. } => format!("revert to {to}"),
            Action::UndoObjects { revision, .. } => format!("undo {revision}"),
            Action::Shift { parent, .. }
            | Action::ShiftClusters { parent, .. }
            | Action::ShiftService { parent, .. } => {
                format!("shift {parent}")
            }
            Action::BeginRollout { parent, to, .. }
            | Action::BeginServiceRollout { parent, to, .. } => {
                format!("begin the rollout of {parent} to {}", to.shift_name())
            }
            Action::SteerRollout { parent, .. } => format!("steer the rollout of {parent}"),
            Action::BeginStaged { .. } => "begin a staged change".into(),
            Action::SteerStaged { began, .. } => format!("steer the staged change of {began}"),
            Action::SetDrained { cluster, drained: true } => format!("drain cluster {cluster}"),
            Action::SetDrained { cluster, drained: false } => format!("undrain cluster {cluster}"),
            Action::EndSession { .. } => "sign out of the page".into(),
            Action::OidcSession { .. } => "sign in by OpenID Connect".into(),
            Action::AdmitAgent { cluster, .. } => format!("admit the agent of {cluster}"),
            Action::AdoptAddresses { cluster, .. } => format!("keep the addresses of {cluster}"),
            Action::Rotate { cluster, .. } => {
                format!("rotate {}", rotation::ca_name(cluster.as_ref()))
            }
            Action::Reseal(_) => "replace the sealing key".into(),
            Action::CreateApiToken { name, .. } => format!("create ApiToken {name}"),
            Action::ApplyStatements { cluster, .. } => format!("statements of cluster {cluster}"),
            Action::SetSilent { cluster, .. } => format!("record the contact with {cluster}"),
            Action::RequestImports { cluster, .. } | Action::ExpireImports { cluster } => {
                format!("update the imports of {cluster}")
            }
            Action::TakeOver(put) => format!("take over {}", put.resource.key()),
            Action::Release { key, .. } => format!("release {key}"),
            Action::Override(put) => format!("override {}", put.resource.key()),
            Action::Audit { summary, .. } => summary.clone(),
        }
    }
}
