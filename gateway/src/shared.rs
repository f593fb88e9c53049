//! What the flows of one worker share: tables, choice, streams to peers, counters, and its end.
//!
//! Lives on the worker's thread; nothing of it is shared with other threads. Every decision is
//! `rialto-core`'s.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use crate::limits;
use rialto_core::authorize;
use rialto_core::choose::{self, EndpointRequest, Excluded, Refusal};
use rialto_core::health::{self, Health, Notice, Outcome};
use rialto_core::retry::Tried;
use rialto_core::runtime::{GatewayView, Runtime};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::service::Transport;
use rialto_types::snapshot::Snapshot;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::access_log::AccessLog;
use crate::datagrams::Batches;
use crate::metrics::{Common, Metrics, ReasonLabel, Share, Side};
use crate::scratch::Scratch;
use crate::trace::Tracer;
use crate::traffic::Traffic;
use crate::tunnel::header::Open;
use crate::tunnel::pool::{OpenError, Opened, PeerId, Pool};
use crate::tunnel::{ConnectionLost, StreamError};
use crate::udp_flows::{UdpFlows, UdpLimits};

mod choice;
mod snapshot_watch;
mod strangers;

use snapshot_watch::SnapshotCounter;
use strangers::Strangers;

pub(crate) use choice::{Ask, Chosen, Target};

/// What flows decide by: both documents as they were at one moment, and the gateway's counters.
#[derive(Debug, Clone)]
pub struct Tables {
    pub snapshot: Arc<Snapshot>,
    pub local: Arc<LocalTable>,
    /// Made for this snapshot.
    pub runtime: Runtime,
}

impl Tables {
    /// Nothing is exported and nobody is known.
    pub fn empty(cluster: ClusterName) -> Self {
        let local = LocalTable {
            cluster,
            epoch: 0,
            revision: 0,
            services: BTreeMap::new(),
            callers: Arc::default(),
            usage: BTreeMap::new(),
        };
        Self { snapshot: Arc::default(), local: Arc::new(local), runtime: Runtime::default() }
    }

    pub(crate) fn view(&self) -> GatewayView<'_> {
        GatewayView { snapshot: &self.snapshot, local: &self.local, runtime: &self.runtime }
    }

    /// Whether these are the very same documents.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.snapshot, &other.snapshot) && Arc::ptr_eq(&self.local, &other.local)
    }
}

/// Handle on what the flows of this thread share; clones are handles on the same.
#[derive(Clone)]
pub(crate) struct Shared {
    inner: Rc<Inner>,
}

struct Inner {
    /// The worker's number, from 0.
    number: usize,
    tables: RefCell<Rc<Tables>>,
    tables_changed: Notify,
    /// Separate from `tables_changed`, because every open call waits for it.
    snapshots: SnapshotCounter,
    health: RefCell<Health>,
    /// Told what health has noticed.
    notice: Box<dyn Fn(Notice)>,
    pool: Pool,
    metrics: Arc<Metrics>,
    access_log: AccessLog,
    tracer: Option<Tracer>,
    traffic: Traffic,
    scratch: Scratch,
    batches: Batches,
    udp_flows: Rc<UdpFlows>,
    strangers: RefCell<Strangers>,
    draining: Cell<bool>,
    near: FlowCount,
    far: FlowCount,
    /// The gateway begins to stop, or a flow of one that does has ended.
    changed: Notify,
    tasks: RefCell<JoinSet<()>>,
    /// When time passed for health last.
    ticked: Cell<std::time::Instant>,
}

/// What [`Shared`] is made of.
pub(crate) struct Parts {
    pub(crate) number: usize,
    pub(crate) tables: Tables,
    pub(crate) notice: Box<dyn Fn(Notice)>,
    pub(crate) pool: Pool,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access_log: AccessLog,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) batches: Batches,
    pub(crate) udp: UdpLimits,
}

/// Flows of one side that are open, and what all of them count.
#[derive(Debug)]
struct FlowCount {
    open: Cell<usize>,
    common: Common,
}

impl FlowCount {
    fn new(metrics: &Metrics, side: Side) -> Self {
        Self { open: Cell::new(0), common: Common::of(metrics, side) }
    }
}

/// Counts a flow as open for as long as it lives.
pub(crate) struct FlowGuard {
    shared: Shared,
    side: Side,
}

impl fmt::Debug for FlowGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FlowGuard").field("side", &self.side).finish_non_exhaustive()
    }
}

impl Drop for FlowGuard {
    fn drop(&mut self) {
        let count = self.shared.count(self.side);
        count.open.set(count.open.get() - 1);
        count.common.open.dec();
        // Who waits for flows to end does so after that; all idle clients wait for it.
        if self.shared.is_draining() {
            self.shared.inner.changed.notify_waiters();
        }
    }
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shared").field("worker", &self.inner.number).finish_non_exhaustive()
    }
}

