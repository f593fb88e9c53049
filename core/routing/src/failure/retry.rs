//! Whether a call is tried again after a failed attempt, when, and without which target.
//!
//! ```text
//!   choose (without what is excluded) ──> attempt ──> handle_failure ──> Retry ─┐
//!      ^                                                    └──> GiveUp         │
//!      └────────────────────────────────────────────────────────────────────────┘
//! ```
//!
//! - **Failover**: a call that was certainly not delivered always goes to another endpoint, gateway
//!   or cluster. Connections also fail over after silence, unless they have sent early data that
//!   must not be sent again.
//! - **Retry**: a request that may have been delivered is sent again only if its method is
//!   idempotent, or if its route names the status that it got (Gateway API, HTTPRouteRetry). Once
//!   a service has worked on it, the retry also needs room in the retry budget.
//!
//! The transcripts in `testdata/retry/` show the rules.

use std::fmt;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use rialto_types::id::ClusterName;
use rialto_types::resource::route::HttpRetry;

use crate::choose::{Excluded, PeerId, mix};
use crate::failure::budget::Budget;
use crate::failure::refusal::{RefusalCode, RetryScope};
use crate::limits;

/// The kind of call, which determines its retry rules.
#[derive(Debug, Clone, Copy)]
pub enum RetryKind<'a> {
    /// A connection or a flow of datagrams, at its source gateway.
    Flow,
    /// An HTTP request, at its source gateway.
    Request { is_idempotent: bool, route: Option<&'a HttpRetry>, budget: Budget<'a> },
    /// The copy of a request for a mirror: it fails over, and is never sent twice.
    Mirror,
    /// Any call at its destination gateway, which only looks for an endpoint that accepts it.
    Inbound,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttemptFailure {
    /// A gateway refused the call before delivering it.
    Refused(RefusalCode),
    /// The endpoint or gateway could not be connected.
    NotConnected,
    /// The gateway neither accepted nor refused in time, or the connection to it broke first.
    NotAccepted,
    /// The same for a TCP connection whose first bytes were sent early, and must not be sent again.
    EarlyDataNotAccepted,
    /// The connection broke after the request was accepted and before a response began.
    Reset,
    /// The per-try timeout expired before a response began.
    TimedOut,
    /// A response that [`Retries::try_retry_status`] chose to discard.
    Status,
    /// The target of a UDP flow is gone.
    TargetGone { has_responded: bool },
}

#[derive(Debug, Clone)]
pub struct FailedAttempt<'a> {
    pub target: TriedTarget,
    pub cluster: &'a ClusterName,
    pub failure: AttemptFailure,
    /// Whether everything that the caller has sent is still buffered.
    pub can_replay: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryDecision {
    Retry { backoff: Duration },
    GiveUp(GiveUpReason),
}

/// Why a call is not tried again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUpReason {
    RefusedEverywhere,
    NotIdempotent,
    BodyNotBuffered,
    NoRetryInRoute,
    RetriesExhausted,
    BudgetExhausted,
    AttemptsExhausted,
    Deadline,
}

/// A target that later attempts exclude.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TriedTarget {
    Endpoint(SocketAddr),
    Gateway(PeerId),
    Cluster(ClusterName),
}

#[derive(Debug)]
pub struct Retries<'a> {
    kind: RetryKind<'a>,
    /// The random number for backoff jitter.
    draw: u64,
    deadline: Option<Instant>,
    failed_attempts: u32,
    /// Attempts that were made although an earlier one may have been delivered.
    resent: u32,
    excluded: Vec<TriedTarget>,
    /// The excluded targets that may only be slow or reconnecting.
    readmittable: Vec<TriedTarget>,
    readmitted: Vec<TriedTarget>,
    met_overload: bool,
    /// The first gateway that reached no endpoint.
    unserved: Option<PeerId>,
}

impl<'a> Retries<'a> {
    pub fn new(kind: RetryKind<'a>, draw: u64) -> Self {
        Self {
            kind,
            draw,
            deadline: None,
            failed_attempts: 0,
            resent: 0,
            excluded: Vec::new(),
            readmittable: Vec::new(),
            readmitted: Vec::new(),
            met_overload: false,
            unserved: None,
        }
    }

    /// No attempt begins at or after this time.
    pub fn set_deadline(&mut self, deadline: Option<Instant>) {
        self.deadline = deadline;
    }

