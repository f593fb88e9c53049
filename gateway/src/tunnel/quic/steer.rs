//! Which worker a datagram belongs to. The sockets of all workers share the tunnel's address, and
//! the kernel asks a small program of ours to which of them a datagram goes.
//!
//! ```text
//!   short header, connection id at byte 1 ───────┐
//!   long header with an id of 8 bytes, at byte 6 ┴─> first byte of the id, modulo the workers
//!   anything else ─────────────────────────────────> a hash of both addresses
//! ```
//!
//! Our ids carry their worker's number, so that a connection stays with its worker when the peer's
//! address changes. A stranger's first id is its own choice: one of 8 bytes names a worker, too;
//! the longer ones that `quinn` draws name none.
//!
//! **All connections between two addresses must belong to one worker.** Network cards and the
//! kernel join datagrams of the same two addresses into one read, whatever their connections, and
//! the program sees the first of them only. So each worker dials from a port of its own
//! ([`super::Endpoint`]) and names the same worker to a peer each time.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits;
use nix::libc::{self, sock_filter, sock_fprog};
use nix::sys::socket::{setsockopt, sockopt};
use quinn_proto::{ConnectionId, ConnectionIdGenerator, HashedConnectionIdGenerator, InvalidCid};

use super::socket::{new_socket, open_socket};

/// Bytes of the ids that name a worker: ours, and those by which we dial.
const ID_BYTES: u8 = 8;

/// One worker among those that share the tunnel's address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lane {
    index: u8,
    count: u8,
    /// What the ids begin with by which this worker dials: one worker of each peer.
    towards: u8,
}

/// A worker's place at the tunnel's address.
#[derive(Debug, Clone)]
pub struct Seat {
    pub(super) lane: Lane,
    socket: Arc<std::net::UdpSocket>,
}

impl Lane {
    pub(super) fn only(towards: u8) -> Self {
        Self { index: 0, count: 1, towards }
    }

    /// The first id of a connection to a peer (RFC 9000 7.2: 8 bytes at least, unpredictable).
    pub(super) fn first_id(self) -> ConnectionId {
        let mut id: [u8; ID_BYTES as usize] = rand::random();
        id[0] = self.towards;
        ConnectionId::new(&id)
    }
}

impl Seat {
    /// For a socket that no other worker shares.
    pub(super) fn alone(address: SocketAddr) -> io::Result<Self> {
        let socket = Arc::new(open_socket(address)?);
        Ok(Self { lane: Lane::only(rand::random()), socket })
    }

    /// For a worker that shares its address: a port of its own from which it dials.
    pub(super) fn to_dial(&self) -> io::Result<Option<Self>> {
        if self.lane.count == 1 {
            return Ok(None);
        }
        let address = SocketAddr::new(self.local_address()?.ip(), 0);
        let socket = Arc::new(open_socket(address)?);
        Ok(Some(Self { lane: Lane::only(self.lane.towards), socket }))
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(super) fn socket(&self) -> io::Result<std::net::UdpSocket> {
        self.socket.try_clone()
    }

    /// How many connections this worker keeps to each peer gateway.
    pub(super) fn peer_connections(&self) -> usize {
        let share = limits::PEER_CONNECTIONS_OF_ALL / usize::from(self.lane.count);
        share.clamp(1, limits::PEER_CONNECTIONS)
    }
}

/// Binds a socket for each worker, all to one address. Keep a copy of every seat until the last
/// worker has ended: when one leaves, the kernel gives its number to another.
pub fn bind_seats(address: SocketAddr, workers: usize) -> io::Result<Vec<Seat>> {
    let count = u8::try_from(workers).map_err(|_| io::ErrorKind::InvalidInput)?;
    if count <= 1 {
        return Ok(vec![Seat::alone(address)?]);
    }
    // Bound alone and then shared: a second gateway on the same address must be an error.
    let first = open_socket(address)?;
    let address = first.local_addr()?;
    socket2::SockRef::from(&first).set_reuse_port(true)?;
    let join = |_| {
        let socket = new_socket(address)?;
        socket.set_reuse_port(true)?;
        socket.bind(&address.into())?;
        Ok(socket.into())
    };
    let sockets: Vec<std::net::UdpSocket> =
        std::iter::once(Ok(first)).chain((1..count).map(join)).collect::<io::Result<_>>()?;
    attach(&sockets[0], count)?;
    let first_towards: u8 = rand::random();
    let seat = |(index, socket)| {
        let lane = Lane { index, count, towards: first_towards.wrapping_add(index) };
        Seat { lane, socket: Arc::new(socket) }
    };
    Ok((0..count).zip(sockets).map(seat).collect())
}

fn attach(socket: &std::net::UdpSocket, workers: u8) -> io::Result<()> {
    let mut program = program(workers);
    let length = u16::try_from(program.len()).expect("ten instructions");
    let program = sock_fprog { len: length, filter: program.as_mut_ptr() };
    Ok(setsockopt(socket, sockopt::AttachReusePortCbpf, &program)?)
}

/// The rule above for the kernel, which runs it on a datagram's payload.
fn program(workers: u8) -> [sock_filter; 10] {
    /// No socket has this number; the kernel then chooses by its hash.
    const NONE: u32 = u32::MAX;
    let load = libc::BPF_LD | libc::BPF_B | libc::BPF_ABS;
    let step = |code: u32, k: u32, jt: u8, jf: u8| {
        let code = u16::try_from(code).expect("codes have 16 bits");
        sock_filter { code, jt, jf, k }
    };
    [
        step(load, 0, 0, 0),
        // RFC 9000 17.2, 17.3: the highest bit tells the long header from the short one.
        step(libc::BPF_JMP | libc::BPF_JSET | libc::BPF_K, 0x80, 2, 0),
        step(load, 1, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JA, 3, 0, 0),
        step(load, 5, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, ID_BYTES.into(), 0, 3),
        step(load, 6, 0, 0),
        step(libc::BPF_ALU | libc::BPF_MOD | libc::BPF_K, workers.into(), 0, 0),
        step(libc::BPF_RET | libc::BPF_A, 0, 0, 0),
        step(libc::BPF_RET | libc::BPF_K, NONE, 0, 0),
    ]
}

/// Makes ids that are known again and carry their worker's number.
pub(super) struct Ids {
    ids: HashedConnectionIdGenerator,
    lane: Lane,
}

impl Ids {
    pub(super) fn new(key: u64, lane: Lane) -> Self {
        Self { ids: HashedConnectionIdGenerator::from_key(key), lane }
    }
}

impl ConnectionIdGenerator for Ids {
    fn generate_cid(&mut self) -> ConnectionId {
        // One in as many as there are workers fits.
        loop {
            let id = self.ids.generate_cid();
            if id[0] % self.lane.count == self.lane.index {
                return id;
            }
        }
    }

    /// Workers share the key for stateless resets, so none may answer for another's connection
    /// (RFC 9000 21.11). A datagram that was joined with others can reach the wrong one.
    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        if id.first().is_none_or(|first| first % self.lane.count != self.lane.index) {
            return Err(InvalidCid);
        }
        self.ids.validate(id)
    }

    fn cid_len(&self) -> usize {
        self.ids.cid_len()
    }

    fn cid_lifetime(&self) -> Option<std::time::Duration> {
        self.ids.cid_lifetime()
    }
}

#[cfg(test)]
mod tests;
