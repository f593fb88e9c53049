//! Per-worker state that all flows use: routing tables, endpoint health, the tunnel pool, counters
//! and drain state.
//!
//! It lives on the worker's thread and is not shared with other threads. All decisions are made by
//! `rialto-core`.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use crate::limits;
use rialto_core::authorize;
use rialto_core::choose::{self, CallError, EndpointRequest, Excluded};
use rialto_core::health::{self, EndpointOutcome, Health, HealthNotice};
use rialto_core::retry::TriedTarget;
use rialto_core::runtime::{GatewayView, Runtime};
use rialto_types::id::{ClusterName, ServiceName};
use rialto_types::local::LocalTable;
use rialto_types::service::Transport;
use rialto_types::snapshot::Snapshot;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::access_log::AccessLog;
use crate::datagrams::UdpBatcher;
use crate::metrics::{Metrics, ReasonLabel, Side, SideCounters, WorkerStats};
use crate::scratch::ScratchBuffer;
use crate::trace::Tracer;
use crate::traffic::TrafficCounters;
use crate::tunnel::header::OpenHeader;
use crate::tunnel::pool::{OpenError, OpenedStream, PeerId, TunnelPool};
use crate::tunnel::{ConnectionLost, StreamError};
use crate::udp_flows::{UdpFlows, UdpLimits};

mod choice;
mod snapshot_watch;
mod unknown_sources;

use snapshot_watch::SnapshotCounter;
use unknown_sources::UnknownSources;

pub(crate) use choice::{CallTarget, SelectedTarget, TargetQuery};

/// A consistent view of the snapshot, the local table and the runtime counters.
#[derive(Debug, Clone)]
pub struct Tables {
    pub snapshot: Arc<Snapshot>,
    pub local: Arc<LocalTable>,
    /// The counters that belong to this snapshot.
    pub runtime: Runtime,
}

impl Tables {
    /// Tables with no services and no known callers.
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

    /// Whether both point to the same snapshot and local table.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.snapshot, &other.snapshot) && Arc::ptr_eq(&self.local, &other.local)
    }
}

/// A handle to the state that this worker's flows share. Clones refer to the same state.
#[derive(Clone)]
pub(crate) struct WorkerState {
    inner: Rc<WorkerStateInner>,
}

struct WorkerStateInner {
    /// The worker's index, starting at 0.
    index: usize,
    tables: RefCell<Rc<Tables>>,
    tables_changed: Notify,
    /// Separate from `tables_changed`, because every open call waits for it.
    snapshots: SnapshotCounter,
    health: RefCell<Health>,
    /// Called for each health change.
    notice: Box<dyn Fn(HealthNotice)>,
    pool: TunnelPool,
    metrics: Arc<Metrics>,
    access_log: AccessLog,
    tracer: Option<Tracer>,
    traffic: TrafficCounters,
    scratch: ScratchBuffer,
    batches: UdpBatcher,
    udp_flows: Rc<UdpFlows>,
    unknown_sources: RefCell<UnknownSources>,
    draining: Cell<bool>,
    outbound: FlowCount,
    inbound: FlowCount,
    /// Notified when draining starts, and whenever a flow ends during the drain.
    changed: Notify,
    tasks: RefCell<JoinSet<()>>,
    /// Time of the last worker tick.
    last_tick: Cell<std::time::Instant>,
}

/// The arguments of [`WorkerState::new`].
pub(crate) struct WorkerStateParts {
    pub(crate) index: usize,
    pub(crate) tables: Tables,
    pub(crate) notice: Box<dyn Fn(HealthNotice)>,
    pub(crate) pool: TunnelPool,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) access_log: AccessLog,
    pub(crate) tracer: Option<Tracer>,
    pub(crate) batches: UdpBatcher,
    pub(crate) udp: UdpLimits,
}

/// The open flows and the counters of one side.
#[derive(Debug)]
struct FlowCount {
    open: Cell<usize>,
    counters: SideCounters,
}

impl FlowCount {
    fn new(metrics: &Metrics, side: Side) -> Self {
        Self { open: Cell::new(0), counters: SideCounters::new(metrics, side) }
    }
}

/// Counts a flow as open for as long as it lives.
pub(crate) struct FlowGuard {
    shared: WorkerState,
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
        count.counters.open.dec();
        // Only the drain waits for flows to end. Notifying earlier would wake every idle client.
        if self.shared.is_draining() {
            self.shared.inner.changed.notify_waiters();
        }
    }
}

impl fmt::Debug for WorkerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WorkerState").field("worker", &self.inner.index).finish_non_exhaustive()
    }
}

