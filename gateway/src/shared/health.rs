//! A worker's view of the health of endpoints and peer gateways.

use std::cell::{Cell, RefCell};
use std::time::Instant;

use rialto_gateway_io::clock;
use rialto_routing::health::{EndpointOutcome, EndpointRef, Health, HealthEvent, HealthNotice};

use crate::limits;

/// Feeds events and the time to `core`'s state machine, and delivers its notices.
pub(crate) struct HealthTracker {
    pub(crate) state: RefCell<Health>,
    on_notice: Box<dyn Fn(HealthNotice)>,
    last_tick: Cell<Instant>,
}

impl HealthTracker {
    pub(crate) fn new(on_notice: Box<dyn Fn(HealthNotice)>) -> Self {
        Self { state: RefCell::default(), on_notice, last_tick: Cell::new(Instant::now()) }
    }

    pub(crate) fn observe(&self, event: HealthEvent<'_>) {
        self.state.borrow_mut().observe(event, clock::coarse());
    }

    /// Records the outcome of a request or connection to a local endpoint.
    pub(crate) fn observe_endpoint(&self, endpoint: EndpointRef<'_>, outcome: EndpointOutcome) {
        self.observe(HealthEvent::Endpoint { endpoint, outcome });
        self.dispatch_notices();
    }

    pub(crate) fn dispatch_notices(&self) {
        loop {
            let Some(notice) = self.state.borrow_mut().poll_notice() else { return };
            (self.on_notice)(notice);
        }
    }

    /// Records a worker tick. A long gap since the last one means that the process was suspended.
    pub(crate) fn handle_tick(&self, now: Instant) {
        let elapsed = now.saturating_duration_since(self.last_tick.replace(now));
        if elapsed > 2 * limits::WORKER_TICK {
            self.state.borrow_mut().handle_pause(elapsed - limits::WORKER_TICK, now);
        }
    }

    /// The current time, capped shortly after the last tick. After the process was suspended, the
    /// first flow must not mistake the pause for unresponsive peers.
    pub(crate) fn now_capped(&self) -> Instant {
        clock::coarse().min(self.last_tick.get() + 2 * limits::WORKER_TICK)
    }
}
