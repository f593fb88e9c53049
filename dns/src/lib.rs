//! The DNS proxy: federated names to virtual IPs, everything else forwarded.
//!
//! ```text
//!   query ─> server ─> convert ─> answers ─────────────────> answer
//!                         │          └─ asked first: names (core::answer) ─> encode
//!                         └─ not ours ─> forward ─> cache, upstream resolvers
//!   control: identity, subscriptions, admin endpoints
//!   machine: the machine's resolvers and routes, looked at each second
//! ```

mod answers;
pub mod config;
mod control;
mod convert;
mod encode;
mod forward;
#[doc(hidden)]
pub mod fuzz;
mod limits;
mod listen;
mod machine;
mod metrics;
mod packet;
mod refusal_log;
mod resolvers;
mod server;
mod sources;
mod tls;
mod zone;

pub use config::Config;
pub use control::run;

#[cfg(test)]
mod testing;
