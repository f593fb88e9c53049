//! The HTTP proxy. It parses headers strictly and streams bodies.
//!
//! ```text
//!   outbound: client's TCP connection --+
//!             client's stream (http2) --+-> pipeline -+
//!                                                     +--> exchange: request up, response down
//!   inbound:  a peer gateway's stream ----------------+                 |
//!                                       upstream: the endpoint's connection, or stream (http2)
//!
//!   no I/O:  chunks --> head_reader::HeadReader --> head::RequestHead --> hop::encode_request
//!                          |                           |
//!                          |                           +--> Framing --> body::BodyDecoder
//!                          +--> CodecError: a status and a reason; nothing is repaired
//! ```
//!
//! An HTTP/1.1 message is forwarded in its wire format. An HTTP/2 message is forwarded in the
//! neutral form (`head::neutral`, `frames`) and is only converted for a receiver that needs
//! HTTP/1.1. Only `transport`, `client_sink`, `http2`, `upstream`, `outbound` and `inbound` do I/O.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_io::task_pool::TaskPool;
use tokio::sync::Semaphore;

use crate::shared::{DrainPhase, WorkerState};
use crate::{config, limits};

mod alarm;
mod client;
mod client_sink;
mod endpoint;
mod exchange;
pub(crate) mod http2;
pub(crate) mod http3;
pub(crate) mod inbound;
mod local_response;
pub(crate) mod outbound;
pub(crate) mod pipeline;
mod policy;
mod propagation;
mod replay;
pub(crate) mod rpc;
mod session;
mod stream_pool;
mod transport;
mod upstream;
mod upstream_key;

pub(crate) use local_response::LocalResponse;
pub(crate) use policy::http_request;
pub(crate) use rialto_gateway_http::error::CodecError;
pub(crate) use rialto_gateway_http::head::{HttpVersion, RequestHead};

/// How many bytes are needed to tell HTTP from other protocols.
pub(crate) const SNIFF_BYTES: usize = 32;

/// Whether a connection's first bytes look like a request line: a method, a space and a target.
pub(crate) fn may_be_request(first: &[u8]) -> bool {
    let mut parts = first.splitn(2, |&byte| byte == b' ');
    let method = parts.next().unwrap_or_default();
    let target = parts.next().and_then(|target| target.first());
    method.iter().all(|byte| byte.is_ascii_uppercase() || *byte == b'-')
        && target.is_none_or(|first| matches!(first, b'/' | b'*' | b'h'))
}

/// The HTTP and gRPC status of a request, for the access log.
#[derive(Debug, Clone, Copy, Default)]
struct ResponseStatus {
    http: Option<u16>,
    grpc: Option<u16>,
}

impl From<u16> for ResponseStatus {
    fn from(http: u16) -> Self {
        Self { http: Some(http), grpc: None }
    }
}

/// State shared by all HTTP requests of one worker.
pub(crate) struct HttpContext {
    pub(crate) shared: Rc<WorkerState>,
    upstreams: upstream::UpstreamPool,
    pub(crate) streams: stream_pool::StreamPools,
    /// Each mirrored request in flight holds a clone.
    active_mirrors: Rc<()>,
    /// Limits the unread body bytes of queued inbound requests.
    pending_bytes: Semaphore,
    /// A `Cell` so that tests can shorten the timeouts.
    limits: Cell<exchange::RequestLimits>,
    linger_time_max: Duration,
    http2: config::Http2Config,
    http2_requests: TaskPool<http2::server::AcceptedRequest>,
}

impl HttpContext {
    pub(crate) fn new(shared: Rc<WorkerState>, config: &config::HttpConfig) -> Self {
        let upstreams = upstream::UpstreamPool::new(config, shared.metrics.memory.clone());
        Self {
            shared,
            upstreams,
            streams: stream_pool::StreamPools::default(),
            active_mirrors: Rc::default(),
            pending_bytes: Semaphore::new(limits::HTTP_PENDING_UNREAD_BYTES_MAX),
            limits: Cell::new(config.into()),
            linger_time_max: config.http1.linger_time_max,
            http2: config.http2,
            http2_requests: TaskPool::new(limits::TASKS_IDLE_MAX),
        }
    }

    /// Connections to peers only close when they have no streams left.
    pub(crate) async fn close_idle_at_drain(&self) {
        self.shared.flows.reached(DrainPhase::Closing).await;
        self.streams.close_all();
    }

    pub(crate) fn has_idle_connections(&self) -> bool {
        !self.upstreams.is_empty() || self.streams.count.get() > 0
    }

    pub(crate) fn close_expired(&self) {
        self.upstreams.close_expired();
        self.streams.close_expired();
    }
}

#[cfg(test)]
pub(crate) mod tests;