impl Shared {
    pub(crate) fn new(parts: Parts) -> Self {
        let Parts { number, tables, notice, pool, metrics, access_log, tracer, batches, udp } =
            parts;
        let inner = Inner {
            number,
            tables: RefCell::new(Rc::new(tables)),
            snapshots: SnapshotCounter::default(),
            tables_changed: Notify::new(),
            health: RefCell::default(),
            notice,
            pool,
            scratch: Scratch::new(metrics.memory.clone()),
            udp_flows: UdpFlows::new(udp, metrics.udp_evictions.clone()),
            near: FlowCount::new(&metrics, Side::Near),
            far: FlowCount::new(&metrics, Side::Far),
            metrics,
            access_log,
            tracer,
            traffic: Traffic::new(),
            batches,
            strangers: RefCell::default(),
            draining: Cell::new(false),
            changed: Notify::new(),
            tasks: RefCell::default(),
            ticked: Cell::new(std::time::Instant::now()),
        };
        Self { inner: Rc::new(inner) }
    }

    pub(crate) fn tables(&self) -> Rc<Tables> {
        Rc::clone(&self.inner.tables.borrow())
    }

    /// The same for a glance.
    pub(crate) fn look<T>(&self, at: impl FnOnce(&Tables) -> T) -> T {
        at(&self.inner.tables.borrow())
    }

    /// Has every new flow decided by these; returns those before.
    pub(crate) fn replace_tables(&self, tables: Tables) -> Rc<Tables> {
        let is_new = self.look(|before| !Arc::ptr_eq(&before.snapshot, &tables.snapshot));
        if is_new {
            self.inner.health.borrow_mut().handle_runtime(tables.runtime.clone());
            self.inner.snapshots.increment();
        }
        self.inner.tables_changed.notify_waiters();
        self.inner.tables.replace(Rc::new(tables))
    }

    pub(crate) fn snapshots(&self) -> &SnapshotCounter {
        &self.inner.snapshots
    }

