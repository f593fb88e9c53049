//! Rebalances flows across the connections to one peer gateway. Bulk flows migrate away from small
//! ones, and migrate back when they are no longer bulk. Busy flows also follow a switch of the
//! transport.

use rialto_types::error::Chain;
use tokio::sync::mpsc;

use super::{
    PeerConnection, PeerId, PeerState, RecvStream, SendStream, TunnelConnection, TunnelPool,
};
use crate::header::{self, MigrationHeader, OpenResponse, RefusalCode, StreamRefusal};
use crate::load::ConnectionLoad;
use crate::migration::MigrationRequest;

impl TunnelPool {
    pub(super) async fn run_migrations(self, mut requests: mpsc::Receiver<MigrationRequest>) {
        while let Some(request) = requests.recv().await {
            let peers = &self.inner.peers;
            let better = peers.borrow().values().find_map(|peer| better_connection(peer, &request));
            if let Some((connection, migration)) = better {
                self.spawn(migrate(request, connection, migration));
            }
        }
    }

    /// Handles a peer's request to continue one direction of a flow on this stream.
    pub async fn accept_migration(
        &self,
        peer: &PeerId,
        migration: MigrationHeader,
        mut send: SendStream,
        recv: RecvStream,
    ) {
        let connection = {
            let peers = self.inner.peers.borrow();
            let entries = peers.get(peer).map_or(&[][..], |peer| &peer.connections);
            let entry = entries.iter().find(|entry| entry.connection.id() == migration.connection);
            entry.map(|entry| entry.connection.clone())
        };
        let is_accepted = connection.is_some_and(|connection| {
            connection.load().migrations.hand_over(migration.stream, recv).is_ok()
        });
        let response = if is_accepted {
            OpenResponse::Accepted
        } else {
            OpenResponse::Refused(StreamRefusal::new(RefusalCode::BadHeader, "no flow to migrate"))
        };
        // The write fails only if the peer has stopped reading.
        if send.write_chunk(response.encode()).await.is_ok() {
            let _ = send.finish();
        }
    }
}

/// Finds a connection on which bulk and small flows interfere less than on the current one, or one
/// of the transport that has replaced it.
fn better_connection(
    peer: &PeerState,
    request: &MigrationRequest,
) -> Option<(TunnelConnection, MigrationHeader)> {
    let entry =
        peer.connections.iter().find(|entry| entry.connection.id() == request.connection)?;
    let remote = entry.remote?;
    let current = entry.connection.transport();
    let transport = match entry.connection.load().is_retired() {
        true => peer.best_connection()?.connection.transport(),
        false => current,
    };
    let is_eligible = |other: &&PeerConnection| {
        other.is_usable()
            && !other.is_suspect()
            && other.relay == entry.relay
            && other.connection.transport() == transport
            && other.remote.is_some_and(|other| other.worker == remote.worker)
    };
    let conflicts = |load: &ConnectionLoad| match request.is_bulk {
        true => load.halves().saturating_sub(load.bulk()),
        false => load.bulk(),
    };
    // Do not count the flow's own other direction.
    let here = conflicts(entry.connection.load()).saturating_sub(usize::from(request.is_bulk));
    let others = peer.connections.iter().filter(is_eligible).map(|other| &other.connection);
    let best = others.min_by_key(|other| conflicts(other.load()))?;
    let migration = MigrationHeader { connection: remote.connection, stream: request.stream };
    (transport != current || conflicts(best.load()) < here).then(|| (best.clone(), migration))
}

/// Migrates the flow to `connection` if the peer accepts.
async fn migrate(
    request: MigrationRequest,
    connection: TunnelConnection,
    migration: MigrationHeader,
) {
    let Ok((mut send, mut recv)) = connection.open().await else { return };
    if send.write_chunk(migration.encode()).await.is_err() {
        return;
    }
    match header::read_response(&mut recv).await {
        Ok(OpenResponse::Accepted | OpenResponse::Reusable) => {
            if let Err(mut send) = request.reply.send(send) {
                // The flow has ended, and the peer expects the end on the new stream.
                let _ = send.finish();
            }
        }
        Ok(OpenResponse::Refused(refusal)) => tracing::debug!(%refusal, "flow migration refused"),
        Err(error) => tracing::debug!(error = %Chain(&error), "flow migration failed"),
    }
}
