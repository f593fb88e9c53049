//! Keeps the bytes of one flow within the limits of its service, next to the endpoint.

use std::time::Instant;

use bytes::Bytes;
use rialto_core::authorize::Call;
use rialto_core::rate::bytes::{self as limit, ByteGrant, DatagramLimiter, Towards};

use crate::shared::WorkerState;

/// Goes by the policies of the moment: a flow may go on for days.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Throttle<'a> {
    pub(crate) shared: &'a WorkerState,
    pub(crate) call: Call<'a>,
}

impl Throttle<'_> {
    pub(crate) fn is_limited(&self) -> bool {
        self.shared.with_tables(|tables| limit::are_limited(tables.view(), &self.call))
    }

    /// Books the flow's next turn, for so many bytes at most.
    pub(crate) fn reserve(&self, ready: usize) -> ByteGrant {
        self.shared
            .with_tables(|tables| limit::reserve(tables.view(), &self.call, ready, Instant::now()))
    }

    /// Waits for it; how many bytes may pass then.
    pub(crate) async fn wait(&self, ByteGrant { bytes, wait }: ByteGrant) -> usize {
        if !wait.is_zero() {
            self.shared.metrics().throttled_bytes.inc_by(bytes as u64);
            // On the heap, so that flows without a limit have no room for a timer.
            Box::pin(tokio::time::sleep(wait)).await;
        }
        bytes
    }

    /// Takes out the datagrams for which there is no room.
    pub(crate) fn police(
        &self,
        flow: &DatagramLimiter,
        datagrams: &mut Vec<Bytes>,
        towards: Towards,
    ) {
        if !self.is_limited() {
            return;
        }
        let tables = self.shared.tables();
        let now = Instant::now();
        datagrams.retain(|datagram| {
            let passes = flow.admit(tables.view(), &self.call, (datagram.len(), towards), now);
            if !passes {
                self.shared.metrics().throttled_bytes.inc_by(datagram.len() as u64);
            }
            passes
        });
    }
}
