//! Explains what happens when an attempt fails, by running the retry state machine.

use std::sync::atomic::AtomicU32;
use std::time::Instant;

use rialto_types::api::ExplainStep;
use rialto_types::resource::policy::RetryBudget;
use rialto_types::resource::route::HttpRetry;
use rialto_types::snapshot::TrafficEntry;

use crate::choose::{DecisionTrace as _, HttpRequest, PeerId, Stage};
use crate::failure::budget;
use crate::failure::retry::{
    AttemptFailure, FailedAttempt, GiveUpReason, Retries, RetryDecision, RetryKind, TriedTarget,
};

pub(super) fn explain(
    http: Option<HttpRequest<'_>>,
    route: Option<&HttpRetry>,
    policy: Option<&TrafficEntry>,
    now: Instant,
    steps: &mut Vec<ExplainStep>,
) {
    let budget = policy.and_then(|policy| policy.retry_budget.as_ref());
    let has_budget = budget.is_none_or(|budget| budget.value.burst > 0);
    let simulation = RetrySimulation { http, route, has_budget, now };
    let mut step = |text: String| steps.step(Stage::Retry, format_args!("{text}"));
    if http.is_none() {
        let then = simulation.describe_retries(AttemptFailure::NotAccepted);
        return step(format!("refused, unreachable or unresponsive: {then}"));
    }
    let retries_after = |failure| simulation.describe_retries(failure);
    step(format!("refused or unreachable: {}", retries_after(AttemptFailure::NotConnected)));
    step(format!("reset before a response: {}", retries_after(AttemptFailure::Reset)));
    let Some(route) = route else { return };
    step(format!("attempt timed out: {}", retries_after(AttemptFailure::TimedOut)));
    if !route.codes.is_empty() {
        let codes: Vec<String> = route.codes.iter().map(ToString::to_string).collect();
        step(format!("status {}: {}", codes.join(", "), retries_after(AttemptFailure::Status)));
    }
}

/// Whether a method may be sent twice (RFC 9110, section 9.2.2).
fn is_idempotent(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "TRACE" | "PUT" | "DELETE")
}

/// A simulated call that fails in the same way on every attempt.
struct RetrySimulation<'a> {
    http: Option<HttpRequest<'a>>,
    route: Option<&'a HttpRetry>,
    has_budget: bool,
    now: Instant,
}

impl RetrySimulation<'_> {
    fn describe_retries(&self, failure: AttemptFailure) -> String {
        // Use a separate budget, so that explaining does not consume the real one.
        let (mut config, spent) = (RetryBudget::default(), AtomicU32::new(0));
        if !self.has_budget {
            config.burst = 0;
        }
        let kind = self.http.map_or(RetryKind::Flow, |http| RetryKind::Request {
            is_idempotent: is_idempotent(http.method),
            route: self.route,
            budget: budget::Budget::new(config, &spent),
        });
        let mut retries = Retries::new(kind, 0);
        let peer = PeerId {
            cluster: "any".parse().expect("a valid name"),
            gateway: "any".parse().expect("a valid id"),
            edge: None,
        };
        let status = self.route.and_then(|route| route.codes.first().copied()).unwrap_or_default();
        let mut count = 0;
        let reason = loop {
            if failure == AttemptFailure::Status && !retries.try_retry_status(status, self.now) {
                break if self.has_budget {
                    GiveUpReason::RetriesExhausted
                } else {
                    GiveUpReason::BudgetExhausted
                };
            }
            let target = TriedTarget::Gateway(peer.clone());
            let attempt =
                FailedAttempt { target, cluster: &peer.cluster, failure, can_replay: true };
            match retries.handle_failure(attempt, self.now) {
                RetryDecision::Retry { .. } => count += 1,
                RetryDecision::GiveUp(reason) => break reason,
            }
        };
        match count {
            0 => format!("not retried, because {reason}"),
            1 => "retried once, elsewhere if possible".into(),
            count => format!("retried up to {count} times, elsewhere if possible"),
        }
    }
}