impl WorkerState {
    pub(crate) fn new(parts: WorkerStateParts) -> Self {
        let WorkerStateParts {
            index,
            tables,
            notice,
            pool,
            metrics,
            access_log,
            tracer,
            batches,
            udp,
        } = parts;
        let inner = WorkerStateInner {
            index,
            tables: RefCell::new(Rc::new(tables)),
            snapshots: SnapshotCounter::default(),
            tables_changed: Notify::new(),
            health: RefCell::default(),
            notice,
            pool,
            scratch: ScratchBuffer::new(metrics.memory.clone()),
            udp_flows: UdpFlows::new(udp, metrics.udp_evictions.clone()),
            outbound: FlowCount::new(&metrics, Side::Near),
            inbound: FlowCount::new(&metrics, Side::Far),
            metrics,
            access_log,
            tracer,
            traffic: TrafficCounters::new(),
            batches,
            unknown_sources: RefCell::default(),
            draining: Cell::new(false),
            changed: Notify::new(),
            tasks: RefCell::default(),
            last_tick: Cell::new(std::time::Instant::now()),
        };
        Self { inner: Rc::new(inner) }
    }

    pub(crate) fn tables(&self) -> Rc<Tables> {
        Rc::clone(&self.inner.tables.borrow())
    }

    /// Borrows the tables for one closure, without cloning the `Rc`.
    pub(crate) fn with_tables<T>(&self, read: impl FnOnce(&Tables) -> T) -> T {
        read(&self.inner.tables.borrow())
    }

