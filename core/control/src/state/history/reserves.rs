//! Keeps each workspace's last changes after they have left the ring, for `history` and undo.

use std::collections::VecDeque;

use rialto_types::id::{Namespace, ResourceName, Revision};
use rialto_types::map::Map;
use rialto_types::rbac::{Location, Scope};
use serde::{Deserialize, Serialize};

use super::packed::PackedEntry;
use crate::limits;

/// Finds the workspace of a namespace.
pub(in crate::state) type OwnerLookup<'a> = &'a dyn Fn(&Namespace) -> Option<ResourceName>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Reserves {
    /// Revisions with their sizes, oldest first. The limits of the total may have dropped some.
    by_scope: Map<Scope, VecDeque<(Revision, usize)>>,
    pub(super) entries: usize,
    bytes: usize,
}

impl Reserves {
    pub(super) fn is_unused(&self) -> bool {
        self.by_scope.is_empty()
    }

    /// Adds one of `changes` to its owner's reserve, and removes those that no longer fit.
    pub(super) fn keep(
        &mut self,
        revision: Revision,
        owner: OwnerLookup<'_>,
        changes: &mut Map<Revision, PackedEntry>,
    ) {
        let Some(entry) = changes.get(&revision) else { return };
        let (mut entries, mut bytes) = (self.entries + 1, self.bytes + entry.size());
        let own = self.by_scope.get_or_default(&scope_of(entry, owner));
        own.push_back((revision, entry.size()));
        loop {
            let own_bytes: usize = own.iter().map(|it| it.1).sum();
            let oldest = if own.len() > limits::HISTORY_RESERVE_ENTRIES_MAX
                || own_bytes > limits::HISTORY_RESERVE_BYTES_MAX
            {
                own.pop_front().map(|it| it.0)
            } else if entries > limits::HISTORY_RESERVED_MAX
                || bytes > limits::HISTORY_RESERVED_BYTES_MAX
            {
                changes.keys().next().copied()
            } else {
                None
            };
            let Some(oldest) = oldest else { break };
            if let Some(removed) = changes.remove(&oldest) {
                (entries, bytes) = (entries - 1, bytes - removed.1.size());
            }
        }
        (self.entries, self.bytes) = (entries, bytes);
        if self.by_scope.len() > 2 * limits::HISTORY_RESERVED_MAX {
            let is_kept = |newest: &(Revision, usize)| changes.contains_key(&newest.0);
            self.by_scope = self.by_scope.filtered(|_, own| own.back().is_some_and(is_kept));
        }
    }
}

/// A change of several workspaces' objects belongs to the federation.
fn scope_of(entry: &PackedEntry, owner: OwnerLookup<'_>) -> Scope {
    let mut scopes = entry.locations.iter().map(|location| match location {
        Location::Namespace(name) => owner(name).map_or(Scope::Federation, Scope::Workspace),
        Location::Scope(scope) => scope.clone(),
    });
    scopes.next().filter(|first| scopes.all(|it| it == *first)).unwrap_or(Scope::Federation)
}
