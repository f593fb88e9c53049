//! The end of a flow at an endpoint: a socket of its own, so that the endpoint tells flows apart
//! and its host's refusals come back here.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::Bytes;
use rialto_core::health::Outcome;
use rialto_core::retry::Failure;
use rialto_types::service::Transport;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use super::relay::{Broken, End};
use crate::call::Failed;
use crate::datagrams::{self, Peer};
use crate::shared::Shared;

pub(super) struct Endpoint {
    shared: Shared,
    socket: UdpSocket,
    peer: Peer,
    is_answered: bool,
}

impl Endpoint {
    /// `first` is sent at once.
    pub(super) fn connect(
        shared: &Shared,
        address: SocketAddr,
        first: &[Bytes],
    ) -> Result<Self, Failed> {
        Self::open(shared, address, first).map_err(|error| {
            tracing::debug!(%address, %error, "an endpoint takes no datagrams");
            Failed::new(Failure::NotConnected, "connect_failed")
        })
    }

    fn open(shared: &Shared, address: SocketAddr, first: &[Bytes]) -> io::Result<Self> {
        let socket = datagrams::open(address.ip())?;
        socket.connect(&address.into())?;
        let socket = UdpSocket::from_std(socket.into())?;
        let peer = Peer { address, own: None };
        shared.batches().send(&socket, peer, first)?;
        Ok(Self { shared: shared.clone(), socket, peer, is_answered: false })
    }

    /// The runtime tells of a refusal as if the socket could not be written to any more. Once the
    /// endpoint has answered, the next datagram is soon enough to learn of one.
    fn look_for_refusal(&self, context: &mut Context<'_>) -> io::Result<()> {
        // The second look waits for news, unless the socket is done with.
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

    fn observe(&self, outcome: Outcome) {
        self.shared.observe_endpoint(Transport::Udp, self.peer.address, outcome);
    }

    fn refused(&self, error: io::Error) -> Broken {
        self.observe(Outcome::ConnectFailure);
        Broken::Endpoint(error)
    }
}

impl End for Endpoint {
    fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        into: &mut Vec<Bytes>,
    ) -> Poll<Result<bool, Broken>> {
        if !self.is_answered {
            self.look_for_refusal(context).map_err(|error| self.refused(error))?;
        }
        let batches = self.shared.batches();
        let received =
            batches.poll_receive(&self.socket, context, |_, datagram| into.push(datagram));
        let received = received.map_err(|error| self.refused(error))?;
        if received.is_ready() && !self.is_answered {
            self.is_answered = true;
            self.observe(Outcome::Success);
        }
        received.map(|()| Ok(true))
    }

    fn send(&mut self, _: &mut Context<'_>, datagrams: &[Bytes]) -> Result<(), Broken> {
        let sent = self.shared.batches().send(&self.socket, self.peer, datagrams);
        sent.map_err(|error| self.refused(error))
    }
}
