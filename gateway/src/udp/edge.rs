//! Routes a UDP flow that arrives at an edge's listener.

use std::sync::Arc;

use rialto_types::edge::ListenerProtocol;
use rialto_types::service::Transport;
use tokio::time::timeout;

use super::client::UdpClient;
use super::outbound;
use crate::edge::{ClientSlot, EdgeClient, EdgeView, RoutedConnection};
use crate::limits;
use crate::metrics::Side;
use crate::shared::WorkerState;

/// Serves a client's flow until it ends.
pub(crate) async fn serve(shared: &WorkerState, view: Arc<EdgeView>, mut client: UdpClient) {
    let routed = route(&view, &mut client);
    drop(view);
    match routed {
        Ok((_slot, routed)) => outbound::serve(shared, client, Some(&routed)).await,
        Err(reason) => {
            shared.metrics.count_refusal(Side::Near, reason);
            let _ = timeout(limits::UDP_REFUSED_TIME, client.discard_until_closed()).await;
        }
    }
}

/// Points `client` at its backend. The error is the `reason` metric label.
fn route(
    view: &EdgeView,
    client: &mut UdpClient,
) -> Result<(ClientSlot, RoutedConnection), &'static str> {
    let slot = view.admit_connection(client.source).ok_or("client_connections")?;
    view.state.count_connection(client.port, ListenerProtocol::Udp);
    let routed =
        RoutedConnection::new(view, EdgeClient::new(client.source, Transport::Udp, client.port))?;
    (client.service, client.port) = routed.backend.clone();
    Ok((slot, routed))
}
