//! The change history for display, with each change's subjects and the command that reverts it.

use std::collections::{BTreeMap, BTreeSet};

use rialto_control::saturate::millis;
use rialto_control::state::State;
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::api::command;
use rialto_types::api::{HistoryEntry, ObjectChange};
use rialto_types::error::{Code, Problem};
use rialto_types::id::{Namespace, Revision, Timestamp};
use rialto_types::object::{Document, Kind};
use rialto_types::view::Ref;
use rialto_types::view::changes::{ActorFilter, ChangeLine, ChangesQuery, ChangesView, Undo};
use serde_json::Value;

use super::services::check_search;
use super::text::has_words;
use crate::limits;

/// One page of the history. `diff` renders the change of one object.
pub fn changes(
    state: &State,
    query: &ChangesQuery,
    now: Timestamp,
    diff: impl Fn(&ObjectChange) -> String,
) -> Result<ChangesView, Problem> {
    let limit = query.limit.unwrap_or(limits::VIEW_CHANGES_DEFAULT);
    if !(1..=limits::VIEW_CHANGES_MAX).contains(&limit) {
        let problem = Problem::new(Code::BadQuery, format!("`limit` is {limit}"));
        let expected = format!("1 to {}", limits::VIEW_CHANGES_MAX);
        return Err(problem.with_field("limit").with_expected(expected));
    }
    let subject = query.subject.as_deref().map(parse_subject).transpose()?;
    let filter = HistoryFilter {
        by: Some(query.by),
        search: query.search.clone(),
        since: query.since,
        until: query.until,
        ..HistoryFilter::default()
    };
    check_filter(&filter)?;
    let matches = |entry: &&HistoryEntry| {
        query.before.is_none_or(|before| entry.revision < before)
            && query.after.is_none_or(|after| entry.revision > after)
            && matches_filter(state, entry, &filter)
            && subject.as_ref().is_none_or(|subject| subjects(entry).contains(subject))
    };
    let mut entries = state.history_entries().filter(matches).take(limit + 1);
    let mut items = Vec::new();
    while items.len() < limit
        && let Some(entry) = entries.next()
    {
        let text: String = entry.changes.iter().map(&diff).collect();
        let diff = (!text.is_empty()).then(|| truncate_diff(text));
        items.push(ChangeLine { diff, ..change_line(state, entry, now) });
    }
    let more = entries.next().is_some();
    Ok(ChangesView { items, more, oldest: state.oldest_revision(), revision: state.revision() })
}

pub fn check_filter(filter: &HistoryFilter) -> Result<(), Problem> {
    check_search(filter.search.as_deref().unwrap_or_default())
}

/// Whether the entry matches every field of the filter. The change of an export, a route or a
/// policy also counts as a change of the services that it names.
pub fn matches_filter(state: &State, entry: &HistoryEntry, filter: &HistoryFilter) -> bool {
    let HistoryFilter { kind, namespace, name, actor, by, search, since, until } = filter;
    let is_wanted = |subject: &Ref| {
        kind.is_none_or(|kind| subject.kind == kind.as_str())
            && (namespace.is_none() || subject.namespace == *namespace)
            && name.as_ref().is_none_or(|name| subject.name == name.as_str())
    };
    let is_any_object = kind.is_none() && namespace.is_none() && name.is_none();
    since.is_none_or(|since| entry.time >= since)
        && until.is_none_or(|until| entry.time < until)
        && actor.as_ref().is_none_or(|actor| *actor == entry.actor)
        && (*by != Some(ActorFilter::People) || is_write_by_user(state, entry))
        && (is_any_object || subjects(entry).iter().any(is_wanted))
        && search.as_ref().is_none_or(|search| has_words(&searched_text(entry), search))
}

fn searched_text(entry: &HistoryEntry) -> String {
    let mut parts = vec![entry.revision.to_string(), entry.actor.clone(), entry.summary.clone()];
    parts.extend(entry.reason.clone());
    parts.extend(entry.refused.iter().map(|text| format!("refused {text}")));
    parts.extend(subjects(entry).into_iter().map(|Ref { kind, namespace, name, .. }| {
        format!("{kind} {}/{name}", namespace.as_ref().map_or("", Namespace::as_str))
    }));
    parts.join(" ")
}

/// The newest changes that `wanted` accepts, without diffs.
pub(super) fn newest(
    state: &State,
    count: usize,
    now: Timestamp,
    wanted: impl Fn(&HistoryEntry) -> bool,
) -> Vec<ChangeLine> {
    let wanted = recent_changes(state).filter(|entry| wanted(entry)).take(count);
    wanted.map(|entry| change_line(state, entry, now)).collect()
}

/// The newest entry that affects each subject, found in a single pass over the history.
pub(super) fn newest_by_subject(
    state: &State,
    mut wanted: BTreeSet<&Ref>,
    now: Timestamp,
) -> BTreeMap<Ref, ChangeLine> {
    let mut found = BTreeMap::new();
    for entry in recent_changes(state) {
        if wanted.is_empty() {
            break;
        }
        for subject in subjects(entry) {
            if wanted.remove(&subject) {
                found.insert(subject, change_line(state, entry, now));
            }
        }
    }
    found
}

