//! The tunnel's UDP socket, with batched sends (GSO) and receives (GRO, `recvmmsg`).

use std::io::{self, IoSliceMut};
use std::net::{SocketAddr, UdpSocket};
#[cfg(any(test, feature = "testing"))]
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once};

use crate::limits;
use nix::sys::socket::{setsockopt, sockopt};
use quinn_proto::Transmit;
use quinn_udp::{EcnCodepoint, RecvMeta, UdpSockRef, UdpSocketState};
use socket2::{Domain, Protocol, SockRef, Socket, Type};

/// The largest message that the kernel coalesces from, or segments into, datagrams.
const MESSAGE_BYTES: usize = 65_507;

/// Messages read in one call.
const MESSAGES: usize = 16;

/// What the kernel charges to a socket's buffer for one datagram (`skb->truesize`), at most a page.
const DATAGRAM_CHARGE_BYTES: usize = 4 * 1024;

#[derive(Debug)]
pub(super) struct QuicSocket {
    pub(super) io: Arc<UdpSocket>,
    state: UdpSocketState,
    /// For tests: simulates a host that has lost power.
    #[cfg(any(test, feature = "testing"))]
    pub(super) is_frozen: AtomicBool,
}

/// Whether the kernel accepted a transmit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendStatus {
    Sent,
    Full,
}

pub(super) struct ReceiveBuffers {
    pub(super) bytes: [Box<[u8]>; MESSAGES],
    pub(super) meta: [RecvMeta; MESSAGES],
}

impl Default for ReceiveBuffers {
    fn default() -> Self {
        Self {
            bytes: std::array::from_fn(|_| vec![0; limits::TUNNEL_RECEIVE_BYTES].into()),
            meta: [RecvMeta::default(); MESSAGES],
        }
    }
}

impl QuicSocket {
    pub(super) fn new(socket: UdpSocket) -> io::Result<Self> {
        Ok(Self {
            state: UdpSocketState::new(UdpSockRef::from(&socket))?,
            io: Arc::new(socket),
            #[cfg(any(test, feature = "testing"))]
            is_frozen: AtomicBool::new(false),
        })
    }

    pub(super) fn local_address(&self) -> io::Result<SocketAddr> {
        self.io.local_addr()
    }

    /// Datagrams that may wait to be read.
    pub(super) fn receive_capacity(&self) -> io::Result<usize> {
        Ok(SockRef::from(&self.io).recv_buffer_size()? / DATAGRAM_CHARGE_BYTES)
    }

    pub(super) fn may_fragment(&self) -> bool {
        self.state.may_fragment()
    }

    /// Datagrams of this size that one call can send.
    pub(super) fn max_segments(&self, datagram_bytes: u16) -> usize {
        let fitting = MESSAGE_BYTES / usize::from(datagram_bytes.max(1));
        self.state.max_gso_segments().min(fitting).max(1)
    }

    /// Sends one or more datagrams. A network error counts as sent and lost: QUIC retransmits the
    /// data and adjusts the path MTU.
    pub(super) fn send(&self, transmit: &Transmit, contents: &[u8]) -> SendStatus {
        #[cfg(any(test, feature = "testing"))]
        if self.is_frozen.load(Ordering::Relaxed) {
            return SendStatus::Sent;
        }
        let transmit = quinn_udp::Transmit {
            destination: transmit.destination,
            ecn: transmit.ecn.and_then(|ecn| EcnCodepoint::from_bits(ecn as u8)),
            contents: &contents[..transmit.size],
            segment_size: transmit.segment_size,
            src_ip: transmit.src_ip,
        };
        match self.state.send(UdpSockRef::from(&self.io), &transmit) {
            Ok(()) => SendStatus::Sent,
            Err(_) => SendStatus::Full,
        }
    }

    /// Reads as many messages as the buffers hold. Returns their number, and whether the socket is
    /// now empty.
    pub(super) fn receive(&self, buffers: &mut ReceiveBuffers) -> (usize, bool) {
        #[cfg(any(test, feature = "testing"))]
        if self.is_frozen.load(Ordering::Relaxed) {
            return (0, true);
        }
        let mut slices = buffers.bytes.each_mut().map(|bytes| IoSliceMut::new(bytes));
        match self.state.recv(UdpSockRef::from(&self.io), &mut slices, &mut buffers.meta) {
            // A short batch shows that the socket is empty, which saves a system call.
            Ok(count) => (count, count < MESSAGES),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => (0, true),
            Err(error) => {
                // An ICMP error for an earlier datagram. QUIC detects the loss itself.
                tracing::debug!(%error, "the tunnel's socket reports an error");
                (0, false)
            }
        }
    }
}

/// Binds a socket with large buffers. Default buffers drop packets in bursts, and each loss shrinks
/// the congestion window.
pub(super) fn open_socket(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = new_socket(address)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

/// Like [`open_socket`], but does not bind.
pub(super) fn new_socket(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    let wanted = limits::TUNNEL_SOCKET_BUFFER_BYTES;
    // The `FORCE` option ignores the system limit and needs CAP_NET_ADMIN.
    if setsockopt(&socket, sockopt::RcvBufForce, &wanted).is_err() {
        socket.set_recv_buffer_size(wanted)?;
    }
    if setsockopt(&socket, sockopt::SndBufForce, &wanted).is_err() {
        socket.set_send_buffer_size(wanted)?;
    }
    // The kernel reports twice what was asked for, because it counts its own overhead.
    let granted_receive = socket.recv_buffer_size()? / 2;
    let granted_send = socket.send_buffer_size()? / 2;
    if granted_receive < wanted || granted_send < wanted {
        // Warn once; all workers' sockets get the same sizes.
        static WARNED: Once = Once::new();
        WARNED.call_once(|| {
            tracing::warn!(
                wanted,
                granted_receive,
                granted_send,
                "tunnel socket buffers are smaller than requested; raise net.core.rmem_max and \
                 wmem_max"
            );
        });
    }
    Ok(socket)
}
