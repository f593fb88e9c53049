//! A worker's UDP socket. Connection IDs name their endpoint, and a datagram that the kernel gives
//! to another one is forwarded. That happens after a reload, when only the new process reads the
//! port, and whenever a socket joins or leaves the port.

use std::io::{self, IoSliceMut};
use std::net::{Ipv6Addr, SocketAddr, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf as _, BufMut as _};
use quinn::udp::{RecvMeta, Transmit};
use quinn::{
    AsyncUdpSocket, ConnectionId, ConnectionIdGenerator, Runtime as _, TokioRuntime, UdpPoller,
};
use tokio::io::ReadBuf;

/// The first half of an endpoint's connection IDs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EndpointId([u8; 6]);

/// What follows a forwarded datagram: the sender's address and port, and the segment size.
const TRAILER_BYTES: usize = 20;

#[derive(Debug)]
pub(crate) struct SharedPort {
    pub(crate) id: EndpointId,
    udp: Arc<dyn AsyncUdpSocket>,
    inbox: tokio::net::UnixDatagram,
    outbox: UnixDatagram,
    is_replaced: fn() -> bool,
}

impl EndpointId {
    /// RFC 9000, 17.2 and 17.3. The ID of a first packet is the client's choice, and names nobody.
    fn of(packet: &[u8]) -> Option<Self> {
        match packet {
            [..0x80, id @ ..] | [_, _, _, _, _, 12, id @ ..] => id.first_chunk().copied().map(Self),
            _ => None,
        }
    }

    fn inbox(self) -> io::Result<net::SocketAddr> {
        net::SocketAddr::from_abstract_name(format!("rialto/http3/{}", ConnectionId::new(&self.0)))
    }
}

impl ConnectionIdGenerator for EndpointId {
    fn generate_cid(&mut self) -> ConnectionId {
        ConnectionId::new([self.0, rand::random()].as_flattened())
    }

    fn cid_len(&self) -> usize {
        2 * self.0.len()
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

impl SharedPort {
    pub(crate) fn new(socket: UdpSocket, is_replaced: fn() -> bool) -> io::Result<Self> {
        let id = EndpointId(rand::random());
        let outbox = UnixDatagram::bind_addr(&id.inbox()?)?;
        outbox.set_nonblocking(true)?;
        let inbox = tokio::net::UnixDatagram::from_std(outbox.try_clone()?)?;
        Ok(Self { id, udp: TokioRuntime.wrap_udp_socket(socket)?, inbox, outbox, is_replaced })
    }

    /// Returns whether another endpoint owns the packets. They are lost if its inbox is full.
    fn forward(&self, packets: &[u8], meta: &RecvMeta) -> bool {
        let Some(owner) = EndpointId::of(packets).filter(|id| *id != self.id) else { return false };
        let mut message = packets.to_vec();
        message.put_u128(match meta.addr {
            SocketAddr::V4(it) => it.ip().to_ipv6_mapped().to_bits(),
            SocketAddr::V6(it) => it.ip().to_bits(),
        });
        message.put_u16(meta.addr.port());
        message.put_u16(meta.stride as u16);
        let sent = owner.inbox().and_then(|inbox| self.outbox.send_to_addr(&message, &inbox));
        sent.err().is_none_or(|error| error.kind() != io::ErrorKind::ConnectionRefused)
    }
}

/// The rest of a batch is dropped. Endpoints share their reset key, so one that got another's
/// packet would reset a live connection (RFC 9000, 21.11).
fn bytes_of_first_owner(batch: &[u8], stride: usize) -> usize {
    let first = EndpointId::of(batch);
    batch.chunks(stride.max(1)).take_while(|it| EndpointId::of(it) == first).map(<[u8]>::len).sum()
}

fn read_trailer(message: &[u8]) -> Option<RecvMeta> {
    let len = message.len().checked_sub(TRAILER_BYTES)?;
    let mut trailer = &message[len..];
    let addr =
        SocketAddr::new(Ipv6Addr::from_bits(trailer.get_u128()).to_canonical(), trailer.get_u16());
    let stride = usize::from(trailer.get_u16());
    (stride > 0).then(|| RecvMeta { addr, len, stride, ..RecvMeta::default() })
}

impl AsyncUdpSocket for SharedPort {
    fn poll_recv(
        &self,
        context: &mut Context<'_>,
        buffers: &mut [IoSliceMut<'_>],
        metas: &mut [RecvMeta],
    ) -> Poll<io::Result<usize>> {
        let mut forwarded = ReadBuf::new(&mut buffers[0]);
        if self.inbox.poll_recv(context, &mut forwarded)?.is_ready() {
            metas[0] = read_trailer(forwarded.filled()).unwrap_or_default();
            return Poll::Ready(Ok(1));
        }
        if (self.is_replaced)() {
            return Poll::Pending;
        }
        let count = ready!(self.udp.poll_recv(context, buffers, metas))?;
        for (buffer, meta) in buffers.iter().zip(metas).take(count) {
            meta.len = bytes_of_first_owner(&buffer[..meta.len], meta.stride);
            if self.forward(&buffer[..meta.len], meta) {
                meta.len = 0;
            }
        }
        Poll::Ready(Ok(count))
    }

    fn create_io_poller(self: Arc<Self>) -> Pin<Box<dyn UdpPoller>> {
        Arc::clone(&self.udp).create_io_poller()
    }

    fn try_send(&self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.udp.try_send(transmit)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.udp.local_addr()
    }

    fn max_transmit_segments(&self) -> usize {
        self.udp.max_transmit_segments()
    }

    fn max_receive_segments(&self) -> usize {
        self.udp.max_receive_segments()
    }

    fn may_fragment(&self) -> bool {
        self.udp.may_fragment()
    }
}
