//! Non-blocking IPv4 TCP sockets, which the standard library cannot connect or accept in one call.

use std::io::{Error, Result};
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr::null_mut;

const AF_INET: u16 = 2;
const SOCK_STREAM: i32 = 1;
const SOCK_NONBLOCK_CLOEXEC: i32 = 0o4000 | 0o2000000;
const EINPROGRESS: i32 = 115;
const BACKLOG: i32 = 4096;

/// The kernel's `struct sockaddr_in`.
#[repr(C)]
struct Address {
    family: u16,
    port: [u8; 2],
    ip: [u8; 4],
    padding: [u8; 8],
}

unsafe extern "C" {
    safe fn socket(domain: i32, kind: i32, protocol: i32) -> i32;
    safe fn listen(fd: i32, backlog: i32) -> i32;
    fn connect(fd: i32, address: *const Address, length: u32) -> i32;
    fn accept4(fd: i32, address: *mut Address, length: *mut u32, flags: i32) -> i32;
}

/// Takes over the descriptor that a system call has just returned.
fn adopt(fd: i32) -> Result<TcpStream> {
    if fd < 0 {
        return Err(Error::last_os_error());
    }
    // SAFETY: the descriptor is new and has no other owner.
    let stream = TcpStream::from(unsafe { OwnedFd::from_raw_fd(fd) });
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// A socket that is connecting, and whether the attempt has failed already.
pub fn start_connecting(target: SocketAddrV4) -> (TcpStream, bool) {
    let fd = socket(AF_INET.into(), SOCK_STREAM | SOCK_NONBLOCK_CLOEXEC, 0);
    let stream = adopt(fd).expect("cannot open a socket");
    let (port, ip) = (target.port().to_be_bytes(), target.ip().octets());
    let address = Address { family: AF_INET, port, ip, padding: [0; 8] };
    // SAFETY: `address` outlives the call and has the given length.
    let status = unsafe { connect(fd, &address, size_of::<Address>() as u32) };
    (stream, status < 0 && Error::last_os_error().raw_os_error() != Some(EINPROGRESS))
}

pub fn listen_on(address: SocketAddrV4) -> Result<TcpListener> {
    let listener = TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    // A second `listen` replaces the standard library's backlog.
    if listen(listener.as_raw_fd(), BACKLOG) < 0 {
        return Err(Error::last_os_error());
    }
    Ok(listener)
}

pub fn accept(listener: &TcpListener) -> Result<TcpStream> {
    // SAFETY: the peer's address and its length may both be null.
    adopt(unsafe { accept4(listener.as_raw_fd(), null_mut(), null_mut(), SOCK_NONBLOCK_CLOEXEC) })
}
