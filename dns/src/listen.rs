//! Binds the UDP and TCP sockets of one address, with buffers large enough for a burst.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;

use crate::limits;
use nix::sys::socket::{setsockopt, sockopt};
use rialto_wire::reload::sockets;
use socket2::SockRef;
use tokio::net::TcpListener;

mod datagrams;

pub(crate) use datagrams::{DnsUdpSocket, QueryBatch};

/// All sockets of one address. They share one port, even if it is ephemeral.
#[derive(Debug)]
pub(crate) struct DnsListener {
    pub(crate) address: SocketAddr,
    /// The kernel sends each client's queries to one of these (`SO_REUSEPORT`).
    pub(crate) udp: Vec<Arc<DnsUdpSocket>>,
    pub(crate) tcp: TcpListener,
}

impl DnsListener {
    pub(crate) async fn bind(address: SocketAddr) -> io::Result<Self> {
        let mut attempts = 1;
        loop {
            let bound = Self::bind_once(address).await;
            // A port that the system chose as free for UDP may be in use for TCP; the next one may
            // be free for both.
            let may_retry = address.port() == 0 && attempts < limits::DNS_PORT_ATTEMPTS_MAX;
            match bound {
                Err(error) if may_retry && error.kind() == io::ErrorKind::AddrInUse => {
                    attempts += 1;
                }
                bound => return bound,
            }
        }
    }

    /// Whether this listener can be the reason why `other` cannot be bound.
    pub(crate) fn may_overlap(&self, other: SocketAddr) -> bool {
        let covers = |wide: SocketAddr, narrow: SocketAddr| {
            wide.ip().is_unspecified() && (wide.is_ipv6() || narrow.is_ipv4())
        };
        let own = self.address;
        own.port() == other.port() && (own == other || covers(own, other) || covers(other, own))
    }

    async fn bind_once(address: SocketAddr) -> io::Result<Self> {
        let udp = DnsUdpSocket::bind(address, socket_count())?;
        udp[0].check_receive_buffer()?;
        let address = udp[0].address()?;
        let tcp = sockets::listen(address).await?;
        Ok(Self { address, udp: udp.into_iter().map(Arc::new).collect(), tcp })
    }
}

/// The number of UDP sockets: one per core and at least two, so that a client that floods one
/// leaves the others free.
fn socket_count() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    cores.clamp(limits::DNS_SOCKETS_MIN, limits::DNS_SOCKETS_MAX)
}

/// Enlarges the socket's receive buffer to absorb bursts.
pub(crate) fn grow_receive_buffer(socket: &impl AsFd) -> io::Result<()> {
    let wanted = limits::DNS_RECV_BUFFER_BYTES;
    let options = SockRef::from(socket);
    // `SO_RCVBUFFORCE` overrides the system limit and needs CAP_NET_ADMIN.
    if setsockopt(socket, sockopt::RcvBufForce, &wanted).is_err() {
        options.set_recv_buffer_size(wanted)?;
    }
    Ok(())
}
