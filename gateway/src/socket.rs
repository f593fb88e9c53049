//! TCP socket helpers: options, resets, and peeking at a client's first bytes.

use std::io;
use std::time::Duration;

use crate::limits;
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::io::Interest;
use tokio::net::TcpStream;

mod send;
mod stats;
pub(crate) mod tls;

pub(crate) use send::{poll_send, poll_send_slices};
pub(crate) use stats::{AckTimer, TcpStats};

/// Sets `TCP_NODELAY`, a low limit on unsent bytes, and keepalive.
pub(crate) fn configure(stream: &TcpStream) {
    if let Err(error) = set_options(&SockRef::from(stream)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// Sets the options of [`configure`]. Connections accepted from a listener inherit them.
pub(crate) fn set_options(socket: &Socket) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(limits::TCP_KEEPALIVE)
        .with_interval(limits::TCP_KEEPALIVE / 4);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_notsent_lowat(limits::TCP_UNSENT_BYTES_MAX)?;
    socket.set_tcp_keepalive(&keepalive)
}

/// Makes the socket send RST instead of FIN when it is dropped.
pub(crate) fn reset_on_drop(stream: &TcpStream) {
    if let Err(error) = SockRef::from(stream).set_linger(Some(Duration::ZERO)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// Peeks at a client's first bytes until `classify` returns a result. Returns `None` if the stream
/// ends or `bytes_max` is reached first. Nothing is consumed.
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
        // Peeked bytes stay readable, so clear the readiness to wait for new data.
        let none = || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into());
        let _ = stream.try_io(Interest::READABLE, none);
    }
}
