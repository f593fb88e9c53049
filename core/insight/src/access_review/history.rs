//! Selects history entries by object and by actor.

use rialto_types::api::HistoryEntry;
use rialto_types::api::access_review::HistoryFilter;
use rialto_types::view::Ref;

use crate::view::changed_subjects;

/// Whether the entry matches every field of the filter. The change of an export, a route or a
/// policy also counts as a change of the services that it names.
pub fn matches_filter(entry: &HistoryEntry, filter: &HistoryFilter) -> bool {
    let HistoryFilter { kind, namespace, name, actor } = filter;
    let is_wanted = |subject: &Ref| {
        kind.is_none_or(|kind| subject.kind == kind.as_str())
            && (namespace.is_none() || subject.namespace == *namespace)
            && name.as_ref().is_none_or(|name| subject.name == name.as_str())
    };
    let is_any_object = kind.is_none() && namespace.is_none() && name.is_none();
    actor.as_ref().is_none_or(|actor| *actor == entry.actor)
        && (is_any_object || changed_subjects(entry).iter().any(is_wanted))
}
