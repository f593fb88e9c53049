//! HTTP between a client and an endpoint: heads parsed strictly, contents relayed as they come.
//!
//! ```text
//!   near: client's TCP connection --+
//!         client's stream (http2) --+--> client --+
//!                                                 +--> exchange: request up, response down
//!   far:  a peer gateway's stream ----------------+                 |
//!                                     origin: connection, or stream (http2), of the endpoint
//!
//!   pure:  chunks --> collect::Collector --> head::RequestHead --> hop::write_request
//!                        |                      |
//!                        |                      +--> Framing --> body::Body --> cut chunks
//!                        +--> Defect: a status and a reason, never a repair
//! ```
//!
//! A message from an HTTP/1.1 end travels as it came. A message from an HTTP/2 end travels in the
//! neutral form (`head::neutral`, `frames`) and is converted only for a reader that needs HTTP/1.1.
//! Only `side`, `client_sink`, `http2`, `origin`, `near` and `far` touch sockets and streams.

use std::cell::Cell;
use std::time::Duration;

use crate::shared::WorkerState;
use crate::task_pool::TaskPool;
use crate::{config, limits};
use rialto_core::budget;
use tokio::sync::Semaphore;

mod alarm;
mod body;
mod chunks;
mod client;
mod client_sink;
mod endpoint;
mod error;
mod exchange;
mod frames;
pub(crate) mod fuzz;
mod head;
mod head_reader;
mod hop;
mod http2;
pub(crate) mod inbound;
mod local_response;
pub(crate) mod outbound;
mod policy;
mod propagation;
mod replay;
mod session;
mod stream_pool;
mod target;
mod transport;
mod upstream;

/// As many as tell a request from other protocols.
pub(crate) const FIRST_BYTES: usize = 32;

/// Whether a connection that begins so may carry requests: a method, a space, and a target.
pub(crate) fn may_be_request(first: &[u8]) -> bool {
    let mut parts = first.splitn(2, |&byte| byte == b' ');
    let method = parts.next().unwrap_or_default();
    let target = parts.next().and_then(|target| target.first());
    method.iter().all(|byte| byte.is_ascii_uppercase() || *byte == b'-')
        && target.is_none_or(|first| matches!(first, b'/' | b'*' | b'h'))
}

/// How a request ended, as its record says it.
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

/// What all requests of one worker share.
#[derive(Debug)]
pub(crate) struct HttpContext {
    pub(crate) shared: WorkerState,
    upstreams: upstream::UpstreamPool,
    pub(crate) streams: stream_pool::StreamPools,
    retry_budget: budget::DefaultRetryBudget,
    /// Copies of requests that are under way.
    active_mirrors: Cell<usize>,
    /// Room for the unread content of peers' requests that wait in line.
    pending_bytes: Semaphore,
    /// Shorter in tests.
    limits: Cell<exchange::RequestLimits>,
    linger_time_max: Duration,
    http2: config::Http2Config,
    http2_requests: TaskPool<http2::server::AcceptedRequest>,
}

impl HttpContext {
    /// For one of so many workers.
    pub(crate) fn new(shared: WorkerState, config: &config::HttpConfig, workers: usize) -> Self {
        let upstreams = upstream::UpstreamPool::new(config, shared.metrics().memory.clone());
        Self {
            shared,
            upstreams,
            streams: stream_pool::StreamPools::default(),
            retry_budget: budget::DefaultRetryBudget::per_worker(workers),
            active_mirrors: Cell::default(),
            pending_bytes: Semaphore::new(limits::HTTP_PENDING_UNREAD_BYTES_MAX),
            limits: Cell::new(config.into()),
            linger_time_max: config.http1.linger_time_max,
            http2: config.http2,
            http2_requests: TaskPool::default(),
        }
    }

    /// Ends what waits in vain for another request, for as long as it is polled.
    pub(crate) async fn reap_idle(&self) {
        tokio::select! {
            () = self.sweep() => {}
            () = self.shared.draining() => {}
        }
        // The connections to peers end with their streams.
        self.streams.close_all();
    }

    async fn sweep(&self) {
        loop {
            tokio::time::sleep(limits::HTTP_UPSTREAM_IDLE / 4).await;
            self.upstreams.close_expired();
            self.streams.close_expired();
        }
    }
}

#[cfg(test)]
mod tests;
