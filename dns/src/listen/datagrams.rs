//! One of several UDP sockets on the same address. A thread serves it in batches with blocking
//! calls, which avoids the cost of an event loop and tasks.

use std::io::{self, IoSlice, IoSliceMut, PipeReader};
use std::net::{IpAddr, Shutdown, SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;

use crate::limits;
use nix::cmsg_space;
use nix::errno::Errno;
use nix::libc::{self, in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, getsockopt,
    recvmmsg, sendmmsg, sendmsg, sendto, setsockopt, sockopt,
};
use rialto_wire::reload::{self, Phase, sockets};
use smallvec::SmallVec;
use socket2::{Domain, Protocol, SockRef, Socket, Type};

#[derive(Debug)]
pub(crate) struct DnsUdpSocket {
    socket: Arc<UdpSocket>,
    /// Whether it is bound to the unspecified address.
    is_wildcard: bool,
}

/// The addresses for responding to a query.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReturnPath {
    pub(crate) client: SocketAddr,
    /// The query's destination address, on a wildcard socket. Clients drop a response from any
    /// other address (RFC 2181, 4.1).
    local: Option<IpAddr>,
}

impl DnsUdpSocket {
    pub(crate) fn bind(address: SocketAddr, count: usize) -> io::Result<Vec<Self>> {
        let inherited = sockets::take_all(Type::DGRAM, address);
        if !inherited.is_empty() {
            return Ok(inherited.into_iter().map(|socket| Self::new(socket, address)).collect());
        }
        // Bind without `SO_REUSEPORT` first. Otherwise another resolver that also sets it would
        // silently take some of the queries.
        let address = UdpSocket::bind(address)?.local_addr()?;
        (0..count).map(|_| Self::bind_shared(address)).collect()
    }

    fn bind_shared(address: SocketAddr) -> io::Result<Self> {
        let socket = Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))?;
        socket.set_reuse_port(true)?;
        let is_wildcard = address.ip().is_unspecified();
        if is_wildcard && address.is_ipv4() {
            setsockopt(&socket, sockopt::Ipv4PacketInfo, &true)?;
        } else if is_wildcard {
            setsockopt(&socket, sockopt::Ipv6RecvPacketInfo, &true)?;
        }
        // The default mode also sets "don't fragment" on ordinary routes, but generates an IP ID
        // for each packet. `send` returns to it if a response needs fragments.
        replace_mtu_discovery(&socket, libc::IP_PMTUDISC_WANT, libc::IP_PMTUDISC_DO);
        super::grow_receive_buffer(&socket)?;
        socket.set_read_timeout(Some(limits::DNS_READ_TIME_MAX))?;
        socket.bind(&address.into())?;
        Ok(Self::new(socket, address))
    }

    fn new(socket: Socket, address: SocketAddr) -> Self {
        Self { socket: sockets::share(socket.into()), is_wildcard: address.ip().is_unspecified() }
    }

    pub(crate) fn address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    /// Warns if the kernel granted a smaller receive buffer than requested.
    pub(crate) fn check_receive_buffer(&self) -> io::Result<()> {
        let wanted = limits::DNS_RECV_BUFFER_BYTES;
        // The kernel reports twice what was asked for, because it counts its own overhead.
        let granted = SockRef::from(&self.socket).recv_buffer_size()? / 2;
        if granted < wanted {
            tracing::warn!(
                wanted,
                granted,
                "the DNS sockets' buffers are smaller than requested, so bursts may lose queries; \
                 raise net.core.rmem_max"
            );
        }
        Ok(())
    }

    pub(crate) fn send(&self, bytes: &[u8], path: &ReturnPath) {
        let source = path.local.map(PacketInfo::new);
        let from = source.as_ref().map(PacketInfo::message);
        let (parts, client) = ([IoSlice::new(bytes)], SockaddrStorage::from(path.client));
        let socket = self.socket.as_raw_fd();
        let send = || match from {
            Some(from) => sendmsg(socket, &parts, &[from], MsgFlags::empty(), Some(&client)),
            None => sendto(socket, bytes, &client, MsgFlags::empty()),
        };
        let mut sent = send();
        if sent == Err(Errno::EMSGSIZE) {
            replace_mtu_discovery(&self.socket, libc::IP_PMTUDISC_DO, libc::IP_PMTUDISC_WANT);
            sent = send();
        }
        if let Err(error) = sent {
            tracing::debug!(%error, "an answer could not be sent");
        }
    }

    /// Blocks until a query arrives, or the other end of `stop` is closed.
    pub(crate) fn wait_for_query(&self, stop: &PipeReader) {
        let watched = [self.socket.as_fd(), stop.as_fd()];
        // After an error, the caller reads and returns here.
        let _ = poll(&mut watched.map(|it| PollFd::new(it, PollFlags::POLLIN)), PollTimeout::NONE);
    }

    /// Interrupts current and future blocking reads; responses can still be sent.
    pub(crate) fn shutdown_read(&self) {
        // It would also end the reads of another process. The read timeout wakes this one.
        if reload::phase() != Phase::Serving {
            return;
        }
        // The kernel returns ENOTCONN, but still wakes the reader.
        let _ = SockRef::from(&self.socket).shutdown(Shutdown::Read);
    }
}

