//! What services have spent of the default retry budget.

use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use rialto_types::id::ServiceName;

use crate::limits;

/// The budgets of the services whose policy sets none. All workers use the same ones, because a
/// client's single connection stays with one worker.
#[derive(Debug, Default)]
pub(crate) struct DefaultBudgets {
    /// Has only the services that have not yet earned their retries back.
    #[expect(clippy::disallowed_types, reason = "workers share it, and hold it for one lookup")]
    spent: std::sync::Mutex<BTreeMap<ServiceName, u32>>,
    /// Whether `spent` has an entry. Otherwise a request takes no lock.
    has_spent: AtomicBool,
}

impl DefaultBudgets {
    /// Returns whether `change` gave a new value.
    pub(crate) fn update(
        &self,
        service: &ServiceName,
        change: impl Fn(u32) -> Option<u32>,
    ) -> bool {
        if !self.has_spent.load(Relaxed) && change(0).is_none() {
            return false;
        }
        let mut all = self.spent.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(spent) = change(all.get(service).copied().unwrap_or(0)) else { return false };
        if all.len() >= limits::RETRYING_SERVICES_MAX {
            // Most of these services no longer exist.
            all.clear();
        }
        if spent == 0 {
            all.remove(service);
        } else {
            all.insert(service.clone(), spent);
        }
        self.has_spent.store(!all.is_empty(), Relaxed);
        true
    }
}
