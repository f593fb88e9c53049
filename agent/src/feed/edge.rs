//! Selects one Gateway's table for the stream of an edge.

use std::sync::Arc;

use rialto_types::edge::{EdgeChange, EdgeTable};
use rialto_types::format::Format;
use rialto_types::id::GatewayName;
use rialto_wire::grpc::EdgeDocument;
use rialto_wire::grpc::local_reply::Message;
use tokio::sync::watch;

use crate::edge::{EdgeTables, empty_table};

pub(super) struct EdgeSubscription {
    /// `None` for a gateway or DNS proxy.
    pub(super) gateway: Option<GatewayName>,
    tables: watch::Receiver<Option<EdgeTables>>,
    sent: Option<Arc<EdgeTable>>,
}

impl EdgeSubscription {
    pub(super) fn new(
        gateway: Option<GatewayName>,
        mut tables: watch::Receiver<Option<EdgeTables>>,
    ) -> Self {
        tables.mark_changed();
        Self { gateway, tables, sent: None }
    }

    /// Waits until the Gateway's table differs from the one last sent. A deleted Gateway has an
    /// empty table, which closes the edge's listeners. Cancel-safe.
    pub(super) async fn next(&mut self, reader: Format) -> Message {
        while let Some(gateway) = &self.gateway
            && self.tables.changed().await.is_ok()
        {
            let Some(tables) = self.tables.borrow_and_update().clone() else { continue };
            let table = match tables.get(gateway) {
                Some(Some(table)) => table.clone().for_reader(reader),
                Some(None) => continue,
                None => Arc::new(empty_table(gateway)),
            };
            match self.sent.replace(Arc::clone(&table)) {
                None => return Message::Edge(EdgeDocument::from_table(&table)),
                Some(before) if before == table => {}
                Some(before) => {
                    let change = EdgeChange::between(&before, &table);
                    return Message::EdgeChange(EdgeDocument::from_change(&change));
                }
            }
        }
        std::future::pending().await
    }
}
