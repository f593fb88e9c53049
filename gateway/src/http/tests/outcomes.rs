//! Traffic metrics count each request by its outcome for the caller.

use rialto_types::traffic::TrafficCounts;

use super::policies::{STREAM, stalling};
use super::*;

/// The counts after a caller has waited for `wait` and then reset its connection.
async fn left_after(
    cluster: &'static str,
    response: &'static str,
    wait: Duration,
) -> TrafficCounts {
    let (origin, progress) = stalling(response).await;
    let mut world = World::of(&[]);
    world.serve(cluster, &origin);
    world.start().await;
    let mut client = Client::of(&world).await;
    client.send(GET).await;
    progress.notified().await;
    if !response.is_empty() {
        client.head().await;
    }
    let patience = tokio::time::timeout(wait, read_all(&mut client.stream)).await;
    patience.expect_err("the response never ends");
    rialto_gateway_io::socket::reset_on_drop(&client.stream);
    drop(client);
    // The source gateway has counted the request by the time the endpoint sees the disconnect.
    progress.notified().await;
    counts(&world)
}

/// The source gateway's counts since the previous call.
pub(super) fn counts(world: &World) -> TrafficCounts {
    let east = &world.gateways["east"];
    let now = std::time::Instant::now();
    let report = east.worker.shared.telemetry.traffic.take_report(&[], &east.metrics.traffic, now);
    let mut counts = TrafficCounts::default();
    report.entries.iter().for_each(|entry| counts.merge(&entry.counts));
    counts
}

#[tokio::test]
async fn a_hung_request_counts_as_failed_and_a_cancelled_stream_as_served() {
    local(async {
        for cluster in ["east", "west"] {
            let hung = left_after(cluster, "", Duration::from_millis(100)).await;
            assert_eq!((hung.requests, hung.errors, hung.refused), (1, 1, 0), "{cluster}");
            let stream = left_after(cluster, STREAM, Duration::from_millis(100)).await;
            assert_eq!((stream.requests, stream.errors, stream.refused), (1, 0, 0), "{cluster}");
            let half = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nx";
            let stalled = left_after(cluster, half, Duration::from_millis(300)).await;
            assert_eq!((stalled.requests, stalled.errors), (1, 1), "{cluster}");
            assert_eq!(stalled.bytes_to_client, 1, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_rate_limited_request_counts_as_refused_whichever_gateway_limits_it() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|_| text("")).await;
            let mut world = World::of(&[(cluster, &server)]);
            let limit = serde_json::json!([{ "requests": 1, "per": "1h", "burst": 1 }]);
            world.traffic = serde_json::json!({ "limits": { "policy": "p", "says": limit } });
            world.start().await;
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            assert_eq!(client.response().await.0, 200);
            client.send(&GET.replace("Host", "Connection: close\r\nHost")).await;
            let response = read_all(&mut client.stream).await.expect("an end");
            let response = String::from_utf8_lossy(&response);
            assert!(
                response.contains(" 429 ") && response.contains("retry-after: 3"),
                "{response}"
            );
            let counts = counts(&world);
            assert_eq!((counts.requests, counts.errors, counts.refused), (2, 0, 1), "{cluster}");
            let statuses = Vec::from_iter(counts.statuses.iter());
            assert_eq!(statuses, [([429, 0, 2015].into(), 1)], "{cluster}");
        }
    })
    .await;
}
