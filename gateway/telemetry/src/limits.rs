//! The limits of a gateway's records of calls, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;

// access log

/// Bytes of records passed to the writer in one batch, and the longest that a record waits.
pub(crate) const ACCESS_LOG_BUFFER_BYTES: usize = 32 * 1024;
/// Spare capacity for the line that fills a buffer. A longer line makes the buffer grow.
pub(crate) const ACCESS_LOG_LINE_BYTES: usize = 2 * 1024;
pub const ACCESS_LOG_DELAY_MAX: Duration = Duration::from_millis(200);
/// Retry interval for a failing output, and how long shutdown waits for it.
pub(crate) const ACCESS_LOG_RETRY: Duration = Duration::from_secs(1);
pub const ACCESS_LOG_END_TIME_MAX: Duration = Duration::from_secs(3);
/// Buffers that wait for the writer: 8 MiB, some seconds of a slow disk at full load.
pub(crate) const ACCESS_LOG_BUFFERS_MAX: usize = 256;

// traces

/// Spans that a worker batches for the exporter, because waking it costs as much as creating a
/// span. Each worker tick flushes a partial batch.
pub(crate) const SPAN_BATCH_MAX: usize = 64;

// taps

/// Taps at one gateway: those of three control plane nodes. Each call is compared with all.
pub(crate) const TAPS_MAX: usize = 48;
