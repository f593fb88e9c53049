//! Merges the workers' traffic statistics for the control plane.

use std::sync::Arc;

use rialto_wire::ticks::tick;

use super::GatewayControl;
use crate::worker::Worker;
use crate::{limits, traffic};

impl GatewayControl {
    /// Reports every two seconds, without waking the workers that have no traffic.
    pub(super) async fn report_traffic(self: Arc<Self>) {
        loop {
            tick(limits::TRAFFIC_INTERVAL).await;
            let idle = self.metrics.workers.idle_links();
            let is_busy = |index| !idle.contains_key(&index);
            match self.workers.request_selected(is_busy, Worker::report_traffic).await {
                Ok(reports) => {
                    self.traffic.put(traffic::merge(reports, idle.into_values().flatten()))
                }
                // The gateway is stopping.
                Err(_) => std::future::pending().await,
            }
        }
    }
}
