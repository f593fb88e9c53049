//! The `fault` of an `http` rule, which becomes a TrafficPolicy.

use rialto_types::id::Timestamp;
use serde_json::{Value, json};

use crate::input::Field;
use crate::inventory::ServiceKey;
use crate::limits;
use crate::matches::{NoIntersection, Pattern, RuleMatch};
use crate::output::{Draft, Output, import_ref, non_empty};

pub(super) fn aborts_all(fault: Field<'_>) -> bool {
    percent(fault.get("abort")) >= 100
}

/// Whether the rule with that number aborts every request, and no TrafficPolicy can do so for it.
/// Only a server's error may end as faults do; any other status is access control.
pub(super) fn blocks(fault: Field<'_>, rule: usize, matches: &[RuleMatch], at_edge: bool) -> bool {
    if !aborts_all(fault) {
        return false;
    }
    // A field is clean only after it has been read.
    effects(fault);
    let status = fault.get("abort").get("httpStatus").number();
    let reason = if status.is_some_and(|it| !(500..600).contains(&it)) {
        "would end within an hour, so the rule gets no backend; use an AccessPolicy"
    } else if at_edge
        || status.is_none()
        || !fault.is_clean()
        || selections(rule, matches).is_none()
    {
        "no TrafficPolicy can abort just these requests, so the rule gets no backend"
    } else {
        return false;
    };
    fault.refuse(reason);
    true
}

/// `faults` has the field of each rule, and `matches` their matches in order.
pub(super) fn write(
    service: Option<&ServiceKey>,
    faults: &[Field<'_>],
    matches: &[RuleMatch],
    now: Timestamp,
    output: &mut Output,
) {
    let Some(service) = service else {
        return faults.iter().for_each(|it| it.refuse("an edge has no faults; use `rialto fault`"));
    };
    let until = now.plus(limits::FAULT_LIFETIME);
    let mut converted = Vec::new();
    for (number, field) in faults.iter().enumerate() {
        if !field.exists() || field.is_refused() {
            continue;
        }
        let effects = effects(*field);
        let Some(selections) = selections(number, matches) else {
            field.refuse("a fault selects only by exact headers, and cannot skip earlier rules");
            continue;
        };
        field.approximate(format!("ends at {until}; import again, or use `rialto fault`"));
        for (headers, effect) in
            selections.iter().flat_map(|it| effects.iter().map(move |e| (it, e)))
        {
            let mut fault = effect.clone();
            fault["until"] = json!(until);
            fault["headers"] = json!(non_empty(headers.clone()));
            converted.push(fault);
        }
    }
    if converted.is_empty() {
        return;
    }
    let spec = json!({ "targetRefs": [import_ref(&service.name)], "faults": converted });
    let name = format!("{}-faults", service.name);
    if let Err(error) = output.add(&Draft::new("TrafficPolicy", &service.namespace, &name, spec)) {
        if faults.iter().any(|it| !it.is_refused() && aborts_all(*it)) {
            output.report.errors.push(format!("`{service}` would lose an abort: {error}"));
        }
        faults.iter().for_each(|it| it.refuse(error.to_string()));
    }
}

fn selections(rule: usize, matches: &[RuleMatch]) -> Option<Vec<Vec<Value>>> {
    let own = matches.iter().filter(|it| it.rule == rule);
    non_empty(own.map(|it| headers_of(it, matches)).collect::<Option<_>>()?)
}

/// The headers that select exactly the requests which reach this match.
fn headers_of(own: &RuleMatch, all: &[RuleMatch]) -> Option<Vec<Value>> {
    let request = &own.request;
    let mut earlier = all.iter().filter(|it| it.rule < own.rule);
    let is_reached =
        earlier.all(|it| it.request.intersect(request) == Err(NoIntersection::Disjoint));
    let is_plain = request.path == Pattern::Any && request.method.is_none();
    if !is_reached || !is_plain || !request.query.is_empty() {
        return None;
    }
    let header = |(name, pattern): (&String, &Pattern)| {
        let Pattern::Exact(value) = pattern else { return None };
        Some(json!({ "name": name, "value": value }))
    };
    request.headers.iter().map(header).collect()
}

fn effects(fault: Field<'_>) -> Vec<Value> {
    let (delay, abort) = (fault.get("delay"), fault.get("abort"));
    let delayed = (delay.get("fixedDelay").duration(), percent(delay));
    let aborted = (abort.get("httpStatus").number(), percent(abort));
    let mut effects = Vec::new();
    if let (Some(status), percent @ 1..) = aborted {
        let time = delayed.0.as_ref().filter(|_| delayed.1 == 100);
        effects.push(json!({ "abort": status, "percent": percent, "delay": time }));
    }
    if let (Some(time), percent @ 1..) = delayed {
        if !effects.is_empty() && percent < 100 {
            delay.approximate("an aborted request is not delayed");
        }
        effects.push(json!({ "delay": time, "percent": percent }));
    }
    effects
}

/// Without a percentage, Istio injects nothing.
fn percent(effect: Field<'_>) -> u64 {
    let value = effect.get("percentage").get("value");
    let exact = value.decimal().or_else(|| effect.get("percent").decimal()).unwrap_or(0.0);
    if exact.fract() != 0.0 {
        value.approximate("is rounded down to a whole percentage");
    }
    exact as u64
}
