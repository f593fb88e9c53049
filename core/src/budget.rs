//! How many requests may be sent again although they may have been delivered.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use rialto_types::id::ServiceName;
use rialto_types::policy::RetryBudget;

use crate::runtime::GatewayView;

/// What one retry costs.
const HUNDREDTHS: u32 = 100;

/// One worker's part of the budget of all services that have none of their own.
#[derive(Debug)]
pub struct Common {
    rules: RetryBudget,
    spent: AtomicU32,
}

/// Fills with requests and empties with such retries.
#[derive(Debug, Clone, Copy)]
pub struct Budget<'a> {
    rules: RetryBudget,
    /// In hundredths of a retry.
    spent: &'a AtomicU32,
}

impl Common {
    /// For one of so many workers.
    pub fn of_one_in(workers: usize) -> Self {
        let mut rules = RetryBudget::default();
        rules.burst = rules.burst.div_ceil(u32::try_from(workers.max(1)).unwrap_or(u32::MAX));
        Self { rules, spent: AtomicU32::default() }
    }

    /// One that allows no retry.
    pub(crate) fn empty() -> Self {
        Self {
            rules: RetryBudget { burst: 0, ..RetryBudget::default() },
            spent: AtomicU32::default(),
        }
    }

    pub(crate) fn whole(&self) -> Budget<'_> {
        Budget { rules: self.rules, spent: &self.spent }
    }

    /// The budget for requests to the service that was dialled.
    pub fn of<'a>(&'a self, view: GatewayView<'a>, service: &ServiceName) -> Budget<'a> {
        let own = view.policy(service).and_then(|(entry, state)| {
            Some(Budget { rules: entry.retry_budget.as_ref()?.says, spent: &state.retries_spent })
        });
        own.unwrap_or(self.whole())
    }
}

impl Budget<'_> {
    /// A request has come.
    pub fn deposit(&self) {
        // More than the whole was spent if the policy allowed more before.
        let earn = |spent: u32| spent.min(self.whole()).saturating_sub(self.rules.percent);
        let _ = self.spent.fetch_update(Relaxed, Relaxed, |it| (it > 0).then(|| earn(it)));
    }

    /// Whether one more retry is allowed; it then counts.
    pub(crate) fn withdraw(&self) -> bool {
        let spend = |spent: u32| spent.checked_add(HUNDREDTHS).filter(|it| *it <= self.whole());
        self.spent.fetch_update(Relaxed, Relaxed, spend).is_ok()
    }

    fn whole(&self) -> u32 {
        self.rules.burst.saturating_mul(HUNDREDTHS)
    }
}

#[cfg(test)]
mod tests;
