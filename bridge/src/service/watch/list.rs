//! The whole list at the start of a watch. Its objects are encoded only as the client reads them,
//! so a client that stalls does not hold a copy of all of them.

use rialto_control::compile::problems::ProblemFinder;
use rialto_control::state::State;
use rialto_control::statement_sync;
use rialto_types::api::WatchEvent;
use rialto_types::object::Key;

use crate::limits;

/// Yields the events in pages, all from one state. The last page ends with a bookmark.
pub(super) struct ListPages {
    /// `None` after the last page.
    state: Option<State>,
    keys: std::vec::IntoIter<Key>,
}

impl ListPages {
    pub(super) fn new(state: State, keys: Vec<Key>) -> Self {
        Self { state: Some(state), keys: keys.into_iter() }
    }

    pub(super) fn has_objects(&self) -> bool {
        !self.keys.as_slice().is_empty()
    }
}

impl Iterator for ListPages {
    type Item = Vec<WatchEvent>;

    fn next(&mut self) -> Option<Vec<WatchEvent>> {
        let state = self.state.as_ref()?;
        let mut problems = ProblemFinder::default();
        let document = |key| statement_sync::document(state, &key, &mut problems);
        let documents = self.keys.by_ref().filter_map(document);
        let puts = documents.map(|document| WatchEvent::Put(Box::new(document)));
        let mut events: Vec<_> = puts.take(limits::WATCH_PAGE_OBJECTS).collect();
        if !self.has_objects() {
            events.push(WatchEvent::Bookmark(state.revision()));
            self.state = None;
        }
        Some(events)
    }
}
