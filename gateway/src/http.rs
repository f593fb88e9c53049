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

use crate::shared::Shared;
use crate::task_pool::TaskPool;
use crate::{config, limits};
use rialto_core::budget;
use tokio::sync::Semaphore;

mod alarm;
mod answer;
mod body;
mod chunks;
mod client;
mod client_sink;
mod collect;
mod defect;
mod endpoint;
mod exchange;
pub(crate) mod far;
mod frames;
pub(crate) mod fuzz;
mod head;
mod hop;
mod http2;
mod kept;
pub(crate) mod near;
mod origin;
mod policy;
mod replay;
mod session;
mod side;
mod target;
mod traced;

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
struct Status {
    http: Option<u16>,
    grpc: Option<u16>,
}

impl From<u16> for Status {
    fn from(http: u16) -> Self {
        Self { http: Some(http), grpc: None }
    }
}

/// What all requests of one worker share.
#[derive(Debug)]
pub(crate) struct Http {
    pub(crate) shared: Shared,
    origins: origin::Origins,
    pub(crate) streams: kept::Streams,
    budget: budget::Common,
    /// Copies of requests that are under way.
    copies: Cell<usize>,
    /// Room for the unread content of peers' requests that wait in line.
    pending_bytes: Semaphore,
    /// Shorter in tests.
    limits: Cell<exchange::RequestLimits>,
    linger_time_max: Duration,
    http2: config::Http2,
    http2_requests: TaskPool<http2::near::Accepted>,
}

impl Http {
    /// For one of so many workers.
    pub(crate) fn new(shared: Shared, config: &config::Http, workers: usize) -> Self {
        let origins = origin::Origins::new(config, shared.metrics().memory.clone());
        Self {
            shared,
            origins,
            streams: kept::Streams::default(),
            budget: budget::Common::of_one_in(workers),
            copies: Cell::default(),
            pending_bytes: Semaphore::new(limits::HTTP_PENDING_UNREAD_BYTES_MAX),
            limits: Cell::new(config.into()),
            linger_time_max: config.http1.linger_time_max,
            http2: config.http2,
            http2_requests: TaskPool::default(),
        }
    }

    /// Ends what waits in vain for another request, for as long as it is polled.
    pub(crate) async fn keep_fresh(&self) {
        tokio::select! {
            () = self.sweep() => {}
            () = self.shared.draining() => {}
        }
        // The connections to peers end with their streams.
        self.streams.end_all();
    }

    async fn sweep(&self) {
        loop {
            tokio::time::sleep(limits::HTTP_ORIGIN_IDLE / 4).await;
            self.origins.close_expired();
            self.streams.end_expired();
        }
    }
}

#[cfg(test)]
mod tests;