    pub fn handle_failure(&mut self, attempt: FailedAttempt<'_>, now: Instant) -> RetryDecision {
        if attempt.failure == (AttemptFailure::TargetGone { has_responded: true }) {
            // A flow may last for days, so forget the failures from before it was served.
            *self = Self::new(self.kind, self.draw);
        }
        self.failed_attempts += 1;
        let is_resend = self.may_be_delivered(attempt.failure);
        let backoff = if is_resend { self.backoff() } else { Duration::ZERO };
        if let Err(reason) = self.try_admit_retry(&attempt, is_resend, now + backoff) {
            return RetryDecision::GiveUp(reason);
        }
        self.resent += u32::from(is_resend);
        self.exclude(attempt, is_resend);
        RetryDecision::Retry { backoff }
    }

    /// Whether a response with this status is discarded and retried. If so, the retry is withdrawn
    /// from the budget, and the caller must report [`AttemptFailure::Status`] next.
    pub fn try_retry_status(&self, status: u16, now: Instant) -> bool {
        let RetryKind::Request { route: Some(route), budget, .. } = self.kind else { return false };
        route.codes.contains(&status)
            && self.has_retries_left()
            && self.failed_attempts + 1 < self.attempts_max()
            && self.deadline.is_none_or(|deadline| now + self.backoff() < deadline)
            && budget.withdraw()
    }

    /// Whether a call whose gateway is unresponsive may go elsewhere instead of waiting for it.
    pub fn may_abandon_gateway(&self) -> bool {
        match self.kind {
            RetryKind::Request { is_idempotent, .. } => is_idempotent && self.has_retries_left(),
            RetryKind::Flow => true,
            RetryKind::Mirror | RetryKind::Inbound => false,
        }
    }

    /// Call when no target is left: readmits those that may have recovered. Returns whether there
    /// were any.
    pub fn readmit_targets(&mut self) -> bool {
        if self.readmittable.is_empty() {
            return self.readmit_cluster();
        }
        self.excluded.retain(|tried| !self.readmittable.contains(tried));
        self.readmitted.append(&mut self.readmittable);
        true
    }

    /// A gateway may be cut off from endpoints that the others of its cluster reach. They get one
    /// attempt, after all other clusters.
    fn readmit_cluster(&mut self) -> bool {
        let Some(gateway) = &self.unserved else { return false };
        let cluster = TriedTarget::Cluster(gateway.cluster.clone());
        let gateway = TriedTarget::Gateway(gateway.clone());
        if self.excluded.contains(&gateway) {
            return false;
        }
        self.excluded.retain(|tried| *tried != cluster);
        self.excluded.push(gateway);
        self.readmitted.push(cluster);
        true
    }

    /// The targets that the next attempt must avoid.
    pub fn excluded(&self) -> &[TriedTarget] {
        &self.excluded
    }

    /// Every target that has failed, including readmitted ones.
    pub fn tried(&self) -> impl Iterator<Item = &TriedTarget> {
        self.excluded.iter().chain(&self.readmitted)
    }

    /// After an overload, a call that finds no target fails at once and waits for no connection.
    pub fn fails_fast(&self) -> bool {
        self.met_overload
    }

    pub fn attempts_max(&self) -> u32 {
        match self.kind {
            RetryKind::Request { .. } | RetryKind::Mirror => limits::REQUEST_ATTEMPTS_MAX,
            RetryKind::Flow => limits::FLOW_ATTEMPTS_MAX,
            RetryKind::Inbound => limits::ENDPOINT_ATTEMPTS_MAX,
        }
    }

    fn may_be_delivered(&self, failure: AttemptFailure) -> bool {
        match failure {
            AttemptFailure::Refused(_)
            | AttemptFailure::NotConnected
            | AttemptFailure::TargetGone { .. } => false,
            AttemptFailure::NotAccepted => !matches!(self.kind, RetryKind::Flow),
            AttemptFailure::EarlyDataNotAccepted
            | AttemptFailure::Reset
            | AttemptFailure::TimedOut
            | AttemptFailure::Status => true,
        }
    }

