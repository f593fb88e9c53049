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

/// Writes until every buffer on the way is full, and then resets the connection.
async fn flood_and_reset(mut sender: TcpStream) {
    let block = [0; 64 * 1024];
    while timeout(Duration::from_millis(300), sender.write_all(&block)).await.is_ok() {}
    crate::socket::reset(&sender);
}

#[tokio::test]
async fn a_reset_reaches_a_stalled_reader_and_is_an_error_only_if_the_endpoint_sent_it() {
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
            let (sender, reader) = if is_upload { (client, endpoint) } else { (endpoint, client) };
            flood_and_reset(sender).await;
            reader.ready(Interest::ERROR).await.expect("reset without having read");

            let east = &world.gateways["east"];
            let now = std::time::Instant::now();
            let report = east.worker.shared().traffic().report(&[], &east.metrics.traffic, now);
            let mut counts = rialto_types::traffic::Counts::default();
            report.entries.iter().for_each(|entry| counts.merge(&entry.counts));
            let expected = (1, u64::from(!is_upload), 0);
            assert_eq!((counts.requests, counts.errors, counts.refused), expected, "{cluster}");
        }
    })
    .await;
}
