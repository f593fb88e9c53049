//! Streams to peer gateways that have carried a request and wait for the next.
//!
//! To open a stream and to have its header believed costs both gateways more than a small request,
//! so that a stream carries one after another: those that go the same way for the same caller.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;

use crate::limits;
use rialto_types::id::{ServiceName, SpiffeId};
use tokio::time::Instant;

use crate::tunnel::pool::{Opened, PeerId};

/// What a stream's header says of every request on it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Way {
    pub(super) peer: PeerId,
    pub(super) service: ServiceName,
    pub(super) port: u16,
    pub(super) backend: ServiceName,
    pub(super) backend_port: u16,
    pub(super) caller: Option<SpiffeId>,
    pub(super) affinity: Option<u64>,
    pub(super) is_http2: bool,
}

/// The streams of one worker that go the same way.
#[derive(Debug)]
pub(super) struct Lane {
    way: Way,
    idle: RefCell<Vec<Idle>>,
}

#[derive(Debug)]
struct Idle {
    opened: Opened,
    /// When it was opened.
    since: Instant,
}

/// The streams of one worker that wait.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    lanes: RefCell<HashMap<Way, Rc<Lane>>>,
    count: Cell<usize>,
    has_ended: Cell<bool>,
}

impl Lane {
    pub(super) fn way(&self) -> &Way {
        &self.way
    }
}

impl Streams {
    pub(super) fn lane(&self, way: Way) -> Rc<Lane> {
        let mut lanes = self.lanes.borrow_mut();
        if let Some(lane) = lanes.get(&way) {
            return Rc::clone(lane);
        }
        let lane = Rc::new(Lane { way: way.clone(), idle: RefCell::default() });
        lanes.insert(way, Rc::clone(&lane));
        lane
    }

    /// The stream that waits for the shortest time, on a connection that nothing holds up, and when
    /// it was opened.
    pub(super) fn take(&self, lane: &Lane) -> Option<(Opened, Instant)> {
        loop {
            let Idle { opened, since } = lane.idle.borrow_mut().pop()?;
            self.count.set(self.count.get() - 1);
            let load = opened.connection.load();
            if is_usable(&opened) && load.blocked() == 0 && load.bulk() == 0 {
                return Some((opened, since));
            }
            end(opened);
        }
    }

    /// `opened` stands behind a whole response.
    pub(super) fn put(&self, lane: &Lane, opened: Opened, since: Instant) {
        // What has moved may lie beside bulk.
        let is_over = self.has_ended.get()
            || opened.send.has_moved()
            || opened.recv.has_moved()
            || since.elapsed() >= limits::HTTP_STREAM_TIME_MAX;
        if is_over || self.count.get() >= limits::HTTP_STREAMS_IDLE_MAX {
            return end(opened);
        }
        self.count.set(self.count.get() + 1);
        lane.idle.borrow_mut().push(Idle { opened, since });
    }

    pub(super) fn end_expired(&self) {
        self.end_if(|idle| {
            idle.since.elapsed() >= limits::HTTP_STREAM_TIME_MAX || !is_usable(&idle.opened)
        });
    }

    /// Ends all, now and from here on.
    pub(super) fn end_all(&self) {
        self.has_ended.set(true);
        self.end_if(|_| true);
    }

    fn end_if(&self, is_over: impl Fn(&mut Idle) -> bool) {
        let mut count = 0;
        self.lanes.borrow_mut().retain(|_, lane| {
            let mut idle = lane.idle.borrow_mut();
            idle.extract_if(.., &is_over).for_each(|idle| end(idle.opened));
            count += idle.len();
            !idle.is_empty() || Rc::strong_count(lane) > 1
        });
        self.count.set(count);
    }

    #[cfg(test)]
    pub(crate) fn idle_count(&self) -> usize {
        self.count.get()
    }
}

fn is_usable(opened: &Opened) -> bool {
    !opened.connection.is_closed() && !opened.connection.load().is_retired()
}

/// In order: a stream that is dropped unfinished is a request that broke off.
fn end(mut opened: Opened) {
    // Whoever has lost the connection needs no end.
    let _ = opened.send.finish();
}
