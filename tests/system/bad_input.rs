//! Bad input against real processes and sockets: each case gets a clear error or a counted
//! rejection, and other traffic continues. `docs/testing.md` has the table.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

mod certificates;
mod config;
mod dns;
mod fake_gateway;
mod fixture;
mod registry;
mod rest;
mod slow_client;
mod tunnel;

/// The timeout for a response.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// The interval between the bytes of a slow request.
const DRIP: Duration = Duration::from_millis(250);

/// Sends `bytes` one at a time until the peer closes the connection, and returns its response.
fn drip(mut stream: TcpStream, bytes: impl IntoIterator<Item = u8>) -> String {
    stream.set_read_timeout(Some(DRIP)).expect("a time limit");
    let mut logged = Vec::new();
    for byte in bytes {
        match stream.read_to_end(&mut logged) {
            Ok(_) => return String::from_utf8(logged).expect("text"),
            Err(error) if is_silence(&error) => {}
            Err(error) => panic!("{error} after {}", String::from_utf8_lossy(&logged)),
        }
        // The peer may have timed out and closed already; its response can still be read.
        let _ = stream.write_all(&[byte]);
    }
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a time limit");
    stream.read_to_end(&mut logged).expect("all was sent, and is answered");
    String::from_utf8(logged).expect("text")
}

fn is_silence(error: &std::io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}
