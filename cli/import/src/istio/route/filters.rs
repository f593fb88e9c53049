//! What an `http` rule does besides choosing a backend.

use std::collections::BTreeSet;

use rialto_types::duration;
use serde_json::{Value, json};

use super::parent::Backends;
use crate::input::Field;
use crate::limits;
use crate::matches::{Pattern, RuleMatch};
use crate::output::{cors_list, non_empty};

#[derive(Debug, Default)]
pub(super) struct Rewrite {
    pub(super) path: Option<String>,
    hostname: Option<String>,
}

impl Rewrite {
    pub(super) fn read(field: Field<'_>) -> Self {
        Self { path: field.get("uri").text(), hostname: field.get("authority").text() }
    }

    /// The filter for one match: `null` if there is no rewrite, and `None` if no filter can do it.
    pub(super) fn filter(&self, matched: &RuleMatch) -> Option<Value> {
        let path = match &self.path {
            Some(new) => Some(new_path(new, matched)?),
            None if self.hostname.is_none() => return Some(Value::Null),
            None => None,
        };
        let rewrite = json!({ "hostname": self.hostname, "path": path });
        Some(json!({ "type": "URLRewrite", "urlRewrite": rewrite }))
    }
}

/// The match may be narrower than the written prefix, and then keeps the part in between.
fn new_path(new: &str, matched: &RuleMatch) -> Option<Value> {
    let full = |path: &str| json!({ "type": "ReplaceFullPath", "replaceFullPath": path });
    let prefix = |path: &str| json!({ "type": "ReplacePrefixMatch", "replacePrefixMatch": path });
    let old = match &matched.written_path {
        Pattern::Any => "",
        Pattern::Segments(old) => old,
        Pattern::Exact(_) => return Some(full(new)),
        Pattern::Prefix(_) | Pattern::Regex(_) => return None,
    };
    let joined = |path: &str| match path.strip_prefix(old)? {
        "" => Some(new.to_owned()),
        rest => Some(format!("{}{rest}", new.trim_end_matches('/'))),
    };
    match &matched.request.path {
        Pattern::Any => Some(prefix(new)),
        Pattern::Segments(path) => Some(prefix(&joined(path)?)),
        Pattern::Exact(path) => Some(full(&joined(path)?)),
        Pattern::Prefix(_) | Pattern::Regex(_) => None,
    }
}

pub(super) fn redirect(field: Field<'_>) -> Option<Value> {
    let path = |path| json!({ "type": "ReplaceFullPath", "replaceFullPath": path });
    let redirect = json!({
        "path": field.get("uri").text().map(path),
        "hostname": field.get("authority").text(),
        "scheme": field.get("scheme").text(),
        "port": field.get("port").number(),
        "statusCode": field.get("redirectCode").number().unwrap_or(301),
    });
    field.exists().then(|| json!({ "type": "RequestRedirect", "requestRedirect": redirect }))
}

/// The header modifiers and the CORS filter.
pub(super) fn modifiers(rule: Field<'_>) -> Vec<Value> {
    let mut filters = Vec::new();
    for (key, kind, name) in [
        ("request", "RequestHeaderModifier", "requestHeaderModifier"),
        ("response", "ResponseHeaderModifier", "responseHeaderModifier"),
    ] {
        let field = rule.get("headers").get(key);
        let pairs = |key: &str| {
            let pair = |(name, value): (&str, Field<'_>)| match value.text()? {
                text if text.contains('%') => value.refused("Rialto has no header variables"),
                text => Some(json!({ "name": name, "value": text })),
            };
            non_empty(field.get(key).entries().into_iter().filter_map(pair).collect())
        };
        let (set, add) = (pairs("set"), pairs("add"));
        let remove = non_empty(field.get("remove").texts());
        if set.is_some() || add.is_some() || remove.is_some() {
            let modifier = json!({ "set": set, "add": add, "remove": remove });
            filters.push(json!({ "type": kind, name: modifier }));
        }
    }
    filters.extend(cors(rule.get("corsPolicy")));
    filters
}

