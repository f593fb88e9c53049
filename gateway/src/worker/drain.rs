//! How a worker takes over and gives up its listeners, flows and tunnels.

use rialto_types::format::Format;
use tokio::time::timeout;

use super::Worker;
use crate::limits;
use crate::metrics::Side;
use crate::shared::DrainPhase;

impl Worker {
    pub(crate) fn begin_serving(&self) {
        self.shared.pool.announce_serving();
        self.reconcile_listeners();
    }

    /// Leaves new clients to the other process of a reload.
    pub(crate) fn leave_listeners(&self) {
        self.shared.flows.mark_replaced();
        self.listeners.borrow_mut().close_tcp();
        self.update_findings();
        // This process will soon be unable to call such peers.
        if !self.shared.pool.all_support(Format::NINTH) {
            self.shared.flows.advance_to(DrainPhase::ClosingIdle);
        }
    }

    /// Ends what a replaced process keeps only for the calls that were on their way.
    pub(crate) fn end_handover(&self) {
        self.listeners.borrow_mut().close_all();
        self.shared.pool.leave_older_peers();
    }

    /// Asks open flows to end, but still serves the calls that nothing else can serve.
    pub(crate) fn begin_stopping(&self) {
        self.shared.flows.advance_to(DrainPhase::Stopping);
        self.shared.pool.announce_stopping();
    }

    /// Returns whether a replaced worker still has flows. A peer that can only dial reaches the new
    /// process from now on, so idle clients must go there too.
    pub(crate) fn continue_draining(&self) -> bool {
        if self.shared.pool.awaits_undialled_peer() {
            self.shared.flows.advance_to(DrainPhase::ClosingIdle);
        }
        self.has_flows()
    }

    pub(super) fn has_flows(&self) -> bool {
        Side::BOTH.into_iter().any(|side| self.shared.flows.count(side) > 0)
    }

    /// Stops accepting, and resolves when all flows have ended.
    pub(super) async fn drain(&self) {
        let shared = &self.shared;
        shared.flows.advance_to(DrainPhase::Closing);
        self.listeners.borrow_mut().close_tcp();
        if !shared.flows.is_replaced() {
            shared.pool.announce_draining();
        }
        // UDP flows do not end by themselves.
        let _ = timeout(limits::UDP_DRAIN_TIME, shared.flows.drained(Side::Near)).await;
        self.listeners.borrow_mut().close_all();
        // Outbound flows first, because they may still need to open streams.
        shared.flows.drained(Side::Near).await;
        shared.pool.drain().await;
        shared.flows.drained(Side::Far).await;
    }

    /// Resets the flows that are left.
    pub(super) async fn close(&self) {
        let shared = &self.shared;
        self.listeners.borrow_mut().close_all();
        if self.has_flows() {
            let [near, far] = Side::BOTH.map(|side| shared.flows.count(side));
            tracing::warn!(near, far, "closing flows that are still open after `drainTimeMax`");
        }
        shared.flows.abort_tasks().await;
        shared.telemetry.access_log.flush();
        shared.telemetry.flush();
        shared.pool.close("the gateway stopped").await;
    }
}
