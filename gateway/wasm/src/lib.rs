//! The host for WebAssembly filters, by the proxy-wasm ABI 0.2.1. It does no I/O.
//!
//! ```text
//!   Chain (per request) ─> Stream (per request and filter) ─> Instance (per worker and filter)
//!     │                                                          │
//!     └─ convert: heads and bodies <─> Message                   └─ host: the module's imports
//!
//!   Filter (per gateway): a compiled Module, its configuration, metrics and shared data
//!   Quota (per gateway and namespace): the time and memory of all its filters
//! ```

mod chain;
mod context;
mod convert;
mod error;
mod filter;
mod host;
mod instance;
pub mod limits;
mod message;
mod module;
mod plugin;
mod quota;
mod stream;
mod worker_quota;

pub use chain::{Chain, Dispatcher, Edited, Interruption, UpstreamCall};
pub use context::CallerProperties;
pub use error::FilterError;
pub use filter::Filter;
pub use module::Module;
pub use plugin::{MetricKind, Plugin};
pub use quota::Quota;
