//! What a filter may use. One unit of fuel is about one WebAssembly instruction.

use std::time::Duration;

/// A module in Go has about 2 MiB, and one with a firewall's rules about ten times that.
pub const MODULE_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The linear memory of one instance. Each worker has one instance of a filter.
pub(crate) const MEMORY_BYTES_MAX: usize = 32 * 1024 * 1024;
/// The different modules of one namespace: the largest, and its replacement.
pub(crate) const NAMESPACE_MODULE_BYTES_MAX: usize = 2 * MODULE_BYTES_MAX;
/// The memory of a namespace's instances in one worker: about a dozen filters in Go.
pub(crate) const NAMESPACE_MEMORY_BYTES_MAX: usize = 3 * MEMORY_BYTES_MAX;
/// Tables hold function pointers, of which large programs have some ten thousand.
pub(crate) const TABLE_ELEMENTS_MAX: usize = 100_000;
/// Compilers emit one table, or a second for references.
pub(crate) const TABLES_MAX: usize = 4;

/// For all callbacks of one request, for those at its end, for a tick, and for starting. Any of
/// them may include a whole run of Go's garbage collector. The worker's other flows wait meanwhile.
pub(crate) const FUEL: u64 = 100_000_000;
/// Added for each byte of a body that the filter gets; enough to parse and write JSON.
pub(crate) const BODY_BYTE_FUEL: u64 = 100;
/// The price of a host function, so that a loop of them ends as soon as any other loop.
pub(crate) const HOST_CALL_FUEL: u64 = 100;

/// How long a namespace's filters may run in a worker before they must rest.
pub(crate) const BURST_TIME: Duration = Duration::from_millis(10);
/// The rest after one callback. One that took longer was probably not running all the time.
pub(crate) const REST_TIME_MAX: Duration = Duration::from_millis(500);
/// How long a new request waits while the filters rest.
pub(crate) const TURN_WAIT_MAX: Duration = Duration::from_secs(2);
/// The callbacks at a request's end cannot wait. Once the filters owe this much rest, the instance
/// is replaced instead.
pub(crate) const CLEANUP_REST_DUE_MAX: Duration = Duration::from_secs(1);

/// The headers of one message while a filter edits them. The gateway's own limits apply afterwards.
pub(crate) const HEADER_BYTES_MAX: usize = 256 * 1024;
pub(crate) const HEADERS_MAX: usize = 1024;
/// A buffered response body, and any body that a filter writes.
pub const BODY_BYTES_MAX: usize = 1024 * 1024;
/// The calls of one filter for one request.
pub(crate) const CALLS_MAX: usize = 8;
/// The bodies of those calls together, which are kept until the request ends.
pub(crate) const CALL_BODIES_BYTES_MAX: usize = 256 * 1024;
/// The inputs of each kind that a request records for a replay, and the size of each.
pub(crate) const RECORDED_INPUTS_MAX: usize = 32;
pub(crate) const RECORDED_INPUT_BYTES_MAX: usize = 4 * 1024;
/// The properties that a filter sets for one request.
pub(crate) const PROPERTY_BYTES_MAX: usize = 16 * 1024;

/// The keys and values that a filter's instances share.
pub(crate) const SHARED_BYTES_MAX: usize = 1024 * 1024;
/// What an entry of shared data or a property counts as, beside its key and value.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 64;
/// Each metric of a filter is a series, or two, in every scrape.
pub(crate) const METRICS_MAX: usize = 64;
pub(crate) const METRIC_NAME_BYTES_MAX: usize = 128;
/// A filter must not flood the gateway's log.
pub(crate) const LOG_LINES_PER_SECOND: u32 = 20;
pub(crate) const LOG_LINE_BYTES_MAX: usize = 1024;
