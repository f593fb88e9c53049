//! Applies a service's bandwidth limits to one flow, at the endpoint's gateway.

use std::time::Instant;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use rialto_gateway_relay::copy::BandwidthLimit;
use rialto_routing::admission::rate::bytes::{
    self as limit, ByteGrant, DatagramDirection, DatagramLimiter,
};
use rialto_routing::authorize::Call;

use crate::shared::WorkerState;

/// Always uses the current policies, because a flow may last for days.
#[derive(Clone, Copy)]
pub(crate) struct Throttle<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) call: Call<'a>,
}

impl Throttle<'_> {
    pub(crate) fn is_limited(&self) -> bool {
        self.shared.tables.with(|tables| limit::is_limited(tables.view(), &self.call))
    }

    /// Reserves bandwidth for up to `ready` bytes.
    pub(crate) fn reserve(&self, ready: usize) -> ByteGrant {
        self.shared
            .tables
            .with(|tables| limit::reserve(tables.view(), &self.call, ready, Instant::now()))
    }

    /// Waits until a reservation is due. Returns how many bytes may be sent.
    pub(crate) async fn wait(&self, ByteGrant { bytes, wait }: ByteGrant) -> usize {
        if !wait.is_zero() {
            self.shared.metrics.throttled_bytes.inc_by(bytes as u64);
            // Boxed, so that the futures of unlimited flows do not contain a timer.
            Box::pin(tokio::time::sleep(wait)).await;
        }
        bytes
    }

    pub(crate) fn drop_over_limit(
        &self,
        flow: &DatagramLimiter,
        datagrams: &mut Vec<Bytes>,
        towards: DatagramDirection,
    ) {
        if !self.is_limited() {
            return;
        }
        let tables = self.shared.tables.current();
        let now = Instant::now();
        datagrams.retain(|datagram| {
            let passes = flow.admit(tables.view(), &self.call, (datagram.len(), towards), now);
            if !passes {
                self.shared.metrics.throttled_bytes.inc_by(datagram.len() as u64);
            }
            passes
        });
    }
}

impl BandwidthLimit for Throttle<'_> {
    fn is_limited(&self) -> bool {
        self.is_limited()
    }

    fn acquire(&self, ready: usize) -> LocalBoxFuture<'_, usize> {
        Box::pin(self.wait(self.reserve(ready)))
    }
}
