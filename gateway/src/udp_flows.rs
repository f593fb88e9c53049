//! Tracks the UDP flows of one worker and evicts some when a limit is reached.
//!
//! UDP has no close, so a client that opens a socket for each datagram leaves a flow behind each
//! time. At a limit, the idle flows that would time out first are evicted. This evicts finished
//! exchanges and flows without a response before ongoing conversations.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::IpAddr;
use std::num::NonZeroUsize;
use std::rc::Rc;
use std::task::Waker;

use prometheus_client::metrics::counter::Counter;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use crate::limits;

/// How many UDP flows each worker keeps open.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct UdpLimits {
    /// Flows from one local client address.
    pub flows_per_client_max: NonZeroUsize,
    /// Flows from all local clients.
    pub outbound_flows_max: NonZeroUsize,
    /// Flows from the gateways of other clusters.
    pub inbound_flows_max: NonZeroUsize,
}

impl Default for UdpLimits {
    fn default() -> Self {
        Self {
            flows_per_client_max: limits::UDP_FLOWS_PER_CLIENT_DEFAULT,
            outbound_flows_max: limits::UDP_OUTBOUND_FLOWS_DEFAULT,
            inbound_flows_max: limits::UDP_INBOUND_FLOWS_DEFAULT,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct UdpFlows {
    limits: UdpLimits,
    evictions: Counter,
    outbound: RefCell<HashMap<u64, Rc<TrackedFlow>>>,
    inbound: RefCell<HashMap<u64, Rc<TrackedFlow>>>,
    count_by_client: RefCell<HashMap<IpAddr, usize>>,
    /// Evicted flows that still deliver what they had received.
    closing: Cell<usize>,
    next_id: Cell<u64>,
    warned_at: Cell<Option<Instant>>,
}

#[derive(Debug)]
struct TrackedFlow {
    id: u64,
    /// `None` for a flow from another gateway.
    client: Option<IpAddr>,
    last_active: Cell<Instant>,
    expires: Cell<Instant>,
    is_evicted: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

/// Counts a flow towards the limits until it is evicted or dropped.
#[derive(Debug)]
pub(crate) struct FlowSlot {
    flows: Rc<UdpFlows>,
    flow: Rc<TrackedFlow>,
}

impl UdpFlows {
    pub(crate) fn new(limits: UdpLimits, evictions: Counter) -> Rc<Self> {
        Rc::new(Self { limits, evictions, ..Self::default() })
    }

    /// Adds a local client's flow, evicting others if needed. Returns `None` if too many evicted
    /// flows are still open because they wait for an unresponsive gateway.
    pub(crate) fn add_outbound(self: &Rc<Self>, client: IpAddr, now: Instant) -> Option<FlowSlot> {
        let UdpLimits { flows_per_client_max, outbound_flows_max, .. } = self.limits;
        if self.closing.get() >= outbound_flows_max.get() {
            return None;
        }
        let of_client = self.count_by_client.borrow().get(&client).copied().unwrap_or(0);
        if of_client >= flows_per_client_max.get() {
            let limit = ("udp.flowsPerClientMax", flows_per_client_max);
            self.evict(&self.outbound, |flow| flow.client == Some(client), limit, now);
        } else if self.outbound.borrow().len() >= outbound_flows_max.get() {
            self.evict(&self.outbound, |_| true, ("udp.outboundFlowsMax", outbound_flows_max), now);
        }
        *self.count_by_client.borrow_mut().entry(client).or_default() += 1;
        Some(self.add(Some(client), now))
    }

    /// Adds a flow from another gateway, evicting idle ones if needed. Active flows may exceed the
    /// limit, because their source gateway would replay their last datagrams if they were closed
    /// here.
    pub(crate) fn add_inbound(self: &Rc<Self>, now: Instant) -> FlowSlot {
        let limit = self.limits.inbound_flows_max;
        let excess = self.inbound.borrow().len().checked_sub(limit.get());
        // While all flows are active, search once for each batch and not for each flow.
        if excess.is_some_and(|excess| excess % batch_size(limit) == 0) {
            let is_idle = |flow: &TrackedFlow| flow.is_idle(now);
            self.evict(&self.inbound, is_idle, ("udp.inboundFlowsMax", limit), now);
        }
        self.add(None, now)
    }

    fn add(self: &Rc<Self>, client: Option<IpAddr>, now: Instant) -> FlowSlot {
        let id = self.next_id.replace(self.next_id.get() + 1);
        let flow = Rc::new(TrackedFlow {
            id,
            client,
            last_active: Cell::new(now),
            expires: Cell::new(now + limits::UDP_UNANSWERED_IDLE),
            is_evicted: Cell::new(false),
            waker: RefCell::new(None),
        });
        let table = if client.is_some() { &self.outbound } else { &self.inbound };
        table.borrow_mut().insert(id, Rc::clone(&flow));
        FlowSlot { flows: Rc::clone(self), flow }
    }

    /// Evicts a batch, so that the search is not repeated for each new flow.
    fn evict(
        &self,
        table: &RefCell<HashMap<u64, Rc<TrackedFlow>>>,
        is_candidate: impl Fn(&TrackedFlow) -> bool,
        (setting, limit): (&'static str, NonZeroUsize),
        now: Instant,
    ) {
        let mut candidates: Vec<_> =
            table.borrow().values().filter(|flow| is_candidate(flow)).cloned().collect();
        let count = batch_size(limit) + candidates.len().saturating_sub(limit.get());
        candidates.sort_unstable_by_key(|flow| {
            let is_active = !flow.is_idle(now);
            let time = if is_active { flow.last_active.get() } else { flow.expires.get() };
            (is_active, time, flow.id)
        });
        candidates.truncate(count);
        for flow in &candidates {
            self.remove(flow);
            flow.is_evicted.set(true);
            self.closing.set(self.closing.get() + 1);
            self.evictions.inc();
            flow.waker.take().into_iter().for_each(Waker::wake);
        }
        let is_due = self.warned_at.get().is_none_or(|at| now >= at + limits::UDP_WARNING_INTERVAL);
        if is_due && !candidates.is_empty() {
            self.warned_at.set(Some(now));
            tracing::warn!(
                setting,
                limit,
                "too many UDP flows; closing those that are idle longest; raise the setting if \
                 clients miss late responses"
            );
        }
    }

    fn remove(&self, flow: &TrackedFlow) {
        let Some(client) = flow.client else {
            self.inbound.borrow_mut().remove(&flow.id);
            return;
        };
        self.outbound.borrow_mut().remove(&flow.id);
        let mut counts = self.count_by_client.borrow_mut();
        match counts.get_mut(&client) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => drop(counts.remove(&client)),
        }
    }
}

fn batch_size(limit: NonZeroUsize) -> usize {
    limit.get().div_ceil(32)
}

impl TrackedFlow {
    fn is_idle(&self, now: Instant) -> bool {
        now >= self.last_active.get() + limits::UDP_ACTIVE_TIME
    }
}

impl FlowSlot {
    /// Records the flow's activity, and has `task` woken if the flow is evicted.
    pub(crate) fn update(&self, last_active: Instant, expires: Instant, task: &Waker) {
        self.flow.last_active.set(last_active);
        self.flow.expires.set(expires);
        let mut known = self.flow.waker.borrow_mut();
        if !known.as_ref().is_some_and(|known| known.will_wake(task)) {
            *known = Some(task.clone());
        }
    }

    pub(crate) fn is_evicted(&self) -> bool {
        self.flow.is_evicted.get()
    }
}

impl Drop for FlowSlot {
    fn drop(&mut self) {
        if self.is_evicted() {
            self.flows.closing.set(self.flows.closing.get() - 1);
        } else {
            self.flows.remove(&self.flow);
        }
    }
}

#[cfg(test)]
mod tests;
