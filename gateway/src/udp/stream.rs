//! The end of a UDP flow that faces another gateway.

use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_gateway_tunnel::RecvStream;
use rialto_gateway_tunnel::datagrams::{DatagramReceiver, DatagramSender};

use super::relay::{DatagramIo, UdpRelayError};
use crate::shared::WorkerState;
use crate::udp_flows::FlowSlot;

#[derive(Debug)]
pub(super) struct UdpTunnelStream {
    sender: DatagramSender,
    receiver: DatagramReceiver,
    slot: Option<FlowSlot>,
}

impl UdpTunnelStream {
    pub(super) fn new(sender: DatagramSender, recv: RecvStream) -> Self {
        Self { sender, receiver: DatagramReceiver::new(recv), slot: None }
    }

    /// For a flow that another gateway opened; it counts towards `udp.inboundFlowsMax`.
    pub(super) fn inbound(shared: &WorkerState, sender: DatagramSender, recv: RecvStream) -> Self {
        let slot = shared.udp_flows.add_inbound(tokio::time::Instant::now());
        Self { slot: Some(slot), ..Self::new(sender, recv) }
    }

    /// Closes the sending direction.
    pub(super) fn finish(mut self) {
        self.sender.finish();
    }
}

impl DatagramIo for UdpTunnelStream {
    fn slot(&self) -> Option<&FlowSlot> {
        self.slot.as_ref()
    }

    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, UdpRelayError>> {
        self.receiver.poll_receive(context, into).map_err(UdpRelayError::Stream)
    }

    fn send(
        &mut self,
        context: &mut Context<'_>,
        datagrams: &[Bytes],
    ) -> Result<(), UdpRelayError> {
        self.sender.send(context, datagrams).map_err(UdpRelayError::Stream)
    }

    fn flush(&mut self, context: &mut Context<'_>) -> Result<(), UdpRelayError> {
        self.sender.poll_flush(context).map(|_| ()).map_err(UdpRelayError::Stream)
    }
}
