//! HTTP/1.1, HTTP/2 and HPACK without I/O: bytes in, messages out, and back.
//!
//! ```text
//!   chunks --> head_reader::HeadReader --> head::RequestHead --> hop
//!                 |                           |
//!                 |                           +--> Framing --> body::BodyDecoder
//!                 +--> CodecError: a status and a reason; nothing is repaired
//! ```
//!
//! An HTTP/1.1 message keeps its wire format. An HTTP/2 message takes the neutral form
//! (`head::neutral`, `frames`), and is only converted for a receiver that needs HTTP/1.1.

pub mod authorizer;
pub mod body;
pub mod chunks;
pub mod config;
pub mod error;
pub mod frames;
pub mod fuzz;
pub mod grpc;
pub mod head;
pub mod head_reader;
pub mod hop;
pub mod http2;
pub mod limits;
pub(crate) mod target;
