//! One of several UDP sockets on the same address. A thread reads it in batches with blocking
//! calls, which avoids the cost of an event loop and tasks.

use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, Shutdown, SocketAddr, SocketAddrV4, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;

use crate::limits;
use nix::cmsg_space;
use nix::libc::{in_addr, in_pktinfo, in6_addr, in6_pktinfo};
use nix::sys::socket::{
    ControlMessage, ControlMessageOwned, MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg,
    sendmsg, setsockopt, sockopt,
};
use socket2::{Domain, Protocol, SockRef, Socket, Type};

#[derive(Debug)]
pub(crate) struct DnsUdpSocket {
    socket: UdpSocket,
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
        super::grow_receive_buffer(&socket)?;
        socket.bind(&address.into())?;
        Ok(Self { socket: socket.into(), is_wildcard })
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
        let sent = match path.local {
            None => self.socket.send_to(bytes, path.client),
            Some(local) => self.send_from(local, bytes, path.client),
        };
        if let Err(error) = sent {
            tracing::debug!(%error, "an answer could not be sent");
        }
    }

    fn send_from(&self, local: IpAddr, bytes: &[u8], client: SocketAddr) -> io::Result<usize> {
        let (v4, v6);
        let from = match local {
            IpAddr::V4(ip) => {
                let address = in_addr { s_addr: u32::from_ne_bytes(ip.octets()) };
                let any = in_addr { s_addr: 0 };
                v4 = in_pktinfo { ipi_ifindex: 0, ipi_spec_dst: address, ipi_addr: any };
                ControlMessage::Ipv4PacketInfo(&v4)
            }
            IpAddr::V6(ip) => {
                let address = in6_addr { s6_addr: ip.octets() };
                v6 = in6_pktinfo { ipi6_addr: address, ipi6_ifindex: 0 };
                ControlMessage::Ipv6PacketInfo(&v6)
            }
        };
        let parts = [IoSlice::new(bytes)];
        let client = SockaddrStorage::from(client);
        let flags = MsgFlags::empty();
        Ok(sendmsg(self.socket.as_raw_fd(), &parts, &[from], flags, Some(&client))?)
    }

    /// Interrupts current and future blocking reads; responses can still be sent.
    pub(crate) fn shutdown_read(&self) {
        // The kernel returns ENOTCONN, but still wakes the reader.
        let _ = SockRef::from(&self.socket).shutdown(Shutdown::Read);
    }
}

/// The buffers for one `recvmmsg` call. Use it with only one socket, because the kernel stores
/// address lengths in it.
#[derive(Debug)]
pub(crate) struct ReceiveBatch {
    headers: MultiHeaders<SockaddrStorage>,
    buffer: Vec<u8>,
}

impl ReceiveBatch {
    pub(crate) fn new(udp: &DnsUdpSocket) -> Self {
        let count = limits::DNS_BATCH;
        let space = udp.is_wildcard.then(|| match udp.address() {
            Ok(SocketAddr::V4(_)) => cmsg_space!(in_pktinfo),
            Ok(SocketAddr::V6(_)) | Err(_) => cmsg_space!(in6_pktinfo),
        });
        let headers = MultiHeaders::preallocate(count, space);
        Self { headers, buffer: vec![0; count * limits::DNS_QUERY_BYTES_MAX] }
    }

    /// Blocks until a query arrives, then calls `each` for every query in the batch.
    pub(crate) fn receive(
        &mut self,
        udp: &DnsUdpSocket,
        mut each: impl FnMut(&[u8], ReturnPath),
    ) -> io::Result<()> {
        let parts = self.buffer.chunks_exact_mut(limits::DNS_QUERY_BYTES_MAX);
        let mut parts: Vec<[IoSliceMut<'_>; 1]> =
            parts.map(|part| [IoSliceMut::new(part)]).collect();
        let socket = udp.socket.as_raw_fd();
        let flags = MsgFlags::MSG_WAITFORONE;
        for query in recvmmsg(socket, &mut self.headers, parts.iter_mut(), flags, None)? {
            let Some(client) = query.address.as_ref().and_then(address) else { continue };
            let local = match udp.is_wildcard {
                true => query.cmsgs()?.find_map(local_address),
                false => None,
            };
            each(query.iovs().next().unwrap_or_default(), ReturnPath { client, local });
        }
        Ok(())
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
