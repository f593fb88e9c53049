//! When a certificate is trusted, renewed and replaced, given that any clock may be wrong.

use std::time::Duration;

use crate::id::Timestamp;
use crate::limits;

/// The period in which a certificate is valid, both ends included.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Validity {
    pub not_before: Timestamp,
    pub not_after: Timestamp,
}

impl Validity {
    pub fn contains(self, now: Timestamp) -> bool {
        self.not_before <= now && now <= self.not_after
    }

    /// Half of its lifetime. A certificate is backdated by the allowed clock skew, which is longer
    /// than some lifetimes, so the lifetime is counted from its issue.
    pub fn renew_at(self) -> Timestamp {
        let issued = self.not_before.plus(limits::CLOCK_SKEW_MAX);
        issued.plus(issued.age(self.not_after) / 2)
    }

    /// A certificate from the future was issued while a clock was wrong, and is renewed at once.
    pub fn needs_renewal(self, now: Timestamp) -> bool {
        now < self.not_before || now >= self.renew_at()
    }

    /// Whether to give up this certificate for `offered`. One that is not valid now is accepted
    /// only if it is closer to being valid than this one.
    pub fn accepts_replacement(self, offered: Self, now: Timestamp) -> bool {
        if now < offered.not_before {
            return offered.not_before < self.not_before;
        }
        now <= offered.not_after || offered.not_after > self.not_after
    }

    /// The time at which to verify a peer's certificate: the nearest valid one if that is within
    /// `grace`. A control plane outage makes certificates too old, and a wrong clock too new.
    pub fn verification_time(self, now: Timestamp, grace: Duration) -> Timestamp {
        let nearest = now.max(self.not_before).min(self.not_after);
        if now.age(nearest).max(nearest.age(now)) <= grace { nearest } else { now }
    }
}

#[cfg(test)]
mod tests;
