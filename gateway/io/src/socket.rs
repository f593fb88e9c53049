//! TCP socket helpers: options, resets, and peeking at a client's first bytes.

use std::future::poll_fn;
use std::io;
use std::task::{Poll, ready};
use std::time::Duration;

use crate::limits;
use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::io::{Interest, ReadBuf};
use tokio::net::TcpStream;

mod send;
mod stats;
pub mod tls;
mod urgent;

pub use send::{poll_send, poll_send_slices, try_send_with_fin};
pub use stats::{AckTimer, TcpStats};
pub use urgent::UrgentSafeReader;

/// Sets `TCP_NODELAY`, a low limit on unsent bytes, and keepalive.
pub fn configure(stream: &TcpStream) {
    if let Err(error) = set_options(&SockRef::from(stream)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// Sets the options of [`configure`]. Connections accepted from a listener inherit them.
pub fn set_options(socket: &Socket) -> io::Result<()> {
    let keepalive = TcpKeepalive::new()
        .with_time(limits::TCP_KEEPALIVE)
        .with_interval(limits::TCP_KEEPALIVE / 4);
    urgent::report_unread(socket);
    socket.set_tcp_nodelay(true)?;
    socket.set_tcp_notsent_lowat(limits::TCP_UNSENT_BYTES_MAX)?;
    socket.set_tcp_keepalive(&keepalive)
}

/// Since Linux 6.15.
const TCP_RTO_MAX_MS: libc::c_int = 44;

#[derive(Debug, Clone, Copy)]
struct RetransmissionTimeoutMax;

nix::setsockopt_impl!(
    RetransmissionTimeoutMax,
    libc::IPPROTO_TCP,
    TCP_RTO_MAX_MS,
    u32,
    sockopt::SetStruct<u32>
);

/// Stops the retransmission timeout from doubling beyond `time_max`, which is 1 to 120 s.
pub fn limit_backoff(stream: &TcpStream, time_max: Duration) -> io::Result<()> {
    let milliseconds = u32::try_from(time_max.as_millis()).unwrap_or(u32::MAX);
    Ok(setsockopt(stream, RetransmissionTimeoutMax, &milliseconds)?)
}

/// Makes the socket send RST instead of FIN when it is dropped.
pub fn reset_on_drop(stream: &TcpStream) {
    set_incomplete(stream, true);
}

/// While a socket's data is incomplete, closing it sends RST, even if this process is killed.
pub fn set_incomplete(stream: &TcpStream, is_incomplete: bool) {
    if let Err(error) = SockRef::from(stream).set_linger(is_incomplete.then_some(Duration::ZERO)) {
        tracing::debug!(%error, "socket option not set");
    }
}

/// Resets a connection unless its data was complete, also if its task is aborted. A FIN would make
/// truncated data look complete.
pub struct ResetGuard<'a> {
    pub stream: &'a mut TcpStream,
    pub is_complete: bool,
    is_armed: bool,
}

impl<'a> ResetGuard<'a> {
    pub fn new(stream: &'a mut TcpStream) -> Self {
        Self { stream, is_complete: false, is_armed: false }
    }

    /// Also covers a crash of this process, for data whose end only the FIN shows.
    pub fn armed(stream: &'a mut TcpStream) -> Self {
        set_incomplete(stream, true);
        Self { stream, is_complete: false, is_armed: true }
    }
}

impl Drop for ResetGuard<'_> {
    fn drop(&mut self) {
        if self.is_armed == self.is_complete {
            set_incomplete(self.stream, !self.is_complete);
        }
    }
}

/// Peeks at a client's first bytes until `classify` returns a result. Returns `None` if the stream
/// ends or `bytes_max` is reached first. Nothing is consumed.
pub async fn peek_until<T>(
    stream: &TcpStream,
    bytes_max: usize,
    classify: impl Fn(&[u8]) -> Option<T>,
) -> io::Result<Option<T>> {
    loop {
        let readiness = stream.ready(Interest::READABLE).await?;
        // The buffer lives for one poll, so a client that stalls holds none.
        let peek = poll_fn(|context| {
            let mut storage = Vec::<u8>::with_capacity(bytes_max);
            let mut first = ReadBuf::uninit(&mut storage.spare_capacity_mut()[..bytes_max]);
            let count = ready!(stream.poll_peek(context, &mut first))?;
            Poll::Ready(io::Result::Ok((classify(first.filled()), count)))
        });
        let (result, count) = peek.await?;
        if result.is_some() || readiness.is_read_closed() || count == bytes_max {
            return Ok(result);
        }
        // Peeked bytes stay readable, so clear the readiness to wait for new data.
        let none = || io::Result::<()>::Err(io::ErrorKind::WouldBlock.into());
        let _ = stream.try_io(Interest::READABLE, none);
    }
}
