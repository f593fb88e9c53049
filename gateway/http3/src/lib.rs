//! HTTP/3 (RFC 9114) towards clients, on `quinn` and `h3`. Messages cross this package's border in
//! the neutral form, as those of HTTP/2 do.
//!
//! ```text
//!   socket ─> endpoint ─> connection ─> request, response
//!                             └─ transport: gives `h3` its streams, and bounds what it buffers
//! ```

mod connection;
mod endpoint;
mod frames;
mod limits;
mod request;
mod response;
mod socket;
mod transport;
mod windows;

pub use connection::{Connection, PendingRequest};
pub use endpoint::{Endpoint, Incoming};
pub use request::RequestBody;
pub use response::Responder;
