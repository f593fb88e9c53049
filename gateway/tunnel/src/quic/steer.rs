//! Steers each datagram to its worker. The workers' sockets share the tunnel address with
//! `SO_REUSEPORT`, and a classic BPF program selects the socket by the connection ID.
//!
//! ```text
//!   8 bytes that end in a socket's number ─> that socket, whichever process reads it
//!   any other 8 bytes ─────────────────────> the first, modulo the serving process's workers
//!   another length ────────────────────────> the kernel's hash of both addresses
//! ```
//!
//! Our connection IDs name their socket, so a connection stays with its worker when the peer's
//! address changes, and with its process after a reload. A client chooses its initial ID itself.
//!
//! **All connections between two addresses must belong to one worker.** Network cards and the
//! kernel coalesce datagrams between the same two addresses (GRO), regardless of their connection,
//! and the program sees only the first. So each worker dials from its own port
//! ([`super::QuicEndpoint`]) and always selects the same worker of a peer.

use std::hash::BuildHasher as _;
use std::io;
use std::net::UdpSocket;

use nix::libc::{self, sock_filter, sock_fprog};
use nix::sys::socket::{setsockopt, sockopt};
use quinn_proto::{ConnectionId, ConnectionIdGenerator, InvalidCid};
use rustc_hash::FxBuildHasher;

/// Length of the IDs that select a worker: our own, and the initial IDs with which we dial.
const ID_BYTES: u8 = 8;
/// Where an ID has its socket's number. The next release's program must find it there too.
const SOCKET_OFFSET: u32 = 6;

/// The steering parameters of one worker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Steering {
    /// The position of its socket among all on the address.
    pub(super) socket: u16,
    /// The first byte of this worker's initial IDs. It selects one worker of each peer.
    pub(super) dial_prefix: u8,
}

impl Steering {
    pub(super) fn single(dial_prefix: u8) -> Self {
        Self { socket: 0, dial_prefix }
    }

    /// The initial destination connection ID (RFC 9000 7.2: at least 8 bytes, unpredictable).
    pub(super) fn initial_id(self) -> ConnectionId {
        let mut id: [u8; ID_BYTES as usize] = rand::random();
        id[0] = self.dial_prefix;
        ConnectionId::new(&id)
    }
}

/// Sends new connections to the `serving` ones of all `sockets` on the address.
pub(super) fn attach_program(member: &UdpSocket, sockets: u16, serving: &[u16]) -> io::Result<()> {
    let mut program = bpf_program(sockets, serving);
    let length = u16::try_from(program.len()).map_err(io::Error::other)?;
    let program = sock_fprog { len: length, filter: program.as_mut_ptr() };
    Ok(setsockopt(member, sockopt::AttachReusePortCbpf, &program)?)
}

/// The steering rule from the module documentation. The kernel runs it on each UDP payload.
fn bpf_program(sockets: u16, serving: &[u16]) -> Vec<sock_filter> {
    use libc::{
        BPF_A, BPF_ABS, BPF_ALU, BPF_B, BPF_H, BPF_IMM, BPF_IND, BPF_JEQ, BPF_JGE, BPF_JMP,
        BPF_JSET, BPF_LD, BPF_LDX, BPF_MOD, BPF_RET,
    };
    /// No socket has this number; the kernel then chooses by its hash.
    const NONE: u32 = u32::MAX;
    let jump = |code: u32, k: u32, jt: u8, jf: u8| {
        let code = u16::try_from(code).expect("codes have 16 bits");
        sock_filter { code, jt, jf, k }
    };
    let step = |code, k| jump(code, k, 0, 0);
    let workers = u32::try_from(serving.len()).expect("few workers");
    let mut program = vec![
        // RFC 9000 17.2, 17.3: the ID is at byte 1, or at byte 6 if the highest bit is set.
        step(BPF_LDX | BPF_IMM, 1),
        step(BPF_LD | BPF_B | BPF_ABS, 0),
        jump(BPF_JMP | BPF_JSET, 0x80, 0, 4),
        step(BPF_LDX | BPF_IMM, 6),
        step(BPF_LD | BPF_B | BPF_ABS, 5),
        jump(BPF_JMP | BPF_JEQ, ID_BYTES.into(), 1, 0),
        // The hash could select the socket of a replaced process.
        step(BPF_RET, if workers == u32::from(sockets) { NONE } else { serving[0].into() }),
        step(BPF_LD | BPF_H | BPF_IND, SOCKET_OFFSET),
        jump(BPF_JMP | BPF_JGE, sockets.into(), 1, 0),
        step(BPF_RET | BPF_A, 0),
        step(BPF_LD | BPF_B | BPF_IND, 0),
        step(BPF_ALU | BPF_MOD, workers),
    ];
    for (worker, socket) in (0..).zip(serving) {
        program.extend([jump(BPF_JMP | BPF_JEQ, worker, 0, 1), step(BPF_RET, (*socket).into())]);
    }
    program.push(step(BPF_RET, NONE));
    program
}

/// Generates connection IDs of three random bytes, three of a keyed checksum, and the socket.
pub(super) struct WorkerIdGenerator {
    key: u64,
    socket: u16,
}

impl WorkerIdGenerator {
    pub(super) fn new(key: u64, steering: Steering) -> Self {
        Self { key, socket: steering.socket }
    }

    fn id_for(&self, nonce: [u8; 3]) -> ConnectionId {
        let checksum = FxBuildHasher.hash_one((self.key, nonce)).to_le_bytes();
        ConnectionId::new(&[&nonce[..], &checksum[..3], &self.socket.to_be_bytes()].concat())
    }
}

impl ConnectionIdGenerator for WorkerIdGenerator {
    fn generate_cid(&mut self) -> ConnectionId {
        self.id_for(rand::random())
    }

    /// Workers and processes share the stateless reset key, so none may respond for another's
    /// connection (RFC 9000 21.11). A coalesced datagram can reach the wrong one.
    fn validate(&self, id: &ConnectionId) -> Result<(), InvalidCid> {
        id.first_chunk().filter(|nonce| self.id_for(**nonce) == *id).map(drop).ok_or(InvalidCid)
    }

    fn cid_len(&self) -> usize {
        ID_BYTES.into()
    }

    fn cid_lifetime(&self) -> Option<std::time::Duration> {
        None
    }
}
