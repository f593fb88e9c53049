//! What a gateway's protocols are built on: sockets, buffers, the memory budget, clocks and tasks.

pub mod clock;
pub mod datagrams;
pub mod limits;
pub mod listen;
pub mod memory;
pub mod notify;
pub mod prefetch;
pub mod scratch;
pub mod socket;
pub mod task_pool;
pub mod waker;

#[cfg(any(test, feature = "testing"))]
pub mod testing;
