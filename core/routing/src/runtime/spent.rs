//! Carries the tokens that callers have spent from one process to the next.

use std::time::{Duration, Instant};

use rialto_types::id::ServiceName;
use rialto_types::snapshot::LimitEntry;
use serde::{Deserialize, Serialize};

use super::{RateLimiter, Runtime};

/// The buckets of one rate limit that are not full.
#[derive(Debug, Serialize, Deserialize)]
pub struct SpentTokens {
    service: ServiceName,
    limit: LimitEntry,
    /// Each bucket's key, and the nanoseconds until it is full again.
    buckets: Vec<(u64, u64)>,
}

impl Runtime {
    pub fn spent_tokens(&self, now: Instant) -> Vec<SpentTokens> {
        let all = self.policies.keys().flat_map(|service| {
            self.limiters(service).filter_map(move |(limit, limiter)| {
                let buckets = Some(limiter.spent_buckets(now)).filter(|it| !it.is_empty())?;
                Some(SpentTokens { service: service.clone(), limit: limit.clone(), buckets })
            })
        });
        all.collect()
    }

    /// `age` is the time since the other process counted them.
    pub fn restore_spent_tokens(&self, spent: &[SpentTokens], age: Duration, now: Instant) {
        let age_ns = u64::try_from(age.as_nanos()).unwrap_or(u64::MAX);
        for SpentTokens { service, limit, buckets } in spent {
            let Some((_, limiter)) = self.limiters(service).find(|(it, _)| *it == limit) else {
                continue;
            };
            for (key, spent_ns) in buckets {
                limiter.bucket(limit, *key, now).spend(spent_ns.saturating_sub(age_ns));
            }
        }
    }

    fn limiters(&self, service: &ServiceName) -> impl Iterator<Item = (&LimitEntry, &RateLimiter)> {
        let found = self.policies.get(service).zip(self.services.get(service));
        found.into_iter().flat_map(|(policy, state)| {
            policy.rate_limits().iter().zip(state.limiters.iter().map(AsRef::as_ref))
        })
    }
}
