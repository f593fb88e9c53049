//! The views of users who may not read everything. Users with the same grants share one frame,
//! which is the whole frame with its inputs restricted.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Instant;

use rialto_control::state::State;
use rialto_insight::view::Catalog;
use rialto_insight::visibility::{Visibility, VisibilityKey};
use rialto_types::object::Kind;

use super::ViewFrame;
use crate::limits;
use crate::mutex::lock;

/// The last frame of each set of grants that is in use.
#[derive(Debug, Default)]
pub(super) struct ScopedFrames {
    slots: Mutex<BTreeMap<VisibilityKey, FrameSlot>>,
}

#[derive(Debug)]
struct FrameSlot {
    used: Instant,
    /// Locked while a frame is built, so that concurrent requests share it.
    frame: Arc<Mutex<Option<Arc<ScopedFrame>>>>,
}

#[derive(Debug)]
pub(super) struct ScopedFrame {
    pub(super) frame: ViewFrame,
    pub(super) state: State,
    catalog: Arc<Catalog>,
    whole: Weak<ViewFrame>,
}

impl ScopedFrames {
    /// CPU-heavy; call it on a blocking thread.
    pub(super) fn get_or_build(
        &self,
        whole: &Arc<ViewFrame>,
        visibility: &Visibility,
    ) -> Arc<ScopedFrame> {
        let slot = self.slot(visibility.key());
        let mut cached = lock(&slot);
        // What a grant covers can change with any revision.
        let current = cached.as_ref().filter(|it| it.state.revision() == visibility.revision());
        if let Some(current) = current.filter(|it| it.whole.ptr_eq(&Arc::downgrade(whole))) {
            return current.clone();
        }
        let state =
            current.map_or_else(|| visibility.clone().shared().state(), |it| it.state.clone());
        let mut catalog = cached.as_ref().map(|it| it.catalog.clone()).unwrap_or_default();
        let needed = [Kind::Service, Kind::Workspace];
        let federation = if needed.into_iter().all(|kind| visibility.reads_all(kind)) {
            whole.federation.clone()
        } else {
            if current.is_none() {
                catalog = Arc::new(Catalog::new(&state, &catalog));
            }
            Arc::new(whole.federation.restricted(visibility, catalog.clone()))
        };
        let frame = ViewFrame::new(federation);
        let built = Arc::new(ScopedFrame { frame, state, catalog, whole: Arc::downgrade(whole) });
        cached.insert(built).clone()
    }

    pub(super) fn evict_idle(&self) {
        lock(&self.slots).retain(|_, slot| slot.used.elapsed() < limits::VIEW_SCOPE_IDLE_MAX);
    }

    /// At the limit, a new slot replaces the least recently used one.
    fn slot(&self, key: VisibilityKey) -> Arc<Mutex<Option<Arc<ScopedFrame>>>> {
        let mut slots = lock(&self.slots);
        if slots.len() >= limits::VIEW_SCOPES_MAX
            && !slots.contains_key(&key)
            && let Some((oldest, _)) = slots.iter().min_by_key(|(_, slot)| slot.used)
        {
            let oldest = oldest.clone();
            slots.remove(&oldest);
        }
        let used = Instant::now();
        let slot = slots.entry(key).or_insert_with(|| FrameSlot { used, frame: Arc::default() });
        slot.used = used;
        slot.frame.clone()
    }
}