    /// Waits until the table says who this local source address is. A pod may call before the
    /// agent's watch has told of it; one that stays unknown goes on without an identity.
    pub(crate) async fn caller_known(&self, source: IpAddr) {
        let is_known = || {
            let tables = self.inner.tables.borrow();
            authorize::local_caller(&tables.snapshot, &tables.local, source).identity.is_some()
        };
        let now = std::time::Instant::now();
        if is_known() || self.inner.strangers.borrow().contains(source, now) {
            return;
        }
        let told = async {
            loop {
                let changed = self.inner.tables_changed.notified();
                if is_known() {
                    return;
                }
                changed.await;
            }
        };
        if timeout(limits::CALLER_WAIT_MAX, told).await.is_err() {
            let now = std::time::Instant::now();
            self.inner.strangers.borrow_mut().handle_in_vain(source, now);
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    pub(crate) fn common(&self, side: Side) -> &Common {
        &self.count(side).common
    }

    /// Says what this worker has at the moment.
    pub(crate) fn share(&self, change: impl FnOnce(&mut Share)) {
        self.inner.metrics.shares.update(self.inner.number, change);
    }

    /// Whether this worker speaks for all where one line of log is enough.
    pub(crate) fn is_first(&self) -> bool {
        self.inner.number == 0
    }

    pub(crate) fn access_log(&self) -> &AccessLog {
        &self.inner.access_log
    }

    /// `None` unless the gateway traces.
    pub(crate) fn tracer(&self) -> Option<&Tracer> {
        self.inner.tracer.as_ref()
    }

    pub(crate) fn scratch(&self) -> &Scratch {
        &self.inner.scratch
    }

    pub(crate) fn batches(&self) -> &Batches {
        &self.inner.batches
    }

    pub(crate) fn udp_flows(&self) -> &Rc<UdpFlows> {
        &self.inner.udp_flows
    }

    pub(crate) fn traffic(&self) -> &Traffic {
        &self.inner.traffic
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.inner.pool
    }

    pub(crate) fn health(&self) -> &RefCell<Health> {
        &self.inner.health
    }

    /// The endpoint for what a peer sent here.
    pub(crate) fn choose_endpoint(
        &self,
        tables: &Tables,
        open: &Open,
        tried: &[Tried],
        draw: u64,
    ) -> Result<SocketAddr, Refusal> {
        let excluded: Vec<Excluded<'_>> = tried.iter().map(Tried::as_excluded).collect();
        let (service, port) = open.target();
        let request = EndpointRequest {
            dialled: &open.service,
            service,
            transport: open.mode.transport(),
            port,
            affinity: open.affinity.map(choose::affinity::Key::from_number),
            excluded: &excluded,
        };
        let health = self.inner.health.borrow();
        let now = std::time::Instant::now();
        choose::choose_endpoint(&tables.snapshot, &tables.local, &health, &request, now, draw)
    }

    /// Whether a client that dials this port should find somebody (`core::choose::is_served`).
    pub(crate) fn is_served(&self, service: &ServiceName, port: u16) -> bool {
        let (tables, health) = (self.inner.tables.borrow(), self.inner.health.borrow());
        let (snapshot, local) = (&tables.snapshot, &tables.local);
        choose::is_served(snapshot, local, &health, (service, port), std::time::Instant::now())
    }

    /// How a request or connection to a local endpoint ended.
    pub(crate) fn observe_endpoint(
        &self,
        transport: Transport,
        address: SocketAddr,
        outcome: Outcome,
    ) {
        self.observe(health::Event::Endpoint { transport, address, outcome });
        self.tell_notices();
    }

    pub(crate) fn observe(&self, event: health::Event<'_>) {
        self.inner.health.borrow_mut().observe(event, std::time::Instant::now());
    }

    pub(crate) fn tell_notices(&self) {
        loop {
            let Some(notice) = self.inner.health.borrow_mut().poll_notice() else { return };
            (self.inner.notice)(notice);
        }
    }

    /// Time has passed for health; the moment before.
    pub(crate) fn tick(&self, now: std::time::Instant) -> std::time::Instant {
        self.inner.ticked.replace(now)
    }

    /// Opens a stream and writes the header. The answer is for the caller to read, within
    /// `opened.connection.answer_time_max()`; report silence with `suspect`.
    pub(crate) async fn open(&self, peer: &PeerId, header: &Open) -> Result<Opened, OpenError> {
        let lost = |source| OpenError::Lost { peer: peer.clone(), source };
        let mut opened = timeout(limits::SILENCE_MIN, self.inner.pool.open(peer))
            .await
            .unwrap_or_else(|_| Err(OpenError::NotConnected(peer.clone())))?;
        match opened.send.write_chunk(header.encode()).await {
            Ok(()) => Ok(opened),
            Err(error) => Err(lost(match error {
                StreamError::ConnectionLost(source) => source,
                StreamError::Reset(_) | StreamError::Stopped(_) | StreamError::Closed => {
                    ConnectionLost::Carrier("the stream was stopped before its header".into())
                }
            })),
        }
    }

    /// A peer did not answer in its time.
    pub(crate) fn suspect(&self, peer: &PeerId) {
        self.inner.pool.suspect(peer);
    }

    pub(crate) fn count_retry(&self, reason: &'static str) {
        self.inner.metrics.retries.get_or_create(&ReasonLabel { reason }).inc();
    }

    /// Whether the gateway is stopping: connections of clients should end with what they carry.
    pub(crate) fn is_draining(&self) -> bool {
        self.inner.draining.get()
    }

    /// Resolves when the gateway begins to stop.
    pub(crate) async fn draining(&self) {
        loop {
            let changed = self.inner.changed.notified();
            if self.is_draining() {
                return;
            }
            changed.await;
        }
    }

    /// From here on connections end with what they carry.
    pub(crate) fn drain(&self) {
        self.inner.draining.set(true);
        self.inner.changed.notify_waiters();
    }

    /// Runs a flow in a task of its own; its panic ends it alone.
    pub(crate) fn spawn(&self, flow: impl Future<Output = ()> + 'static) {
        self.reap_tasks();
        self.inner.tasks.borrow_mut().spawn_local(flow);
    }

    /// A task that has ended keeps its memory until this is called.
    pub(crate) fn reap_tasks(&self) {
        let mut tasks = self.inner.tasks.borrow_mut();
        while let Some(ended) = tasks.try_join_next() {
            if ended.is_err_and(|error| error.is_panic()) {
                self.inner.metrics.panics.inc();
            }
        }
    }

    /// Cuts whatever is left.
    pub(crate) async fn end_tasks(&self) {
        let mut tasks = self.inner.tasks.take();
        tasks.shutdown().await;
    }

    /// Counts a flow in, or `None` if there are too many.
    pub(crate) fn enter(&self, side: Side) -> Option<FlowGuard> {
        if self.common(Side::Near).open.get() + self.common(Side::Far).open.get()
            >= limits::FLOWS_MAX
        {
            return None;
        }
        let count = self.count(side);
        count.open.set(count.open.get() + 1);
        count.common.open.inc();
        Some(FlowGuard { shared: self.clone(), side })
    }

    /// Flows of one side that are open.
    pub(crate) fn open_flows(&self, side: Side) -> usize {
        self.count(side).open.get()
    }

    pub(crate) async fn no_flows(&self, side: Side) {
        loop {
            let changed = self.inner.changed.notified();
            if self.open_flows(side) == 0 {
                return;
            }
            changed.await;
        }
    }

    fn count(&self, side: Side) -> &FlowCount {
        match side {
            Side::Near => &self.inner.near,
            Side::Far => &self.inner.far,
        }
    }
}
