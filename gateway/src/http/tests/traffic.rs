//! TrafficPolicy: circuit breakers, rate limits, fault injection and fallbacks.

use serde_json::{Value, json};
use tokio::sync::Notify;

use super::*;

async fn world(cluster: &'static str, server: &Server, traffic: Value) -> World {
    let mut world = World::with(&[(cluster, server)]).await;
    world.traffic = traffic;
    world.apply();
    world
}

pub(super) fn stated(says: Value) -> Value {
    json!({ "policy": "reviews", "says": says })
}

/// A server that responds to `/slow` only when notified.
pub(super) async fn slow_server() -> (Server, Rc<Notify>) {
    let requests = Rc::<RefCell<Vec<String>>>::default();
    let seen = Rc::clone(&requests);
    let gate = Rc::<Notify>::default();
    let opened = Rc::clone(&gate);
    let origin = Origin::start(move |mut stream| {
        let seen = Rc::clone(&seen);
        let opened = Rc::clone(&opened);
        async move {
            tokio::task::spawn_local(async move {
                while let Some(request) = read_request(&mut stream).await {
                    seen.borrow_mut().push(request.clone());
                    if request.contains("/slow") {
                        opened.notified().await;
                    }
                    // The client may have disconnected already.
                    let _ = stream.write_all(text("served").as_bytes()).await;
                }
            });
        }
    });
    (Server { origin: origin.await, requests, connections: Rc::default() }, gate)
}

