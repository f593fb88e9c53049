//! Failures of single calls that `rialto check` names for a while.

use std::collections::BTreeMap;
use std::time::Instant;

use parking_lot::Mutex;
use rialto_types::finding::Finding;

use crate::limits;

#[derive(Debug, Default)]
pub(crate) struct RecentFailures(Mutex<BTreeMap<String, (Instant, Finding)>>);

impl RecentFailures {
    /// Replaces the last failure of this `cause`, which no caller may be able to choose freely.
    pub(crate) fn record(&self, cause: String, finding: Finding) {
        self.0.lock().insert(cause, (Instant::now(), finding));
    }

    pub(crate) fn findings(&self) -> Vec<Finding> {
        let mut failures = self.0.lock();
        failures.retain(|_, (at, _)| at.elapsed() < limits::RECENT_FAILURE_TIME);
        failures.values().take(limits::EDGE_FINDINGS_MAX).map(|(_, it)| it.clone()).collect()
    }
}
