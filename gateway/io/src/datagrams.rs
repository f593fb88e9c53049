//! Batched I/O on workload-facing UDP sockets: one system call sends or receives many datagrams
//! (GSO, GRO).

use std::cell::RefCell;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::task::{Context, Poll, ready};

use crate::limits;
use bytes::Bytes;
use nix::sys::socket::{setsockopt, sockopt};
use quinn_udp::{RecvMeta, Transmit, UdpSockRef, UdpSocketState};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::io::Interest;
use tokio::net::UdpSocket;

/// Messages read per system call.
const BATCH_MESSAGES: usize = 8;

/// Batch buffers and offload state, shared by the UDP sockets of one worker.
pub struct UdpBatcher {
    state: UdpSocketState,
    /// Allocated for the first datagram, because most gateways carry no UDP.
    recv_buffers: RefCell<[Vec<u8>; BATCH_MESSAGES]>,
    send_buffer: RefCell<Vec<u8>>,
}

/// The remote end of a datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct UdpPeer {
    pub address: SocketAddr,
    /// The local address that the peer sends to, and that replies come from.
    pub local_ip: Option<IpAddr>,
}

impl UdpBatcher {
    pub fn new() -> io::Result<Self> {
        // Use a throwaway socket: `UdpSocketState::new` disables IP fragmentation, which workloads
        // may need.
        let probe = open(Ipv4Addr::UNSPECIFIED.into())?;
        Ok(Self {
            state: UdpSocketState::new(UdpSockRef::from(&probe))?,
            recv_buffers: RefCell::default(),
            send_buffer: RefCell::default(),
        })
    }

    /// Receives one batch and passes each datagram to the callback.
    pub fn poll_receive(
        &self,
        socket: &UdpSocket,
        context: &mut Context<'_>,
        mut on_datagram: impl FnMut(UdpPeer, Bytes),
    ) -> Poll<io::Result<()>> {
        let mut meta = [RecvMeta::default(); BATCH_MESSAGES];
        let mut buffers = self.recv_buffers.borrow_mut();
        let count = loop {
            ready!(socket.poll_recv_ready(context))?;
            let mut count = 0;
            buffers.iter_mut().for_each(|bytes| bytes.resize(limits::UDP_RECEIVE_BYTES, 0));
            let mut slices = buffers.each_mut().map(|bytes| IoSliceMut::new(bytes));
            let receive = || {
                count = self.state.recv(UdpSockRef::from(socket), &mut slices, &mut meta)?;
                // A partial batch means that the socket is drained.
                if count < BATCH_MESSAGES { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(()) }
            };
            match socket.try_io(Interest::READABLE, receive) {
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => {
                    return Poll::Ready(Err(error));
                }
                Ok(()) | Err(_) if count > 0 => break count,
                Ok(()) | Err(_) => {}
            }
        };
        for (meta, buffer) in meta[..count].iter().zip(&*buffers) {
            let peer = UdpPeer { address: meta.addr, local_ip: meta.dst_ip };
            let received = Bytes::copy_from_slice(&buffer[..meta.len]);
            // An empty datagram must be delivered too.
            for start in (0..meta.len.max(1)).step_by(meta.stride.max(1)) {
                on_datagram(peer, received.slice(start..meta.len.min(start + meta.stride)));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// How many leading datagrams fit into one GSO send: a run of equal length, plus one shorter
    /// datagram.
    fn gso_batch_len(&self, datagrams: &[Bytes]) -> usize {
        let length = datagrams.first().map_or(0, Bytes::len);
        let Some(fitting) = limits::UDP_PAYLOAD_BYTES_MAX.checked_div(length) else { return 1 };
        // The kernel fragments a long datagram that is sent alone, but rejects a batch of them.
        if length > limits::UDP_GSO_BYTES_MAX {
            return 1;
        }
        let max = self.state.max_gso_segments().min(fitting).max(1);
        let same_len = datagrams.iter().take(max).take_while(|it| it.len() == length).count();
        let is_last = |it: &Bytes| !it.is_empty() && it.len() < length;
        same_len + usize::from(same_len < max && datagrams.get(same_len).is_some_and(is_last))
    }

    /// Sends to one peer, batching consecutive datagrams of equal length. Datagrams that overflow
    /// the socket buffer are dropped, as anywhere on a network. An error reports the failure of
    /// earlier datagrams.
    pub fn send(
        &self,
        socket: &UdpSocket,
        peer: UdpPeer,
        mut datagrams: &[Bytes],
    ) -> io::Result<()> {
        let mut joined = self.send_buffer.borrow_mut();
        while let Some(first) = datagrams.first() {
            let (batch, rest) = datagrams.split_at(self.gso_batch_len(datagrams));
            let count = batch.len();
            let contents = if count == 1 {
                &first[..]
            } else {
                joined.clear();
                batch.iter().for_each(|datagram| joined.extend_from_slice(datagram));
                &joined[..]
            };
            let transmit = Transmit {
                destination: peer.address,
                ecn: None,
                contents,
                segment_size: (count > 1).then_some(first.len()),
                src_ip: peer.local_ip,
            };
            // Bypasses Tokio's readiness tracking, because nothing waits for the socket to become
            // writable.
            match self.state.try_send(UdpSockRef::from(socket), &transmit) {
                Err(error) if is_unreachable(&error) => return Err(error),
                Ok(()) | Err(_) => datagrams = rest,
            }
        }
        Ok(())
    }
}

/// Whether the peer or the route to it is gone. Other errors concern a single datagram, for example
/// one that is too long.
fn is_unreachable(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionRefused, HostUnreachable, NetworkUnreachable};
    matches!(error.kind(), ConnectionRefused | HostUnreachable | NetworkUnreachable)
}

/// Opens a UDP socket with GRO that reports the destination address of each datagram.
pub fn open(family: IpAddr) -> io::Result<Socket> {
    let unspecified = match family {
        IpAddr::V4(_) => SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)),
        IpAddr::V6(_) => SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)),
    };
    let socket = Socket::new(Domain::for_address(unspecified), Type::DGRAM, Some(Protocol::UDP))?;
    socket.set_nonblocking(true)?;
    // Without GRO, datagrams arrive one at a time.
    if let Err(error) = setsockopt(&socket, sockopt::UdpGroSegment, &true) {
        tracing::debug!(%error, "the kernel does not support UDP GRO");
    }
    match family {
        IpAddr::V4(_) => setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?,
        IpAddr::V6(_) => {
            socket.set_only_v6(true)?;
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
    }
    Ok(socket)
}

#[cfg(test)]
mod tests;
