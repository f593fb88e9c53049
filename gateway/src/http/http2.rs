//! HTTP/2 termination, towards clients and towards endpoints.
//!
//! A received message enters the gateway in the neutral form (`head::neutral`, `frames`). A message
//! to send is in that form or in HTTP/1.1, depending on its original sender.
//!
//! ```text
//!   client's stream --> message::RecvBody --> exchange --> message::SendBody --> endpoint's stream
//!   client's stream <-- message::SendBody <-- exchange <-- message::RecvBody <-- endpoint's stream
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
