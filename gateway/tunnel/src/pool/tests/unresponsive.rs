//! A peer that stops responding behind a congested path.

use std::net::Ipv4Addr;

use super::*;

#[tokio::test]
async fn new_flows_avoid_an_unresponsive_peer_while_its_connections_stay_open() {
    for transport in TRANSPORTS {
        let test = async {
            let authority = Authority::new();
            let listen = (Ipv4Addr::LOCALHOST, 0).into();
            let options =
                TunnelOptions { transports: transport.into(), ..TunnelOptions::new(listen) };
            let bound = TunnelEndpoint::bind(&options, &authority.tls("a.east.rialto"));
            let mut east =
                Gateway::start_on(bound.expect("binds"), peer("east", "a"), |_| true, None);
            let west = Gateway::start(transport, &authority, "west", "b");
            east.dial(&west);
            east.up(2).await;

            let now = Instant::now().into_std();
            options.quic.congested_paths.lock().record(west.address().ip(), now);
            west.pool.endpoint().freeze();
            until("the peer is avoided", || east.pool.suspects().contains(&west.id)).await;
            assert_eq!(east.pool.connections().len(), 2, "{transport}");
            assert!(east.pool.is_connected(&west.id), "{transport}");
        };
        LocalSet::new().run_until(test).await;
    }
}
