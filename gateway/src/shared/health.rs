//! A worker's view of the health of endpoints and peer gateways.

use std::cell::RefCell;

use rialto_gateway_io::clock;
use rialto_routing::health::{EndpointOutcome, EndpointRef, Health, HealthEvent, HealthNotice};

/// Feeds events and the time to `core`'s state machine, and delivers its notices.
pub(crate) struct HealthTracker {
    pub(crate) state: RefCell<Health>,
    on_notice: Box<dyn Fn(HealthNotice)>,
}

impl HealthTracker {
    pub(crate) fn new(on_notice: Box<dyn Fn(HealthNotice)>) -> Self {
        Self { state: RefCell::default(), on_notice }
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
}