fn recent_changes(state: &State) -> impl Iterator<Item = &HistoryEntry> {
    let changes = state.history_entries().filter(|entry| !state.is_event(entry));
    changes.take(limits::VIEW_CHANGES_LOOK_BACK)
}

/// A user's change or refused write; not a sign-in, a sign-out or a backup.
fn is_write_by_user(state: &State, entry: &HistoryEntry) -> bool {
    entry.is_shown_by_default() && (entry.refused.is_some() || !state.is_event(entry))
}

pub(super) fn touches(entry: &HistoryEntry, subject: &Ref) -> bool {
    subjects(entry).contains(subject)
}

pub(super) fn change_line(state: &State, entry: &HistoryEntry, now: Timestamp) -> ChangeLine {
    let HistoryEntry { revision, time, actor, reason, summary, refused, .. } = entry;
    ChangeLine {
        revision: *revision,
        time: *time,
        age_ms: millis(time.age(now)),
        actor: actor.clone(),
        automatic: !entry.is_shown_by_default(),
        reason: reason.clone(),
        summary: summary.clone(),
        refused: refused.clone(),
        subjects: subjects(entry).into_iter().take(limits::VIEW_SUBJECTS_MAX).collect(),
        diff: None,
        undo: undo(state, entry),
    }
}

/// A revert to the previous revision. `None` if the entry is not revertible or is too old.
fn undo(state: &State, entry: &HistoryEntry) -> Option<Undo> {
    let is_revertible = entry.changes.iter().any(|change| change.key.kind.is_writable());
    let to = Revision::new(entry.revision.epoch, entry.revision.index.checked_sub(1)?);
    let can_undo = entry.refused.is_none() && is_revertible && to >= state.oldest_revision();
    can_undo.then(|| Undo { to, command: command::revert(to, None) })
}

/// The objects that an entry changed, and the services that they referred to before or after.
pub(super) fn subjects(entry: &HistoryEntry) -> BTreeSet<Ref> {
    let mut subjects = BTreeSet::new();
    for change in &entry.changes {
        subjects.insert(Ref::from(&change.key));
        for document in change.before.iter().chain(&change.after) {
            add_service_refs(document, change.key.kind, &mut subjects);
        }
    }
    subjects
}

fn add_service_refs(document: &Document, kind: Kind, subjects: &mut BTreeSet<Ref>) {
    let Some(namespace) = &document.metadata.namespace else { return };
    let mut add = |name: &str| {
        subjects.insert(object_ref(Kind::Service, namespace, name));
    };
    if kind == Kind::ServiceExport {
        add(document.metadata.name.as_str());
        return;
    }
    let spec = &document.spec;
    if let Some(service) = spec["service"].as_str().filter(|_| kind == Kind::ServiceSubset) {
        add(service);
    }
    let rules = items(&spec["rules"]);
    let backends = rules.iter().flat_map(|rule| items(&rule["backendRefs"]));
    let filters = rules.iter().flat_map(|rule| items(&rule["filters"]));
    let mirrors = filters.map(|filter| &filter["requestMirror"]["backendRef"]);
    let named = items(&spec["parentRefs"]).iter().chain(items(&spec["targetRefs"]));
    let references = named.chain(backends).chain(mirrors).chain([&spec["fallback"]["backendRef"]]);
    references.filter_map(|it| it["name"].as_str()).for_each(add);
}

pub(super) fn object_ref(kind: Kind, namespace: &Namespace, name: &str) -> Ref {
    let namespace = Some(namespace.clone());
    Ref { kind: kind.to_string(), namespace, name: name.into(), cluster: None }
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn parse_subject(text: &str) -> Result<Ref, Problem> {
    let parts: Vec<&str> = text.split('/').collect();
    let (kind, namespace, name) = match parts[..] {
        [kind, name] => (kind, None, name),
        [kind, namespace, name] => (kind, Some(namespace), name),
        _ => return Err(not_a_subject(text)),
    };
    let kind: Kind = kind.parse().map_err(|_| not_a_subject(text))?;
    let namespace = namespace.map(str::parse).transpose().map_err(|_| not_a_subject(text))?;
    Ok(Ref { kind: kind.to_string(), namespace, name: name.into(), cluster: None })
}

fn not_a_subject(text: &str) -> Problem {
    let shown: String = text.chars().take(limits::ERROR_TEXT_CHARS_MAX).collect();
    let problem = Problem::new(Code::BadQuery, format!("`{shown}` names no object"));
    problem.with_field("subject").with_expected("`KIND/NAME` or `KIND/NAMESPACE/NAME`")
}

/// Truncates a diff that is too long to display, and ends it with a note.
fn truncate_diff(mut diff: String) -> String {
    if diff.len() <= limits::VIEW_DIFF_BYTES_MAX {
        return diff;
    }
    diff.truncate(diff.floor_char_boundary(limits::VIEW_DIFF_BYTES_MAX));
    let whole = diff.rfind('\n').map_or(0, |at| at + 1);
    diff.truncate(whole);
    diff.push_str("... the rest is too long to show: `rialto history REVISION` prints it\n");
    diff
}

#[cfg(test)]
mod tests;
