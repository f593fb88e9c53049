//! Describes a route rule's timeouts, retries and filters in words.

use rialto_types::duration;
use rialto_types::resource::route::{HeaderModifier, HttpFilter, HttpRetry, PathModifier};
use rialto_types::snapshot::RouteRule;

use super::text;

/// Begins the description of each timeout.
pub(super) const TIMEOUT: &str = "timeout";

pub(super) fn route_settings(rule: &RouteRule) -> Vec<String> {
    let timeouts = [(rule.timeout, ""), (rule.attempt_timeout, " for each attempt")];
    let timeouts = timeouts.into_iter().filter_map(|(time, of)| {
        Some(format!("{TIMEOUT} {}{of}", duration::format(time.filter(|it| !it.is_zero())?)))
    });
    let mut words: Vec<String> = timeouts.collect();
    words.extend(rule.retry.as_ref().map(describe_retry));
    words.extend(rule.session.as_ref().map(|_| "session persistence".to_owned()));
    words.extend(rule.filters.iter().flat_map(describe_filter));
    words.extend(rule.mirrors.iter().map(|it| {
        let share = f64::from(it.numerator) / f64::from(it.denominator.max(1));
        format!("mirrors {} to {}", text::percent(share), it.service)
    }));
    words
}

fn describe_retry(retry: &HttpRetry) -> String {
    let attempts = usize::try_from(retry.attempts.unwrap_or(1)).unwrap_or(usize::MAX);
    let codes: Vec<String> = retry.codes.iter().map(u16::to_string).collect();
    let on = if codes.is_empty() { "" } else { " on " };
    format!("{}{on}{}", text::pluralize(attempts, "retry", "retries"), codes.join(", "))
}

fn describe_filter(filter: &HttpFilter) -> Vec<String> {
    let mut words = Vec::new();
    words.extend(filter.request_header_modifier.iter().flat_map(|it| headers("request", it)));
    words.extend(filter.response_header_modifier.iter().flat_map(|it| headers("response", it)));
    words.extend(filter.request_redirect.as_ref().map(|redirect| {
        let host = redirect.hostname.iter().map(|host| format!(", host {host}"));
        let path = redirect.path.iter().map(|path| format!(", {}", describe_path(path)));
        format!("redirects with {}{}", redirect.status_code, String::from_iter(host.chain(path)))
    }));
    if let Some(rewrite) = &filter.url_rewrite {
        words.extend(rewrite.hostname.iter().map(|host| format!("rewrites to host {host}")));
        words.extend(rewrite.path.iter().map(|it| format!("rewrites to {}", describe_path(it))));
    }
    words.extend(filter.cors.as_ref().map(|_| "CORS".to_owned()));
    words
}

/// Leaves out the values, which may be credentials.
fn headers(of: &str, modifier: &HeaderModifier) -> Vec<String> {
    let set = modifier.set.iter().map(|it| ("sets", &it.name));
    let added = modifier.add.iter().map(|it| ("adds", &it.name));
    let all = set.chain(added).chain(modifier.remove.iter().map(|name| ("removes", name)));
    all.map(|(verb, name)| format!("{verb} {of} header {name}")).collect()
}

fn describe_path(path: &PathModifier) -> String {
    match path {
        PathModifier::ReplaceFullPath { replace_full_path } => format!("path {replace_full_path}"),
        PathModifier::ReplacePrefixMatch { replace_prefix_match } => {
            format!("path prefix {replace_prefix_match}")
        }
    }
}
