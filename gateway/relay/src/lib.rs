//! What gateways and host proxies share to carry TCP connections.
//!
//! - [`copy`]: copies between two sockets, or a socket and a tunnel stream
//! - [`machine`]: opens and accepts the connections between the machines of a fleet
//! - [`reset`]: ends selected connections from outside their tasks

pub mod copy;
pub mod limits;
pub mod machine;
pub mod reset;
