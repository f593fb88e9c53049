//! The limits of Dubbo and Thrift, each with its reason.

use std::time::Duration;

/// Size of a frame: Dubbo's default payload limit of 8 MiB, and room for what encloses a value of
/// that size.
pub const FRAME_BYTES_MAX: usize = 8 * 1024 * 1024 + 64 * 1024;
/// Size of a service's, method's or version's name. Even percent-encoded, all three fit the
/// default limit of a request's headers.
pub const NAME_BYTES_MAX: usize = 1_024;
/// Nesting of Thrift values, as in Apache Thrift's libraries. It limits the stack.
pub const THRIFT_DEPTH_MAX: usize = 64;
/// Characters of an exception's message. Hessian's two-byte form of a string holds this many.
pub(crate) const EXCEPTION_CHARS_MAX: usize = 1_023;

/// Calls in flight on one Dubbo connection, which all threads of a consumer share.
pub(crate) const DUBBO_CALLS_MAX: usize = 512;
/// The same for Thrift. Each call takes a connection to an endpoint, and with it often a thread.
pub(crate) const THRIFT_CALLS_MAX: usize = 32;
/// Bytes of one connection's calls in flight and unsent replies, above which it is not read.
pub(crate) const CONNECTION_BYTES_MAX: usize = 2 * FRAME_BYTES_MAX;
/// A frame up to this size is accepted even while the memory budget is used up.
pub(crate) const FRAME_BYTES_ALWAYS: usize = 64 * 1024;
/// Bytes read from a socket, or handed to the HTTP pipeline, at once. Less than its replay
/// buffer, so that a large call can still fail over after a refusal.
pub const READ_BYTES_MAX: usize = 32 * 1024;
/// The longest frame, and the read that brought its end.
pub(crate) const BUFFER_BYTES_MAX: usize = FRAME_BYTES_MAX + READ_BYTES_MAX;

/// How long a connection may make no progress while a frame is incomplete, or while it is not
/// read because of the limits above. Dubbo's consumers give up after the same time.
pub(crate) const STALL_TIME_MAX: Duration = Duration::from_secs(180);
/// How long calls continue after their client has closed. It may have sent one-way calls, or
/// closed only its own direction.
pub(crate) const LINGER_TIME_MAX: Duration = Duration::from_secs(5);
/// How long a provider counts as read-only, if it neither closes the connection nor takes the
/// event back. Providers close an idle connection after this time.
pub(crate) const READ_ONLY_TIME_MAX: Duration = Duration::from_secs(180);
/// How long it still does after closing that connection. Its listener closes on another thread,
/// and a call that enters the backlog meanwhile would be lost.
pub(crate) const READ_ONLY_AFTER_CLOSE: Duration = Duration::from_secs(1);
/// Reads of an idle connection before it counts as unusable, and the size of each. A provider
/// sends at most a few events of about 20 bytes.
pub(crate) const IDLE_READS_MAX: usize = 4;
pub(crate) const IDLE_READ_BYTES: usize = 256;
