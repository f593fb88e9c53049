//! Retry budgets: limit the retries of requests that may already have been delivered.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::RetryBudget;

use crate::runtime::{DefaultBudgets, GatewayView};

/// The cost of one retry; budgets count in hundredths.
const RETRY_COST: u32 = 100;

/// A retry budget: requests deposit into it and retries withdraw from it.
#[derive(Debug, Clone, Copy)]
pub struct Budget<'a> {
    config: RetryBudget,
    spent: SpentRetries<'a>,
}

/// In hundredths of a retry.
#[derive(Debug, Clone, Copy)]
enum SpentRetries<'a> {
    Own(&'a AtomicU32),
    Default(&'a DefaultBudgets, &'a ServiceName),
}

impl SpentRetries<'_> {
    /// Returns whether `change` gave a new value.
    fn update(self, change: impl Fn(u32) -> Option<u32>) -> bool {
        match self {
            Self::Own(spent) => spent.fetch_update(Relaxed, Relaxed, change).is_ok(),
            Self::Default(budgets, service) => budgets.update(service, change),
        }
    }
}

impl<'a> Budget<'a> {
    pub(crate) fn new(config: RetryBudget, spent: &'a AtomicU32) -> Self {
        Self { config, spent: SpentRetries::Own(spent) }
    }

    /// The budget that the requested service's policy sets, or else the default.
    pub fn for_service(view: GatewayView<'a>, service: &'a ServiceName) -> Self {
        let own = view.policy(service).and_then(|(entry, state)| {
            Some(Self::new(entry.retry_budget.as_ref()?.value, &state.retries_spent))
        });
        let spent = SpentRetries::Default(&view.runtime.retry_budgets, service);
        own.unwrap_or(Self { config: RetryBudget::default(), spent })
    }

    /// Credits the budget for a new request.
    pub fn deposit(&self) {
        // `spent` can exceed the capacity if an earlier policy allowed more.
        let earn = |spent: u32| spent.min(self.capacity()).saturating_sub(self.config.percent);
        self.spent.update(|it| (it > 0).then(|| earn(it)));
    }

    /// Withdraws one retry. Returns `false` if the budget is exhausted.
    pub fn withdraw(&self) -> bool {
        let spend = |spent: u32| spent.checked_add(RETRY_COST).filter(|it| *it <= self.capacity());
        self.spent.update(spend)
    }

    fn capacity(&self) -> u32 {
        self.config.burst.saturating_mul(RETRY_COST)
    }
}

#[cfg(test)]
mod tests;
