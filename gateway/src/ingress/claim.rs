//! Keeps the edges of two Gateways off one port. Listeners set `SO_REUSEPORT` for workers and
//! restarts, so the kernel would let both bind it, and divide the clients between them.
//!
//! A claim is the name of an abstract Unix socket. Like a port, it belongs to the network namespace
//! and ends with its process.

use std::io;
use std::net::IpAddr;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use rialto_types::finding::{Finding, FindingLevel, FindingOwner};
use rialto_types::id::ServiceName;
use rialto_wire::digest::{hex, sha256};

use super::ListenAddress;

#[derive(Debug)]
pub(super) struct PortClaim {
    _socket: Option<UnixDatagram>,
    /// Another Gateway has the port, and shares it until the upgrade is finished.
    pub(super) is_contested: bool,
}

impl PortClaim {
    /// Claims before it looks, so that of two edges that start together at most one succeeds.
    /// Returns `None` in a sandbox without Unix sockets or `/proc/net`.
    pub(super) fn acquire(
        at: ListenAddress,
        gateway: &ServiceName,
        may_share: bool,
    ) -> io::Result<Option<Self>> {
        let own_ip = at.address.ip();
        let prefix = format!("rialto-edge/{:?}/{}/", at.transport, at.address.port());
        // A socket's name has at most 107 bytes.
        let owner = hex(&sha256(gateway.to_string().as_bytes())[..8]);
        let name = format!("{prefix}{own_ip}/{owner}/{:x}", rand::random::<u64>());
        let socket = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(name)?);
        let (Ok(socket), Ok(sockets)) = (socket, std::fs::read("/proc/thread-self/net/unix"))
        else {
            return Ok(None);
        };
        let sockets = String::from_utf8_lossy(&sockets);
        let mut others = sockets.lines().filter_map(|line| {
            let (ip, rest) = line.split_once(" @")?.1.strip_prefix(&prefix)?.split_once('/')?;
            ip.parse::<IpAddr>().ok().filter(|_| !rest.starts_with(&owner))
        });
        // A specific address beside a wildcard is no conflict: all of its clients reach it.
        let is_contested = others.any(|ip| ip == own_ip);
        if is_contested && !may_share {
            let text = "an edge of another Gateway listens there; give each its own `addresses`";
            return Err(io::Error::new(io::ErrorKind::AddrInUse, text));
        }
        Ok(Some(Self { _socket: (!is_contested).then_some(socket), is_contested }))
    }
}

pub(super) fn warning(at: ListenAddress, gateway: &ServiceName) -> Finding {
    let text = format!(
        "Gateway {gateway} shares {at} and its clients with another Gateway, and cannot listen \
         there after `rialto upgrade finish`"
    );
    Finding::new("listeners", FindingLevel::Warning, text)
        .with_fix("give each Gateway its own port or `addresses`")
        .with_owner(FindingOwner::Namespace(gateway.namespace.clone()))
}
