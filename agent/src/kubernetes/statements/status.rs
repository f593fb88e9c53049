//! Computes the status of routes and policies. Pure.
//!
//! `Accepted` and `ResolvedRefs` are Gateway API's conditions. Flux reads `Ready`, `Reconciling`,
//! `Stalled` and `observedGeneration`. `Reconciling`, `Stalled` and `Overridden` are present only
//! while they are true.

use rialto_control::statement_sync::{CONTROLLER, is_own};
use rialto_types::id::Timestamp;
use rialto_types::object::{Category, Kind};
use rialto_types::resource::statement::{StatementStatus, StatementVerdict};
use serde::Deserialize;
use serde_json::{Value, json};

use super::convert::{Observed, is_gateway, items};
use crate::kubernetes::condition::{ConditionSpec, merge_conditions};
use crate::kubernetes::object::Condition;

/// A status that differs from the object's.
#[derive(Debug, PartialEq)]
pub(super) struct StatusChange {
    /// A merge patch for `status`.
    pub(super) status: Value,
    pub(super) events: Vec<StatusEvent>,
}

#[derive(Debug, PartialEq)]
pub(super) struct StatusEvent {
    pub(super) is_warning: bool,
    pub(super) reason: String,
    pub(super) message: String,
}

/// Returns what to write, if anything. `answer` is the control plane's latest for the object's key.
pub(super) fn status_change(
    kind: Kind,
    object: &Observed,
    answer: Option<&StatementStatus>,
    now: Timestamp,
) -> Option<StatusChange> {
    let is_route = kind.category() == Category::Route;
    let entries = items(&object.status["parents"]);
    let own_entry = entries.iter().find(|entry| is_own_import(entry));
    if is_route && object.parents.is_empty() {
        let status = own_entry.map(|_| json!({"parents": merge_parents(entries, &[], &[])}))?;
        return Some(StatusChange { status, events: Vec::new() });
    }
    let current = conditions_of(if is_route { own_entry } else { Some(&object.status) });
    let generation = i64::try_from(object.generation).unwrap_or(i64::MAX);
    let ready = find(&current, "Ready").filter(|it| it.observed_generation == generation);
    let answer = answer
        .filter(|it| it.source.uid == object.uid && it.source.generation == object.generation);
    let specs = match (&object.key, answer) {
        (Err(reason), _) => stalled("Invalid", format!("`metadata.name`: {reason}")),
        (Ok(_), Some(answer)) => answered(answer, ready.is_some_and(|it| it.status == "True")),
        // After a restart, the status of this generation holds until the control plane answers.
        (Ok(_), None) if ready.is_some() => return None,
        (Ok(_), None) => reconciling("Pending", "the control plane has not answered yet".into()),
    };
    let conditions = merge_conditions(&specs, &current, generation, now);
    let status = if is_route {
        json!({"parents": merge_parents(entries, &object.parents, &conditions)})
    } else {
        json!({"observedGeneration": generation, "conditions": conditions})
    };
    let is_written = status.as_object()?.iter().all(|(name, value)| object.status[name] == *value);
    (!is_written).then(|| StatusChange { status, events: events(&current, &conditions) })
}

fn is_own_import(entry: &Value) -> bool {
    is_own(entry) && !is_gateway(&entry["parentRef"])
}

/// Gives each of the ServiceImport `parents` an entry.
fn merge_parents(entries: &[Value], parents: &[Value], conditions: &[Condition]) -> Vec<Value> {
    let own = parents.iter().map(|parent| parent_entry(parent, conditions));
    replace_entries(entries, is_own_import, own)
}

pub(super) fn parent_entry(parent: &Value, conditions: &[Condition]) -> Value {
    json!({"parentRef": parent, "controllerName": CONTROLLER, "conditions": conditions})
}

/// Puts `own` in the place of the selected entries. Other entries are kept, and no entry moves, so
/// that two controllers do not reorder the list forever.
pub(crate) fn replace_entries(
    entries: &[Value],
    is_replaced: fn(&Value) -> bool,
    mut own: impl Iterator<Item = Value>,
) -> Vec<Value> {
    let replace = |entry: &Value| if is_replaced(entry) { own.next() } else { Some(entry.clone()) };
    let mut merged: Vec<Value> = entries.iter().filter_map(replace).collect();
    merged.extend(own);
    merged
}

