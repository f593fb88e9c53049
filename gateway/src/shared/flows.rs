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

use super::activity::Activity;
use crate::limits;
use crate::metrics::{Metrics, Side, SideLabel};

/// The steps by which a worker gives up its flows. Each includes the earlier ones.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum DrainPhase {
    #[default]
    Serving,
    /// HTTP clients are asked to send further requests on a new connection.
    Redirecting,
    /// Their idle connections are closed.
    ClosingIdle,
    /// WebSockets and UDP flows are ended. Flows that begin now are left alone until the next step.
    Stopping,
    /// No new flow is accepted.
    Closing,
}

#[derive(Default)]
pub(crate) struct FlowTracker {
    pub(crate) activity: Activity,
    /// The open flows by side: of this worker, and of the whole gateway.
    open: [Cell<usize>; 2],
    gauges: [Gauge; 2],
    phase: Cell<DrainPhase>,
    phase_changed: Notify,
    is_replaced: Cell<bool>,
    /// The flows that began before the drain, and that end by themselves.
    awaited: Cell<usize>,
    /// Notified whenever a flow ends during the drain.
    changed: Notify,
    tasks: RefCell<JoinSet<()>>,
    panics: Counter,
}

/// Counts a flow as open for as long as it lives.
pub(crate) struct FlowGuard {
    flows: Rc<FlowTracker>,
    side: Side,
    is_awaited: bool,
}

impl FlowGuard {
    /// For a flow that ends only when the gateway closes.
    pub(crate) fn not_awaited(mut self) -> Self {
        self.flows.awaited.update(|count| count - usize::from(self.is_awaited));
        self.is_awaited = false;
        self
    }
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
        self.activity.mark();
        self.open[side as usize].update(|open| open + 1);
        self.gauges[side as usize].inc();
        let is_awaited = !self.is_draining();
        self.awaited.update(|count| count + usize::from(is_awaited));
        Some(FlowGuard { flows: Rc::clone(self), side, is_awaited })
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

    pub(crate) fn advance_to(&self, phase: DrainPhase) {
        if phase > self.phase.get() {
            self.phase.set(phase);
            self.phase_changed.notify_waiters();
        }
    }

    pub(crate) fn mark_replaced(&self) {
        self.is_replaced.set(true);
        self.advance_to(DrainPhase::Redirecting);
    }

    /// Whether another process serves as this gateway.
    pub(crate) fn is_replaced(&self) -> bool {
        self.is_replaced.get()
    }

    /// During the drain, client connections should close after their current requests.
    pub(crate) fn is_draining(&self) -> bool {
        self.phase.get() > DrainPhase::Serving
    }

    /// A replaced process refuses nothing, because the call would then avoid the new process too.
    pub(crate) fn refuses_peers(&self) -> bool {
        self.phase.get() == DrainPhase::Closing && !self.is_replaced()
    }

    pub(crate) fn has_awaited_flows(&self) -> bool {
        self.awaited.get() > 0
    }

    pub(crate) async fn reached(&self, phase: DrainPhase) {
        let phase =
            if self.phase.get() == DrainPhase::Stopping { DrainPhase::Closing } else { phase };
        while self.phase.get() < phase {
            let before = self.phase.get();
            let mut changed = pin!(self.phase_changed.notified());
            let mut registered: Option<Waker> = None;
            poll_fn(|context| {
                if self.phase.get() != before {
                    return Poll::Ready(());
                }
                // Polling takes a lock, and once for each phase is enough.
                if !registered.as_ref().is_some_and(|it| it.will_wake(context.waker())) {
                    registered = Some(context.waker().clone());
                    return changed.as_mut().poll(context);
                }
                Poll::Pending
            })
            .await;
        }
    }

    pub(crate) async fn refusals_started(&self) {
        self.reached(DrainPhase::Closing).await;
        if !self.refuses_peers() {
            std::future::pending().await
        }
    }

    /// Resolves during the drain, when no flow of this side is left.
    pub(crate) fn drained(&self, side: Side) -> impl Future<Output = ()> {
        wait_until(&self.changed, move || self.count(side) == 0)
    }
}

impl Drop for FlowGuard {
    fn drop(&mut self) {
        self.flows.activity.mark();
        self.flows.open[self.side as usize].update(|open| open - 1);
        self.flows.gauges[self.side as usize].dec();
        self.flows.awaited.update(|count| count - usize::from(self.is_awaited));
        if self.flows.is_draining() {
            self.flows.changed.notify_waiters();
        }
    }
}
