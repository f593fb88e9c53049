//! The endpoint end of a flow. Each flow has its own socket, so that the endpoint can tell flows
//! apart and ICMP errors reach the right flow.

use std::io;
use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_gateway_io::datagrams::{self, UdpPeer};
use rialto_routing::failure::retry::AttemptFailure;
use rialto_routing::health::{EndpointOutcome, EndpointRef};
use rialto_types::id::ServiceName;
use rialto_types::resource::service::Transport;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::relay::{DatagramIo, UdpRelayError};
use crate::call::{AttemptError, EndpointAttempt};
use crate::shared::WorkerState;

pub(super) struct UdpEndpoint<'a> {
    shared: &'a WorkerState,
    socket: UdpSocket,
    peer: UdpPeer,
    service: &'a ServiceName,
    has_responded: bool,
}

impl<'a> UdpEndpoint<'a> {
    /// Connects and immediately sends `first`.
    pub(super) fn connect(
        shared: &'a WorkerState,
        attempt: &EndpointAttempt<'a>,
        first: &[Bytes],
    ) -> Result<Self, AttemptError> {
        Self::open(shared, attempt.endpoint(Transport::Udp), first).map_err(|error| {
            let address = attempt.address;
            tracing::debug!(%address, %error, "cannot send datagrams to an endpoint");
            AttemptError::new(AttemptFailure::NotConnected, "connect_failed")
        })
    }

    fn open(
        shared: &'a WorkerState,
        endpoint: EndpointRef<'a>,
        first: &[Bytes],
    ) -> io::Result<Self> {
        let EndpointRef { service, address, .. } = endpoint;
        let socket = datagrams::open(address.ip())?;
        socket.connect(&address.into())?;
        let socket = UdpSocket::from_std(socket.into())?;
        let peer = UdpPeer { address, local_ip: None };
        shared.udp_batcher.send(&socket, peer, first)?;
        Ok(Self { shared, socket, peer, service, has_responded: false })
    }

    /// Checks for an ICMP error, which Tokio reports as write readiness. After the endpoint's first
    /// response, it is enough to detect an error with the next datagram.
    fn check_icmp_error(&self, context: &mut Context<'_>) -> io::Result<()> {
        // The second poll registers the waker, unless the socket is closed.
        for _ in 0..2 {
            if self.socket.poll_send_ready(context).is_pending() {
                break;
            }
            if let Some(error) = self.socket.take_error()? {
                return Err(error);
            }
            let none = || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into());
            let _ = self.socket.try_io(Interest::WRITABLE, none);
        }
        Ok(())
    }

    fn report_health(&self, outcome: EndpointOutcome) {
        let (service, address) = (self.service, self.peer.address);
        let endpoint = EndpointRef { service, transport: Transport::Udp, address };
        self.shared.health.observe_endpoint(endpoint, outcome);
    }

    fn report_unreachable(&self, error: io::Error) -> UdpRelayError {
        self.report_health(EndpointOutcome::ConnectFailure);
        UdpRelayError::Endpoint(error)
    }
}

impl DatagramIo for UdpEndpoint<'_> {
    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, UdpRelayError>> {
        if !self.has_responded {
            self.check_icmp_error(context).map_err(|error| self.report_unreachable(error))?;
        }
        let batches = &self.shared.udp_batcher;
        let received =
            batches.poll_receive(&self.socket, context, |_, datagram| into.push(datagram));
        let received = received.map_err(|error| self.report_unreachable(error))?;
        if received.is_ready() && !self.has_responded {
            self.has_responded = true;
            self.report_health(EndpointOutcome::Success);
        }
        received.map(|()| Ok(true))
    }

    fn send(&mut self, _: &mut Context<'_>, datagrams: &[Bytes]) -> Result<(), UdpRelayError> {
        let sent = self.shared.udp_batcher.send(&self.socket, self.peer, datagrams);
        sent.map_err(|error| self.report_unreachable(error))
    }
}
