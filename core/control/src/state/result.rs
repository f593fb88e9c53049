//! What applying a command returns.

use std::sync::Arc;

use rialto_types::api::{self, ObjectChange};
use rialto_types::id::Revision;
use rialto_types::object::{Category, Document, Key};
use rialto_types::resource::cluster::JoinTokenSpec;

use super::ApplyError;

/// The result of applying a command.
#[derive(Debug, Clone, PartialEq)]
pub struct ApplyResult {
    /// The revision of the change, or the current revision if nothing changed.
    pub revision: Revision,
    pub outcome: Result<Success, ApplyError>,
    /// The objects that changed, derived ones (kind Service) included.
    pub changed: Vec<Key>,
    /// Warnings about input that is valid but probably unintended.
    pub warnings: Vec<String>,
}

/// What an accepted command returns.
#[derive(Debug, Clone, PartialEq)]
pub enum Success {
    /// One object was written or deleted, or was already in that state.
    Written(Box<ObjectWrite>),
    /// This join token was redeemed, which succeeds only once.
    Redeemed(JoinTokenSpec),
    /// These objects were reverted.
    Reverted(Vec<ObjectChange>),
    /// There is no object to return, as for bootstrap, membership changes and reports.
    Accepted,
}

/// A write of one object.
#[derive(Debug, Clone, PartialEq)]
pub struct ObjectWrite {
    pub outcome: api::WriteOutcome,
    /// Absent if the object was created.
    pub before: Option<Arc<Document>>,
    /// Absent if the object was deleted.
    pub after: Option<Arc<Document>>,
}

impl ApplyResult {
    /// Converts the result into the API's response to a write of one object.
    pub fn into_write_response(self) -> Result<api::WriteResponse, ApplyError> {
        let (outcome, before, after) = match self.outcome? {
            Success::Written(write) => (write.outcome, write.before, write.after),
            Success::Reverted(changes) if changes.is_empty() => {
                (api::WriteOutcome::Unchanged, None, None)
            }
            Success::Reverted(_) | Success::Redeemed(_) | Success::Accepted => {
                (api::WriteOutcome::Changed, None, None)
            }
        };
        let shown = after.as_ref().or(before.as_ref()).and_then(|it| it.key());
        let is_other_route = |key: &Key| {
            key.kind.category() == Category::Route && shown.as_ref().is_some_and(|it| it != key)
        };
        Ok(api::WriteResponse {
            other_routes: self.changed.into_iter().filter(is_other_route).collect(),
            outcome,
            revision: self.revision,
            before,
            after,
            gains: Vec::new(),
            warnings: self.warnings,
        })
    }
}
