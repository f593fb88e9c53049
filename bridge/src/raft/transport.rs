//! The Raft transport between nodes. The Raft thread never blocks on a peer.

use std::path::PathBuf;

use bytes::Bytes;

use super::MemberId;

pub mod client;
mod convert;
pub mod forward;
pub mod server;
#[cfg(test)]
mod tests;

/// The header with the sender's member ID. It lets the receiver tell a removed member to stop.
const MEMBER_HEADER: &str = "rialto-member";

/// Sends messages to the other members. It must not block: use a bounded queue per peer and drop on
/// overflow, because raft retransmits.
pub trait Peers: Send {
    /// An error means that the message was dropped. raft then probes the peer before it sends more.
    fn send(&self, to: MemberId, message: Bytes) -> Result<(), Unreachable>;

    /// Sends the file and its message. `Raft::report_snapshot` must be called whatever the result,
    /// or `to` never gets another entry.
    fn send_snapshot(&self, to: MemberId, message: Bytes, file: PathBuf);
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("member {0} cannot be reached now")]
pub struct Unreachable(pub MemberId);

/// For a federation with one member.
#[derive(Debug)]
pub struct NoPeers;

impl Peers for NoPeers {
    fn send(&self, to: MemberId, _message: Bytes) -> Result<(), Unreachable> {
        Err(Unreachable(to))
    }

    fn send_snapshot(&self, _to: MemberId, _message: Bytes, _file: PathBuf) {}
}
