//! Steers each datagram to its worker. The workers' sockets share the tunnel address with
//! `SO_REUSEPORT`, and a classic BPF program selects the socket.
//!
//! ```text
//!   short header, connection ID at byte 1 ───────┐
//!   long header with an ID of 8 bytes, at byte 6 ┴─> first byte of the ID, modulo the workers
//!   anything else ─────────────────────────────────> the kernel's hash of both addresses
//! ```
//!
//! Our connection IDs encode the worker's index, so a connection stays with its worker when the
//! peer's address changes. A client chooses its initial ID itself. An ID of 8 bytes selects a
//! worker too; the longer ones that `quinn` generates fall back to the hash.
//!
//! **All connections between two addresses must belong to one worker.** Network cards and the
//! kernel coalesce datagrams between the same two addresses (GRO), regardless of their connection,
//! and the program sees only the first. So each worker dials from its own port
//! ([`super::QuicEndpoint`]) and always selects the same worker of a peer.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use crate::limits;
use nix::libc::{self, sock_filter, sock_fprog};
use nix::sys::socket::{setsockopt, sockopt};
use quinn_proto::{ConnectionId, ConnectionIdGenerator, HashedConnectionIdGenerator, InvalidCid};

use super::socket::{new_socket, open_socket};

/// Length of the IDs that encode a worker: our own, and the initial IDs with which we dial.
const ID_BYTES: u8 = 8;

/// The steering parameters of one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Steering {
    index: u8,
    count: u8,
    /// The first byte of this worker's initial IDs. It selects one worker of each peer.
    dial_prefix: u8,
}

/// A worker's socket on the tunnel address.
#[derive(Debug, Clone)]
pub struct WorkerSocket {
    pub(super) steering: Steering,
    socket: Arc<std::net::UdpSocket>,
}

impl Steering {
    pub(super) fn single(dial_prefix: u8) -> Self {
        Self { index: 0, count: 1, dial_prefix }
    }

    /// The initial destination connection ID (RFC 9000 7.2: at least 8 bytes, unpredictable).
    pub(super) fn initial_id(self) -> ConnectionId {
        let mut id: [u8; ID_BYTES as usize] = rand::random();
        id[0] = self.dial_prefix;
        ConnectionId::new(&id)
    }
}

impl WorkerSocket {
    /// Binds a socket that no other worker shares.
    pub(super) fn bind_exclusive(address: SocketAddr) -> io::Result<Self> {
        let socket = Arc::new(open_socket(address)?);
        Ok(Self { steering: Steering::single(rand::random()), socket })
    }

    /// Binds the worker's private port for dialling. Returns `None` if it is the only worker.
    pub(super) fn bind_dialer(&self) -> io::Result<Option<Self>> {
        if self.steering.count == 1 {
            return Ok(None);
        }
        let address = SocketAddr::new(self.local_address()?.ip(), 0);
        let socket = Arc::new(open_socket(address)?);
        Ok(Some(Self { steering: Steering::single(self.steering.dial_prefix), socket }))
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    pub(super) fn clone_socket(&self) -> io::Result<std::net::UdpSocket> {
        self.socket.try_clone()
    }

    /// How many connections this worker keeps to each peer gateway.
    pub(super) fn connections_per_peer(&self) -> usize {
        let share = limits::PEER_CONNECTIONS_TOTAL / usize::from(self.steering.count);
        share.clamp(1, limits::PEER_CONNECTIONS)
    }
}

/// Binds one socket per worker to the same address. Keep a clone of each until the last worker has
/// exited, because the kernel renumbers the sockets when one is closed.
pub fn bind_worker_sockets(address: SocketAddr, workers: usize) -> io::Result<Vec<WorkerSocket>> {
    let count = u8::try_from(workers).map_err(|_| io::ErrorKind::InvalidInput)?;
    if count <= 1 {
        return Ok(vec![WorkerSocket::bind_exclusive(address)?]);
    }
    // Bind before setting `SO_REUSEPORT`, so a second gateway on the same address fails.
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
    attach_bpf_program(&sockets[0], count)?;
    let first_prefix: u8 = rand::random();
    let worker_socket = |(index, socket)| {
        let steering = Steering { index, count, dial_prefix: first_prefix.wrapping_add(index) };
        WorkerSocket { steering, socket: Arc::new(socket) }
    };
    Ok((0..count).zip(sockets).map(worker_socket).collect())
}

fn attach_bpf_program(socket: &std::net::UdpSocket, workers: u8) -> io::Result<()> {
    let mut program = bpf_program(workers);
    let length = u16::try_from(program.len()).expect("ten instructions");
    let program = sock_fprog { len: length, filter: program.as_mut_ptr() };
    Ok(setsockopt(socket, sockopt::AttachReusePortCbpf, &program)?)
}

/// The steering rule from the module documentation. The kernel runs it on each UDP payload.
fn bpf_program(workers: u8) -> [sock_filter; 10] {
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

/// Generates connection IDs that can be validated and that encode the worker's index.
pub(super) struct WorkerIdGenerator {
    ids: HashedConnectionIdGenerator,
    steering: Steering,
}

impl WorkerIdGenerator {
    pub(super) fn new(key: u64, steering: Steering) -> Self {
        Self { ids: HashedConnectionIdGenerator::from_key(key), steering }
    }
}

impl ConnectionIdGenerator for WorkerIdGenerator {
    fn generate_cid(&mut self) -> ConnectionId {
        // Rejection sampling: on average, one attempt per worker.
        loop {
            let id = self.ids.generate_cid();
            if id[0] % self.steering.count == self.steering.index {
                return id;
            }
        }
    }

    /// Workers share the stateless reset key, so none may respond for another's connection (RFC
    /// 9000 21.11). A coalesced datagram can reach the wrong worker.
    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        if id.first().is_none_or(|first| first % self.steering.count != self.steering.index) {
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
