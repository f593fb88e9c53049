//! What a part has in service and could not write to its disk. It goes on from memory, and tells.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};

/// Why the last write of each thing failed.
#[derive(Debug, Default)]
pub struct DiskErrors(Mutex<BTreeMap<&'static str, String>>);

impl DiskErrors {
    /// Takes note of how a write ended.
    pub(crate) fn record(&self, what: &'static str, stored: &Result<(), impl Error + 'static>) {
        let Err(error) = stored else {
            self.causes().remove(what);
            return;
        };
        let error = Chain(error);
        if self.causes().insert(what, error.to_string()).is_none() {
            tracing::warn!(%error, what, "in service but not kept on disk; trying again");
        }
    }

    pub(crate) fn has(&self, what: &str) -> bool {
        self.causes().contains_key(what)
    }

    /// One for all: they share a disk.
    pub fn finding(&self) -> Option<Finding> {
        let text = self.causes().first_key_value().map(|(what, cause)| {
            format!(
                "a part of this cluster cannot keep its {what} on disk, and starts with an older \
                 one if it has to start again: {cause}"
            )
        })?;
        let fix = "make room on the disk with its `dataFolder`, and let it write there";
        Some(Finding::new("disk", FindingLevel::Failed, text).with_fix(fix))
    }

    fn causes(&self) -> MutexGuard<'_, BTreeMap<&'static str, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
