//! Binds the sockets on which local workloads reach virtual IPs.

use std::io;
use std::net::SocketAddr;

use socket2::{Domain, Protocol, Socket, Type};

use crate::socket::set_options;
use crate::{datagrams, limits};

pub fn listen(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    socket.set_nonblocking(true)?;
    // Accepted connections inherit them.
    set_options(&socket)?;
    bind(&socket, address)?;
    socket.listen(limits::LISTEN_BACKLOG)?;
    Ok(socket)
}

pub fn bind_udp(address: SocketAddr) -> io::Result<Socket> {
    let socket = datagrams::open(address.ip())?;
    bind(&socket, address)?;
    Ok(socket)
}

fn bind(socket: &Socket, address: SocketAddr) -> io::Result<()> {
    socket.set_reuse_address(true)?;
    // Several gateways on one host share a virtual IP.
    socket.set_reuse_port(true)?;
    // The range may be routed to this host only after the snapshot arrives.
    if address.is_ipv4() {
        socket.set_freebind_v4(true)?;
    } else {
        socket.set_freebind_v6(true)?;
        socket.set_only_v6(true)?;
    }
    socket.bind(&address.into())
}
