//! What all TCP listeners share: the backlog, the pause after a failed `accept`, and a shutdown
//! that resets no established connection.

use std::io;
use std::time::Instant;

use tokio::net::TcpListener;

use crate::limits;
use crate::log_limit::LogLimit;

/// Pauses after a failed `accept`, because an immediate retry would hit the same resource limit.
pub async fn back_off(error: &io::Error) {
    // One for the process: without a free file descriptor, thousands of listeners fail together.
    static WARNINGS: LogLimit = LogLimit::new();
    if WARNINGS.try_acquire(Instant::now(), limits::ACCEPT_WARNING_INTERVAL) {
        tracing::warn!(%error, "cannot accept a connection; check the file descriptor limit");
    }
    tokio::time::sleep(limits::ACCEPT_BACKOFF).await;
}

/// Makes the kernel drop new SYNs, while queued connections can still be accepted. A client that
/// arrives before the listener closes retransmits its SYN, and is then refused or reaches another
/// listener.
pub fn stop_accepting(listener: &TcpListener) {
    if let Err(error) = drop_syn_segments(listener) {
        tracing::debug!(%error, "a connection that comes in this instant may be reset");
    }
}

/// For a port at which many machines connect at once. The default backlog is 128.
pub fn with_large_backlog(listener: TcpListener) -> io::Result<TcpListener> {
    socket2::SockRef::from(&listener).listen(limits::LISTEN_BACKLOG as i32)?;
    Ok(listener)
}

/// Attaches a BPF filter that drops SYN segments. The filter sees each segment from its TCP header
/// on.
#[cfg(target_os = "linux")]
fn drop_syn_segments(listener: &TcpListener) -> io::Result<()> {
    use socket2::{SockFilter, SockRef};

    const LOAD_BYTE: u16 = 0x30;
    const JUMP_IF_SET: u16 = 0x45;
    const RETURN: u16 = 0x06;
    const FLAGS: u32 = 13;
    const SYN: u32 = 0x02;
    SockRef::from(listener).attach_filter(&[
        SockFilter::new(LOAD_BYTE, 0, 0, FLAGS),
        SockFilter::new(JUMP_IF_SET, 0, 1, SYN),
        SockFilter::new(RETURN, 0, 0, 0),
        SockFilter::new(RETURN, 0, 0, u32::MAX),
    ])
}

#[cfg(not(target_os = "linux"))]
fn drop_syn_segments(_: &TcpListener) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
mod tests;
