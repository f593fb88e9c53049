//! HTTP/2 termination (RFC 9113), towards clients and towards endpoints.
//!
//! A received message enters the gateway in the neutral form (`head::neutral`, `frames`). A message
//! to send is in that form or in HTTP/1.1, depending on its original sender.
//!
//! ```text
//!   server, upstream     serve requests, each with a `stream` handle
//!   socket               reads and writes for one connection
//!   session              the connection's streams and flow control, without I/O
//!   decode, encode       header blocks to and from the gateway's heads
//!   frame, hpack         the wire format
//! ```

mod keep_alive;
mod response;
mod send_body;
pub(crate) mod server;
mod socket;
mod stream;
pub(crate) mod upstream;
