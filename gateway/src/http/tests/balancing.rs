//! TrafficPolicy: load balancing across endpoints and clusters.

use serde_json::json;

use super::traffic::{slow_server, stated};
use super::*;

/// Waits until the servers have received `count` requests in total.
async fn arrived(servers: &[&Server], count: usize) {
    let total = || servers.iter().map(|server| server.request_count()).sum::<usize>();
    until("the requests", || total() >= count).await;
}

#[tokio::test]
async fn least_request_avoids_a_slow_endpoint() {
    local(async {
        for cluster in ["east", "west"] {
            let (slow, _shut) = slow_server().await;
            let (quick, gate) = slow_server().await;
            let mut world = World::with(&[(cluster, &slow)]).await;
            world.serve_at(cluster, &[slow.origin.address, quick.origin.address]);
            world.traffic = json!({ "balancing": stated(json!({ "algorithm": "LeastRequest" })) });
            world.apply();
            let mut held = Vec::new();
            for count in 1..=6 {
                let mut client = Client::of(&world).await;
                client.send(&GET.replace("/reviews/1", "/slow")).await;
                arrived(&[&slow, &quick], count).await;
                held.push(client);
            }
            assert_eq!((slow.request_count(), quick.request_count()), (3, 3), "{cluster}");
            (0..3).for_each(|_| gate.notify_one());
            let mut client = Client::of(&world).await;
            // A completed request may still count as in flight when the next one arrives.
            for _ in 0..50 {
                client.send(GET).await;
                assert_eq!(client.response().await, (200, "served".into()), "{cluster}");
            }
            assert_eq!((slow.request_count(), quick.request_count()), (3, 53), "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_new_endpoint_gets_slow_start() {
    local(async {
        for cluster in ["east", "west"] {
            let old = Server::start(|_| text("old")).await;
            let new = Server::start(|_| text("new"));
            let new = new.await;
            let mut world = World::with(&[(cluster, &old)]).await;
            world.traffic = json!({ "balancing": stated(json!({ "slowStart": "15m" })) });
            world.apply();
            world.serve_at(cluster, &[old.origin.address, new.origin.address]);
            world.apply();
            let mut client = Client::of(&world).await;
            for _ in 0..400 {
                client.send(GET).await;
                assert_eq!(client.response().await.0, 200);
            }
            // Its full share would be half of the requests. Slow start begins at a tenth of that.
            let count = new.request_count();
            assert!((1..80).contains(&count), "{cluster} {count}");
        }
    })
    .await;
}

#[tokio::test]
async fn failover_does_not_exceed_the_remaining_clusters_capacity() {
    local(async {
        let lost = Server::start(|_| text("served"));
        let left = Server::start(|_| text("served"));
        let lost = lost.await;
        let left = left.await;
        let mut world = World::with(&[("west", &lost), ("vms", &left)]).await;
        world.order = vec!["west".parse().expect("a name")];
        // Low enough that one client exceeds it on a busy machine.
        let capacity = json!({ "vms": { "requestsPerSecond": 20 } });
        world.traffic = json!({ "capacity": stated(capacity) });
        world.apply();
        let mut client = Client::of(&world).await;
        for _ in 0..200 {
            client.send(GET).await;
            assert_eq!(client.response().await, (200, "served".into()));
        }
        assert_eq!((lost.request_count(), left.request_count()), (200, 0));

        world.gateways.get_mut("west").expect("there").halt();
        let began = Instant::now();
        let mut served = 0;
        let mut refused = 0;
        while refused < 200 {
            client.send(GET).await;
            let head = client.head().await;
            let mut content = vec![0; content_length(&head)];
            client.stream.read_exact(&mut content).await.expect("content");
            if head.starts_with("HTTP/1.1 200 ") {
                served += 1;
                continue;
            }
            refused += 1;
            assert!(head.starts_with("HTTP/1.1 503 "), "{head}");
            assert!(head.contains("\r\nretry-after: 1\r\n"), "{head}");
            assert!(content.starts_with(b"RIA2013 "), "{}", String::from_utf8_lossy(&content));
        }
        // The limit allows a burst of 10 requests.
        let most = 20.0 * began.elapsed().as_secs_f64() + 10.0 + 1.0;
        let count = left.request_count();
        assert_eq!(count, served);
        assert!(f64::from(u32::try_from(count).expect("few")) <= most, "{count} of {most}");
    })
    .await;
}

#[tokio::test]
async fn requests_over_the_local_capacity_spill_to_another_cluster() {
    local(async {
        let here = slow_server().await;
        let there = Server::start(|_| text("there")).await;
        let (here, gate) = here;
        let mut world = World::with(&[("east", &here), ("west", &there)]).await;
        world.traffic = json!({ "capacity": stated(json!({ "east": { "requestsInFlight": 1 } })) });
        world.apply();
        let mut slow = Client::of(&world).await;
        slow.send(&GET.replace("/reviews/1", "/slow")).await;
        arrived(&[&here], 1).await;
        let mut client = Client::of(&world).await;
        for request in [GET, POST] {
            client.send(request).await;
            assert_eq!(client.response().await, (200, "there".into()));
        }
        gate.notify_one();
        assert_eq!(slow.response().await, (200, "served".into()));
    })
    .await;
}
