//! The routing tables that a worker currently serves.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use rialto_gateway_io::notify::wait_until;
use rialto_routing::authorize::{self, CallerInfo, pending};
use rialto_routing::choose::boundary;
use rialto_routing::runtime::{GatewayView, Runtime};
use rialto_types::id::{ClusterName, ServiceName, SpiffeId};
use rialto_types::local::LocalTable;
use rialto_types::resource::service::Transport;
use rialto_types::snapshot::Snapshot;
use tokio::sync::Notify;
use tokio::time::timeout;

use super::snapshot_watch::SnapshotCounter;
use super::unknown_sources::UnknownSources;
use crate::limits;

/// A consistent view of the snapshot, the local table and the runtime counters.
#[derive(Debug, Clone)]
pub(crate) struct Tables {
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) local: Arc<LocalTable>,
    /// The counters that belong to this snapshot.
    pub(crate) runtime: Runtime,
    pub(crate) frontend: Option<Arc<dyn FrontendTable>>,
}

/// One version of the configuration of a worker's `Frontend`, which downcasts it to read the rest.
pub(crate) trait FrontendTable: Any + Debug + Send + Sync {
    /// The caller of every call.
    fn caller(&self) -> &SpiffeId;

    /// Whether a route names the service.
    fn routes_to(&self, service: &ServiceName) -> bool;

    /// The name that stands in for a call's service until one is selected, and the addresses.
    fn listeners(&self) -> (&ServiceName, Vec<(Transport, SocketAddr)>);

    fn has_http3(&self, port: u16) -> bool;
}

impl Tables {
    /// Tables with no services and no known callers.
    pub(crate) fn empty(cluster: ClusterName) -> Self {
        let local = LocalTable {
            tls: Default::default(),
            fleet: Default::default(),
            cluster,
            epoch: 0,
            revision: 0,
            services: BTreeMap::new(),
            callers: Arc::default(),
            usage: BTreeMap::new(),
            unidentified: Default::default(),
            zones: Default::default(),
        };
        let local = Arc::new(local);
        Self { snapshot: Arc::default(), local, runtime: Runtime::default(), frontend: None }
    }

    pub(crate) fn view(&self) -> GatewayView<'_> {
        GatewayView { snapshot: &self.snapshot, local: &self.local, runtime: &self.runtime }
    }

    /// The tables for passing a request to `target`, within the boundaries of `origins`.
    pub(crate) fn confined<'s>(
        self: &Rc<Self>,
        origins: impl IntoIterator<Item = &'s ServiceName>,
        target: &ServiceName,
    ) -> Rc<Self> {
        match boundary::inherit(&self.snapshot, &self.local.cluster, origins, target) {
            Some(snapshot) => Rc::new(Self { snapshot: Arc::new(snapshot), ..Self::clone(self) }),
            None => Rc::clone(self),
        }
    }

    /// Whether both point to the same snapshot and local table.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.snapshot, &other.snapshot) && Arc::ptr_eq(&self.local, &other.local)
    }

    /// The local workload with this source address. A frontend has no such callers.
    pub(crate) fn caller(&self, source: IpAddr) -> CallerInfo {
        let Some(frontend) = &self.frontend else {
            return authorize::local_caller(&self.snapshot, &self.local, source);
        };
        CallerInfo {
            identity: Some(frontend.caller().clone()),
            cluster: self.local.cluster.clone(),
            address: Some(source.to_canonical()),
            has_certificate: false,
        }
    }
}

/// Whether the local table still says who has an address (decision 0130).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum CallerValidity {
    /// Addresses keep their owners, as on most machines.
    #[default]
    Unlimited,
    Current,
    /// No agent has confirmed the table since `confirmed`, so an address may have a new owner.
    Expired {
        confirmed: Instant,
    },
}

/// Holds the current tables and announces their changes.
pub(crate) struct TableStore {
    current: RefCell<Rc<Tables>>,
    changed: Notify,
    /// Separate from `changed`, because every open call waits for it.
    pub(crate) snapshots: SnapshotCounter,
    unknown_sources: RefCell<UnknownSources>,
    validity: Cell<CallerValidity>,
}

impl TableStore {
    pub(crate) fn new(tables: Tables) -> Self {
        let (changed, snapshots, unknown_sources, validity) = Default::default();
        Self {
            current: RefCell::new(Rc::new(tables)),
            changed,
            snapshots,
            unknown_sources,
            validity,
        }
    }

    pub(crate) fn current(&self) -> Rc<Tables> {
        Rc::clone(&self.current.borrow())
    }

    /// Borrows the tables for one closure, without cloning the `Rc`.
    #[inline]
    pub(crate) fn with<T>(&self, read: impl FnOnce(&Tables) -> T) -> T {
        read(&self.current.borrow())
    }

    pub(crate) async fn wait_until(&self, holds: impl Fn(&Tables) -> bool) {
        wait_until(&self.changed, || self.with(&holds)).await;
    }

    pub(super) fn replace(&self, tables: Tables) -> Rc<Tables> {
        self.changed.notify_waiters();
        let frontend = |it: &Tables| it.frontend.as_ref().map(|it| Arc::as_ptr(it).addr());
        let routes = |it: &Tables| (Arc::as_ptr(&it.snapshot), frontend(it), it.local.epoch);
        if self.with(routes) != routes(&tables) {
            self.snapshots.increment();
        }
        self.unknown_sources.borrow_mut().forget_callers(&tables.local);
        self.current.replace(Rc::new(tables))
    }

    pub(crate) fn caller_validity(&self) -> CallerValidity {
        self.validity.get()
    }

    pub(crate) fn set_caller_validity(&self, validity: CallerValidity) {
        self.validity.set(validity);
        self.changed.notify_waiters();
        self.snapshots.increment();
    }

    /// Removes an expired identity. A connection that was `opened` while the table was current
    /// keeps its identity, because it cannot pass to the address's next owner.
    pub(crate) fn unless_expired(&self, mut caller: CallerInfo, opened: Instant) -> CallerInfo {
        if let CallerValidity::Expired { confirmed } = self.validity.get()
            && opened >= confirmed
        {
            caller.identity = None;
        }
        caller
    }

    /// The caller of a new connection or UDP flow.
    pub(crate) fn new_caller(&self, source: IpAddr) -> CallerInfo {
        let mut caller = self.with(|tables| tables.caller(source));
        if let CallerValidity::Expired { .. } = self.validity.get() {
            caller.identity = None;
        }
        caller
    }

    /// Waits until the local table has an identity for this source address. A pod may call before
    /// the agent has seen it. After a timeout, the flow continues without an identity.
    pub(crate) async fn wait_for_caller(&self, source: IpAddr, service: &ServiceName) {
        // Only a gateway that has just started can expect its agent soon.
        if let CallerValidity::Expired { confirmed } = self.validity.get()
            && confirmed.elapsed() >= limits::CALLER_GRACE_MIN
        {
            return;
        }
        let is_known = || self.new_caller(source).identity.is_some();
        if is_known()
            || !self.with(|it| pending::is_worth_waiting(&it.snapshot, &it.local, source, service))
            || self.unknown_sources.borrow_mut().renew(source, Instant::now())
        {
            return;
        }
        if timeout(limits::CALLER_WAIT_MAX, wait_until(&self.changed, is_known)).await.is_err() {
            self.unknown_sources.borrow_mut().insert(source, Instant::now());
        }
    }
}
