//! The compilation of rules that is the same for the routes of services and of Gateways.

use std::cmp::Reverse;
use std::time::Duration;

use rialto_types::resource::route::{HttpMatch, HttpRule, HttpTimeouts, PathMatchKind};
use rialto_types::snapshot::{FailoverEntry, RouteRule};

use crate::limits;

/// Compiles an HTTP rule into one rule for each of its matches. `base` has the source, port,
/// backends and mirrors.
pub fn rule_per_match(rule: &HttpRule, base: RouteRule) -> Vec<RouteRule> {
    // A zero duration disables the timeout (Gateway API, HTTPRouteTimeouts).
    let timeout_of = |of: fn(&HttpTimeouts) -> Option<Duration>| {
        rule.timeouts.as_ref().and_then(of).filter(|time| !time.is_zero())
    };
    let filters = rule.filters.iter().filter(|filter| filter.request_mirror.is_none());
    let compiled = RouteRule {
        http: true,
        filters: filters.cloned().collect(),
        timeout: timeout_of(|timeouts| timeouts.request),
        attempt_timeout: timeout_of(|timeouts| timeouts.backend_request),
        retry: rule.retry.clone(),
        session: rule.session_persistence.clone(),
        ..base
    };
    if rule.matches.is_empty() {
        return vec![compiled];
    }
    let with_match = |condition: &HttpMatch| {
        let condition = Some(condition.normalized()).filter(|it| *it != HttpMatch::default());
        RouteRule { condition, ..compiled.clone() }
    };
    rule.matches.iter().map(with_match).collect()
}

/// Path match type, path length, method, number of headers, number of query parameters.
pub type Precedence = (u8, Reverse<usize>, bool, Reverse<usize>, Reverse<usize>);

/// The sort key of a rule; the smallest wins. A match without a path has the prefix `/`.
pub fn precedence(rule: &RouteRule) -> Precedence {
    let none = HttpMatch::default();
    let condition = rule.condition.as_ref().unwrap_or(&none);
    let (kind, value) =
        condition.path.as_ref().map_or((PathMatchKind::PathPrefix, "/"), |it| (it.kind, &it.value));
    let length = value.chars().count();
    let (place, length) = match kind {
        PathMatchKind::Exact => (0, length),
        PathMatchKind::PathPrefix if length > 1 => (1, length),
        // The length of a regular expression does not show how specific it is.
        PathMatchKind::RegularExpression => (2, 0),
        PathMatchKind::PathPrefix => (3, length),
    };
    (
        place,
        Reverse(length),
        condition.method.is_none(),
        Reverse(condition.headers.len()),
        Reverse(condition.query_params.len()),
    )
}

pub fn default_failover() -> FailoverEntry {
    let overprovisioning_percent = limits::OVERPROVISIONING_PERCENT_DEFAULT;
    FailoverEntry {
        policy: None,
        order: Vec::new(),
        overprovisioning_percent,
        cheapest: false,
        boundaries: Vec::new(),
    }
}
