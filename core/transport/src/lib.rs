//! How much a tunnel may send and buffer, and when it gives up on its peer. There is no I/O here:
//! time and packets are arguments.
//!
//! - `congestion`: the QUIC tunnel's window; `send_queue`: the TCP tunnel's queues
//! - `keep_alive`: when either transport pings, and its idle timeout
//! - `probes`: which idle connection pings a peer for all the others
//! - `early_data`: which of a client's first bytes may be sent before the peer has accepted
//! - `memory`: how large a buffer may become

pub mod congestion;
pub mod delivery;
pub mod early_data;
pub mod keep_alive;
pub mod limits;
pub mod memory;
pub mod probes;
pub mod send_queue;
