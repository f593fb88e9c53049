//! Everything that can be proposed. Times, names and secrets are filled in before proposing, so
//! that every member applies the same.

use std::collections::BTreeMap;
use std::time::Duration;

pub use rialto_types::api::Precondition;
use rialto_types::cluster::JoinTokenSpec;
use rialto_types::duration;
use rialto_types::format::Format;
use rialto_types::id::{ClusterName, InstanceId, ResourceName, Revision, ServiceName, Timestamp};
use rialto_types::object::{Key, Resource};
use rialto_types::report::ReportChange;
use rialto_types::rollout::RolloutPlan;
use rialto_types::route::BackendRef;
use rialto_types::snapshot::AssignedAddresses;
use serde::{Deserialize, Serialize};

use super::rollout::RolloutTransition;
use super::rotation;
use super::trust::{Member, SealedCa};

/// One change, as it stands in the replicated log.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Command {
    /// The proposer's clock. The state's own clock never goes back, whatever this says.
    pub now: Timestamp,
    /// Who: `token:NAME`, `agent:CLUSTER`, `member:ID`.
    pub actor: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Action {
    /// The first command of a federation, once.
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
    /// What a cluster's agent says: all of it, or what changed since its number `base`.
    ApplyReport(Box<ReportChange>),
    /// Adds a member of the control plane, or says its new address.
    PutMember(Member),
    /// Divides a service's traffic between clusters.
    ShiftClusters {
        parent: ServiceName,
        weights: BTreeMap<ResourceName, u32>,
    },
    /// Puts another administrator's token in place of the present one.
    ReplaceToken {
        /// SHA-256 of the new one, in hex.
        admin_token_hash: String,
    },
    /// Takes a member out for good; its name is free again.
    RemoveMember {
        name: InstanceId,
    },
    /// The control plane begins anew from this state. Never proposed: who begins it has no others.
    Refound(Restore),
    /// From here on the members store up to this format, and releases before it do not start.
    FinishUpgrade {
        format: Format,
    },
    /// Makes a new revision in which every object is as it was at `to`.
    Revert {
        to: Revision,
    },
    /// Rewrites the weights of the one route of `parent`, or makes that route.
    Shift {
        parent: ServiceName,
        weights: BTreeMap<ResourceName, u32>,
    },
    /// Divides the traffic of every port and rule of `parent` between backends.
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
    /// Begins a rollout of the one route of `parent`, and makes its first step.
    BeginRollout {
        parent: ServiceName,
        to: BackendRef,
        plan: RolloutPlan,
    },
    /// What becomes of the rollout that began at a revision.
    SteerRollout {
        parent: ServiceName,
        began: Revision,
        order: RolloutTransition,
    },
    SetDrained {
        cluster: ClusterName,
        drained: bool,
    },
    /// A browser signed out: no member takes its cookie again.
    EndSession {
        /// SHA-256 of what the session's holder knows, in hex.
        id: String,
        expires: Timestamp,
    },
    /// From now on the cluster's agent is the one that redeemed this token. `None` if that agent
    /// is of an earlier release, which does not remember its token.
    AdmitAgent {
        cluster: ClusterName,
        token: Option<ResourceName>,
    },
    /// Gives services the addresses that the cluster's callers had before a restore.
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
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Restore {
    /// Later than every one that was used, so that nobody goes on with what came after the state.
    pub epoch: u64,
    /// The only member.
    pub member: Member,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Bootstrap {
    pub epoch: u64,
    /// Tells this federation from every other.
    pub federation: String,
    pub issuer: SealedCa,
    /// SHA-256 of the administrator's token, in hex.
    pub admin_token_hash: String,
    /// The founder's: there is no release before it to go back to.
    #[serde(default, skip_serializing_if = "super::is_first")]
    pub format: Format,
}

impl std::fmt::Debug for Bootstrap {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Bootstrap").field("federation", &self.federation).finish_non_exhaustive()
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Put {
    pub resource: Resource,
    #[serde(default)]
    pub precondition: Precondition,
    /// Needed when a cluster is created: its trust anchor and the sealed key. Unused otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fresh_issuer: Option<SealedCa>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RedeemToken {
    pub name: ResourceName,
    /// SHA-256 of the secret that was shown, in hex.
    pub secret_hash: String,
    /// Who redeems it, for the audit.
    pub instance: InstanceId,
}

impl std::fmt::Debug for RedeemToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RedeemToken").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Why bytes are not a command.
#[derive(Debug, thiserror::Error)]
pub enum CommandDecodeError {
    #[error("a command of no bytes")]
    Empty,
    #[error(
        "a command of format {0}, but this member reads up to format {own}; run the release that \
         wrote it, or a newer one",
        own = Format::CURRENT.number()
    )]
    Newer(u8),
    #[error("a command that cannot be read")]
    Body(#[source] serde_json::Error),
}

impl Command {
    /// The bytes of the command in the log: the least format that reads them, then JSON.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = vec![self.action.format().number()];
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
    /// The least format that reads it.
    pub fn format(&self) -> Format {
        match self {
            Action::ApplyReport(report) => report.format(),
            Action::ShiftService { .. }
            | Action::BeginServiceRollout { .. }
            | Action::AdmitAgent { .. }
            | Action::AdoptAddresses { .. }
            | Action::Rotate { .. }
            | Action::Reseal(_) => Format::EIGHTH,
            Action::BeginRollout { .. } | Action::SteerRollout { .. } => Format::FIFTH,
            Action::ReplaceToken { .. } | Action::ShiftClusters { .. } => Format::FOURTH,
            Action::RemoveMember { .. } | Action::Refound(_) => Format::THIRD,
            Action::Put(put) => put.resource.format(),
            Action::Bootstrap(Bootstrap { format, .. }) | Action::FinishUpgrade { format } => {
                *format
            }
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

    /// As it may be proposed while the members store no more than that.
    #[must_use]
    pub fn for_reader(self, reader: Format) -> Self {
        let Action::ApplyReport(report) = self else { return self };
        Action::ApplyReport(Box::new(report.for_reader(reader)))
    }

    /// What is attempted, in one line, for the audit of a refusal.
    pub fn summary(&self) -> String {
        match self {
            Action::Bootstrap(bootstrap) => {
                format!("bootstrap federation {}", bootstrap.federation)
            }
            Action::Put(put) => format!("put {}", put.resource.key()),
            Action::Delete { key, .. } => format!("delete {key}"),
            Action::CreateToken { name, .. } => format!("create JoinToken {name}"),
            Action::RedeemToken(redeem) => {
                format!("redeem JoinToken {} for {}", redeem.name, redeem.instance)
            }
            Action::ApplyReport(report) => format!(
                "report of cluster {} at {}.{}",
                report.cluster, report.epoch, report.revision
            ),
            Action::PutMember(member) => format!("put member {}", member.name),
            Action::ReplaceToken { .. } => "replace the administrator's token".into(),
            Action::RemoveMember { name } => format!("remove member {name}"),
            Action::Refound(restore) => {
                format!("begin anew with member {}", restore.member.name)
            }
            Action::FinishUpgrade { .. } => "finish the upgrade".into(),
            Action::Revert { to } => format!("revert to {to}"),
            Action::Shift { parent, .. }
            | Action::ShiftClusters { parent, .. }
            | Action::ShiftService { parent, .. } => {
                format!("shift {parent}")
            }
            Action::BeginRollout { parent, to, .. }
            | Action::BeginServiceRollout { parent, to, .. } => {
                format!("begin the rollout of {parent} to {}", to.share_name())
            }
            Action::SteerRollout { parent, .. } => format!("steer the rollout of {parent}"),
            Action::SetDrained { cluster, drained: true } => format!("drain cluster {cluster}"),
            Action::SetDrained { cluster, drained: false } => format!("undrain cluster {cluster}"),
            Action::EndSession { .. } => "sign out of the page".into(),
            Action::AdmitAgent { cluster, .. } => format!("admit the agent of {cluster}"),
            Action::AdoptAddresses { cluster, .. } => format!("keep the addresses of {cluster}"),
            Action::Rotate { cluster, .. } => {
                format!("rotate {}", rotation::ca_name(cluster.as_ref()))
            }
            Action::Reseal(_) => "replace the sealing key".into(),
        }
    }
}
