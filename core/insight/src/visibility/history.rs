//! Which history entries a user sees, and which objects an error may name to them.

use std::borrow::Cow;
use std::sync::Arc;

use rialto_types::api::{History, HistoryEntry, ObjectChange};
use rialto_types::id::ServiceName;
use rialto_types::object::{Key, Kind, RoleKind};

use super::Visibility;

/// The state stores the texts that contain these words, so they are the same in every release.
const IN_USE: &str = " is needed by ";
const ROLLOUT: &str = "rollout of ";

impl Visibility {
    /// The newest `count` visible entries.
    pub fn history(&self, count: usize) -> History {
        self.find_history(count, |_| true)
    }

    /// Like `history`, with only the entries whose visible part `wanted` accepts.
    pub fn find_history(&self, count: usize, wanted: impl Fn(&HistoryEntry) -> bool) -> History {
        let visible = self.whole.history_entries().filter_map(|entry| self.entry(entry));
        let items =
            visible.filter(|entry| wanted(entry)).take(count).map(Cow::into_owned).collect();
        History { items, ..self.whole.history(0) }
    }

    /// A history entry as the user sees it; `None` if it is hidden.
    pub fn entry<'a>(&self, entry: &'a HistoryEntry) -> Option<Cow<'a, HistoryEntry>> {
        let mut entry = self.visible_changes(entry)?;
        let is_of_cluster = |change: &ObjectChange| change.key.kind == Kind::Cluster;
        if self.namespaces.is_some() && entry.changes.iter().any(is_of_cluster) {
            for change in entry.to_mut().changes.iter_mut().filter(|it| is_of_cluster(it)) {
                for document in change.before.iter_mut().chain(&mut change.after) {
                    self.redact(Arc::make_mut(document));
                }
            }
        }
        Some(entry)
    }

    fn visible_changes<'a>(&self, entry: &'a HistoryEntry) -> Option<Cow<'a, HistoryEntry>> {
        if entry.changes.is_empty() {
            return self.audit_entry(entry);
        }
        let is_visible = |change: &&ObjectChange| {
            self.reads_all(change.key.kind) || self.permissions.may_read_change(&self.whole, change)
        };
        let changes: Vec<&ObjectChange> = entry.changes.iter().filter(is_visible).collect();
        if changes.len() == entry.changes.len() {
            return Some(Cow::Borrowed(entry));
        }
        // The reason may be about the hidden changes.
        (!changes.is_empty()).then(|| {
            // So may the summary, if a hidden grant brought stated objects into force.
            let follows_grant =
                entry.changes.iter().any(|it| !is_visible(&it) && it.key.namespace.is_none())
                    && changes.iter().all(|change| change.is_stated());
            let summary = if follows_grant {
                "changed what clusters may state".into()
            } else {
                entry.summary.clone()
            };
            let changes = changes.into_iter().cloned().collect();
            Cow::Owned(HistoryEntry { changes, summary, reason: None, ..entry.clone() })
        })
    }

    fn audit_entry<'a>(&self, entry: &'a HistoryEntry) -> Option<Cow<'a, HistoryEntry>> {
        if self.reads_all(RoleKind::AuditLog) || self.is_of_visible_rollout(entry) {
            return Some(Cow::Borrowed(entry));
        }
        let is_own = entry.actor == self.permissions.actor
            && self.own_entries_since.is_some_and(|since| entry.revision > since);
        is_own.then(|| {
            let refused = entry.refused.as_deref().map(|text| self.refusal(text));
            Cow::Owned(HistoryEntry { refused, ..entry.clone() })
        })
    }

    /// A rollout that pauses or finishes changes no object.
    fn is_of_visible_rollout(&self, entry: &HistoryEntry) -> bool {
        let service = entry.summary.strip_prefix(ROLLOUT).and_then(|rest| rest.split(' ').next());
        let service = service.and_then(|service| service.parse::<ServiceName>().ok());
        entry.refused.is_none() && service.is_some_and(|it| self.sees_services_in(&it.namespace))
    }

    /// The text of a refused write, without the hidden objects that prevent a deletion.
    pub fn refusal(&self, text: &str) -> String {
        let in_use = text.split_once(IN_USE).filter(|_| !self.is_unrestricted());
        let Some((subject, list)) = in_use else { return text.to_owned() };
        // A long list ends with `and 3 more`.
        let (named, more) = list.split_once(" and ").map_or((list, None), |(a, b)| (a, Some(b)));
        let is_visible = |name: &&str| parse_key(name).is_some_and(|key| self.may_read(&key));
        let (visible, hidden): (Vec<&str>, Vec<&str>) = named.split(", ").partition(is_visible);
        if visible.is_empty() {
            return format!("{subject}{IN_USE}objects outside your scopes");
        }
        let others = if hidden.is_empty() && more.is_none() { "" } else { " and others" };
        format!("{subject}{IN_USE}{}{others}", visible.join(", "))
    }
}

/// Parses `KIND NAME` or `KIND NAMESPACE/NAME`.
fn parse_key(text: &str) -> Option<Key> {
    let (kind, name) = text.split_once(' ')?;
    let kind: Kind = kind.parse().ok()?;
    let (namespace, name) = match name.split_once('/') {
        Some((namespace, name)) => (Some(namespace.parse().ok()?), name),
        None => (None, name),
    };
    Some(Key { kind, namespace, name: name.parse().ok()? })
}
