//! The limits and intervals of the stores, each with its reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::{
    EDGE_CERTIFICATE_WARNING_DIVISOR, EDGE_CERTIFICATE_WARNING_TIME,
};

/// The least time between two fetches of a key set. Any client can cause one with a made-up `kid`.
pub(crate) const JWKS_FETCH_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// The time for one fetch, including DNS and TLS.
pub(crate) const JWKS_FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a key that its issuer has withdrawn may stay in use.
pub(crate) const JWKS_REFRESH_INTERVAL: Duration = Duration::from_secs(300);
/// The pause after a failed fetch, unless a request needs the keys sooner.
pub(crate) const JWKS_RETRY_INTERVAL: Duration = Duration::from_secs(15);
/// Bytes of a stored key set: the most that the HTTP client accepts.
pub(crate) const JWKS_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// Failing key sets that a gateway reports, so that its other findings keep their place.
pub(crate) const JWKS_FINDINGS_MAX: usize = 4;
/// Bytes of a certificate or key file: the most that a Kubernetes Secret holds.
pub(crate) const EDGE_CERTIFICATE_FILE_BYTES_MAX: u64 = 1024 * 1024;
/// How long `rialto check` names a refused client certificate. Any client can cause the log line,
/// so it is written only once in this time.
pub(crate) const HANDSHAKE_FINDING_TIME: Duration = Duration::from_secs(600);
/// The WebAssembly filters of one namespace that a gateway loads. An edge's have no other budget.
pub(crate) const NAMESPACE_FILTERS_MAX: usize = 32;
/// Modules of one namespace that are fetched and compiled at once. Each may have 32 MiB.
pub(crate) const NAMESPACE_LOADS_MAX: usize = 2;
/// How long a request waits for a module that is being fetched and compiled.
pub(crate) const FILTER_WAIT_MAX: Duration = Duration::from_secs(5);
/// Enough for the largest module at 5 Mbit/s.
pub(crate) const FILTER_FETCH_TIMEOUT: Duration = Duration::from_secs(60);
/// Requests fail until a module is there, but each try may transfer megabytes.
pub(crate) const FILTER_RETRY_INTERVAL_MIN: Duration = Duration::from_secs(1);
pub(crate) const FILTER_RETRY_INTERVAL_MAX: Duration = Duration::from_secs(30);
/// Namespaces with a filter that cannot be loaded, which one gateway reports.
pub(crate) const FILTER_FINDINGS_MAX: usize = 8;
/// Certificates that an edge reports, so that its other findings keep their place.
pub(crate) const CERTIFICATE_FINDINGS_MAX: usize = 4;
