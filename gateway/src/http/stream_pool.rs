//! Pools of idle tunnel streams to peer gateways, for reuse by later requests.
//!
//! Opening a stream and verifying its header costs both gateways more than a small request does. A
//! stream therefore carries consecutive requests that have the same caller and destination.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;

use rialto_gateway_io::clock;
use rialto_gateway_tunnel::pool::{OpenedStream, PeerId};
use rialto_types::id::{EndpointName, ServiceName, SpiffeId};
use tokio::time::Instant;

use crate::limits;

/// The stream header fields that all requests on a stream share.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct PoolKey {
    pub(super) peer: PeerId,
    pub(super) service: ServiceName,
    pub(super) endpoint: Option<EndpointName>,
    pub(super) port: u16,
    pub(super) backend: ServiceName,
    pub(super) backend_port: u16,
    pub(super) caller: Option<SpiffeId>,
    pub(super) has_certificate: bool,
    pub(super) affinity: Option<u64>,
    pub(super) is_http2: bool,
}

/// One worker's idle streams with the same key.
#[derive(Debug)]
pub(super) struct StreamPool {
    pub(super) key: PoolKey,
    idle: RefCell<Vec<IdleStream>>,
}

#[derive(Debug)]
struct IdleStream {
    opened: OpenedStream,
    opened_at: Instant,
}

/// All stream pools of one worker.
#[derive(Debug, Default)]
pub(crate) struct StreamPools {
    pools: RefCell<HashMap<PoolKey, Rc<StreamPool>>>,
    /// The idle streams of all pools.
    pub(super) count: Cell<usize>,
    is_closed: Cell<bool>,
}

impl StreamPools {
    pub(super) fn get_or_create(&self, key: PoolKey) -> Rc<StreamPool> {
        let mut pools = self.pools.borrow_mut();
        if let Some(pool) = pools.get(&key) {
            return Rc::clone(pool);
        }
        let pool = Rc::new(StreamPool { key: key.clone(), idle: RefCell::default() });
        pools.insert(key, Rc::clone(&pool));
        pool
    }

    /// Returns the most recently used stream whose connection has no blocked or bulk streams, and
    /// the time it was opened.
    pub(super) fn checkout(&self, pool: &StreamPool) -> Option<(OpenedStream, Instant)> {
        loop {
            let IdleStream { opened, opened_at } = pool.idle.borrow_mut().pop()?;
            self.count.set(self.count.get() - 1);
            let load = opened.connection.load();
            if is_usable(&opened) && load.blocked() == 0 && load.bulk() == 0 {
                return Some((opened, opened_at));
            }
            close(opened);
        }
    }

    /// Returns a stream to the pool. Its last response must have been read completely.
    pub(super) fn checkin(&self, pool: &StreamPool, opened: OpenedStream, opened_at: Instant) {
        // A migrated stream may share its connection with bulk traffic.
        let is_expired = self.is_closed.get()
            || opened.send.has_migrated()
            || opened.recv.has_migrated()
            || clock::for_timer(clock::coarse()) - opened_at >= limits::HTTP_STREAM_TIME_MAX;
        if is_expired || self.count.get() >= limits::HTTP_STREAMS_IDLE_MAX {
            return close(opened);
        }
        self.count.set(self.count.get() + 1);
        pool.idle.borrow_mut().push(IdleStream { opened, opened_at });
    }

    pub(super) fn close_expired(&self) {
        self.close_if(|idle| {
            idle.opened_at.elapsed() >= limits::HTTP_STREAM_TIME_MAX || !is_usable(&idle.opened)
        });
    }

    /// Closes all idle streams, and any that are returned later.
    pub(super) fn close_all(&self) {
        self.is_closed.set(true);
        self.close_if(|_| true);
    }

    fn close_if(&self, is_expired: impl Fn(&mut IdleStream) -> bool) {
        let mut count = 0;
        self.pools.borrow_mut().retain(|_, pool| {
            let mut idle = pool.idle.borrow_mut();
            idle.extract_if(.., &is_expired).for_each(|idle| close(idle.opened));
            count += idle.len();
            !idle.is_empty() || Rc::strong_count(pool) > 1
        });
        self.count.set(count);
    }
}

fn is_usable(opened: &OpenedStream) -> bool {
    let connection = &opened.connection;
    !connection.is_closed()
        && !connection.is_unresponsive()
        && !connection.load().is_retired()
        && !connection.load().is_last_resort()
}

/// Finishes the stream cleanly. The peer treats a stream that is dropped unfinished as an aborted
/// request.
fn close(mut opened: OpenedStream) {
    // This only fails if the stream or its connection is already closed.
    let _ = opened.send.finish();
}
