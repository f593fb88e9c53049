//! Retry budgets: limit the retries of requests that may already have been delivered.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::RetryBudget;

use crate::runtime::GatewayView;

/// The cost of one retry; budgets count in hundredths.
const RETRY_COST: u32 = 100;

/// One worker's share of the budget for all services that have no budget of their own.
#[derive(Debug)]
pub struct DefaultRetryBudget {
    config: RetryBudget,
    spent: AtomicU32,
}

/// A retry budget: requests deposit into it and retries withdraw from it.
#[derive(Debug, Clone, Copy)]
pub struct Budget<'a> {
    config: RetryBudget,
    /// In hundredths of a retry.
    spent: &'a AtomicU32,
}

impl DefaultRetryBudget {
    /// Creates the share of one of `workers` workers.
    pub fn per_worker(workers: usize) -> Self {
        let mut config = RetryBudget::default();
        config.burst = config.burst.div_ceil(u32::try_from(workers.max(1)).unwrap_or(u32::MAX));
        Self { config, spent: AtomicU32::default() }
    }

    /// A budget that allows no retries.
    pub fn empty() -> Self {
        let config = RetryBudget { burst: 0, ..RetryBudget::default() };
        Self { config, spent: AtomicU32::default() }
    }

    pub fn as_budget(&self) -> Budget<'_> {
        Budget { config: self.config, spent: &self.spent }
    }

    /// The requested service's own budget, or else this default.
    pub fn for_service<'a>(&'a self, view: GatewayView<'a>, service: &ServiceName) -> Budget<'a> {
        let own = view.policy(service).and_then(|(entry, state)| {
            Some(Budget { config: entry.retry_budget.as_ref()?.value, spent: &state.retries_spent })
        });
        own.unwrap_or(self.as_budget())
    }
}

impl Budget<'_> {
    /// Credits the budget for a new request.
    pub fn deposit(&self) {
        // `spent` can exceed the capacity if an earlier policy allowed more.
        let earn = |spent: u32| spent.min(self.capacity()).saturating_sub(self.config.percent);
        let _ = self.spent.fetch_update(Relaxed, Relaxed, |it| (it > 0).then(|| earn(it)));
    }

    /// Withdraws one retry. Returns `false` if the budget is exhausted.
    pub fn withdraw(&self) -> bool {
        let spend = |spent: u32| spent.checked_add(RETRY_COST).filter(|it| *it <= self.capacity());
        self.spent.fetch_update(Relaxed, Relaxed, spend).is_ok()
    }

    fn capacity(&self) -> u32 {
        self.config.burst.saturating_mul(RETRY_COST)
    }
}

#[cfg(test)]
mod tests;
