//! A worker's open flows and their tasks, and the drain that waits for them.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, Waker};

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use rialto_gateway_io::notify::wait_until;
use tokio::sync::Notify;
use tokio::task::JoinSet;

use crate::limits;
use crate::metrics::{Metrics, Side, SideLabel};

#[derive(Default)]
pub(crate) struct FlowTracker {
    /// The open flows by side: of this worker, and of the whole gateway.
    open: [Cell<usize>; 2],
    gauges: [Gauge; 2],
    draining: Cell<bool>,
    /// Notified when draining starts, and whenever a flow ends during the drain.
    changed: Notify,
    tasks: RefCell<JoinSet<()>>,
    panics: Counter,
}

/// Counts a flow as open for as long as it lives.
pub(crate) struct FlowGuard {
    flows: Rc<FlowTracker>,
    side: Side,
}

impl FlowTracker {
    pub(crate) fn new(metrics: &Metrics) -> Rc<Self> {
        let gauges =
            Side::BOTH.map(|side| metrics.open_flows.get_or_create(&SideLabel { side }).clone());
        Rc::new(Self { gauges, panics: metrics.panics.clone(), ..Self::default() })
    }

    /// Registers a new flow. Returns `None` at `FLOWS_MAX`.
    pub(crate) fn track(self: &Rc<Self>, side: Side) -> Option<FlowGuard> {
        if self.gauges.iter().map(|gauge| gauge.get()).sum::<i64>() >= limits::FLOWS_MAX {
            return None;
        }
        self.open[side as usize].update(|open| open + 1);
        self.gauges[side as usize].inc();
        Some(FlowGuard { flows: Rc::clone(self), side })
    }

    pub(crate) fn count(&self, side: Side) -> usize {
        self.open[side as usize].get()
    }

    /// Spawns a flow as its own task, so a panic ends only that flow.
    pub(crate) fn spawn(&self, flow: impl Future<Output = ()> + 'static) {
        self.reap_tasks();
        self.tasks.borrow_mut().spawn_local(flow);
    }

    /// Frees finished tasks, which hold their memory until then, and counts panics.
    pub(crate) fn reap_tasks(&self) {
        let mut tasks = self.tasks.borrow_mut();
        while let Some(ended) = tasks.try_join_next() {
            if ended.is_err_and(|error| error.is_panic()) {
                self.panics.inc();
            }
        }
    }

    pub(crate) async fn abort_tasks(&self) {
        let mut tasks = self.tasks.take();
        tasks.shutdown().await;
    }

    pub(crate) fn start_drain(&self) {
        self.draining.set(true);
        self.changed.notify_waiters();
    }

    /// During the drain, client connections should close after their current requests.
    pub(crate) fn is_draining(&self) -> bool {
        self.draining.get()
    }

    /// Resolves when the drain starts.
    pub(crate) async fn drain_started(&self) {
        let mut changed = pin!(self.changed.notified());
        let mut registered: Option<Waker> = None;
        poll_fn(|context| {
            if self.is_draining() {
                return Poll::Ready(());
            }
            // Polling takes a lock. Nothing is notified before the drain, so once is enough.
            if !registered.as_ref().is_some_and(|it| it.will_wake(context.waker())) {
                registered = Some(context.waker().clone());
                return changed.as_mut().poll(context);
            }
            Poll::Pending
        })
        .await;
    }

    /// Resolves during the drain, when no flow of this side is left.
    pub(crate) fn drained(&self, side: Side) -> impl Future<Output = ()> {
        wait_until(&self.changed, move || self.count(side) == 0)
    }
}

impl Drop for FlowGuard {
    fn drop(&mut self) {
        self.flows.open[self.side as usize].update(|open| open - 1);
        self.flows.gauges[self.side as usize].dec();
        // Only the drain waits for flows to end. Notifying earlier would wake every idle client.
        if self.flows.is_draining() {
            self.flows.changed.notify_waiters();
        }
    }
}
