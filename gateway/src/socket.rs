//! Options of TCP sockets, and a look at what came before anybody reads it.

use std::io;
use std::time::Duration;

use crate::limits;
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::io::Interest;
use tokio::net::TcpStream;

mod send;
mod stats;

pub(crate) use send::{poll_send, poll_send_slices};
pub(crate) use stats::{AckTimer, TcpStats};

/// Small writes leave at once, the kernel queues little, and a peer that vanished is noticed.
pub(crate) fn prepare(stream: &TcpStream) {
    if let Err(error) = set_options(&SockRef::from(stream)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// The same for a listener: the connections that it accepts inherit them.
pub(crate) fn set_options(socket: &Socket) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(limits::TCP_KEEPALIVE)
        .with_interval(limits::TCP_KEEPALIVE / 4);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_notsent_lowat(limits::TCP_UNSENT_BYTES_MAX)?;
    socket.set_tcp_keepalive(&keepalive)
}

/// The peer of this socket shall see a reset, not an end, when it is dropped.
pub(crate) fn reset(stream: &TcpStream) {
    if let Err(error) = SockRef::from(stream).set_linger(Some(Duration::ZERO)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// Looks at what a client sends first until `judge` can tell; `None` if it ends, or fills the room,
/// before. All of it stays in the socket.
pub(crate) async fn peek_until<T>(
    stream: &TcpStream,
    bytes_max: usize,
    classify: impl Fn(&[u8]) -> Option<T>,
) -> io::Result<Option<T>> {
    let mut first = vec![0; bytes_max];
    loop {
        let ready = stream.ready(Interest::READABLE).await?;
        let count = stream.peek(&mut first).await?;
        if let Some(result) = classify(&first[..count]) {
            return Ok(Some(result));
        }
        if ready.is_read_closed() || count == first.len() {
            return Ok(None);
        }
        // What has been seen stays readable, so that only an edge tells of more.
        let none = || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into());
        let _ = stream.try_io(Interest::READABLE, none);
    }
}
