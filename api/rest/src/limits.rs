//! The limits of the REST API, each with its unit and reason.

use std::time::Duration;

pub(crate) use rialto_types::limits::*;
pub(crate) use rialto_wire::limits::GRPC_CONNECTIONS_MAX;

// REST

/// The deadline for a whole request body. The largest body needs 0.6 Mbit/s, and an idle client
/// holds a connection no longer than one with slow headers.
pub(crate) const REST_BODY_TIMEOUT: Duration = Duration::from_secs(15);
/// The size of the buffer that peeks at a connection's first bytes. Later reads bypass it.
pub(crate) const REST_PEEK_BYTES: usize = 512;
/// Bytes that an HTTP/2 connection collects for one write: one TLS record.
pub(crate) const REST_BATCH_BYTES: usize = 16 * 1024;
/// The initial buffer for the response to a write, which has the object before and after it.
pub(crate) const REST_WRITE_RESPONSE_BYTES: usize = 1024;
/// Concurrent requests and watches on one HTTP/2 connection.
pub(crate) const REST_STREAMS_MAX: u32 = 200;
/// How long a closing listener waits for TCP handshakes in progress: one round trip within a site.
/// A client that arrives in this window is refused a second later than usual.
pub(crate) const REST_HANDSHAKE_GRACE: Duration = Duration::from_millis(5);
/// How long a connection without a request may still send one after shutdown begins.
pub(crate) const REST_REQUEST_GRACE: Duration = Duration::from_millis(500);
/// Attempts to write a Cluster that keeps changing while its drain state is read.
pub(crate) const REST_WRITE_ATTEMPTS_MAX: u32 = 4;
/// Entries of the history, by default.
pub(crate) const REST_HISTORY_DEFAULT: usize = 50;
/// Bytes of one watch event, which is more than any API object.
pub(crate) const REST_EVENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The idle time after which a watch sends a comment, so that proxies keep it open.
pub(crate) const REST_WATCH_KEEPALIVE: Duration = Duration::from_secs(15);
/// How long a client waits for the update that a tap sends twice a second.
pub(crate) const TAP_IDLE_TIMEOUT: Duration = Duration::from_secs(15);

// web UI

/// The idle time after which a live stream sends a comment. The web UI uses it to detect lost
/// connections.
pub(crate) const LIVE_HEARTBEAT: Duration = Duration::from_secs(5);
/// Views of one live stream: a page shows a few at once.
pub(crate) const LIVE_VIEWS_MAX: usize = 8;

// browser sessions

/// Bytes of a cookie. A session has 250, plus up to 700 for a long user name.
pub(crate) const SESSION_COOKIE_BYTES_MAX: usize = 1024;

// servers outside the federation

/// Characters of a refused request's path in the audit log: more than any valid path has.
pub(crate) const AUDITED_PATH_CHARS_MAX: usize = 256;
/// Characters of a refusal's message in the audit log. It may quote the request's body.
pub(crate) const AUDITED_DETAIL_CHARS_MAX: usize = 512;
/// Findings of each level that the verification of an audit log lists: more than anybody reads.
pub(crate) const AUDIT_FINDINGS_MAX: usize = 50;
/// Consecutive partial lines that a verification keeps. Each retry on a full disk can leave one.
pub(crate) const AUDIT_PARTIAL_LINES_MAX: usize = 1_000;

/// The minimum length of a user-supplied admin token. Its hash keys a proof that anyone can fetch,
/// so it must not be guessable.
pub(crate) const ADMIN_TOKEN_CHARS_MIN: usize = 32;