#[tokio::test]
async fn requests_over_the_circuit_breaker_limit_are_rejected_immediately() {
    local(async {
        for cluster in ["east", "west"] {
            let (server, gate) = slow_server().await;
            let breaker = json!({ "breaker": stated(json!({ "maxRequests": 1 })) });
            let world = world(cluster, &server, breaker).await;
            let mut slow = Client::of(&world).await;
            slow.send(&GET.replace("/reviews/1", "/slow")).await;
            until("a request", || server.request_count() > 0).await;
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            let head = client.head().await;
            assert!(head.starts_with("HTTP/1.1 503 "), "{cluster} {head}");
            assert!(head.contains("\r\nretry-after: 1\r\n"), "{cluster} {head}");
            let mut content = vec![0; content_length(&head)];
            client.stream.read_exact(&mut content).await.expect("content");
            assert!(content.starts_with(b"RIA2013 "), "{cluster}");
            assert_eq!(server.request_count(), 1);

            // A finished request frees its slot, and the rejected client's connection stays usable.
            gate.notify_one();
            assert_eq!(slow.response().await, (200, "served".into()));
            loop {
                client.send(GET).await;
                let (status, content) = client.response().await;
                if status == 200 {
                    break;
                }
                assert_eq!(status, 503, "{cluster} {content}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn grpc_calls_over_the_circuit_breaker_limit_get_unavailable() {
    local(async {
        let (server, _gate) = slow_server().await;
        let breaker = json!({ "breaker": stated(json!({ "maxRequests": 1 })) });
        let world = world("east", &server, breaker).await;
        let mut slow = Client::of(&world).await;
        slow.send(&GET.replace("/reviews/1", "/slow")).await;
        until("a request", || server.request_count() > 0).await;
        let mut client = Client::of(&world).await;
        client.send(&POST.replace("Host", "Content-Type: application/grpc\r\nHost")).await;
        let head = client.head().await;
        assert!(head.contains("\r\ngrpc-status: 14\r\n"), "{head}");
    })
    .await;
}

#[tokio::test]
async fn requests_over_a_rate_limit_get_429_with_retry_after() {
    local(async {
        for cluster in ["east", "west"] {
            let (server, _gate) = slow_server().await;
            let limit = json!({ "requests": 1, "per": "1h", "burst": 2, "each": "identity" });
            let limits = json!({ "limits": stated(json!([limit])) });
            let world = world(cluster, &server, limits).await;
            let mut client = Client::of(&world).await;
            for _ in 0..2 {
                client.send(GET).await;
                assert_eq!(client.response().await, (200, "served".into()));
            }
            // A request body that is still in transit causes no problem.
            for request in [GET, POST, GET] {
                let mut client = Client::of(&world).await;
                client.send(request).await;
                let head = client.head().await;
                assert!(head.starts_with("HTTP/1.1 429 "), "{cluster} {head}");
                let wait = head.split("retry-after: ").nth(1).and_then(|it| it.lines().next());
                let wait: u32 = wait.and_then(|it| it.parse().ok()).expect("seconds");
                assert!((3_500..=3_600).contains(&wait), "{wait}");
                let mut content = vec![0; content_length(&head)];
                client.stream.read_exact(&mut content).await.expect("content");
                assert!(content.starts_with(b"RIA2015 "), "{cluster}");
            }
            assert_eq!(server.request_count(), 2);
            client.send(&POST.replace("Host", "Content-Type: application/grpc\r\nHost")).await;
            let head = client.head().await;
            assert!(head.contains("\r\ngrpc-status: 8\r\n"), "{cluster} {head}");
        }
    })
    .await;
}

fn fault(fault: Value, ends_in: Duration) -> Value {
    let until = rialto_wire::identity::now().plus(ends_in);
    let mut fault = fault;
    fault["until"] = json!(until);
    fault["percent"] = json!(100);
    json!({ "faults": stated(json!([fault])) })
}

#[tokio::test]
async fn fault_injection_applies_until_it_expires() {
    local(async {
        for cluster in ["east", "west"] {
            let (server, _gate) = slow_server().await;
            let hour = Duration::from_secs(3_600);
            let mut world = world(cluster, &server, fault(json!({ "abort": 418 }), hour)).await;
            let mut client = Client::of(&world).await;
            for request in [GET, POST] {
                client.send(request).await;
                let (status, content) = client.response().await;
                assert_eq!(status, 418, "{cluster} {content}");
                assert!(content.starts_with("RIA2016 "), "{content}");
            }
            world.traffic = fault(json!({ "reset": true }), hour);
            world.apply();
            let mut reset = Client::of(&world).await;
            reset.send(GET).await;
            reset.stream.read_u8().await.expect_err("a reset");
            assert_eq!(server.request_count(), 0);

            world.traffic = fault(json!({ "abort": 503 }), Duration::ZERO);
            world.apply();
            client.send(GET).await;
            assert_eq!(client.response().await, (200, "served".into()), "the time is over");
        }
    })
    .await;
}

#[tokio::test]
async fn a_call_with_an_injected_delay_is_served_late_or_times_out() {
    local(async {
        let (server, _gate) = slow_server().await;
        let delay = Duration::from_millis(50);
        let delayed = fault(json!({ "delay": "50ms" }), Duration::from_secs(3_600));
        let mut world = world("west", &server, delayed).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "served".into()));
        world.rules = vec![RouteRule { timeout: Some(delay / 5), ..route() }];
        world.apply();
        client.send(GET).await;
        assert_eq!(client.response().await.0, 504);
        assert_eq!(server.request_count(), 1);
    })
    .await;
}

#[tokio::test]
async fn a_static_fallback_response_is_sent_when_no_endpoint_is_available() {
    local(async {
        let (server, _gate) = slow_server().await;
        let answer = json!({ "status": 200, "body": "[]", "contentType": "application/json" });
        let fallback = json!({ "fallback": stated(json!({ "answer": answer })) });
        let mut world = world("west", &server, fallback).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "served".into()));
        world.unserve("west");
        world.apply();
        for request in [GET, POST] {
            client.send(request).await;
            let head = client.head().await;
            assert!(head.starts_with("HTTP/1.1 200 OK\r\n"), "{head}");
            assert!(head.contains("\r\ncontent-type: application/json\r\n"), "{head}");
            let mut content = [0; 2];
            client.stream.read_exact(&mut content).await.expect("content");
            assert_eq!(&content, b"[]");
        }
        client.send(&POST.replace("Host", "Content-Type: application/grpc\r\nHost")).await;
        let head = client.head().await;
        assert!(head.contains("\r\ngrpc-status: 14\r\n"), "a call of gRPC has failed: {head}");
        world.allow("spiffe://east.rialto/ns/books/sa/somebody-else");
        world.apply();
        client.send(GET).await;
        assert_eq!(client.response().await.0, 403, "a denied caller is told so, not served");
    })
    .await;
}

#[tokio::test]
async fn a_static_fallback_response_counts_towards_the_rate_limit_once() {
    local(async {
        // Bound but not listening, so it refuses connections.
        let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
        socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
        for has_local_endpoint in [false, true] {
            let (server, _gate) = slow_server().await;
            let traffic = json!({
                "fallback": stated(json!({ "answer": { "status": 200 } })),
                "limits": stated(json!([{ "requests": 1, "per": "1h", "burst": 1 }])),
            });
            let mut world = world("east", &server, traffic).await;
            match has_local_endpoint {
                true => world.serve_at("east", &[socket.local_addr().expect("bound")]),
                false => world.unserve("east"),
            }
            world.apply();
            let mut client = Client::of(&world).await;
            for status in [200, 429] {
                client.send(GET).await;
                assert_eq!(client.response().await.0, status, "{has_local_endpoint}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_fallback_service_is_used_when_no_endpoint_is_available() {
    local(async {
        for cluster in ["east", "west"] {
            let (server, _gate) = slow_server().await;
            let fallback = json!({ "fallback": stated(json!({ "service": "books/static" })) });
            let mut world = world(cluster, &server, fallback).await;
            world.unserve(cluster);
            world.fallback_service = Some((cluster, server.origin.address));
            world.apply();
            let mut client = Client::of(&world).await;
            for request in [GET, POST] {
                client.send(request).await;
                assert_eq!(client.response().await, (200, "served".into()), "{cluster}");
            }
            world.fallback_service = None;
            world.apply();
            client.send(GET).await;
            let (status, content) = client.response().await;
            assert_eq!(status, 503, "{content}");
            assert!(content.contains("books/reviews"), "it tells of what was dialled: {content}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_queued_request_waits_until_it_is_served_or_times_out() {
    local(async {
        for cluster in ["east", "west"] {
            let (server, gate) = slow_server().await;
            let breaker = |time| {
                let says = json!({ "maxRequests": 1, "maxPending": 1, "pendingTimeout": time });
                json!({ "breaker": stated(says) })
            };
            for (time, status) in [("300ms", 503), ("1m", 200)] {
                let world = world(cluster, &server, breaker(time)).await;
                let before = server.request_count();
                let mut slow = Client::of(&world).await;
                slow.send(&GET.replace("/reviews/1", "/slow")).await;
                until("a request", || server.request_count() > before).await;
                let mut one = Client::of(&world).await;
                let mut other = Client::of(&world).await;
                one.send(POST).await;
                other.send(POST).await;
                let both =
                    futures::future::select(Box::pin(one.response()), Box::pin(other.response()));
                let (refused, waiting) = both.await.factor_first();
                assert_eq!(refused.0, 503, "{cluster}: the line has one place");
                if status == 200 {
                    gate.notify_waiters();
                }
                assert_eq!(waiting.await.0, status, "{cluster} {time}");
                assert_eq!(server.request_count() - before, 1 + usize::from(status == 200));
            }
        }
    })
    .await;
}

/// Returns the client whose request holds the only slot. Up to `pending_max` requests may queue
/// behind it.
async fn occupy(world: &mut World, server: &Server, pending_max: u32) -> Client {
    let says = json!({ "maxRequests": 1, "maxPending": pending_max, "pendingTimeout": "1m" });
    world.traffic = json!({ "breaker": stated(says) });
    world.apply();
    let mut slow = Client::of(world).await;
    slow.send(&GET.replace("/reviews/1", "/slow")).await;
    until("a request", || server.request_count() > 0).await;
    slow
}

#[tokio::test]
async fn queued_uploads_are_rejected_before_they_fill_the_tunnel_window() {
    local(async {
        let (server, _gate) = slow_server().await;
        let mut world = World::with(&[("west", &server)]).await;
        let _slow = occupy(&mut world, &server, 99).await;
        let upload = POST.replace(": 2", ": 100000000") + &"x".repeat(100_000);
        let answers = (0..13).map(|_| {
            Box::pin(async {
                let mut client = Client::of(&world).await;
                client.send(&upload).await;
                client.response().await
            })
        });
        let (status, content) = futures::future::select_all(answers).await.0;
        assert_eq!(status, 503);
        assert!(content.contains("too many large requests"), "{content}");
    })
    .await;
}

#[tokio::test]
async fn a_queued_request_whose_endpoint_is_removed_goes_to_another_cluster() {
    wait_while(|world| world.unserve("east"), "west").await;
}

#[tokio::test]
async fn a_queued_request_keeps_its_slot_when_another_cluster_is_preferred() {
    let west = "west".parse().expect("a name");
    wait_while(|world| world.order = vec![west], "served").await;
}

async fn wait_while(change: impl FnOnce(&mut World), answer: &str) {
    local(async {
        let (own, gate) = slow_server().await;
        let other = Server::start(|_| text("west")).await;
        let mut world = World::with(&[("east", &own), ("west", &other)]).await;
        let _slow = occupy(&mut world, &own, 1).await;
        let mut one = Client::of(&world).await;
        let mut two = Client::of(&world).await;
        one.send(POST).await;
        two.send(POST).await;
        let both = futures::future::select(Box::pin(one.response()), Box::pin(two.response()));
        let (refused, waiting) = both.await.factor_first();
        assert_eq!(refused.0, 503, "the other one is in line");
        change(&mut world);
        world.apply();
        gate.notify_waiters();
        assert_eq!(waiting.await, (200, answer.into()));
    })
    .await;
}

#[tokio::test]
async fn a_response_arrives_intact_and_within_the_bandwidth_limit() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|_| text(&"0123456789".repeat(3_000))).await;
            let limit = json!({ "requests": 100_000, "unit": "bytes", "per": "1s", "burst": 10 });
            let world = world(cluster, &server, json!({ "limits": stated(json!([limit])) })).await;
            let mut client = Client::of(&world).await;
            client.send(POST).await;
            assert_eq!(client.response().await, (200, "0123456789".repeat(3_000)), "{cluster}");
            assert!(world.gateways[cluster].metrics.throttled_bytes.get() > 0, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_request_dropped_by_fault_injection_hangs_until_its_client_gives_up() {
    local(async {
        let (server, _gate) = slow_server().await;
        let lost = fault(json!({ "loss": true }), Duration::from_secs(3_600));
        let mut world = world("west", &server, lost).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        client.stream.shutdown().await.expect("half-closes");
        // The gateway holds the request and probes whether the client is still connected.
        assert_eq!(client.stream.read_u8().await.expect("the probe"), b'H');
        drop(client);
        world.gateways.get_mut("east").expect("there").stop().await.expect("no flow is left");
        assert_eq!(server.request_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_that_stalls_requests_is_ejected() {
    local(async {
        let (server, _gate) = slow_server().await;
        let ejection = stated(json!({ "latency": "1ms", "sample": 1, "breaks": 1_000 }));
        let mut world = world("east", &server, json!({ "ejection": ejection })).await;
        world.rules = vec![RouteRule {
            timeout: Some(Duration::from_millis(500)),
            condition: None,
            ..route()
        }];
        world.apply();
        let mut client = Client::of(&world).await;
        client.send(&GET.replace("/reviews/1", "/slow")).await;
        assert_eq!(client.response().await.0, 504);
        until("an ejection", || world.gateways["east"].metrics.ejections.get() > 0).await;
    })
    .await;
}