pub(crate) fn conditions_of(holder: Option<&Value>) -> Vec<Condition> {
    let list = holder.map(|it| items(&it["conditions"])).unwrap_or_default();
    list.iter().filter_map(|it| Condition::deserialize(it).ok()).collect()
}

fn find<'a>(conditions: &'a [Condition], kind: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.kind == kind)
}

/// `was_ready` keeps a generation ready while a restarted gateway catches up.
fn answered(answer: &StatementStatus, was_ready: bool) -> Vec<ConditionSpec> {
    let mut specs = match &answer.verdict {
        StatementVerdict::Accepted => accepted(answer.is_served || was_ready),
        StatementVerdict::Waiting { cluster, field } => {
            let message = format!(
                "cluster {cluster} states a different `{field}`; this spec takes effect when that \
                 cluster has it too"
            );
            let mut specs = reconciling("Conflicted", message.clone());
            specs.insert(0, ConditionSpec::new("Accepted", false, "Conflicted", message));
            specs
        }
        StatementVerdict::Shadowed => {
            let message = "an object of this name was written through the REST API and takes \
                           precedence; hand it over with `rialto delete --release`";
            stalled("Shadowed", message.into())
        }
        StatementVerdict::Forbidden { message } => stalled("Forbidden", message.clone()),
        StatementVerdict::Invalid { message } => stalled("Invalid", message.clone()),
        StatementVerdict::Staging { message } => {
            let mut specs = reconciling("Staging", message.clone());
            specs.insert(0, ConditionSpec::new("Accepted", true, "Accepted", String::new()));
            specs
        }
        StatementVerdict::Halted { message } => stalled("Halted", message.clone()),
        StatementVerdict::Reverted { message } => stalled("Reverted", message.clone()),
    };
    if !answer.unresolved.is_empty() {
        let message = answer.unresolved.join("; ");
        specs.push(ConditionSpec::new("ResolvedRefs", false, "BackendNotFound", message));
    } else if specs.iter().all(|spec| spec.kind != "Stalled") {
        specs.push(ConditionSpec::new("ResolvedRefs", true, "ResolvedRefs", String::new()));
    }
    if let Some(operation) = &answer.overridden {
        specs.push(ConditionSpec::new("Overridden", true, "Overridden", operation.clone()));
    }
    specs
}

fn accepted(is_served: bool) -> Vec<ConditionSpec> {
    let mut specs = vec![ConditionSpec::new("Accepted", true, "Accepted", String::new())];
    if is_served {
        let message = "every connected gateway has this version".into();
        specs.push(ConditionSpec::new("Ready", true, "Served", message));
    } else {
        specs.extend(reconciling("Pending", "some gateways do not have this version yet".into()));
    }
    specs
}

fn reconciling(reason: &str, message: String) -> Vec<ConditionSpec> {
    vec![
        ConditionSpec::new("Ready", false, reason, message.clone()),
        ConditionSpec::new("Reconciling", true, reason, message),
    ]
}

fn stalled(reason: &str, message: String) -> Vec<ConditionSpec> {
    vec![
        ConditionSpec::new("Accepted", false, reason, message.clone()),
        ConditionSpec::new("Ready", false, reason, message.clone()),
        ConditionSpec::new("Stalled", true, reason, message),
    ]
}

/// One Event for each new outcome. `Pending` is none.
fn events(before: &[Condition], after: &[Condition]) -> Vec<StatusEvent> {
    let is_new = |condition: &&Condition| {
        find(before, &condition.kind).is_none_or(|old| {
            old.reason != condition.reason
                || old.observed_generation != condition.observed_generation
        })
    };
    let is_stalled = find(after, "Stalled").is_some();
    let event = |condition: &Condition| {
        let is_warning = match (condition.kind.as_str(), condition.reason.as_str()) {
            ("Ready", "Pending") => return None,
            ("Ready", _) => is_stalled,
            ("ResolvedRefs", "BackendNotFound") => true,
            ("Overridden", _) => false,
            _ => return None,
        };
        let Condition { reason, message, .. } = condition.clone();
        Some(StatusEvent { is_warning, reason, message })
    };
    after.iter().filter(is_new).filter_map(event).collect()
}
