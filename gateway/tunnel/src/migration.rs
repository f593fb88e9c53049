//! Migrates one direction of a flow to another connection without losing or duplicating bytes.
//!
//! ```text
//!  sender                                                  receiver
//!  wants to leave connection A  ── MigrationHeader on B ─> holds B's stream until A's ends
//!  keeps writing to A           <─ Accepted on B ────────
//!  finishes A's stream, writes to B's                      reads A's to its end, then B's
//! ```
//!
//! If the migration is refused or B is lost before the response, the flow stays on A. A flow that
//! ends during a migration ends both streams.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::{ConnectionId, ConnectionLoad, RecvStream, SendStream};

/// A sending half's request for a better connection. Without a reply, the flow stays where it is.
#[derive(Debug)]
pub(crate) struct MigrationRequest {
    pub(crate) connection: ConnectionId,
    /// The stream's ID on that connection, the same on both sides.
    pub(crate) stream: u64,
    pub(crate) is_bulk: bool,
    pub(crate) reply: oneshot::Sender<SendStream>,
}

/// The migration state of one connection.
#[derive(Debug, Default)]
pub(crate) struct Migrations {
    /// Unset if the peer does not support migration.
    requests: OnceLock<(ConnectionId, mpsc::Sender<MigrationRequest>)>,
    /// Receiving halves that can be migrated, by stream ID.
    receivers: Mutex<BTreeMap<u64, oneshot::Sender<RecvStream>>>,
}

impl Migrations {
    /// Enables migration for this connection's flows.
    pub(crate) fn enable(
        &self,
        connection: ConnectionId,
        requests: mpsc::Sender<MigrationRequest>,
    ) {
        // Set once, when the peer's `Hello` arrives.
        let _ = self.requests.set((connection, requests));
    }

    /// Requests a migration. The returned channel yields the replacement stream, if there is one.
    pub(crate) fn request(
        &self,
        stream: u64,
        is_bulk: bool,
    ) -> Option<oneshot::Receiver<SendStream>> {
        let (connection, requests) = self.requests.get()?;
        let (reply, next) = oneshot::channel();
        let request = MigrationRequest { connection: *connection, stream, is_bulk, reply };
        requests.try_send(request).ok()?;
        Some(next)
    }

    /// Passes the replacement stream to the registered receiving half. Returns it if there is none.
    pub(crate) fn hand_over(&self, stream: u64, next: RecvStream) -> Result<(), Box<RecvStream>> {
        let receiver = self.receivers.lock().remove(&stream);
        match receiver {
            Some(half) => half.send(next).map_err(Box::new),
            None => Err(Box::new(next)),
        }
    }
}

/// Registers a receiving half for migration until it is dropped.
#[derive(Debug)]
pub(crate) struct MigrationSlot {
    load: Arc<ConnectionLoad>,
    stream: u64,
    next: oneshot::Receiver<RecvStream>,
    /// The replacement, if it was polled before the current stream ended.
    arrived: Option<Box<RecvStream>>,
}

impl MigrationSlot {
    /// `None` if the peer does not support migration.
    pub(crate) fn register(load: &Arc<ConnectionLoad>, stream: u64) -> Option<Self> {
        load.migrations.requests.get()?;
        let (half, next) = oneshot::channel();
        load.migrations.receivers.lock().insert(stream, half);
        Some(Self { load: Arc::clone(load), stream, next, arrived: None })
    }

    /// Takes the replacement stream, if one has arrived. Call it when the current stream has ended.
    pub(crate) fn take(&mut self) -> Option<RecvStream> {
        self.arrived.take().map(|next| *next).or_else(|| self.next.try_recv().ok())
    }

    /// Resolves once the replacement stream has arrived, and leaves it in place.
    pub(crate) fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<&mut RecvStream> {
        if !self.next.is_terminated() {
            self.arrived = ready!(Pin::new(&mut self.next).poll(context)).ok().map(Box::new);
        }
        self.arrived.as_deref_mut().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for MigrationSlot {
    fn drop(&mut self) {
        self.load.migrations.receivers.lock().remove(&self.stream);
    }
}
