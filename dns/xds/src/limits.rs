//! The limits of the xDS server, each with its unit and rationale.

use std::time::Duration;

/// Streams in total and per source address. Some gRPC libraries open one for each target.
pub(crate) const STREAMS_MAX: usize = 4_096;
pub(crate) const STREAMS_PER_SOURCE_MAX: usize = 256;
/// Resources of one type that a stream names. A wildcard subscription counts as one.
pub(crate) const NAMES_MAX: usize = 1_024;
/// Bytes of a resource name. The longest one of a service has 154.
pub(crate) const NAME_BYTES_MAX: usize = 256;
/// Bytes of a request. A delta client that reconnects lists all that it has, about 40,000 clusters
/// at this size.
pub(crate) const REQUEST_BYTES_MAX: usize = 4 * 1024 * 1024;
/// One address may use this part of the memory budget.
pub(crate) const MEMORY_PER_SOURCE_DIVISOR: usize = 4;
/// What a stream and its connection take before the first request, and a name beside its text.
pub(crate) const STREAM_BYTES: usize = 48 * 1024;
pub(crate) const NAME_OVERHEAD_BYTES: usize = 64;
/// What a client may send on a connection while its streams are not read: HTTP/2's default.
pub(crate) const WINDOW_BYTES: u32 = 65_535;
/// A connection that has opened no stream by then is closed.
pub(crate) const FIRST_STREAM_TIMEOUT: Duration = Duration::from_secs(10);
/// HTTP/2 pings find clients that have vanished, whose subscriptions would keep imports alive.
pub(crate) const PING_INTERVAL: Duration = Duration::from_secs(30);
pub(crate) const PING_TIMEOUT: Duration = Duration::from_secs(20);
/// Concurrent imports of one stream, and of all. The rest of the DNS proxy's 1,024 is for queries.
pub(crate) const IMPORTS_PER_STREAM_MAX: usize = 16;
pub(crate) const IMPORTS_MAX: usize = 256;
/// The pause before a missing service is requested again: as long as the DNS proxy remembers that
/// it does not exist.
pub(crate) const IMPORT_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The minimum interval between log messages about rejections, which any client can send.
pub(crate) const REJECTION_LOG_INTERVAL: Duration = Duration::from_secs(1);
/// Characters of a client's own text in a log message.
pub(crate) const LOGGED_CHARACTERS_MAX: usize = 512;
