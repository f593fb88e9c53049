//! Connections that one end resets.

use tokio::io::Interest;

use super::*;

/// Returns the endpoint's end of each connection, from which nothing is read.
async fn idle_origin() -> (Origin, mpsc::Receiver<TcpStream>) {
    let (accepted, connections) = mpsc::channel(1);
    let origin = Origin::start(move |stream| {
        accepted.try_send(stream).expect("one connection");
        async {}
    });
    (origin.await, connections)
}

/// Writes until every buffer on the path is full, and returns the byte count.
async fn flood(sender: &mut TcpStream) -> usize {
    let mut sent = 0;
    while let Ok(written) = timeout(Duration::from_millis(300), sender.write(&[0; 65536])).await {
        sent += written.expect("writes");
    }
    sent
}

/// Whether the kernel's table shows the socket in the state FIN-WAIT-2.
fn is_fin_acknowledged(socket: &TcpStream) -> bool {
    let port = |address: std::io::Result<SocketAddr>| address.expect("connected").port();
    let own = port(socket.local_addr());
    let peer = port(socket.peer_addr());
    let table = std::fs::read_to_string("/proc/net/tcp").expect("on Linux");
    table.contains(&format!(":{own:04X} 0100007F:{peer:04X} 05 "))
}

#[tokio::test]
async fn a_reset_reaches_a_stalled_reader_and_is_an_error_only_from_the_endpoint() {
    local(async {
        for (cluster, is_upload) in
            [("east", true), ("west", true), ("east", false), ("west", false)]
        {
            let mut world = World::new(&["east", "west"]);
            let (origin, mut connections) = idle_origin().await;
            world.serve(cluster, &origin);
            world.start().await;
            let client = world.connect("east").await;
            let endpoint = connections.recv().await.expect("connected");
            let (mut sender, reader) =
                if is_upload { (client, endpoint) } else { (endpoint, client) };
            flood(&mut sender).await;
            rialto_gateway_io::socket::reset_on_drop(&sender);
            drop(sender);
            reader.ready(Interest::ERROR).await.expect("reset without having read");

            let east = &world.gateways["east"];
            let now = std::time::Instant::now();
            let report =
                east.worker.shared.telemetry.traffic.take_report(&[], &east.metrics.traffic, now);
            let mut counts = rialto_types::traffic::TrafficCounts::default();
            report.entries.iter().for_each(|entry| counts.merge(&entry.counts));
            let expected = (1, u64::from(!is_upload), 0);
            assert_eq!((counts.requests, counts.errors, counts.refused), expected, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_stalled_reader_gets_all_data_before_a_fin_even_if_a_reset_follows() {
    local(async {
        let mut world = World::new(&["east"]);
        let (origin, mut connections) = idle_origin().await;
        world.serve("east", &origin);
        world.start().await;
        let mut client = world.connect("east").await;
        let mut endpoint = connections.recv().await.expect("connected");
        let sent = flood(&mut endpoint).await;
        endpoint.shutdown().await.expect("a FIN behind the data");
        // Reads just enough for the rest and the FIN to reach the gateway's socket.
        let mut received = 0;
        while !is_fin_acknowledged(&endpoint) {
            received += client.read(&mut [0; 16384]).await.expect("reads");
        }
        rialto_gateway_io::socket::reset_on_drop(&endpoint);
        drop(endpoint);
        let stall = timeout(
            2 * rialto_gateway_relay::limits::RELAY_BROKEN_GRACE,
            client.ready(Interest::ERROR),
        )
        .await;
        stall.expect_err("the client is not reset");
        assert_eq!(received + read_all(&mut client).await.expect("a FIN").len(), sent);
    })
    .await;
}

#[tokio::test]
async fn a_flow_that_outlasts_the_drain_is_reset_on_both_ends() {
    local(async {
        for (cluster, stopping) in [("east", "east"), ("west", "east"), ("west", "west")] {
            let mut world = World::new(&["east", "west"]);
            let (origin, mut connections) = idle_origin().await;
            world.serve(cluster, &origin);
            world.start().await;
            let mut client = world.connect("east").await;
            let mut endpoint = connections.recv().await.expect("connected");
            endpoint.write_all(b"begun").await.expect("writes");
            client.read_exact(&mut [0; 5]).await.expect("relayed");
            let gateway = world.gateways.get_mut(stopping).expect("there");
            gateway.stop_within(Duration::ZERO).await.expect("stops");
            for socket in [&mut client, &mut endpoint] {
                assert!(read_all(socket).await.is_err(), "a FIN: {cluster}, {stopping}");
            }
        }
    })
    .await;
}
