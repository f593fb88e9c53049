//! REST watches. A watch sends the full list, or the changes since a revision, then each change as
//! it is applied. Changes arrive in order, and rapid changes to one object are coalesced.
//!
//! Liveness is fetched once per list or batch, so that a watched object matches what `get` returns.
//! A change in liveness alone produces no event.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::stream::{BoxStream, StreamExt};
use rialto_control::compile::problems::ProblemFinder;
use rialto_control::rbac::{Permissions, location_of};
use rialto_control::state::State;
use rialto_control::statement_sync;
use rialto_rest::server::{ApiResult, WatchBatch};
use rialto_types::api::WatchEvent;
use rialto_types::id::{Namespace, Revision};
use rialto_types::object::{Key, Kind, Permission};
use rialto_types::rbac::{UserInfo, Verb};
use tokio::sync::watch;

use super::status::{self, StatusBuilder};
use crate::node::Node;
use crate::watch_permits::WatchPermit;

mod cache;
mod list;

use cache::{BatchCache, WatchPosition};
use list::ListPages;

/// What all watches of a node share.
#[derive(Debug)]
pub(super) struct Watches {
    node: Arc<Node>,
    cache: Arc<BatchCache>,
    revisions: watch::Receiver<Revision>,
}

/// The filter and position of one watch.
struct WatchCursor {
    node: Arc<Node>,
    cache: Arc<BatchCache>,
    revisions: watch::Receiver<Revision>,
    user: UserInfo,
    kind: Kind,
    namespace: Option<Namespace>,
    /// `None` before the list was sent.
    sent_revision: Option<Revision>,
    /// The state of the last batch, if the user may read only some objects of the kind.
    sent_state: Option<State>,
    /// The rest of the list. Boxed, so that a waiting watch stays small.
    listing: Option<Box<(ListPages, Option<StatusBuilder>)>>,
    has_started: bool,
    permit: WatchPermit,
}

/// The objects that one watch shows.
struct WatchFilter<'a> {
    kind: Kind,
    namespace: Option<&'a Namespace>,
    permissions: Permissions,
}

/// What brings a watch up to a state. It ends with a bookmark, from which clients must resume,
/// because the events before it are not ordered by revision.
enum WatchUpdate {
    /// For a new watch.
    List(Box<ListPages>),
    Changes(Vec<WatchEvent>),
}

impl Watches {
    /// Starts a task that relays the store's revisions. Waking a thousand watches would delay the
    /// Raft thread, and a connection would send its first events before the others are woken.
    pub(super) fn new(node: Arc<Node>) -> Self {
        let mut applied = node.store.watch();
        let (relay, revisions) = watch::channel(Revision::default());
        tokio::spawn(async move {
            while applied.changed().await.is_ok() {
                // Copied first, because a borrow would block the Raft thread.
                let revision = *applied.borrow_and_update();
                relay.send_replace(revision);
            }
        });
        Self { node, cache: Arc::default(), revisions }
    }

    pub(super) fn open(
        &self,
        user: UserInfo,
        kind: Kind,
        namespace: Option<Namespace>,
        since: Option<Revision>,
    ) -> ApiResult<BoxStream<'static, WatchBatch>> {
        // Boxed, because the stream moves it for every batch.
        let cursor = Box::new(WatchCursor {
            permit: self.node.acquire_watch(&user)?,
            node: self.node.clone(),
            cache: self.cache.clone(),
            revisions: self.revisions.clone(),
            user,
            kind,
            namespace,
            sent_revision: since,
            sent_state: None,
            listing: None,
            has_started: false,
        });
        let next = async |mut cursor: Box<WatchCursor>| Some((cursor.next().await?, cursor));
        Ok(futures::stream::unfold(cursor, next).boxed())
    }
}

impl WatchCursor {
    /// The first batch comes at once, and the others after a change. `None` once Raft has stopped.
    async fn next(&mut self) -> Option<WatchBatch> {
        if let Some(page) = self.next_page() {
            return Some(page);
        }
        if std::mem::replace(&mut self.has_started, true) {
            let sent = self.sent_revision;
            self.revisions.wait_for(|applied| Some(*applied) > sent).await.ok()?;
            if let Some(turn) = self.permit.take_turn(std::time::Instant::now()) {
                tokio::time::sleep_until(turn.into()).await;
            }
        }
        match self.next_cached() {
            Some(batch) => Some(batch),
            // Boxed, so that a waiting watch stays small.
            None => Box::pin(self.next_batch()).await,
        }
    }

    fn next_page(&mut self) -> Option<WatchBatch> {
        let mut listing = self.listing.take()?;
        let (pages, status) = &mut *listing;
        let page = encode(pages.next()?, status.as_ref());
        self.listing = Some(listing);
        Some(page)
    }

