//! What happens if an attempt at the call fails, as the retry state machine decides it.

use std::time::Instant;

use rialto_types::api::ExplainStep;
use rialto_types::route::HttpRetry;
use rialto_types::snapshot::TrafficEntry;

use crate::budget;
use crate::choose::{HttpRequest, PeerId, Stage, Trace as _};
use crate::retry::{Attempt, Decision, Failure, Kind, Obstacle, Retries, Tried};

pub(super) fn explain(
    http: Option<HttpRequest<'_>>,
    route: Option<&HttpRetry>,
    policy: Option<&TrafficEntry>,
    now: Instant,
    steps: &mut Vec<ExplainStep>,
) {
    let budget = policy.and_then(|policy| policy.retry_budget.as_ref());
    let has_budget = budget.is_none_or(|budget| budget.says.burst > 0);
    let probe = Probe { http, route, has_budget, now };
    let mut step = |text: String| steps.step(Stage::Retry, format_args!("{text}"));
    let Some(_) = http else {
        return step(format!(
            "refused, unreachable or silent: {}",
            probe.after(Failure::NotAccepted)
        ));
    };
    step(format!("refused or unreachable: {}", probe.after(Failure::NotConnected)));
    step(format!("broken off before a response: {}", probe.after(Failure::Reset)));
    let Some(route) = route else { return };
    step(format!("attempt timed out: {}", probe.after(Failure::TimedOut)));
    if !route.codes.is_empty() {
        let codes: Vec<String> = route.codes.iter().map(ToString::to_string).collect();
        step(format!("status {}: {}", codes.join(", "), probe.after(Failure::Status)));
    }
}

/// Whether a method may be sent twice (RFC 9110, section 9.2.2).
fn is_idempotent(method: &str) -> bool {
    matches!(method, "GET" | "HEAD" | "OPTIONS" | "TRACE" | "PUT" | "DELETE")
}

/// A made-up call that fails in the same way again and again.
struct Probe<'a> {
    http: Option<HttpRequest<'a>>,
    route: Option<&'a HttpRetry>,
    has_budget: bool,
    now: Instant,
}

impl Probe<'_> {
    fn after(&self, failure: Failure) -> String {
        // A budget of its own, so that asking spends nothing.
        let budget =
            if self.has_budget { budget::Common::of_one_in(1) } else { budget::Common::empty() };
        let kind = self.http.map_or(Kind::Flow, |http| Kind::Request {
            is_idempotent: is_idempotent(http.method),
            route: self.route,
            budget: budget.whole(),
        });
        let mut retries = Retries::new(kind, 0);
        let peer = PeerId {
            cluster: "any".parse().expect("a valid name"),
            gateway: "any".parse().expect("a valid id"),
        };
        let status = self.route.and_then(|route| route.codes.first().copied()).unwrap_or_default();
        let mut count = 0;
        let obstacle = loop {
            if failure == Failure::Status && !retries.retries_status(status, self.now) {
                break if self.has_budget { Obstacle::RetriesUsed } else { Obstacle::BudgetSpent };
            }
            let target = Tried::Gateway(peer.clone());
            let attempt = Attempt { target, cluster: &peer.cluster, failure, can_replay: true };
            match retries.handle_failure(attempt, self.now) {
                Decision::Retry { .. } => count += 1,
                Decision::GiveUp(obstacle) => break obstacle,
            }
        };
        match count {
            0 => format!("not retried, because {obstacle}"),
            1 => "retried once, elsewhere if possible".into(),
            count => format!("retried up to {count} times, elsewhere if possible"),
        }
    }
}
