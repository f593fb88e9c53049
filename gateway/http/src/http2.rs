//! The HTTP/2 protocol (RFC 9113).
//!
//! ```text
//!   session              a connection's streams and flow control
//!   decode, encode       header blocks to and from the gateway's heads
//!   frame, hpack         the wire format
//! ```

pub mod decode;
pub mod encode;
pub mod error;
pub mod frame;
pub mod fuzz;
pub(crate) mod hpack;
pub mod session;
pub(crate) mod window;
