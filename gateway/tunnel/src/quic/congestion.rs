//! Adapts the tunnel's congestion controller to `quinn-proto`'s traits.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use quinn_proto::RttEstimator;
use quinn_proto::congestion::{Controller, ControllerFactory, ControllerMetrics};
use rialto_transport::congestion::CongestionController;

/// The packets that the peer has acknowledged on the current path. `quinn-proto` counts only ACK
/// frames, which a peer repeats in every packet. So the adapter counts, and reports the result in a
/// metric for which it has no other use.
pub(super) fn acked_packets(connection: &quinn_proto::Connection) -> u64 {
    connection.congestion_state().metrics().ssthresh.unwrap_or_default()
}

/// Lets the next packet leave although the window is full. `quinn-proto` gives out only copies of a
/// controller, which therefore share this value.
pub(super) fn allow_probe(connection: &quinn_proto::Connection) {
    let copy = connection.congestion_state().clone_box().into_any();
    if let Some(adapter) = copy.downcast_ref::<CongestionAdapter>() {
        adapter.allow_probe(connection.current_mtu());
    }
}

/// Makes a controller for each path of each connection.
#[derive(Debug)]
pub(super) struct CongestionFactory;

impl ControllerFactory for CongestionFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let controller = CongestionController::new(current_mtu, rand::random(), now);
        Box::new(CongestionAdapter {
            initial_window: controller.window(),
            controller,
            acked_packets: 0,
            in_flight: 0,
            probe_window: Arc::default(),
        })
    }
}

#[derive(Debug, Clone)]
struct CongestionAdapter {
    controller: CongestionController,
    initial_window: u64,
    acked_packets: u64,
    /// An estimate, in which mere acknowledgements count too.
    in_flight: u64,
    /// The least window until the next acknowledgement.
    probe_window: Arc<AtomicU64>,
}

impl CongestionAdapter {
    /// `quinn-proto` does not report every packet in flight, such as an MTU probe. So the window
    /// grows even if the last probe has not left.
    fn allow_probe(&self, mtu: u16) {
        let before = self.in_flight.max(self.probe_window.load(Ordering::Relaxed));
        self.probe_window.store(before + 2 * u64::from(mtu), Ordering::Relaxed);
    }
}

impl Controller for CongestionAdapter {
    fn on_sent(&mut self, now: Instant, bytes: u64, _last_packet_number: u64) {
        self.in_flight += bytes;
        self.controller.on_sent(bytes, now);
    }

    fn on_ack(
        &mut self,
        _now: Instant,
        sent: Instant,
        bytes: u64,
        app_limited: bool,
        _rtt: &RttEstimator,
    ) {
        self.acked_packets += 1;
        self.controller.on_acked(bytes, app_limited, sent);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        _app_limited: bool,
        _largest_packet_num_acked: Option<u64>,
    ) {
        self.in_flight = in_flight;
        self.probe_window.store(0, Ordering::Relaxed);
        self.controller.on_acks_end(in_flight, now);
    }

    fn on_congestion_event(
        &mut self,
        now: Instant,
        sent: Instant,
        is_persistent_congestion: bool,
        lost_bytes: u64,
    ) {
        if is_persistent_congestion {
            self.controller.on_outage(now);
        } else if lost_bytes == 0 {
            // An ECN mark.
            self.controller.on_ecn_mark(sent, now);
        } else {
            self.controller.on_lost(lost_bytes, sent, now);
        }
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.controller.set_packet_bytes(new_mtu);
    }

    fn window(&self) -> u64 {
        self.controller.pacing_window().max(self.probe_window.load(Ordering::Relaxed))
    }

    fn metrics(&self) -> ControllerMetrics {
        let mut metrics = ControllerMetrics::default();
        metrics.congestion_window = self.controller.window();
        metrics.ssthresh = Some(self.acked_packets);
        metrics
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(self.clone())
    }

    fn initial_window(&self) -> u64 {
        self.initial_window
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests;
