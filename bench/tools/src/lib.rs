//! What the benchmark tools share. They run on 64-bit Linux 5.11 or newer.

pub mod arguments;
pub mod latency;
pub mod poll;
pub mod random;
