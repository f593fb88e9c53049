//! Selects one Gateway's table for the stream of an edge.

use std::sync::Arc;

use rialto_types::edge::EdgeTable;
use rialto_types::id::GatewayName;
use rialto_wire::grpc::EdgeDocument;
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

    /// Waits until the Gateway's table differs from the one last returned. A deleted Gateway has an
    /// empty table, which closes the edge's listeners. Cancel-safe.
    pub(super) async fn next(&mut self) -> EdgeDocument {
        while let Some(gateway) = &self.gateway
            && self.tables.changed().await.is_ok()
        {
            let Some(tables) = self.tables.borrow_and_update().clone() else { continue };
            let table = match tables.get(gateway) {
                Some(Some(table)) => table.clone(),
                Some(None) => continue,
                None => Arc::new(empty_table(gateway)),
            };
            if self.sent.as_ref() != Some(&table) {
                return EdgeDocument::from_table(self.sent.insert(table));
            }
        }
        std::future::pending().await
    }
}
