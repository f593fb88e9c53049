//! The API errors that several handlers return, and conversions from internal errors.

use rialto_types::error::{Chain, Code, Problem};
use rialto_types::id::ClusterName;

use crate::raft::MembershipError;
use crate::store::CommandOutcome;
use crate::{authority, raft};

/// The error for an outcome that does not match the command: a different release, or a bug.
pub(crate) fn unexpected_outcome(outcome: &CommandOutcome) -> Problem {
    Problem::new(Code::Internal, format!("the leader returned {outcome:?}"))
        .with_hint("run the same release on every node")
}

pub(crate) fn not_bootstrapped() -> Problem {
    Problem::new(Code::NoLeader, "the federation is not bootstrapped yet")
        .with_hint("start the first node, and try again when its `/readyz` returns `ok`")
}

/// The error for a missing CA: that of a cluster, or else of the control plane.
pub(crate) fn missing_ca(cluster: Option<&ClusterName>) -> Problem {
    cluster.map_or_else(not_bootstrapped, unknown_cluster)
}

pub(crate) fn unknown_cluster(name: &ClusterName) -> Problem {
    Problem::new(Code::ClusterUnknown, format!("no cluster `{name}`"))
}

impl From<raft::Error> for Problem {
    fn from(error: raft::Error) -> Self {
        let code = match error {
            raft::Error::NotLeader { .. } => Code::NoLeader,
            raft::Error::Timeout => Code::CommitTimeout,
            raft::Error::Overloaded => Code::Overloaded,
            raft::Error::TooLarge { .. } => Code::BodyTooLarge,
            raft::Error::Shutdown => Code::MemberUnreachable,
        };
        Problem::new(code, error.to_string())
    }
}

impl From<MembershipError> for Problem {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::Request(error) => error.into(),
            MembershipError::ChangePending | MembershipError::Behind { .. } => {
                Problem::new(Code::NoLeader, error.to_string())
            }
            MembershipError::AlreadyMember(_)
            | MembershipError::NotLearner(_)
            | MembershipError::NotMember(_)
            | MembershipError::Refused => Problem::new(Code::Conflict, error.to_string()),
        }
    }
}

impl From<authority::Error> for Problem {
    fn from(error: authority::Error) -> Self {
        Problem::new(error.code(), Chain(&error).to_string())
    }
}
