//! Which datagrams of a flow its service's policies drop.

use bytes::Bytes;
use rialto_core::fault;
use rialto_core::rate::bytes::{Datagrams, Towards};
use rialto_wire::identity;

use crate::metrics::{Side, SideReason};
use crate::observe::Flow;
use crate::shared::Shared;
use crate::throttle::Throttle;

pub(super) struct Sieve<'a> {
    throttle: Throttle<'a>,
    between: Between,
}

/// What a gateway passes datagrams between: faults are made next to the client, limits are kept
/// next to the endpoint.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Between {
    ClientAndEndpoint,
    ClientAndPeer,
    PeerAndEndpoint,
}

impl<'a> Sieve<'a> {
    pub(super) fn new(shared: &'a Shared, flow: &'a Flow, between: Between) -> Self {
        Self { throttle: Throttle { shared, call: flow.as_call() }, between }
    }

    /// Of those that go to the service.
    pub(super) fn questions(&self, limited: &Datagrams, datagrams: &mut Vec<Bytes>) {
        if self.between != Between::PeerAndEndpoint {
            self.lose(datagrams);
        }
        self.police(limited, datagrams, Towards::Service);
    }

    pub(super) fn answers(&self, limited: &Datagrams, datagrams: &mut Vec<Bytes>) {
        self.police(limited, datagrams, Towards::Caller);
    }

    fn police(&self, limited: &Datagrams, datagrams: &mut Vec<Bytes>, towards: Towards) {
        if self.between != Between::ClientAndPeer {
            self.throttle.police(limited, datagrams, towards);
        }
    }

    fn lose(&self, datagrams: &mut Vec<Bytes>) {
        let (Throttle { shared, call }, count) = (&self.throttle, datagrams.len());
        shared.look(|tables| {
            let snapshot = &tables.snapshot;
            if snapshot.traffic.is_empty() {
                return;
            }
            let (names, now) = ((call.operation.service, call.operation.backend), identity::now());
            datagrams.retain(|_| !fault::loses(snapshot, names, call.caller, now, rand::random()));
        });
        if let lost @ 1.. = count - datagrams.len() {
            let labels = SideReason { side: Side::Near, reason: "fault" };
            shared.metrics().refusals.get_or_create(&labels).inc_by(lost as u64);
        }
    }
}