/// Leaves any other mode as it is, because the host's administrator has chosen it.
fn replace_mtu_discovery(socket: &impl AsFd, current: libc::c_int, next: libc::c_int) {
    if getsockopt(socket, MtuDiscovery) == Ok(current)
        && let Err(error) = setsockopt(socket, MtuDiscovery, &next)
    {
        tracing::debug!(%error, "socket option not set");
    }
}

#[derive(Debug, Clone, Copy)]
struct MtuDiscovery;

nix::getsockopt_impl!(
    MtuDiscovery,
    libc::IPPROTO_IP,
    libc::IP_MTU_DISCOVER,
    libc::c_int,
    sockopt::GetStruct<libc::c_int>
);
nix::setsockopt_impl!(
    MtuDiscovery,
    libc::IPPROTO_IP,
    libc::IP_MTU_DISCOVER,
    libc::c_int,
    sockopt::SetStruct<libc::c_int>
);

/// Sets the source address of a response.
enum PacketInfo {
    V4(in_pktinfo),
    V6(in6_pktinfo),
}

impl PacketInfo {
    fn new(local: IpAddr) -> Self {
        match local {
            IpAddr::V4(ip) => {
                let address = in_addr { s_addr: u32::from_ne_bytes(ip.octets()) };
                let any = in_addr { s_addr: 0 };
                Self::V4(in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: address, ipi_addr: any })
            }
            IpAddr::V6(ip) => {
                let address = in6_addr { s6_addr: ip.octets() };
                Self::V6(in6_pktinfo { ipi6_addr: address, ipi6_ifindex: 0 })
            }
        }
    }

    fn message(&self) -> ControlMessage<'_> {
        match self {
            Self::V4(info) => ControlMessage::Ipv4PacketInfo(info),
            Self::V6(info) => ControlMessage::Ipv6PacketInfo(info),
        }
    }
}

/// The buffers for one `recvmmsg` call and the `sendmmsg` call that follows it. Use it with only
/// one socket, because the kernel stores address lengths in it.
#[derive(Debug)]
pub(crate) struct QueryBatch {
    query_headers: MultiHeaders<SockaddrStorage>,
    buffer: Vec<u8>,
    /// How many queries the next call may read. Each takes time to prepare, so it follows the load.
    capacity: usize,
    response_headers: MultiHeaders<SockaddrStorage>,
    responses: Vec<(Vec<u8>, ReturnPath)>,
}

impl QueryBatch {
    pub(crate) fn new(udp: &DnsUdpSocket) -> Self {
        let count = limits::DNS_BATCH;
        let space = udp.is_wildcard.then(|| match udp.address() {
            Ok(SocketAddr::V4(_)) => cmsg_space!(in_pktinfo),
            Ok(SocketAddr::V6(_)) | Err(_) => cmsg_space!(in6_pktinfo),
        });
        Self {
            query_headers: MultiHeaders::preallocate(count, space.clone()),
            buffer: vec![0; count * limits::DNS_QUERY_BYTES_MAX],
            capacity: limits::DNS_BATCH_GROWTH,
            response_headers: MultiHeaders::preallocate(count, space),
            responses: Vec::with_capacity(count),
        }
    }

