//! Retry budgets: limit the retries of requests that may already have been delivered.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use rialto_types::id::ServiceName;
use rialto_types::resource::policy::RetryBudget;

use crate::limits;
use crate::runtime::GatewayView;

/// The cost of one retry; budgets count in hundredths.
const RETRY_COST: u32 = 100;

/// One worker's share of the budget of each service whose policy sets none.
#[derive(Debug)]
pub struct DefaultRetryBudget {
    config: RetryBudget,
    /// Has only the services that have not yet earned their retries back.
    spent: RefCell<BTreeMap<ServiceName, u32>>,
}

/// A retry budget: requests deposit into it and retries withdraw from it.
#[derive(Debug, Clone, Copy)]
pub struct Budget<'a> {
    config: RetryBudget,
    spent: SpentRetries<'a>,
}

/// In hundredths of a retry.
#[derive(Debug, Clone, Copy)]
enum SpentRetries<'a> {
    OfGateway(&'a AtomicU32),
    OfWorker(&'a RefCell<BTreeMap<ServiceName, u32>>, &'a ServiceName),
}

impl SpentRetries<'_> {
    /// Returns whether `change` gave a new value.
    fn update(self, change: impl Fn(u32) -> Option<u32>) -> bool {
        let (mut all, service) = match self {
            Self::OfGateway(spent) => return spent.fetch_update(Relaxed, Relaxed, change).is_ok(),
            Self::OfWorker(all, service) => (all.borrow_mut(), service),
        };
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
        true
    }
}

impl DefaultRetryBudget {
    /// Creates the share of one of `workers` workers.
    pub fn per_worker(workers: usize) -> Self {
        let mut config = RetryBudget::default();
        config.burst = config.burst.div_ceil(u32::try_from(workers.max(1)).unwrap_or(u32::MAX));
        Self { config, spent: RefCell::default() }
    }

    /// A budget that allows no retries.
    pub fn empty() -> Self {
        let config = RetryBudget { burst: 0, ..RetryBudget::default() };
        Self { config, spent: RefCell::default() }
    }

    pub fn as_budget<'a>(&'a self, service: &'a ServiceName) -> Budget<'a> {
        Budget { config: self.config, spent: SpentRetries::OfWorker(&self.spent, service) }
    }

    /// The requested service's own budget, or else this default.
    pub fn for_service<'a>(
        &'a self,
        view: GatewayView<'a>,
        service: &'a ServiceName,
    ) -> Budget<'a> {
        let own = view.policy(service).and_then(|(entry, state)| {
            let spent = SpentRetries::OfGateway(&state.retries_spent);
            Some(Budget { config: entry.retry_budget.as_ref()?.value, spent })
        });
        own.unwrap_or(self.as_budget(service))
    }
}

impl Budget<'_> {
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
