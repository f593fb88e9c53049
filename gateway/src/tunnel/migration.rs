//! How one direction of a flow goes on over another connection, without a byte lost or doubled.
//!
//! ```text
//!  sender                                             receiver
//!  is bulk on A, beside others ── Continue, on B ──>  keeps B's stream for the end of A's
//!  writes on to A              <── Accepted, on B ──
//!  ends A's stream, writes to B's                     reads A's to its end, then B's
//! ```
//!
//! Refused, or lost before the answer, it stays where it is. A flow that ends meanwhile ends both
//! streams.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::{mpsc, oneshot};

use super::{ConnectionId, ConnectionLoad, RecvStream, SendStream};

/// A sending half asks whether it should go on elsewhere. Without an answer it stays.
#[derive(Debug)]
pub(super) struct MigrationRequest {
    pub(super) connection: ConnectionId,
    /// The stream's number on that connection, the same on both sides.
    pub(super) stream: u64,
    pub(super) is_bulk: bool,
    pub(super) reply: oneshot::Sender<SendStream>,
}

/// The moves of one connection's flows.
#[derive(Debug, Default)]
pub(super) struct Migrations {
    /// Unset where the peer cannot follow.
    requests: OnceLock<(ConnectionId, mpsc::Sender<MigrationRequest>)>,
    /// Receiving halves that may be continued, by the stream's number.
    receivers: Mutex<BTreeMap<u64, oneshot::Sender<RecvStream>>>,
}

impl Migrations {
    /// From here on its flows may move.
    pub(super) fn enable(
        &self,
        connection: ConnectionId,
        requests: mpsc::Sender<MigrationRequest>,
    ) {
        // Set once, with the peer's greeting.
        let _ = self.requests.set((connection, requests));
    }

    /// What will go on instead of the stream, if anything.
    pub(super) fn request(
        &self,
        stream: u64,
        is_bulk: bool,
    ) -> Option<oneshot::Receiver<SendStream>> {
        let (connection, requests) = self.requests.get()?;
        let (reply, next) = oneshot::channel();
        requests
            .try_send(MigrationRequest { connection: *connection, stream, is_bulk, reply })
            .ok()?;
        Some(next)
    }

    /// Gives the stream that goes on to the half that waits for it, or back if none does.
    pub(super) fn hand_over(&self, stream: u64, next: RecvStream) -> Result<(), Box<RecvStream>> {
        let receiver = self.receivers().remove(&stream);
        match receiver {
            Some(half) => half.send(next).map_err(Box::new),
            None => Err(Box::new(next)),
        }
    }

    fn receivers(&self) -> MutexGuard<'_, BTreeMap<u64, oneshot::Sender<RecvStream>>> {
        self.receivers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A receiving half's place among those that may be continued.
#[derive(Debug)]
pub(super) struct MigrationSlot {
    load: Arc<ConnectionLoad>,
    stream: u64,
    next: oneshot::Receiver<RecvStream>,
}

impl MigrationSlot {
    /// `None` where the peer does not move flows.
    pub(super) fn register(load: &Arc<ConnectionLoad>, stream: u64) -> Option<Self> {
        load.migrations.requests.get()?;
        let (half, next) = oneshot::channel();
        load.migrations.receivers().insert(stream, half);
        Some(Self { load: Arc::clone(load), stream, next })
    }

    /// What came to go on; asked when the stream has ended.
    pub(super) fn take(&mut self) -> Option<RecvStream> {
        self.next.try_recv().ok()
    }
}

impl Drop for MigrationSlot {
    fn drop(&mut self) {
        self.load.migrations.receivers().remove(&self.stream);
    }
}