    /// Installs the tables for all new flows and returns the previous ones.
    pub(crate) fn replace_tables(&self, tables: Tables) -> Rc<Tables> {
        let is_new = self.with_tables(|before| !Arc::ptr_eq(&before.snapshot, &tables.snapshot));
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

    /// Waits until the local table has an identity for this source address. A pod may call before
    /// the agent has seen it. After a timeout, the flow continues without an identity.
    pub(crate) async fn wait_for_caller(&self, source: IpAddr) {
        let is_known = || {
            let tables = self.inner.tables.borrow();
            authorize::local_caller(&tables.snapshot, &tables.local, source).identity.is_some()
        };
        let now = std::time::Instant::now();
        if is_known() || self.inner.unknown_sources.borrow().contains(source, now) {
            return;
        }
        let known = async {
            loop {
                let changed = self.inner.tables_changed.notified();
                if is_known() {
                    return;
                }
                changed.await;
            }
        };
        if timeout(limits::CALLER_WAIT_MAX, known).await.is_err() {
            let now = std::time::Instant::now();
            self.inner.unknown_sources.borrow_mut().insert(source, now);
        }
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.inner.metrics
    }

    pub(crate) fn counters(&self, side: Side) -> &SideCounters {
        &self.count(side).counters
    }

    /// Updates this worker's gauges.
    pub(crate) fn update_stats(&self, change: impl FnOnce(&mut WorkerStats)) {
        self.inner.metrics.workers.update(self.inner.index, change);
    }

    /// Whether this is worker 0, which logs the events that all workers see.
    pub(crate) fn is_first(&self) -> bool {
        self.inner.index == 0
    }

    pub(crate) fn access_log(&self) -> &AccessLog {
        &self.inner.access_log
    }

    /// `None` if tracing is off.
    pub(crate) fn tracer(&self) -> Option<&Tracer> {
        self.inner.tracer.as_ref()
    }

    pub(crate) fn scratch(&self) -> &ScratchBuffer {
        &self.inner.scratch
    }

    pub(crate) fn batches(&self) -> &UdpBatcher {
        &self.inner.batches
    }

    pub(crate) fn udp_flows(&self) -> &Rc<UdpFlows> {
        &self.inner.udp_flows
    }

    pub(crate) fn traffic(&self) -> &TrafficCounters {
        &self.inner.traffic
    }

    pub(crate) fn pool(&self) -> &TunnelPool {
        &self.inner.pool
    }

    pub(crate) fn health(&self) -> &RefCell<Health> {
        &self.inner.health
    }

    /// Picks the local endpoint for an inbound stream.
    pub(crate) fn choose_endpoint(
        &self,
        tables: &Tables,
        open: &OpenHeader,
        tried: &[TriedTarget],
        draw: u64,
    ) -> Result<SocketAddr, CallError> {
        let excluded: Vec<Excluded<'_>> = tried.iter().map(TriedTarget::as_excluded).collect();
        let (service, port) = open.target();
        let request = EndpointRequest {
            dialled: &open.service,
            service,
            transport: open.mode.transport(),
            port,
            affinity: open.affinity.map(choose::affinity::AffinityKey::from_number),
            excluded: &excluded,
        };
        let health = self.inner.health.borrow();
        let now = std::time::Instant::now();
        choose::choose_endpoint(&tables.snapshot, &tables.local, &health, &request, now, draw)
    }

    /// Whether any endpoint can serve this port (`core::choose::is_served`).
    pub(crate) fn is_served(&self, service: &ServiceName, port: u16) -> bool {
        let tables = self.inner.tables.borrow();
        let health = self.inner.health.borrow();
        let snapshot = &tables.snapshot;
        let local = &tables.local;
        choose::is_served(snapshot, local, &health, (service, port), std::time::Instant::now())
    }

    /// Records the outcome of a request or connection to a local endpoint.
    pub(crate) fn observe_endpoint(
        &self,
        transport: Transport,
        address: SocketAddr,
        outcome: EndpointOutcome,
    ) {
        self.observe(health::HealthEvent::Endpoint { transport, address, outcome });
        self.dispatch_notices();
    }

    pub(crate) fn observe(&self, event: health::HealthEvent<'_>) {
        self.inner.health.borrow_mut().observe(event, std::time::Instant::now());
    }

    pub(crate) fn dispatch_notices(&self) {
        loop {
            let Some(notice) = self.inner.health.borrow_mut().poll_notice() else { return };
            (self.inner.notice)(notice);
        }
    }

    /// Records a worker tick and returns the time of the previous one.
    pub(crate) fn tick(&self, now: std::time::Instant) -> std::time::Instant {
        self.inner.last_tick.replace(now)
    }

    /// Opens a stream and writes its header. The caller reads the response within
    /// `opened.connection.response_timeout()` and reports a timeout with `suspect`.
    pub(crate) async fn open(
        &self,
        peer: &PeerId,
        header: &OpenHeader,
    ) -> Result<OpenedStream, OpenError> {
        let lost = |source| OpenError::Lost { peer: peer.clone(), source };
        let mut opened = timeout(limits::OPEN_RESPONSE_TIME_MIN, self.inner.pool.open(peer))
            .await
            .unwrap_or_else(|_| Err(OpenError::NotConnected(peer.clone())))?;
        match opened.send.write_chunk(header.encode()).await {
            Ok(()) => Ok(opened),
            Err(error) => Err(lost(match error {
                StreamError::ConnectionLost(source) => source,
                StreamError::Reset(_) | StreamError::Stopped(_) | StreamError::Closed => {
                    ConnectionLost::Transport("the stream was stopped before its header".into())
                }
            })),
        }
    }

    /// Marks a peer that did not respond in time.
    pub(crate) fn suspect(&self, peer: &PeerId) {
        self.inner.pool.suspect(peer);
    }

    pub(crate) fn count_retry(&self, reason: &'static str) {
        self.inner.metrics.retries.get_or_create(&ReasonLabel { reason }).inc();
    }

    /// Whether the gateway is draining. Client connections should close after their current
    /// requests.
    pub(crate) fn is_draining(&self) -> bool {
        self.inner.draining.get()
    }

    /// Resolves when the gateway starts draining.
    pub(crate) async fn draining(&self) {
        loop {
            let changed = self.inner.changed.notified();
            if self.is_draining() {
                return;
            }
            changed.await;
        }
    }

    /// Starts draining.
    pub(crate) fn drain(&self) {
        self.inner.draining.set(true);
        self.inner.changed.notify_waiters();
    }

    /// Spawns a flow as its own task, so a panic ends only that flow.
    pub(crate) fn spawn(&self, flow: impl Future<Output = ()> + 'static) {
        self.reap_tasks();
        self.inner.tasks.borrow_mut().spawn_local(flow);
    }

    /// Frees finished tasks, which hold their memory until then, and counts panics.
    pub(crate) fn reap_tasks(&self) {
        let mut tasks = self.inner.tasks.borrow_mut();
        while let Some(ended) = tasks.try_join_next() {
            if ended.is_err_and(|error| error.is_panic()) {
                self.inner.metrics.panics.inc();
            }
        }
    }

    /// Aborts all remaining tasks.
    pub(crate) async fn abort_tasks(&self) {
        let mut tasks = self.inner.tasks.take();
        tasks.shutdown().await;
    }

    /// Registers a new flow. Returns `None` at `FLOWS_MAX`.
    pub(crate) fn track_flow(&self, side: Side) -> Option<FlowGuard> {
        if self.counters(Side::Near).open.get() + self.counters(Side::Far).open.get()
            >= limits::FLOWS_MAX
        {
            return None;
        }
        let count = self.count(side);
        count.open.set(count.open.get() + 1);
        count.counters.open.inc();
        Some(FlowGuard { shared: self.clone(), side })
    }

    /// The number of this worker's open flows on one side.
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
            Side::Near => &self.inner.outbound,
            Side::Far => &self.inner.inbound,
        }
    }
}