    /// Checks the budget last, because checking it withdraws from it.
    fn try_admit_retry(
        &self,
        attempt: &FailedAttempt<'_>,
        is_resend: bool,
        at: Instant,
    ) -> Result<(), GiveUpReason> {
        let require = |holds: bool, reason| if holds { Ok(()) } else { Err(reason) };
        let failure = attempt.failure;
        if let AttemptFailure::Refused(code) = failure {
            require(code.retry_scope() != RetryScope::Never, GiveUpReason::RefusedEverywhere)?;
        }
        require(attempt.can_replay, GiveUpReason::BodyNotBuffered)?;
        require(self.failed_attempts < self.attempts_max(), GiveUpReason::AttemptsExhausted)?;
        require(self.deadline.is_none_or(|deadline| at < deadline), GiveUpReason::Deadline)?;
        if !is_resend || failure == AttemptFailure::Status {
            return Ok(());
        }
        let RetryKind::Request { is_idempotent, route, budget } = self.kind else {
            return Err(GiveUpReason::NotIdempotent);
        };
        require(is_idempotent, GiveUpReason::NotIdempotent)?;
        let may_retry = failure != AttemptFailure::TimedOut || route.is_some();
        require(may_retry, GiveUpReason::NoRetryInRoute)?;
        require(self.has_retries_left(), GiveUpReason::RetriesExhausted)?;
        let is_within_budget = failure == AttemptFailure::NotAccepted || budget.withdraw();
        require(is_within_budget, GiveUpReason::BudgetExhausted)
    }

    fn exclude(&mut self, attempt: FailedAttempt<'_>, is_resend: bool) {
        let FailedAttempt { target, cluster, failure, .. } = attempt;
        if let AttemptFailure::Refused(code) = failure {
            self.met_overload |= matches!(code, RefusalCode::AtCapacity | RefusalCode::Overloaded);
            if let (
                RefusalCode::NoEndpoint | RefusalCode::ConnectFailed,
                TriedTarget::Gateway(by),
            ) = (code, &target)
            {
                self.unserved.get_or_insert_with(|| by.clone());
            }
            // All local endpoints are behind this gateway's own filters.
            let is_whole_cluster = code.retry_scope() == RetryScope::OtherCluster
                || (code == RefusalCode::FilterNotLoaded
                    && matches!(target, TriedTarget::Endpoint(_)));
            let tried =
                if is_whole_cluster { TriedTarget::Cluster(cluster.clone()) } else { target };
            self.excluded.push(tried);
            return;
        }
        // A gateway may respond later. An endpoint is tried twice only if the route has `retry`.
        if matches!(target, TriedTarget::Gateway(_)) || (is_resend && self.route().is_some()) {
            self.readmittable.push(target.clone());
        }
        self.excluded.push(target);
    }

    fn route(&self) -> Option<&'a HttpRetry> {
        match self.kind {
            RetryKind::Request { route, .. } => route,
            RetryKind::Flow | RetryKind::Mirror | RetryKind::Inbound => None,
        }
    }

    /// Without a route's retry, only the number of attempts and the budget are limits.
    fn has_retries_left(&self) -> bool {
        let max = |route: &HttpRetry| route.attempts.unwrap_or(limits::ROUTE_RETRIES_DEFAULT);
        self.route().is_none_or(|route| self.resent < max(route))
    }

    /// Exponential backoff with up to 50 % jitter.
    fn backoff(&self) -> Duration {
        let Some(route) = self.route() else { return Duration::ZERO };
        let first = route.backoff.unwrap_or(limits::ROUTE_BACKOFF_DEFAULT);
        let base = first.saturating_mul(1 << self.resent.min(16)).min(limits::ROUTE_BACKOFF_MAX);
        let permille = mix(self.draw, u64::from(self.resent)) % 500;
        base + base.mul_f64(permille as f64 / 1_000.0)
    }
}

impl TriedTarget {
    pub fn as_excluded(&self) -> Excluded<'_> {
        match self {
            Self::Endpoint(address) => Excluded::Endpoint(*address),
            Self::Gateway(PeerId { cluster, gateway, .. }) => {
                Excluded::Gateway { cluster, gateway }
            }
            Self::Cluster(cluster) => Excluded::Cluster(cluster),
        }
    }
}

impl fmt::Display for GiveUpReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::RefusedEverywhere => "every gateway would refuse it",
            Self::NotIdempotent => "it may have been processed and is not idempotent",
            Self::BodyNotBuffered => "its body is too large to be sent again",
            Self::NoRetryInRoute => "its route has no `retry`",
            Self::RetriesExhausted => "its route's `retry.attempts` allows no more",
            Self::BudgetExhausted => "the service's `retryBudget` is exhausted",
            Self::AttemptsExhausted => "it has reached the maximum number of attempts",
            Self::Deadline => "its deadline has passed",
        })
    }
}

#[cfg(test)]
mod tests;