    /// Blocks until a query arrives, calls `respond` for every query in the batch, and sends the
    /// responses that it returns.
    pub(crate) fn serve(
        &mut self,
        udp: &DnsUdpSocket,
        mut respond: impl FnMut(&[u8], ReturnPath) -> Option<Vec<u8>>,
    ) -> io::Result<()> {
        let mut buffers = self.buffer.chunks_exact_mut(limits::DNS_QUERY_BYTES_MAX);
        let mut parts: [_; limits::DNS_BATCH] =
            std::array::from_fn(|_| [IoSliceMut::new(buffers.next().unwrap_or_default())]);
        let parts = &mut parts[..self.capacity];
        let mut count = 0;
        let socket = udp.socket.as_raw_fd();
        let flags = MsgFlags::MSG_WAITFORONE;
        for query in recvmmsg(socket, &mut self.query_headers, parts, flags, None)? {
            count += 1;
            let Some(client) = query.address.as_ref().and_then(address) else { continue };
            let local = query.cmsgs().into_iter().flatten().find_map(local_address);
            let path = ReturnPath { client, local };
            let response = respond(query.iovs().next().unwrap_or_default(), path);
            self.responses.extend(response.map(|bytes| (bytes, path)));
        }
        self.capacity = (count * limits::DNS_BATCH_GROWTH).clamp(1, limits::DNS_BATCH);
        // The messages of one call share their source address.
        for group in self.responses.chunk_by(|a, b| a.1.local == b.1.local) {
            send_all(udp, &mut self.response_headers, group);
        }
        self.responses.clear();
        Ok(())
    }
}

/// A response that cannot be sent does not hold back those after it.
fn send_all(
    udp: &DnsUdpSocket,
    headers: &mut MultiHeaders<SockaddrStorage>,
    responses: &[(Vec<u8>, ReturnPath)],
) {
    if let [(bytes, path)] = responses {
        return udp.send(bytes, path);
    }
    let source = responses.first().and_then(|(_, path)| path.local).map(PacketInfo::new);
    let from = source.as_ref().map(PacketInfo::message);
    let mut parts = SmallVec::<[_; limits::DNS_BATCH]>::new();
    let mut clients = SmallVec::<[_; limits::DNS_BATCH]>::new();
    for (bytes, path) in responses {
        parts.push([IoSlice::new(bytes)]);
        clients.push(Some(path.client.into()));
    }
    let (socket, flags) = (udp.socket.as_raw_fd(), MsgFlags::empty());
    let mut next = 0;
    while next < responses.len() {
        let (parts, clients) = (&parts[next..], &clients[next..]);
        next += match sendmmsg(socket, headers, parts, clients, from.as_slice(), flags) {
            Ok(sent) => sent.count().max(1),
            Err(_) => {
                let (bytes, path) = &responses[next];
                udp.send(bytes, path);
                1
            }
        };
    }
}

fn address(raw: &SockaddrStorage) -> Option<SocketAddr> {
    let v4 = raw.as_sockaddr_in().map(|raw| SocketAddrV4::from(*raw).into());
    v4.or_else(|| raw.as_sockaddr_in6().map(|raw| SocketAddrV6::from(*raw).into()))
}

fn local_address(message: ControlMessageOwned) -> Option<IpAddr> {
    if let ControlMessageOwned::Ipv4PacketInfo(info) = message {
        return Some(IpAddr::from(info.ipi_spec_dst.s_addr.to_ne_bytes()));
    }
    if let ControlMessageOwned::Ipv6PacketInfo(info) = message {
        return Some(IpAddr::from(info.ipi6_addr.s6_addr));
    }
    None
}

#[cfg(test)]
mod tests;
