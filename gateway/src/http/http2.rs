//! HTTP/2 at the two ends of a request's path: clients that speak it, and endpoints that do.
//!
//! What arrives on a stream enters the gateway in the neutral form (`head::neutral`, `frames`).
//! What leaves on a stream may be in that form or in HTTP/1.1, as its sender spoke.
//!
//! ```text
//!   client's stream --> message::Incoming --> exchange --> message::Outgoing --> endpoint's stream
//!   client's stream <-- message::Outgoing <-- exchange <-- message::Incoming <-- endpoint's stream
//! ```

use std::io;

mod convert;
mod keep_alive;
mod message;
mod response;
pub(crate) mod server;
mod settings;
mod socket;
pub(crate) mod upstream;
mod window;

fn io_error(error: h2::Error) -> io::Error {
    io::Error::other(error)
}
