//! The services that a worker's callers use, and the clusters that it needs tunnels to for them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use rialto_gateway_tunnel::pool::PeerId;
use rialto_routing::imports;
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::limits::IMPORT_REQUEST_SERVICES_MAX;
use rialto_types::resource::cluster::GatewayAddress;
use rialto_types::snapshot::Snapshot;
use rustc_hash::FxHashMap;

/// Calls are tracked in every import mode, because the mode may change while they are open.
#[derive(Default)]
pub(crate) struct DemandTracker {
    services: RefCell<FxHashMap<ServiceName, ServiceUse>>,
    /// Services that callers ask for, and that are not imported yet.
    requested: RefCell<BTreeSet<ServiceName>>,
    /// The clusters that need tunnels; `None` for all.
    clusters: RefCell<Option<BTreeSet<ClusterName>>>,
    /// Whether the cluster imports on request. Use from before that must not be reported: it would
    /// import a service that has been exported again since.
    reports_use: Cell<bool>,
}

struct ServiceUse {
    /// Set by each call, and cleared by each sweep. An open call holds a reference.
    was_called: Rc<Cell<bool>>,
    last_use: Instant,
    is_unreported: bool,
}

/// Keeps a service in use for as long as it lives.
pub(crate) struct OpenCall {
    _was_called: Rc<Cell<bool>>,
}

impl DemandTracker {
    /// Records the start of a call. The flag says that it needs tunnels to further clusters.
    pub(super) fn begin(&self, snapshot: &Snapshot, service: &ServiceName) -> (OpenCall, bool) {
        let mut services = self.services.borrow_mut();
        if let Some(known) = services.get(service) {
            known.was_called.set(true);
            return (OpenCall { _was_called: Rc::clone(&known.was_called) }, false);
        }
        let was_called = Rc::new(Cell::new(true));
        let call = OpenCall { _was_called: Rc::clone(&was_called) };
        let is_unreported = self.reports_use.get();
        let first = ServiceUse { was_called, last_use: Instant::now(), is_unreported };
        services.insert(service.clone(), first);
        let has_grown = self.clusters.borrow_mut().as_mut().is_some_and(|clusters| {
            let before = clusters.len();
            clusters.extend(imports::serving_clusters(snapshot, service).cloned());
            clusters.len() > before
        });
        (call, has_grown)
    }

    /// Returns `false` if too many are requested already.
    pub(crate) fn request(&self, service: ServiceName) -> bool {
        let mut requested = self.requested.borrow_mut();
        let has_room = requested.len() < IMPORT_REQUEST_SERVICES_MAX;
        requested.extend(has_room.then_some(service));
        has_room
    }

    /// Forgets the services that are idle, and returns whether there were any.
    pub(crate) fn sweep(&self, idle_timeout: Duration, now: Instant) -> bool {
        let mut services = self.services.borrow_mut();
        let before = services.len();
        services.retain(|_, it| {
            if it.was_called.take() || Rc::strong_count(&it.was_called) > 1 {
                (it.last_use, it.is_unreported) = (now, self.reports_use.get());
            }
            now < it.last_use + idle_timeout
        });
        services.len() < before
    }

    /// Whether sweeps decide when tunnels close or imports end.
    pub(crate) fn awaits_expiry(&self) -> bool {
        (self.is_on_demand() || self.reports_use.get()) && !self.services.borrow().is_empty()
    }

    /// The services that were in use since the last call of this.
    pub(crate) fn take_used(&self) -> Vec<ServiceName> {
        let mut services = self.services.borrow_mut();
        let used = services.iter_mut().filter_map(|(service, it)| {
            std::mem::take(&mut it.is_unreported).then(|| service.clone())
        });
        used.chain(self.requested.take()).collect()
    }

    /// Derives the needed clusters anew. A gateway that others reach only on its own connections
    /// `needs_all`.
    pub(crate) fn update_clusters(&self, snapshot: &Snapshot, own: &ClusterName, needs_all: bool) {
        let clusters = (snapshot.on_demand().is_some() && !needs_all).then(|| {
            let mut clusters = imports::standing_clusters(snapshot, own);
            for service in self.services.borrow().keys() {
                clusters.extend(imports::serving_clusters(snapshot, service).cloned());
            }
            clusters
        });
        self.clusters.replace(clusters);
        self.reports_use.set(snapshot.on_demand().is_some_and(|it| it.request_timeout().is_some()));
    }

    /// Whether tunnels open on first use.
    pub(crate) fn is_on_demand(&self) -> bool {
        self.clusters.borrow().is_some()
    }

    /// The gateways of the needed clusters. Only an edge `needs_own`, as its relay.
    pub(super) fn peers(
        &self,
        snapshot: &Snapshot,
        own: &ClusterName,
        needs_own: bool,
    ) -> BTreeMap<PeerId, GatewayAddress> {
        let clusters = self.clusters.borrow();
        let is_needed = |name| match name == own {
            true => needs_own,
            false => clusters.as_ref().is_none_or(|it| it.contains(name)),
        };
        let needed = snapshot.clusters.values().filter(|entry| is_needed(&entry.name));
        let gateways = needed.flat_map(|entry| entry.gateways.iter().map(move |it| (entry, it)));
        // A new zone must not replace the connections, as a new address does.
        gateways
            .map(|(entry, it)| (PeerId::new(entry.name.clone(), it.id.clone()), it.without_zone()))
            .collect()
    }
}

#[cfg(test)]
mod tests;
