//! Holds the current data of the `clusterset.local` zone: the latest snapshot and local table.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rialto_routing::answer::{ReverseIndex, RoutedFamilies, ZoneData};
use rialto_types::local::LocalTable;
use rialto_types::snapshot::Snapshot;
use tokio::sync::Notify;

/// The zone data that all server threads share.
#[derive(Debug, Default)]
pub(crate) struct DnsZone {
    state: ArcSwap<ZoneState>,
    pub(crate) snapshot_changed: Notify,
}

/// A consistent, immutable version of the zone's data. Each update replaces it whole.
#[derive(Debug, Clone, Default)]
pub(crate) struct ZoneState {
    pub(crate) snapshot: Option<Arc<Snapshot>>,
    pub(crate) table: Option<Arc<LocalTable>>,
    pub(crate) routed: RoutedFamilies,
    reverse_index: Arc<ReverseIndex>,
}

impl DnsZone {
    pub(crate) fn set_snapshot(&self, snapshot: Arc<Snapshot>) {
        self.state.rcu(|state| ZoneState {
            snapshot: Some(snapshot.clone()),
            reverse_index: Arc::default(),
            ..ZoneState::clone(state)
        });
        self.snapshot_changed.notify_waiters();
    }

    pub(crate) fn set_table(&self, table: Arc<LocalTable>) {
        self.state.rcu(|state| ZoneState { table: Some(table.clone()), ..ZoneState::clone(state) });
    }

    pub(crate) fn set_routed(&self, routed: RoutedFamilies) {
        if self.state.load().routed != routed {
            self.state.rcu(|state| ZoneState { routed, ..ZoneState::clone(state) });
        }
    }

    pub(crate) fn current(&self) -> Arc<ZoneState> {
        self.state.load_full()
    }

    pub(crate) fn is_current(&self, state: &Arc<ZoneState>) -> bool {
        std::ptr::eq(Arc::as_ptr(state), Arc::as_ptr(&self.state.load()))
    }
}

impl ZoneState {
    /// The input for `routing::answer`; `None` before the first snapshot.
    pub(crate) fn zone_data(&self) -> Option<ZoneData<'_>> {
        let snapshot = self.snapshot.as_deref()?;
        let table = self.table.as_deref();
        let reverse_index = &*self.reverse_index;
        Some(ZoneData { snapshot, table, routed: self.routed, reverse_index })
    }
}
