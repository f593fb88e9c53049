//! What a destination gateway accepts from an edge.

use rialto_gateway_tunnel::header::{OpenResponse, RefusalCode, StreamMode, read_response};

use super::*;

#[tokio::test]
async fn an_edge_speaks_only_as_its_gateway_and_gets_no_calls() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("east", &echo);
        world.begin();
        // Before any handshake, west becomes an edge with the id of the gateway that east expects.
        let gateway: InstanceId = "g1".parse().expect("valid");
        let issuer = &world.issuers["west"];
        let id = SpiffeId::edge(issuer.domain(), &"books/public".parse().expect("valid"), &gateway);
        let request = KeyRequest::new().expect("a key");
        let hour = Duration::from_secs(3_600);
        let chain = issuer.sign(request.csr(), &id, [8; 16], hour, identity::now());
        let edge = &world.gateways["west"].worker;
        edge.identity.set_svid(request.into_svid(chain.expect("signs")).expect("fits"));
        let east = PeerId::new(name("east"), gateway.clone());
        until("the edge's tunnel", || edge.shared.pool.is_connected(&east)).await;

        for (path, expected) in [
            (Some("ns/books/gateway/public"), None),
            (Some("ns/books/gateway/other"), Some(RefusalCode::BadCaller)),
            (Some("ns/books/sa/productpage"), Some(RefusalCode::BadCaller)),
            (None, Some(RefusalCode::BadCaller)),
        ] {
            let caller = path.map(|path| format!("spiffe://west.rialto/{path}"));
            let header = OpenHeader {
                mode: StreamMode::Tcp,
                service: service(),
                port: PORT,
                backend: None,
                caller: caller.map(|text| text.parse().expect("valid")),
                has_certificate: false,
                hops: 1,
                flow: 1,
                deadline_ms: None,
                affinity: None,
                hostname: None,
            };
            let mut opened = edge.shared.pool.open_flow(&east, &header).await.expect("opens");
            let response = read_response(&mut opened.recv).await.expect("a response");
            let code = if let OpenResponse::Refused(it) = response { Some(it.code) } else { None };
            assert_eq!(code, expected, "{path:?}");
        }
        let impersonated = PeerId::new(name("west"), gateway);
        for worker in &world.gateways["east"].workers {
            assert!(!worker.shared.pool.is_connected(&impersonated));
        }
    })
    .await;
}
