//! The only conversions between protobuf messages and the types.

use rialto_types::edge::{EdgeChange, EdgeTable};
use rialto_types::error::{Chain, Code, Problem};
use rialto_types::snapshot::SnapshotEntry;
use rialto_types::{id, local};

use super::{Entry, Revision, TablePosition};
use crate::digest::sha256;
use crate::transport;

/// Why a received message is invalid.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("entry `{0}` does not have the hash that was announced")]
    Hash(String),
    #[error("entry `{name}` cannot be read")]
    Entry { name: String, source: serde_json::Error },
    #[error("entry `{name}` names itself `{inner}`")]
    Name { name: String, inner: String },
    #[error("the local table cannot be read")]
    Table(#[source] serde_json::Error),
    #[error("the edge table cannot be read; run the agent and the edge in the same release")]
    EdgeTable(#[source] serde_json::Error),
    #[error("the change does not apply to the current local table, {held:?}")]
    Base { held: (u64, u64) },
}

impl From<id::Revision> for Revision {
    fn from(revision: id::Revision) -> Self {
        Self { epoch: revision.epoch, index: revision.index }
    }
}

impl From<Revision> for id::Revision {
    fn from(revision: Revision) -> Self {
        Self { epoch: revision.epoch, index: revision.index }
    }
}

/// Encodes an entry once; its hash is over exactly these bytes.
pub fn delta_entry(entry: &SnapshotEntry) -> Entry {
    let bytes = serde_json::to_vec(entry).expect("an entry has text keys only");
    Entry { name: entry.name(), hash: sha256(&bytes).to_vec().into(), bytes: bytes.into() }
}

impl Entry {
    /// Checks the hash over the received bytes; to be called before anything is decoded.
    pub fn verify(&self) -> Result<(), MessageError> {
        if sha256(&self.bytes)[..] == self.hash[..] {
            Ok(())
        } else {
            Err(MessageError::Hash(self.name.clone()))
        }
    }

    /// Decodes the entry and checks that it has the announced name.
    pub fn to_entry(&self) -> Result<SnapshotEntry, MessageError> {
        let entry: SnapshotEntry = serde_json::from_slice(&self.bytes)
            .map_err(|source| MessageError::Entry { name: self.name.clone(), source })?;
        if entry.name() != self.name {
            return Err(MessageError::Name { name: self.name.clone(), inner: entry.name() });
        }
        Ok(entry)
    }
}

impl super::Table {
    pub fn from_table(table: &local::LocalTable) -> Self {
        let bytes = serde_json::to_vec(table).expect("a table has text keys only");
        let hash = sha256(&bytes).to_vec().into();
        Self { position: Some(position(table)), hash, bytes: bytes.into() }
    }

    /// Checks the hash, then decodes.
    pub fn to_table(&self) -> Result<local::LocalTable, MessageError> {
        if sha256(&self.bytes)[..] != self.hash[..] {
            return Err(MessageError::Hash("local table".into()));
        }
        serde_json::from_slice(&self.bytes).map_err(MessageError::Table)
    }
}

impl super::EdgeDocument {
    pub fn from_table(table: &EdgeTable) -> Self {
        Self::from_json(table)
    }

    pub fn from_change(change: &EdgeChange) -> Self {
        Self::from_json(change)
    }

    pub fn to_table(&self) -> Result<EdgeTable, MessageError> {
        self.parse()
    }

    pub fn to_change(&self) -> Result<EdgeChange, MessageError> {
        self.parse()
    }

    fn from_json(value: &impl serde::Serialize) -> Self {
        let bytes = serde_json::to_vec(value).expect("a table has text keys and paths only");
        Self { hash: sha256(&bytes).to_vec().into(), bytes: bytes.into() }
    }

    /// Checks the hash, then decodes.
    fn parse<T: serde::de::DeserializeOwned>(&self) -> Result<T, MessageError> {
        if sha256(&self.bytes)[..] != self.hash[..] {
            return Err(MessageError::Hash("edge table".into()));
        }
        serde_json::from_slice(&self.bytes).map_err(MessageError::EdgeTable)
    }
}

impl super::TableChange {
    pub fn between(before: &local::LocalTable, after: &local::LocalTable) -> Self {
        let change = local::LocalChange::between(before, after);
        let bytes = serde_json::to_vec(&change).expect("a change has text keys only");
        Self {
            base: Some(position(before)),
            position: Some(position(after)),
            hash: sha256(&bytes).to_vec().into(),
            bytes: bytes.into(),
        }
    }

    /// Checks the hash and that the delta is based on `current`, then applies it.
    pub fn apply(&self, current: &local::LocalTable) -> Result<local::LocalTable, MessageError> {
        if sha256(&self.bytes)[..] != self.hash[..] {
            return Err(MessageError::Hash("change of the local table".into()));
        }
        let next = self.position.filter(|next| next.epoch == current.epoch);
        let (Some(next), true) = (next, self.base == Some(position(current))) else {
            return Err(MessageError::Base { held: (current.epoch, current.revision) });
        };
        let change: local::LocalChange =
            serde_json::from_slice(&self.bytes).map_err(MessageError::Table)?;
        Ok(change.apply(current, next.revision))
    }
}

/// Returns a table's epoch and revision.
pub fn position(table: &local::LocalTable) -> TablePosition {
    TablePosition { epoch: table.epoch, revision: table.revision }
}

/// The gRPC status of a problem; the whole problem travels in the details.
pub fn problem_to_status(problem: &Problem) -> tonic::Status {
    let code = match problem.status {
        400 | 413 | 415 | 422 | 431 => tonic::Code::InvalidArgument,
        401 => tonic::Code::Unauthenticated,
        403 => tonic::Code::PermissionDenied,
        404 | 410 => tonic::Code::NotFound,
        409 | 412 => tonic::Code::FailedPrecondition,
        429 => tonic::Code::ResourceExhausted,
        503 => tonic::Code::Unavailable,
        504 => tonic::Code::DeadlineExceeded,
        _ => tonic::Code::Internal,
    };
    let details = serde_json::to_vec(problem).expect("a problem has text keys only");
    tonic::Status::with_details(code, problem.to_string(), details.into())
}

/// Extracts the problem from a gRPC status, or builds the closest match.
pub fn status_to_problem(status: &tonic::Status) -> Problem {
    if let Some(error) = transport::Error::find(status) {
        return Problem::new(Code::MemberUnreachable, Chain(error).to_string());
    }
    // Only a locally created status, for a broken connection, has a source.
    if let Some(source) = std::error::Error::source(status) {
        let text = Chain(source).to_string();
        if text.contains("received fatal alert") {
            let text = format!("the server does not accept our certificate: {text}");
            return Problem::new(Code::MemberUnreachable, text).with_hint(
                "compare the clocks; after a restore, a cluster that joined later than the backup \
                 needs its Cluster and a new join token",
            );
        }
        return Problem::new(Code::MemberUnreachable, text);
    }
    serde_json::from_slice(status.details()).unwrap_or_else(|_| {
        let code = match status.code() {
            tonic::Code::Unavailable => Code::MemberUnreachable,
            tonic::Code::DeadlineExceeded => Code::CommitTimeout,
            tonic::Code::Unauthenticated => Code::Unauthenticated,
            tonic::Code::PermissionDenied => Code::IdentityRefused,
            tonic::Code::Ok
            | tonic::Code::Cancelled
            | tonic::Code::Unknown
            | tonic::Code::InvalidArgument
            | tonic::Code::NotFound
            | tonic::Code::AlreadyExists
            | tonic::Code::ResourceExhausted
            | tonic::Code::FailedPrecondition
            | tonic::Code::Aborted
            | tonic::Code::OutOfRange
            | tonic::Code::Unimplemented
            | tonic::Code::Internal
            | tonic::Code::DataLoss => Code::Internal,
        };
        Problem::new(code, format!("{:?}: {}", status.code(), status.message()))
    })
}

impl super::Json {
    pub fn of(document: &impl serde::Serialize) -> Self {
        Self { json: serde_json::to_vec(document).expect("text keys only").into() }
    }

    /// `None` for a heartbeat.
    pub fn parse<T: serde::de::DeserializeOwned>(&self) -> Result<Option<T>, tonic::Status> {
        let parsed = (!self.json.is_empty()).then(|| serde_json::from_slice(&self.json));
        parsed
            .transpose()
            .map_err(|error| problem_to_status(&Problem::new(Code::Unparsable, error.to_string())))
    }
}
