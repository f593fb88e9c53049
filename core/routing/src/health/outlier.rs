//! The outlier detection state of one endpoint: consecutive failures, ejection and recovery.

use std::time::{Duration, Instant};

use rialto_types::resource::policy;

use super::{EndpointOutcome, ramp_percent};
use crate::limits;

#[derive(Debug, Clone)]
pub(super) struct Outlier {
    /// Consecutive 5xx responses and consecutive connection failures.
    errors: u32,
    connection_failures: u32,
    failed_at: Instant,
    /// Ejections since this state was last reset.
    ejections: u32,
    last: Option<EjectionRecord>,
}

#[derive(Debug, Clone, Copy)]
struct EjectionRecord {
    until: Instant,
    sequence: u64,
    /// Whether `end_ejection` has reported the end.
    is_over: bool,
}

impl Outlier {
    pub(super) fn new(now: Instant) -> Self {
        Self { errors: 0, connection_failures: 0, failed_at: now, ejections: 0, last: None }
    }

    /// Counts a failure. Returns the ejection time if it ejects the endpoint.
    pub(super) fn record_failure(
        &mut self,
        outcome: EndpointOutcome,
        sequence: u64,
        rules: &policy::OutlierDetection,
        now: Instant,
    ) -> Option<Duration> {
        // Failures of calls sent before the ejection carry no new information.
        if self.ejected_until(now).is_some() {
            return None;
        }
        self.failed_at = now;
        match outcome {
            EndpointOutcome::Success => return None,
            EndpointOutcome::ServerError => self.errors += 1,
            EndpointOutcome::ConnectFailure | EndpointOutcome::Reset => {
                self.connection_failures += 1
            }
        }
        let is_returning = self.share_percent(now) < 100;
        let threshold = if is_returning { 1 } else { rules.breaks };
        if self.errors < rules.errors && self.connection_failures < threshold {
            return None;
        }
        self.eject_with_backoff(rules, sequence, now)
    }

    /// Ejects for the base time, doubled for each earlier ejection. Returns `None` if ejection is
    /// disabled.
    pub(super) fn eject_with_backoff(
        &mut self,
        rules: &policy::OutlierDetection,
        sequence: u64,
        now: Instant,
    ) -> Option<Duration> {
        if rules.max_percent == 0 {
            return None;
        }
        let factor = 1_u32.checked_shl(self.ejections).unwrap_or(u32::MAX);
        let duration = rules.duration.saturating_mul(factor).min(limits::EJECTION_TIME_MAX);
        self.eject(duration, sequence, now);
        Some(duration)
    }

    pub(super) fn eject(&mut self, duration: Duration, sequence: u64, now: Instant) {
        self.ejections = (self.ejections + 1).min(31);
        self.errors = 0;
        self.connection_failures = 0;
        self.last = Some(EjectionRecord { until: now + duration, sequence, is_over: false });
    }

    /// Resets the failure counts. Returns whether this state can be dropped.
    pub(super) fn record_success(&mut self) -> bool {
        self.errors = 0;
        self.connection_failures = 0;
        self.last.is_none()
    }

    pub(super) fn ejected_until(&self, now: Instant) -> Option<Instant> {
        self.last.map(|ejection| ejection.until).filter(|until| now < *until)
    }

    pub(super) fn ejection_sequence(&self, now: Instant) -> Option<u64> {
        self.last.filter(|ejection| now < ejection.until).map(|ejection| ejection.sequence)
    }

    /// 0 while ejected, then from 10 to 100 over the ramp.
    pub(super) fn share_percent(&self, now: Instant) -> u32 {
        let Some(EjectionRecord { until, .. }) = self.last else { return 100 };
        if now < until {
            return 0;
        }
        ramp_percent(now.duration_since(until), limits::EJECTION_RETURN_RAMP)
    }

    /// Returns `true` once when an ejection has ended.
    pub(super) fn end_ejection(&mut self, now: Instant) -> bool {
        match &mut self.last {
            Some(ejection) if !ejection.is_over && ejection.until <= now => {
                ejection.is_over = true;
                true
            }
            Some(_) | None => false,
        }
    }

    pub(super) fn is_expired(&self, now: Instant) -> bool {
        self.expires_at() <= now
    }

    pub(super) fn next_deadline(&self) -> Instant {
        match self.last {
            Some(ejection) if !ejection.is_over => ejection.until,
            Some(_) | None => self.expires_at(),
        }
    }

    fn expires_at(&self) -> Instant {
        let since = self.last.map_or(self.failed_at, |last| last.until.max(self.failed_at));
        since + limits::EJECTION_RESET_TIME
    }
}
