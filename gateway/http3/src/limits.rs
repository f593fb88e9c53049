//! The limits of HTTP/3. The others are those of HTTP/2, from the configuration.

use std::time::Duration;

/// Each of a connection's two windows while it has no large body. Idle browsers hold both.
pub(crate) const WINDOW_BYTES_MIN: u32 = 16 << 10;
/// The credit of one upload: 80 Mbit/s at a round trip of 50 ms.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 512 << 10;
/// The credit of a connection, so that one stalled upload does not stop the others.
pub(crate) const RECEIVE_WINDOW_BYTES_MAX: usize = 2 * STREAM_WINDOW_BYTES as usize;
/// Unacknowledged bytes of a connection: 330 Mbit/s at a round trip of 50 ms.
pub(crate) const SEND_WINDOW_BYTES_MAX: usize = 2 << 20;
/// One read from a stream, and the largest frame on a control stream.
pub(crate) const READ_BYTES_MAX: usize = 8 << 10;
/// What a buffered chunk costs beside its bytes.
pub(crate) const CHUNK_OVERHEAD_BYTES: usize = 96;
/// Decoded headers. `http::HeaderMap` panics at the number of entries that more could have.
pub(crate) const HEADER_BYTES_MAX: usize = 512 << 10;
/// A client needs three, for control and QPACK, and may add some to test the server.
pub(crate) const UNIDIRECTIONAL_STREAMS_MAX: u32 = 8;
/// Requests on one connection. Both libraries keep a few bytes for each that was reset.
pub(crate) const REQUESTS_MAX: u32 = 10_000;
/// Handshakes of one worker above which a client must first prove its address.
pub(crate) const UNPROVEN_HANDSHAKES_MAX: usize = 32;
/// Connection attempts that wait for a worker.
pub(crate) const INCOMING_MAX: usize = 256;
/// A silent client is gone. Browsers use the same time.
pub(crate) const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
/// Keeps a connection open while its requests wait for a service.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
/// Time for a GOAWAY to arrive, and for the requests that it crosses to be rejected.
pub(crate) const GOAWAY_TIME: Duration = Duration::from_millis(500);
/// Time for a client to acknowledge the end of a response: a full window at 64 kbit/s.
pub(crate) const FLUSH_TIME_MAX: Duration = Duration::from_secs(300);
