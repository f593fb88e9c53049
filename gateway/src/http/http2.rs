//! HTTP/2 at the two ends of a request's way: clients that speak it, and endpoints that do.
//!
//! In between a message has the form of HTTP/1.1, which says all that matters of it: head, content,
//! trailers, and a break. So choice, policies, repeats and the tunnel know one form only.
//!
//! ```text
//!   client's stream --> message::Incoming --> head, chunks ... head, chunks --> message::Outgoing
//!                       (convert, pure)                                                  |
//!   client's stream <-- message::Outgoing <-- head, chunks ... head, chunks <-- endpoint's stream
//! ```

use std::io;

mod convert;
mod keep_alive;
mod message;
pub(crate) mod near;
pub(crate) mod origin;

fn broken(error: h2::Error) -> io::Error {
    io::Error::other(error)
}
