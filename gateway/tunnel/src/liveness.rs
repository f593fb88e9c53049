//! Whether a connection's peer responds, for both transports.
//!
//! ```text
//!  driver ── ticks ──> LivenessMonitor ── results ──> PeerProbes (all connections to the peer)
//!                             │ publishes                 │ wakes
//!  pool, flows <────────── Liveness <─────────────────────┘
//! ```
//!
//! `rialto_transport::keep_alive` decides for one connection, and `probes` for all to one peer.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rialto_gateway_io::notify::wait_until;
use rialto_transport::keep_alive::{KeepAlive, KeepAliveAction, KeepAliveSample};
use rialto_transport::probes::ProbeResult;
use rialto_wire::ticks::next_tick;
use tokio::sync::Notify;

use crate::credit::FlowControl;
use crate::limits;

mod probes;

pub(crate) use probes::{MemberId, Membership, MembershipGuard, PeerProbes, ProbePath};

/// What a connection's driver has found, and the means to wake it. Any thread may use it.
#[derive(Debug, Default)]
pub(crate) struct Liveness {
    idle_us: AtomicU64,
    is_overdue: AtomicBool,
    is_resting: AtomicBool,
    /// Whether the connection has had no reply since it began to rest.
    awaits_reply: AtomicBool,
    /// Notified when `is_overdue` changes, or `awaits_reply` is cleared.
    changed: Notify,
    /// Notified when the peer's first connection becomes overdue.
    pub(crate) alerted: Notify,
    /// The idle time with which the connection should wake.
    wake_request: Mutex<Option<Duration>>,
    driver: OnceLock<Waker>,
    /// A connection outside a pool has none, and never rests.
    membership: OnceLock<Membership>,
}

impl Liveness {
    pub(crate) fn set_driver(&self, driver: &Waker) {
        self.driver.get_or_init(|| driver.clone());
    }

    #[inline]
    pub(crate) fn idle_time(&self) -> Duration {
        Duration::from_micros(self.idle_us.load(Ordering::Relaxed))
    }

    #[cfg(test)]
    pub(crate) fn resting_interval(&self, has_flows: bool) -> Option<Duration> {
        Some(self.membership.get()?.schedule(has_flows, Instant::now())?.interval)
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.is_resting.load(Ordering::Relaxed)
    }

    /// Resolves when a reply is overdue.
    pub(crate) async fn overdue(&self) {
        wait_until(&self.changed, || self.is_overdue.load(Ordering::Relaxed)).await;
    }

    pub(crate) async fn responsive(&self) {
        wait_until(&self.changed, || !self.is_overdue.load(Ordering::Relaxed)).await;
    }

    /// Whether `idle_time` would show a failure of the path that is more than a second old.
    #[inline]
    pub(crate) fn is_confirmed(&self) -> bool {
        !self.awaits_reply.load(Ordering::Relaxed)
            || self.membership.get().is_some_and(Membership::is_confirmed)
    }

    pub(crate) async fn confirmed(&self) {
        wait_until(&self.changed, || self.is_confirmed()).await;
    }

    /// While the connection rests, the round trip that the prober of its path has measured.
    #[inline]
    pub(crate) fn probed_round_trip(&self) -> Option<Duration> {
        self.membership.get().filter(|_| self.is_resting())?.round_trip()
    }

    /// Makes a resting connection ping, and stay awake until the reply.
    pub(crate) fn wake(&self, idle_time: Duration) {
        let mut request = self.wake_request.lock();
        *request = request.max(Some(idle_time));
        if let Some(driver) = self.driver.get() {
            driver.wake_by_ref();
        }
    }
}

/// The driver's side of a connection's liveness.
#[derive(Debug)]
pub(crate) struct LivenessMonitor {
    pub(crate) liveness: Arc<Liveness>,
    keep_alive: KeepAlive,
    next_tick: Instant,
    /// The counts at the last tick, and at the last turn of a rest.
    data: u64,
    acknowledgements: u64,
}

impl LivenessMonitor {
    pub(crate) fn new(outage_max: Duration, now: Instant) -> Self {
        // Ticks and pings then share their wake-ups with the process's other periodic work.
        let period = limits::HEARTBEAT_INTERVAL;
        let origin = next_tick(period).into_std() - period;
        let keep_alive = KeepAlive::new(outage_max, origin, now);
        Self { liveness: Arc::default(), keep_alive, next_tick: now, data: 0, acknowledgements: 0 }
    }

    pub(crate) fn next_tick(&self) -> Instant {
        self.next_tick
    }

    /// Whether the driver must call `handle_turn`. A busy connection needs only its ticks.
    #[inline]
    pub(crate) fn watches_turns(&self) -> bool {
        self.liveness.awaits_reply.load(Ordering::Relaxed)
    }

    /// Call after sending or receiving. Returns whether the rest has ended, so that a tick is due.
    pub(crate) fn handle_turn(&mut self, data: u64, acknowledgements: u64) -> bool {
        let before = std::mem::replace(&mut self.acknowledgements, acknowledgements);
        if self.keep_alive.is_resting() {
            return data != self.data || self.liveness.wake_request.lock().is_some();
        }
        if acknowledgements != before {
            self.liveness.awaits_reply.store(false, Ordering::Relaxed);
            self.liveness.changed.notify_waiters();
        }
        false
    }

    pub(crate) fn handle_tick(
        &mut self,
        sample: KeepAliveSample,
        flow_control: &mut FlowControl,
        now: Instant,
    ) -> KeepAliveAction {
        let Self { liveness, keep_alive, .. } = self;
        let membership = liveness.membership.get();
        let was_resting = keep_alive.is_resting();
        let wake_request = liveness.wake_request.lock().take().filter(|_| was_resting);
        if let Some(idle_time) = wake_request {
            keep_alive.handle_wake(idle_time, now);
        }
        // A connection that was asked to wake needs a reply to a new ping before it rests again.
        let schedule = membership.and_then(|it| it.schedule(flow_control.had_flows(), now));
        let action =
            keep_alive.handle_tick(sample, schedule.filter(|_| wake_request.is_none()), now);
        self.data = sample.data;
        self.next_tick = keep_alive.poll_timeout();
        if flow_control.awaits_sweep() {
            self.next_tick =
                self.next_tick.min(next_tick(limits::CREDIT_SWEEP_INTERVAL).into_std());
        }
        let result = ProbeResult {
            has_flows: flow_control.take_had_flows(),
            reply: keep_alive.has_reply().then_some(sample.round_trip),
            overdue: keep_alive.is_overdue().then(|| keep_alive.idle_time()),
        };
        if let Some(membership) = membership {
            membership.report(result, now);
            if was_resting && !keep_alive.is_resting() {
                membership.woke.notify_one();
            }
        }
        self.publish();
        if wake_request.is_some() { KeepAliveAction::Ping } else { action }
    }

    fn publish(&self) {
        let Self { liveness, keep_alive, .. } = self;
        let idle_us = u64::try_from(keep_alive.idle_time().as_micros()).unwrap_or(u64::MAX);
        liveness.idle_us.store(idle_us, Ordering::Relaxed);
        liveness.is_resting.store(keep_alive.is_resting(), Ordering::Relaxed);
        let is_overdue = keep_alive.is_overdue();
        let was_overdue = liveness.is_overdue.swap(is_overdue, Ordering::Relaxed);
        let awaited_reply =
            liveness.awaits_reply.fetch_or(keep_alive.is_resting(), Ordering::Relaxed);
        if was_overdue != is_overdue || (awaited_reply && keep_alive.has_reply()) {
            liveness.changed.notify_waiters();
        }
    }
}
