//! The end of a listener that cuts nobody off: who came is served, who comes now is turned away.

use std::io;

use socket2::{SockFilter, SockRef};
use tokio::net::TcpListener;

/// The kernel accepts no new connections from now on; those that it has accepted can be taken. Who
/// comes before the listener is closed tries again by itself, and is refused or finds another one.
pub fn stop_accepting(listener: &TcpListener) {
    if let Err(error) = drop_syn_segments(listener) {
        tracing::debug!(%error, "a connection that comes in this instant may be reset");
    }
}

/// A socket's filter sees segments from their TCP header on: it passes all that do not open a
/// connection.
fn drop_syn_segments(listener: &TcpListener) -> io::Result<()> {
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

#[cfg(test)]
mod tests;
