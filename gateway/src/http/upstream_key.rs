//! Which requests may use the same connections to an endpoint.

use std::net::SocketAddr;

use rialto_gateway_http::head::RequestHead;

use crate::limits;

/// Each caller has its own connections, so whatever it does to one reaches no other caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct UpstreamKey {
    pub(super) endpoint: SocketAddr,
    /// A keyed hash of the caller, and of the TLS settings.
    pub(super) caller: u64,
    /// Whether an HTTP/2 connection carries one request at a time.
    pub(super) is_exclusive: bool,
}

/// Whether a request could stall or close an HTTP/2 connection. Many clients can be one caller, as
/// those of an edge are. gRPC servers read messages as they arrive, and expect shared connections.
pub(super) fn needs_own_connection(head: &RequestHead) -> bool {
    let is_small = |bytes| bytes <= limits::HTTP2_SHARED_BODY_BYTES_MAX;
    head.size() > limits::HTTP2_SHARED_HEADER_BYTES_MAX
        || !(head.framing().length().is_some_and(is_small) || head.is_grpc())
}
