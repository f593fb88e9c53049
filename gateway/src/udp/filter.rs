//! Drops datagrams according to the service's policies: fault injection and rate limits.

use bytes::Bytes;
use rialto_routing::admission::rate::bytes::{DatagramDirection, DatagramLimiter};
use rialto_routing::failure::fault;
use rialto_wire::identity;

use crate::metrics::{Side, SideReason};
use crate::observe::FlowInfo;
use crate::shared::WorkerState;
use crate::throttle::Throttle;

pub(super) struct DatagramFilter<'a> {
    throttle: Throttle<'a>,
    position: RelayPosition,
}

/// Which two ends a gateway relays between. The client's gateway injects faults, and the endpoint's
/// gateway enforces limits.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RelayPosition {
    ClientAndEndpoint,
    ClientAndPeer,
    PeerAndEndpoint,
}

impl<'a> DatagramFilter<'a> {
    pub(super) fn new(
        shared: &'a WorkerState,
        flow: &'a FlowInfo,
        position: RelayPosition,
    ) -> Self {
        Self { throttle: Throttle { shared, call: flow.as_call() }, position }
    }

    /// Filters datagrams on their way to the service.
    pub(super) fn filter_requests(&self, limiter: &DatagramLimiter, datagrams: &mut Vec<Bytes>) {
        if self.position != RelayPosition::PeerAndEndpoint {
            self.inject_loss(datagrams);
        }
        self.enforce_limits(limiter, datagrams, DatagramDirection::Service);
    }

    pub(super) fn filter_responses(&self, limiter: &DatagramLimiter, datagrams: &mut Vec<Bytes>) {
        self.enforce_limits(limiter, datagrams, DatagramDirection::Caller);
    }

    fn enforce_limits(
        &self,
        limiter: &DatagramLimiter,
        datagrams: &mut Vec<Bytes>,
        towards: DatagramDirection,
    ) {
        if self.position != RelayPosition::ClientAndPeer {
            self.throttle.drop_over_limit(limiter, datagrams, towards);
        }
    }

    fn inject_loss(&self, datagrams: &mut Vec<Bytes>) {
        let Throttle { shared, call } = &self.throttle;
        let count = datagrams.len();
        shared.tables.with(|tables| {
            let snapshot = &tables.snapshot;
            if snapshot.traffic.is_empty() {
                return;
            }
            let names = (call.operation.service, call.operation.backend);
            let now = identity::now();
            datagrams.retain(|_| {
                !fault::drops_datagram(snapshot, names, call.caller, now, rand::random())
            });
        });
        if let lost @ 1.. = count - datagrams.len() {
            let labels = SideReason { side: Side::Near, reason: "fault" };
            shared.metrics.refusals.get_or_create(&labels).inc_by(lost as u64);
        }
    }
}
