//! The whole list at the start of a watch. Its objects are encoded only as the client reads them,
//! so a client that stalls does not hold a copy of all of them.

use rialto_core::state::State;
use rialto_core::statement_sync;
use rialto_types::api::WatchEvent;
use rialto_types::object::Key;

use crate::limits;

/// Yields the events in pages, all from one state. The last page ends with a bookmark.
pub(super) struct ListPages {
    /// `None` after the last page.
    state: Option<State>,
    keys: std::vec::IntoIter<Key>,
    is_reset_due: bool,
}

impl ListPages {
    pub(super) fn new(state: State, keys: Vec<Key>, starts_with_reset: bool) -> Self {
        Self { state: Some(state), keys: keys.into_iter(), is_reset_due: starts_with_reset }
    }

    pub(super) fn has_objects(&self) -> bool {
        !self.keys.as_slice().is_empty()
    }
}

impl Iterator for ListPages {
    type Item = Vec<WatchEvent>;

    fn next(&mut self) -> Option<Vec<WatchEvent>> {
        let state = self.state.as_ref()?;
        let mut events = Vec::new();
        if std::mem::take(&mut self.is_reset_due) {
            events.push(WatchEvent::Reset(state.revision()));
        }
        let documents = self.keys.by_ref().filter_map(|key| statement_sync::document(state, &key));
        events
            .extend(documents.take(limits::WATCH_PAGE_OBJECTS).map(Box::new).map(WatchEvent::Put));
        if !self.has_objects() {
            events.push(WatchEvent::Bookmark(state.revision()));
            self.state = None;
        }
        Some(events)
    }
}