    fn filter(&self, state: &State) -> WatchFilter<'_> {
        let permissions = Permissions::of(state, &self.user);
        WatchFilter { kind: self.kind, namespace: self.namespace.as_ref(), permissions }
    }

    /// The next batch, if another watch has encoded it already.
    fn next_cached(&mut self) -> Option<WatchBatch> {
        let state = self.node.store.read();
        let from = self.filter(&state).shared_position(self.sent_revision)?;
        let batch = self.cache.get(&from, state.revision())?;
        (self.sent_revision, self.sent_state) = (Some(state.revision()), None);
        Some(batch)
    }

    async fn next_batch(&mut self) -> Option<WatchBatch> {
        let state = self.node.store.copy();
        let revision = state.revision();
        let sent = self.sent_revision.replace(revision);
        let filter = self.filter(&state);
        let update = filter.update(&state, sent, self.sent_state.as_ref());
        let shared = filter.shared_position(sent);
        self.sent_state = (!filter.reads_all()).then_some(state);
        let status = match status::has_live_status(self.kind) && update.has_objects() {
            true => Some(StatusBuilder::gather(&self.node, &self.user).await),
            false => None,
        };
        match update {
            WatchUpdate::List(pages) => {
                self.listing = Some(Box::new((*pages, status)));
                self.next_page()
            }
            WatchUpdate::Changes(events) => {
                let batch = encode(events, status.as_ref());
                if let Some(from) = shared {
                    self.cache.insert(from, revision, &batch);
                }
                Some(batch)
            }
        }
    }
}

fn encode(mut events: Vec<WatchEvent>, status: Option<&StatusBuilder>) -> WatchBatch {
    for event in &mut events {
        if let (WatchEvent::Put(document), Some(status)) = (event, status) {
            status.add_status(document);
        }
    }
    WatchBatch::encode(&events)
}

impl WatchUpdate {
    fn has_objects(&self) -> bool {
        match self {
            Self::List(pages) => pages.has_objects(),
            Self::Changes(events) => events.iter().any(|event| matches!(event, WatchEvent::Put(_))),
        }
    }
}

impl WatchFilter<'_> {
    fn reads_all(&self) -> bool {
        self.permissions.holds_everywhere(Permission::new(Verb::Read, self.kind))
    }

    /// `None` if the events depend on the user, as a filtered list and a live status do.
    fn shared_position(&self, sent: Option<Revision>) -> Option<WatchPosition> {
        let sent = sent.filter(|_| self.reads_all() && !status::has_live_status(self.kind))?;
        Some((self.kind, self.namespace.cloned(), sent))
    }

    /// The events after `sent`, whose state is `before` unless the watch resumes. An object that
    /// comes into the user's scopes is a `put`, and one that leaves them a `delete`.
    fn update(&self, state: &State, sent: Option<Revision>, before: Option<&State>) -> WatchUpdate {
        let reads_all = self.reads_all();
        let may_read =
            |state: &State, key: &Key| reads_all || self.permissions.may_read(state, key);
        let changed = sent.and_then(|sent| state.changed_since(sent));
        let Some(keys) = changed.and_then(|changed| self.affected(changed, state, before)) else {
            let keys = state.keys(self.kind, self.namespace).filter(|key| may_read(state, key));
            let pages = ListPages::new(state.clone(), keys.collect());
            if sent.is_none() {
                return WatchUpdate::List(Box::new(pages));
            }
            // In one batch: if the stream ended between pages, a client that has discarded its
            // objects could resume from its old bookmark.
            let reset = [WatchEvent::Reset(state.revision())];
            return WatchUpdate::Changes(reset.into_iter().chain(pages.flatten()).collect());
        };
        let mut problems = ProblemFinder::default();
        let event = |key: Key| {
            let visible = may_read(state, &key).then_some(&key);
            match visible.and_then(|key| statement_sync::document(state, key, &mut problems)) {
                Some(document) => Some(WatchEvent::Put(Box::new(document))),
                None => may_read(before.unwrap_or(state), &key).then_some(WatchEvent::Delete(key)),
            }
        };
        let bookmark = WatchEvent::Bookmark(state.revision());
        WatchUpdate::Changes(keys.into_iter().filter_map(event).chain([bookmark]).collect())
    }

    /// The watched objects that changed, or whose visibility did. `None` if that is unknown.
    fn affected(
        &self,
        changed: Vec<Key>,
        state: &State,
        before: Option<&State>,
    ) -> Option<Vec<Key>> {
        let has_changed = |kind: Kind| changed.iter().any(|key| key.kind == kind);
        let has_new_owners = has_changed(Kind::Workspace);
        let has_new_grants = has_changed(Kind::RoleBinding) || has_changed(Kind::Role);
        let mut keys = changed;
        keys.retain(|key| is_watched(key, self.kind, self.namespace));
        if self.reads_all() {
            return Some(keys);
        }
        let Some(before) = before else {
            let may_have_moved = keys.iter().any(|key| location_of(key, None).is_none());
            return (!has_new_owners && !has_new_grants && !may_have_moved).then_some(keys);
        };
        // New grants end the stream, and the client resumes.
        if has_new_owners {
            let known: BTreeSet<Key> = keys.iter().cloned().collect();
            let may_read = |state, key: &Key| self.permissions.may_read(state, key);
            let others = state.keys(self.kind, self.namespace).filter(|key| !known.contains(key));
            keys.extend(others.filter(|key| may_read(state, key) != may_read(before, key)));
        }
        Some(keys)
    }
}

fn is_watched(key: &Key, kind: Kind, namespace: Option<&Namespace>) -> bool {
    key.kind == kind && namespace.is_none_or(|of| key.namespace.as_ref() == Some(of))
}

#[cfg(test)]
mod tests;
