//! Statistics of one round trip, from sending a packet to its acknowledgement.

use std::time::{Duration, Instant};

/// A sender that fills less of its window had nothing more to send, even if the transport does not
/// say so. A pacer with late timers fills more.
const IDLE_FILL: f64 = 0.125;

#[derive(Debug, Clone)]
pub(super) struct RoundStats {
    pub(super) started: Instant,
    /// The window at the start of the round.
    pub(super) window: f64,
    pub(super) acked: f64,
    /// Bytes acknowledged while the sender was application-limited.
    pub(super) app_limited: f64,
    pub(super) lost: f64,
    /// Acknowledged since `on_acks_end`.
    pub(super) batch: f64,
    /// When the last full packet among those was sent.
    pub(super) full_packet_sent: Option<Instant>,
    /// Peak bytes in flight, as a fraction of the window.
    pub(super) fill: f64,
    pub(super) min_rtt: Duration,
}

impl RoundStats {
    pub(super) fn new(window: f64, now: Instant) -> Self {
        Self {
            started: now,
            window,
            acked: 0.0,
            app_limited: 0.0,
            lost: 0.0,
            batch: 0.0,
            full_packet_sent: None,
            fill: 0.0,
            min_rtt: Duration::MAX,
        }
    }

    /// An application-limited round says nothing about the path's capacity.
    pub(super) fn is_app_limited(&self) -> bool {
        self.app_limited > self.acked / 2.0 || self.fill < IDLE_FILL
    }
}
