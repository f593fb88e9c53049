//! A peer that stops responding.

use super::*;

#[tokio::test]
async fn new_flows_avoid_an_unresponsive_peer_while_its_connections_stay_open() {
    for transport in TRANSPORTS {
        let test = async {
            let authority = Authority::new();
            let mut east = Gateway::start(transport, &authority, "east", "a");
            let west = Gateway::start(transport, &authority, "west", "b");
            east.dial(&west);
            east.up(2).await;

            west.pool.endpoint().freeze();
            until("the peer is avoided", || east.pool.suspects().contains(&west.id)).await;
            assert_eq!(east.pool.connections().len(), 2, "{transport}");
            assert!(east.pool.is_connected(&west.id), "{transport}");
        };
        LocalSet::new().run_until(test).await;
    }
}

/// The peer may have opened streams that have not arrived.
#[tokio::test]
async fn a_connection_that_is_retired_during_an_outage_stays_open() {
    local(async |transport| {
        let authority = Authority::new();
        let mut east = Gateway::start(transport, &authority, "east", "a");
        let west = Gateway::start(transport, &authority, "west", "b");
        east.dial(&west);
        east.up(2).await;

        west.pool.endpoint().freeze();
        east.pool.inner.peers.borrow_mut().values_mut().for_each(|it| it.retire_if(|_| true));
        let pooled = east.pool.inner.peers.borrow()[&west.id].connections[0].connection.clone();
        tokio::select! {
            () = pooled.stalled() => {}
            reason = pooled.closed() => panic!("{transport}: {reason:?}"),
        }
    })
    .await;
}

#[tokio::test]
async fn a_peer_is_given_up_early_if_another_gateway_of_its_cluster_responds() {
    let test = async {
        let authority = Authority::new();
        let [mut east, silent, alive] = [("east", "a"), ("west", "b"), ("west", "c")]
            .map(|(cluster, id)| Gateway::start(TransportKind::Quic, &authority, cluster, id));
        silent.dial(&east);
        alive.dial(&east);
        east.up(4).await;
        let flow = east.pool.open(&silent.id).await.expect("opens");
        silent.pool.endpoint().freeze();
        assert_eq!(flow.connection.closed().await, ConnectionLost::ClosedLocally);
        assert!(east.pool.is_connected(&alive.id));
    };
    LocalSet::new().run_until(test).await;
}
