//! Asks the kernel which user owns the other end of a local connection (sock_diag(7)).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, OwnedFd};

use nix::libc;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, socket,
};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const TCP_LISTEN: u8 = 10;
/// The sizes of `nlmsghdr` with `inet_diag_req_v2`, and with `inet_diag_msg`.
const REQUEST_SIZE: u32 = 72;
const RESPONSE_SIZE: usize = 88;
/// Offsets in the response.
const STATE: usize = 17;
const USER: usize = 80;
const INODE: usize = 84;

#[derive(Debug)]
pub(crate) struct SocketUsers(OwnedFd);

impl SocketUsers {
    pub(crate) fn open() -> io::Result<Self> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        Ok(Self(socket(
            AddressFamily::Netlink,
            SockType::Datagram,
            flags,
            SockProtocol::NetlinkSockDiag,
        )?))
    }

    /// `None` if the client is in another network namespace, or has closed its socket. The kernel
    /// shows a closed socket as root's, and a listener in place of one that is gone.
    pub(crate) fn user_of(&self, client: SocketAddr, server: SocketAddr) -> Option<u32> {
        // The kernel has responded when `send` returns.
        send(self.0.as_raw_fd(), &request(client, server), MsgFlags::empty()).ok()?;
        let mut response = [0; RESPONSE_SIZE];
        let length = recv(self.0.as_raw_fd(), &mut response, MsgFlags::empty()).ok()?;
        let word = |at: usize| response[at..].first_chunk().copied().map(u32::from_ne_bytes);
        let is_found =
            length == RESPONSE_SIZE && response[4..6] == SOCK_DIAG_BY_FAMILY.to_ne_bytes();
        word(USER).filter(|_| is_found && response[STATE] != TCP_LISTEN && word(INODE) != Some(0))
    }
}

fn request(client: SocketAddr, server: SocketAddr) -> Vec<u8> {
    let octets = |address: SocketAddr| match address.ip() {
        IpAddr::V4(ip) => (u128::from(ip.to_bits()) << 96).to_be_bytes(),
        IpAddr::V6(ip) => ip.octets(),
    };
    let family = if client.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let (sequence_and_port, all_states, any_interface, no_cookie) =
        ([0; 8], [!0; 4], [0; 4], [!0; 8]);
    [
        &REQUEST_SIZE.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &(libc::NLM_F_REQUEST as u16).to_ne_bytes(),
        &sequence_and_port,
        &[family as u8, libc::IPPROTO_TCP as u8, 0, 0],
        &all_states,
        &client.port().to_be_bytes(),
        &server.port().to_be_bytes(),
        &octets(client),
        &octets(server),
        &any_interface,
        &no_cookie,
    ]
    .concat()
}

#[cfg(test)]
mod tests;
