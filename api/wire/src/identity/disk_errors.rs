//! Tracks state that a component uses but could not write to disk. The component continues from
//! memory and reports a finding.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::{Mutex, MutexGuard, PoisonError};

use rialto_types::error::Chain;
use rialto_types::finding::{Finding, FindingLevel};

/// The last write error of each item.
#[derive(Debug, Default)]
pub struct DiskErrors(Mutex<BTreeMap<&'static str, String>>);

impl DiskErrors {
    /// Records the result of a write.
    pub fn record(&self, what: &'static str, stored: &Result<(), impl Error + 'static>) {
        let Err(error) = stored else {
            self.causes().remove(what);
            return;
        };
        let error = Chain(error);
        if self.causes().insert(what, error.to_string()).is_none() {
            tracing::warn!(%error, what, "in use but not persisted to disk; retrying");
        }
    }

    pub fn has(&self, what: &str) -> bool {
        self.causes().contains_key(what)
    }

    /// Returns one finding for all errors, because they share a disk.
    pub fn finding(&self) -> Option<Finding> {
        let text = self.causes().first_key_value().map(|(what, cause)| {
            format!(
                "a component of this cluster cannot persist its {what} to disk, and would use an \
                 older one after a restart: {cause}"
            )
        })?;
        let fix = "free space on the disk with its `dataFolder`, and make that directory writable";
        Some(Finding::new("disk", FindingLevel::Failed, text).with_fix(fix))
    }

    fn causes(&self) -> MutexGuard<'_, BTreeMap<&'static str, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
