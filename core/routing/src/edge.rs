//! The edge gateway's decisions.
//!
//! ```text
//!  agent:  Gateways, routes, grants ---> compile ---> an EdgeTable for each Gateway, and statuses
//!
//!  edge:   peer, PROXY header, X-Forwarded-For ---> client address ---> ClientLimiter
//!          port, SNI, Host ---> listener ---> virtual host ---> rule ---> backend  (EdgeRouter)
//!          backend ---> crate::choose, on snapshot_view and local_view
//! ```

mod backend_tls;
mod bundles;
mod client;
pub mod compile;
pub mod explain;
mod hostname;
mod inputs;
mod inventory;
mod limiter;
mod proxy_protocol;
mod router;
mod summary;
mod view;

pub use backend_tls::TlsPolicies;
pub use client::{client_address, trusts_forwarded_headers};
pub use compile::{
    CompiledGateway, EdgeCompilation, EdgeCompiler, RouteStatuses, compile, listener_set_secrets,
    permitted_secrets,
};
pub use explain::{ListenerFaults, explain};
pub use inputs::{CaBundles, EdgeInputs, PortsByService, SecretError};
pub use limiter::{ClientDebts, ClientLimiter};
pub use proxy_protocol::{ProxyHeader, ProxyHeaderError, parse_proxy_header};
pub use router::{
    Destination, EdgeAction, EdgeConnection, EdgeRouter, RequestDecision, RouteLoss,
    http_error_code,
};
pub use summary::summarize;
pub use view::{
    dead_backends, health_failure, is_vital_import, local_view, missing_imports, snapshot_view,
};

#[cfg(test)]
mod tests;
