//! What of a service is under way in one gateway, and who waits for it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::Waker;

use super::seats::{Seats, Used};

/// What of a service is under way in this process: all workers of a gateway hold the same snapshot,
/// and so count together. It says nothing that a policy does, so that all are equal.
#[derive(Debug, Clone, Default)]
pub struct Load(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    requests: AtomicU32,
    connections: AtomicU32,
    line: Line,
    retried: AtomicU32,
    seats: Seats,
    used: Used,
}

impl PartialEq for Load {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Load {}

/// What a service is asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Call {
    /// Of HTTP.
    Request,
    /// Carried as TCP.
    Connection,
}

/// A call that counts as under way for as long as this lives.
#[derive(Debug)]
pub struct UnderWay {
    load: Load,
    call: Call,
}

impl Load {
    /// Counts a call in, unless as many as `most` are under way.
    pub fn enter(&self, call: Call, most: u32) -> Option<UnderWay> {
        let take = |held: u32| (held < most).then(|| held + 1);
        let taken = self.count(call).fetch_update(Ordering::SeqCst, Ordering::SeqCst, take);
        taken.is_ok().then(|| UnderWay { load: self.clone(), call })
    }

    /// Whether a request waits that ranks at least as high. Ranks begin with 1.
    pub fn has_waiting(&self, rank: u32) -> bool {
        self.0.line.first.load(Ordering::SeqCst) >= rank
    }

    /// Has a request wait behind those of its rank, unless as many as `most` wait.
    pub fn line_up(&self, rank: u32, most: u32) -> Option<InLine> {
        let place = self.0.line.change(|places| {
            places.tickets += 1;
            let place = (Reverse(rank), places.tickets);
            (places.taken.len() < most as usize).then(|| {
                places.taken.insert(place, Waker::noop().clone());
                place
            })
        });
        Some(InLine { load: self.clone(), place: place? })
    }

    /// What is spent of the service's own retry budget.
    pub fn retried(&self) -> &AtomicU32 {
        &self.0.retried
    }

    pub(super) fn seats(&self) -> &Seats {
        &self.0.seats
    }

    pub(super) fn used(&self) -> &Used {
        &self.0.used
    }

    fn count(&self, call: Call) -> &AtomicU32 {
        match call {
            Call::Request => &self.0.requests,
            Call::Connection => &self.0.connections,
        }
    }
}

impl Drop for UnderWay {
    fn drop(&mut self) {
        self.load.count(self.call).fetch_sub(1, Ordering::SeqCst);
        self.load.0.line.wake_first();
    }
}

/// Requests that wait for room: the more important first, and then as they came.
#[derive(Debug, Default)]
struct Line {
    /// The rank of the first; 0 while nobody waits, which spares all others the lock.
    first: AtomicU32,
    places: Mutex<Places>,
}

#[derive(Debug, Default)]
struct Places {
    tickets: u64,
    taken: BTreeMap<Place, Waker>,
}

type Place = (Reverse<u32>, u64);

impl Line {
    fn change<T>(&self, change: impl FnOnce(&mut Places) -> T) -> T {
        let mut places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        let changed = change(&mut places);
        let first = places.taken.first_key_value().map_or(0, |((Reverse(rank), _), _)| *rank);
        self.first.store(first, Ordering::SeqCst);
        changed
    }

    fn wake_first(&self) {
        if self.first.load(Ordering::SeqCst) > 0
            && let Some(waker) = self.change(|places| places.taken.values().next().cloned())
        {
            waker.wake();
        }
    }
}

/// A request that stands in line for as long as this lives.
#[derive(Debug)]
pub struct InLine {
    load: Load,
    place: Place,
}

impl InLine {
    /// Whether nobody is before it. The waker is told when that, or the room, may have changed.
    pub fn is_first(&self, waker: &Waker) -> bool {
        self.load.0.line.change(|places| {
            places.taken.insert(self.place, waker.clone());
            places.taken.keys().next() == Some(&self.place)
        })
    }
}

impl Drop for InLine {
    fn drop(&mut self) {
        let line = &self.load.0.line;
        line.change(|places| places.taken.remove(&self.place));
        line.wake_first();
    }
}
