//! Route timeouts and retries.

use serde_json::json;

use super::*;

/// A service that sends the responses in `first` to the first requests, and `served` to all later
/// ones.
async fn failing(first: &[&str]) -> Server {
    let left = Rc::new(RefCell::new(first.iter().rev().map(|it| (*it).to_owned()).collect()));
    Server::start(move |_| {
        let next = RefCell::<Vec<String>>::borrow_mut(&left).pop();
        next.unwrap_or_else(|| text("served"))
    })
    .await
}

async fn world(cluster: &'static str, server: &Server, rule: RouteRule) -> World {
    let mut world = World::with(&[(cluster, server)]).await;
    world.rules = vec![rule];
    world.apply();
    world
}

fn retry(retry: serde_json::Value) -> RouteRule {
    let retry = serde_json::from_value(retry).expect("Gateway API's shape");
    RouteRule { retry: Some(retry), ..route() }
}

const BUSY: &str = "HTTP/1.1 503 Busy\r\nContent-Length: 4\r\n\r\nbusy";

#[tokio::test]
async fn a_request_is_retried_on_the_statuses_that_its_route_lists() {
    local(async {
        for cluster in ["east", "west"] {
            let server = failing(&[BUSY, BUSY, BUSY]).await;
            let rule = retry(json!({ "codes": [503], "attempts": 2, "backoff": "1ms" }));
            let world = world(cluster, &server, rule).await;
            let mut client = Client::of(&world).await;
            // The client gets the response to the last attempt.
            client.send(POST).await;
            assert_eq!(client.response().await, (503, "busy".into()));
            assert_eq!(server.request_count(), 3);
            assert!(server.requests.borrow().iter().all(|request| request.ends_with("hi")));
            client.send(POST).await;
            assert_eq!(client.response().await, (200, "served".into()));
            let reason = ReasonLabel { reason: "status" };
            assert_eq!(world.gateways["east"].metrics.retries.get_or_create(&reason).get(), 2);
        }
    })
    .await;
}

#[tokio::test]
async fn retries_are_limited_by_the_retry_budget_and_the_replay_buffer() {
    local(async {
        let server = Server::start(|_| BUSY.into()).await;
        let rule = retry(json!({ "codes": [503], "attempts": 7, "backoff": "0s" }));
        let world = world("west", &server, rule).await;
        let mut client = Client::of(&world).await;
        let content = "x".repeat(crate::limits::REPLAY_BYTES_MAX + 1);
        let head = POST.replace("h: 2\r\n\r\nhi", &format!("h: {}\r\n\r\n", content.len()));
        client.send(&format!("{head}{content}")).await;
        assert_eq!(client.response().await, (503, "busy".into()));
        assert_eq!(server.request_count(), 1, "more than is kept is sent once");

        let count = 100;
        for _ in 0..count {
            client.send(GET).await;
            assert_eq!(client.response().await, (503, "busy".into()));
        }
        let repeated = server.request_count() - 1 - count;
        let burst = rialto_types::limits::RETRY_BURST_DEFAULT as usize;
        assert!(repeated <= burst + count / 5, "{repeated} of {count}");
    })
    .await;
}

#[tokio::test]
async fn an_attempt_that_times_out_is_retried_if_safe() {
    local(async {
        for cluster in ["east", "west"] {
            for (request, expect) in [(GET, 200), (POST, 504)] {
                let server = failing(&[""]).await;
                let rule = RouteRule {
                    timeout: Some(Duration::from_secs(30)),
                    attempt_timeout: Some(Duration::from_millis(300)),
                    ..retry(json!({ "attempts": 1, "backoff": "1ms" }))
                };
                let world = world(cluster, &server, rule).await;
                let mut client = Client::of(&world).await;
                client.send(request).await;
                let (status, content) = client.response().await;
                assert_eq!(status, expect, "{cluster} {content}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_route_can_disable_retries() {
    local(async {
        let dying = Server::start(|_| "close".into()).await;
        let there = Server::start(|_| text("there")).await;
        let mut world = World::with(&[("east", &dying), ("west", &there)]).await;
        world.rules = vec![retry(json!({ "attempts": 0 }))];
        world.apply();
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        let (status, content) = client.response().await;
        assert_eq!(status, 502, "{content}");
        assert_eq!(there.request_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_retry_avoids_the_failed_endpoint_and_maps_grpc_statuses_to_http() {
    const UNAVAILABLE: &str = "HTTP/1.1 200 OK\r\ncontent-type: application/grpc\r\n\
                               grpc-status: 14\r\nContent-Length: 0\r\n\r\n";
    local(async {
        for (cluster, failure) in [("east", UNAVAILABLE), ("west", UNAVAILABLE), ("west", BUSY)] {
            let bad = Server::start(move |_| failure.into()).await;
            let good = Server::start(|_| text("served")).await;
            let mut world = World::of(&[]);
            world.serve_at(cluster, &[bad.origin.address, good.origin.address]);
            world.rules = vec![retry(json!({ "codes": [503], "backoff": "1ms" }))];
            world.traffic = json!({ "ejection": { "policy": "p", "says": { "maxPercent": 0 } } });
            world.start().await;
            let mut client = Client::of(&world).await;
            for _ in 0..40 {
                client.send(POST).await;
                assert_eq!(client.response().await, (200, "served".into()), "{cluster}");
            }
            assert!(bad.request_count() > 0);
        }
    })
    .await;
}
