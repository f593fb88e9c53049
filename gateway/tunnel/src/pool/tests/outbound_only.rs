//! Peers that a worker cannot dial: borrowed and relayed connections.

use super::*;

impl Gateway {
    fn as_outbound_only(&self) -> (PeerId, GatewayAddress) {
        let address =
            GatewayAddress { address: GatewayAddress::OUTBOUND_ONLY, ..self.advertised() };
        (self.id.clone(), address)
    }

    /// Serves streams as a worker does, and accepts each flow with the name of its peer.
    fn serve(self) -> TunnelPool {
        let Self { pool, mut events, .. } = self;
        let serving = pool.clone();
        tokio::task::spawn_local(async move {
            while let Some(event) = events.recv().await {
                if let Some((peer, send, recv)) = stream(event) {
                    tokio::task::spawn_local(serve_stream(serving.clone(), peer, send, recv));
                }
            }
        });
        pool
    }
}

async fn serve_stream(pool: TunnelPool, peer: PeerId, mut send: SendStream, mut recv: RecvStream) {
    let response = match header::read_first(&mut recv).await {
        Ok(FirstHeader::Flow(_)) => Bytes::from(peer.to_string()),
        Ok(FirstHeader::Relay(target)) => match pool.open_relay_target(target).await {
            Ok(to_target) => return drop(pool.relay((send, recv), to_target, drop).await),
            Err(refusal) => OpenResponse::Refused(refusal).encode(),
        },
        Ok(FirstHeader::Relayed) => return pool.accept_relayed(&peer, send, recv).await,
        Ok(FirstHeader::Migration(_)) | Err(_) => return,
    };
    send.write_chunk(response).await.expect("writes");
    send.finish().expect("finishes");
}

/// Whom the peer takes for the caller of a flow.
async fn caller_seen_by(pool: &TunnelPool, peer: &PeerId) -> Bytes {
    let mut opened = pool.open_flow(peer, &open_header()).await.expect("opens");
    opened.recv.read_chunk().await.expect("reads").expect("a name")
}

fn hub_cluster() -> BTreeSet<ClusterName> {
    ["hub".parse().expect("valid")].into()
}

/// `left` and `right` are outbound only, and connected to `hub`.
fn three_clusters(transport: TransportKind) -> [Gateway; 3] {
    let authority = Authority::new();
    let [left, right, hub] =
        ["left", "right", "hub"].map(|name| Gateway::start(transport, &authority, name, "g"));
    let to_hub = (hub.id.clone(), hub.advertised());
    left.pool.set_peers(&[to_hub.clone(), right.as_outbound_only()].into());
    right.pool.set_peers(&[to_hub].into());
    hub.pool.set_peers(&[left.as_outbound_only(), right.as_outbound_only()].into());
    [left, right, hub]
}

#[tokio::test]
async fn a_worker_borrows_the_connections_and_reports_that_another_has_accepted() {
    local(async |transport| {
        let authority = Authority::new();
        let siblings = SharedConnections::default();
        let [first, mut second] = [(); 2].map(|()| {
            Gateway::start_worker(
                transport,
                &authority,
                ("hub", "g"),
                |_| true,
                Some(siblings.clone()),
            )
        });
        let site = Gateway::start(transport, &authority, "site", "g");
        site.pool.publish_report(report(&[1]));
        for worker in [&first, &second] {
            worker.pool.set_peers(&[site.as_outbound_only()].into());
        }
        site.dial(&first);
        let (id, site) = (site.id.clone(), site.serve());

        second.receives(&id, &report(&[1])).await;
        until("a borrowed connection", || second.pool.is_connected(&id)).await;
        assert_eq!(caller_seen_by(&second.pool, &id).await, first.id.to_string());
        assert!(second.pool.connections().iter().all(|it| it.borrowed));

        site.announce_draining();
        second.until(|event| matches!(event, PoolEvent::Draining { .. }).then_some(())).await;
        site.close("stopped").await;
        until("the borrowed connections' end", || second.pool.connections().is_empty()).await;
    })
    .await;
}

#[tokio::test]
async fn a_relayed_connection_has_the_identities_of_its_ends_and_closes_with_the_permission() {
    local(async |transport| {
        let gateways = three_clusters(transport);
        let [left_id, right_id, hub_id] = gateways.each_ref().map(|it| it.id.clone());
        let peers_of_right = [gateways[0].as_outbound_only(), (hub_id, gateways[2].advertised())];
        let [left, right, hub] = gateways.map(Gateway::serve);
        left.set_relays(hub_cluster(), false);
        right.set_relays(hub_cluster(), false);
        hub.set_relays(BTreeSet::new(), true);
        until("the relay", || left.is_connected(&right_id) && right.is_connected(&left_id)).await;
        assert_eq!(caller_seen_by(&left, &right_id).await, left_id.to_string());
        assert_eq!(caller_seen_by(&right, &left_id).await, right_id.to_string());
        // A reload waits for it, also at the end that has not dialled.
        right.set_peers(&peers_of_right.into());
        assert!(right.dialled_peers().contains(&left_id));

        // The ends still believe that it may relay.
        hub.set_relays(BTreeSet::new(), false);
        until("the relayed connection's end", || !left.is_connected(&right_id)).await;
    })
    .await;
}

#[tokio::test]
async fn both_the_relay_and_the_target_must_know_it_as_a_relay() {
    for is_known_to_hub in [false, true] {
        local(async |transport| {
            let [mut left, right, hub] = three_clusters(transport);
            let right_id = right.id.clone();
            let [right, hub] = [right, hub].map(Gateway::serve);
            match is_known_to_hub {
                true => hub.set_relays(BTreeSet::new(), true),
                false => right.set_relays(hub_cluster(), false),
            }
            until("the hub's connection", || hub.is_connected(&right_id)).await;
            left.pool.set_relays(hub_cluster(), false);
            let error = left.until(dial_failed).await.to_string();
            assert_eq!(error.contains("this cluster is not a relay"), !is_known_to_hub, "{error}");
            assert!(!left.pool.is_connected(&right_id));
        })
        .await;
    }
}