fn cors(policy: Field<'_>) -> Option<Value> {
    let mut origins = policy.get("allowOrigin").texts();
    let exact = policy.get("allowOrigins").items().into_iter().map(|it| it.get("exact").text());
    origins.extend(exact.flatten());
    let age = policy.get("maxAge").duration();
    let age = age.and_then(|it| duration::parse(&it).ok()).map(|it| it.as_secs().max(1));
    let cors = json!({
        "allowOrigins": cors_list(origins),
        "allowMethods": cors_list(policy.get("allowMethods").texts()),
        "allowHeaders": cors_list(policy.get("allowHeaders").texts()),
        "exposeHeaders": non_empty(policy.get("exposeHeaders").texts()),
        "allowCredentials": policy.get("allowCredentials").flag(),
        "maxAge": age,
    });
    policy.exists().then(|| json!({ "type": "CORS", "cors": cors }))
}

pub(super) fn mirrors(rule: Field<'_>, backends: &mut Backends<'_, '_>) -> Vec<Value> {
    let first = (rule.get("mirror"), rule.get("mirrorPercentage"));
    let others = rule.get("mirrors").items();
    let others = others.iter().map(|it| (it.get("destination"), it.get("percentage")));
    let mirror = |(destination, share): (Field<'_>, Field<'_>)| {
        let percent = share.exists().then(|| share.get("value").decimal().unwrap_or(0.0));
        let backend = backends.backend(destination)?;
        destination.approximate("the copy keeps its `Host`, and is sent after the response");
        let fraction =
            percent.map(|it| json!({ "numerator": (it * 1e4) as u64, "denominator": 1_000_000 }));
        let mirror = json!({ "backendRef": backend, "fraction": fraction });
        Some(json!({ "type": "RequestMirror", "requestMirror": mirror }))
    };
    [first].into_iter().chain(others).filter_map(mirror).collect()
}

pub(super) fn timeouts(rule: Field<'_>, at_edge: bool) -> Option<Value> {
    let field = rule.get("retries").get("perTryTimeout");
    let request = rule.get("timeout").duration();
    let length = |text: &str| duration::parse(text).ok().filter(|it| !it.is_zero());
    let total = request.as_deref().and_then(length);
    // The request's timeout ends a longer attempt first.
    let attempt = field.duration().filter(|it| total.is_none() || length(it) <= total);
    if attempt.is_some() {
        field.approximate(match at_edge {
            true => "an edge does not retry after it",
            false => "only an idempotent request is retried after it",
        });
    }
    (request.is_some() || attempt.is_some())
        .then(|| json!({ "request": request, "backendRequest": attempt }))
}

pub(super) fn retry(rule: Field<'_>, http: Field<'_>, at_edge: bool) -> Option<Value> {
    let retries = rule.get("retries");
    if !retries.exists() {
        if rule.get("route").exists() {
            http.approximate(
                "Istio's two default retries apply to failed connections, not to gRPC statuses",
            );
        }
        return (!at_edge).then(|| json!({ "attempts": limits::ISTIO_RETRIES_DEFAULT }));
    }
    if at_edge {
        for key in ["attempts", "retryOn", "backoff"] {
            retries.get(key).leave_out(
                "an edge retries only failed connections, because Gateway API's standard CRDs \
                 have no `retry`",
            );
        }
        return None;
    }
    let (attempts, max) = (retries.get("attempts"), u64::from(limits::ROUTE_RETRIES_MAX));
    let count = attempts.number().unwrap_or(0);
    if count > max {
        attempts.approximate(format!("a route retries at most {max} times"));
    }
    Some(json!({
        "attempts": count.min(max),
        "codes": non_empty(retry_codes(retries.get("retryOn"))),
        "backoff": retries.get("backoff").duration(),
    }))
}

fn retry_codes(field: Field<'_>) -> Vec<u16> {
    let mut codes = BTreeSet::new();
    for condition in field.text().unwrap_or_default().split(',').map(str::trim) {
        match condition {
            "" | "connect-failure" | "refused-stream" | "retriable-status-codes" => {}
            "reset" => field.approximate("only an idempotent request is retried after a reset"),
            "gateway-error" => codes.extend([502, 503, 504]),
            "retriable-4xx" => codes.extend([409]),
            "5xx" => {
                field.approximate("`5xx` stands for 500, 502, 503 and 504");
                codes.extend([500, 502, 503, 504]);
            }
            "unavailable" => {
                field.approximate("`unavailable` also retries the HTTP status 503");
                codes.extend([503]);
            }
            other => match other.parse::<u16>() {
                Ok(code) => codes.extend([code]),
                Err(_) => field.approximate(format!("`{other}` is left out")),
            },
        }
    }
    codes.into_iter().collect()
}
