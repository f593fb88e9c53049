//! Checks the local table's endpoint addresses, away from the workers.

use std::sync::Arc;

use rialto_routing::health::shared_addresses;

use super::GatewayControl;
use crate::limits;
use crate::shared::Tables;

impl GatewayControl {
    /// Reports the endpoints that two workspaces claim.
    pub(super) async fn check_addresses(self: Arc<Self>) {
        loop {
            self.tables_changed.notified().await;
            tokio::time::sleep(limits::ADDRESS_CHECK_INTERVAL).await;
            let tables = self.workers.request_first(|it| it.shared.tables.with(Tables::clone));
            let Ok(Tables { snapshot, local, .. }) = tables.await else { continue };
            let owners = snapshot.owners.as_ref();
            let found = owners.and_then(|owners| shared_addresses(&owners.workspaces, &local));
            if self.metrics.shared_addresses.send_replace(found.clone()) != found {
                // An error only means that the gateway is stopping.
                let _ = self.workers.request_first(|worker| worker.update_findings()).await;
            }
        }
    }
}
