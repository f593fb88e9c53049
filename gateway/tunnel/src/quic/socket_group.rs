//! The UDP sockets on the tunnel address, and which process reads which.
//!
//! The kernel numbers the sockets in the order in which they were bound, and renumbers them when
//! one closes. So a reload passes all of them on, and none is ever closed. Each process claims one
//! for each worker: first those whose process has exited, and then new ones.

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self, UnixDatagram};
use std::sync::Arc;

use nix::sys::socket::{setsockopt, sockopt};
use rialto_wire::reload::sockets;
use socket2::{SockRef, Type};

use super::socket::{new_socket, open_socket};
use super::steer::{Steering, attach_program};
use crate::limits;

#[derive(Debug)]
pub struct SocketGroup {
    sockets: Vec<Arc<UdpSocket>>,
    /// The numbers of this process's sockets.
    own: Vec<u16>,
    _claims: Vec<UnixDatagram>,
}

/// A worker's socket on the tunnel address.
#[derive(Debug, Clone)]
pub struct WorkerSocket {
    pub(super) steering: Steering,
    pub group: Arc<SocketGroup>,
}

/// Returns one socket for each worker. After a reload they get new connections only from
/// [`SocketGroup::take_over`] on.
pub fn bind_worker_sockets(address: SocketAddr, workers: usize) -> io::Result<Vec<WorkerSocket>> {
    let inherited = sockets::take_all(Type::DGRAM, address).into_iter().map(UdpSocket::from);
    Ok(SocketGroup::join(address, inherited.collect(), workers)?.into_workers())
}

impl SocketGroup {
    fn join(address: SocketAddr, mut all: Vec<UdpSocket>, workers: usize) -> io::Result<Self> {
        let inherited = all.len();
        let (mut own, mut claims) = (Vec::new(), Vec::new());
        for number in (0..).take(limits::TUNNEL_SOCKETS_MAX) {
            let index = usize::from(number);
            if index == all.len() {
                all.push(bind_next(address, all.first())?);
                // A single socket has had no program.
                if (inherited, index) == (1, 1) {
                    attach_program(&all[0], 2, &[0])?;
                }
            }
            // A sandbox may forbid the claim, but a new socket is free without it.
            let claim = claim(&all[index]).ok();
            if claim.is_some() || index >= inherited {
                claims.extend(claim);
                own.push(number);
            }
            if own.len() == workers {
                let sockets = all.into_iter().map(sockets::share).collect();
                let group = Self { sockets, own, _claims: claims };
                return if inherited == 0 { group.take_over().map(|()| group) } else { Ok(group) };
            }
        }
        Err(io::Error::other("too many replaced processes are still draining; stop some of them"))
    }

    fn into_workers(self) -> Vec<WorkerSocket> {
        let group = Arc::new(self);
        let prefixes = (0..=u8::MAX).cycle().skip(rand::random::<u8>().into());
        let worker = |(&socket, dial_prefix)| WorkerSocket {
            steering: Steering { socket, dial_prefix },
            group: Arc::clone(&group),
        };
        group.own.iter().zip(prefixes).map(worker).collect()
    }

    /// Steers new connections to this process.
    pub fn take_over(&self) -> io::Result<()> {
        match u16::try_from(self.sockets.len()).map_err(io::Error::other)? {
            1 => Ok(()),
            count => attach_program(&self.sockets[0], count, &self.own),
        }
    }

    /// Allows GRO only while this process is alone, and returns whether it is. A peer's port has
    /// connections to each process, and their datagrams must not be coalesced.
    pub fn update_coalescing(&self) -> bool {
        let mut others = (0..).zip(&self.sockets).filter(|(number, _)| !self.own.contains(number));
        let is_alone = others.all(|(_, socket)| claim(socket).is_ok());
        for socket in &self.sockets {
            // It fails only in a kernel without GRO.
            let _ = setsockopt(socket, sockopt::UdpGroSegment, &is_alone);
        }
        is_alone
    }
}

fn bind_next(address: SocketAddr, first: Option<&UdpSocket>) -> io::Result<UdpSocket> {
    // The first is bound without `SO_REUSEPORT`, so a second gateway on the same address fails.
    let Some(first) = first else { return open_socket(address) };
    SockRef::from(first).set_reuse_port(true)?;
    let socket = new_socket(address)?;
    socket.set_reuse_port(true)?;
    socket.bind(&first.local_addr()?.into())?;
    Ok(socket.into())
}

/// A claim is the name of an abstract Unix socket, which ends with its process.
fn claim(socket: &UdpSocket) -> io::Result<UnixDatagram> {
    let name = format!("rialto/tunnel/{}", SockRef::from(socket).cookie()?);
    UnixDatagram::bind_addr(&net::SocketAddr::from_abstract_name(name)?)
}

impl WorkerSocket {
    /// Binds a socket that no other worker or process shares.
    pub(super) fn bind_exclusive(address: SocketAddr) -> io::Result<Self> {
        let sockets = vec![Arc::new(open_socket(address)?)];
        Ok(SocketGroup { sockets, own: vec![0], _claims: Vec::new() }.into_workers().remove(0))
    }

    /// Binds the worker's private port for dialling. Returns `None` if its socket is the only one.
    pub(super) fn bind_dialer(&self) -> io::Result<Option<Self>> {
        if self.group.sockets.len() == 1 {
            return Ok(None);
        }
        let dialer = Self::bind_exclusive(SocketAddr::new(self.local_address()?.ip(), 0))?;
        Ok(Some(Self { steering: Steering::single(self.steering.dial_prefix), ..dialer }))
    }

    fn socket(&self) -> &UdpSocket {
        &self.group.sockets[usize::from(self.steering.socket)]
    }

    pub fn local_address(&self) -> io::Result<SocketAddr> {
        self.socket().local_addr()
    }

    pub(super) fn clone_socket(&self) -> io::Result<UdpSocket> {
        self.socket().try_clone()
    }

    /// How many connections this worker keeps to each peer gateway.
    pub(super) fn connections_per_peer(&self) -> usize {
        (limits::PEER_CONNECTIONS_TOTAL / self.group.own.len()).clamp(1, limits::PEER_CONNECTIONS)
    }
}

#[cfg(test)]
mod tests;
