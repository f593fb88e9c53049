//! Every path to an endpoint enforces its service's policies.

use rialto_types::snapshot::{AccessEntry, SnapshotEntry};
use serde_json::{Value, json};
use tokio::sync::Notify;

use super::*;
use crate::worker::tests::PORT;

fn entry(entry: Value) -> SnapshotEntry {
    serde_json::from_value(entry).expect("an entry")
}

/// `books/reviews` has no endpoint and falls back to `books/front`, whose route leads to
/// `books/static` in `cluster`.
async fn falling_back(cluster: &'static str, server: &Server) -> World {
    let mut world = World::of(&[]);
    world.fallback_service = Some((cluster, server.origin.address));
    world.traffic = json!({ "fallback": { "policy": "p", "says": { "service": "books/front" } } });
    world.start().await;
    let mut front = world.gateways["east"]
        .worker
        .shared
        .tables
        .current()
        .snapshot
        .services
        .get(&service())
        .expect("exported")
        .clone();
    front.name = "books/front".parse().expect("a service");
    let filter = |kind: &str, field: &str, name: &str| json!({ "type": kind, field: { "set": [{ "name": name, "value": "front" }] } });
    let rule = json!({
        "source": "HTTPRoute books/front rule 0", "port": PORT, "http": true, "condition": null,
        "backends": [{ "service": "books/static", "port": null, "weight": 1 }],
        "filters": [
            filter("RequestHeaderModifier", "requestHeaderModifier", "x-asked"),
            filter("ResponseHeaderModifier", "responseHeaderModifier", "x-answered"),
        ],
    });
    let route = entry(json!({ "route": { "service": "books/front", "rules": [rule] } }));
    world.entries = vec![SnapshotEntry::Service(front), route];
    world.apply();
    world
}

#[tokio::test]
async fn a_fallback_call_uses_the_fallback_services_route_and_policies() {
    local(async {
        for cluster in ["east", "west"] {
            let server = Server::start(|_| text("")).await;
            let mut world = falling_back(cluster, &server).await;
            let limit = json!([{ "requests": 1, "per": "1h", "burst": 1 }]);
            let limits = json!({ "policy": "p", "says": limit });
            world
                .entries
                .push(entry(json!({ "traffic": { "service": "books/front", "limits": limits } })));
            world.apply();
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            let head = client.head().await;
            assert!(head.contains(" 200 ") && head.contains("x-answered: front"), "{head}");
            assert!(server.requests.borrow()[0].contains("x-asked: front"));
            client.send(GET).await;
            assert_eq!(client.response().await.0, 429, "{cluster}");

            let front = "books/front".parse().expect("a service");
            world.entries.push(SnapshotEntry::Access(AccessEntry::deny_all(front)));
            world.apply();
            client.send(GET).await;
            assert_eq!(client.response().await.0, 403, "{cluster}");
            assert_eq!(server.request_count(), 1);
        }
    })
    .await;
}

/// Sends `response` for each request and then stalls. Notifies after sending, and again when the
/// gateway has closed the connection.
pub(super) async fn stalling(response: &'static str) -> (Origin, Rc<Notify>) {
    let progress = Rc::new(Notify::new());
    let notified = Rc::clone(&progress);
    let origin = Origin::start(move |mut stream| {
        let progress = Rc::clone(&progress);
        async move {
            tokio::task::spawn_local(async move {
                read_head(&mut stream).await.expect("a request");
                stream.write_all(response.as_bytes()).await.expect("writes");
                progress.notify_one();
                let _ = read_all(&mut stream).await;
                progress.notify_one();
            });
        }
    });
    (origin.await, notified)
}

pub(super) const STREAM: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n";

#[tokio::test]
async fn a_deny_ends_open_requests_streams_and_websockets_on_both_ends() {
    const OFFER: &str =
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
    const SWITCHED: &str = "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n";
    local(async {
        for cluster in ["east", "west"] {
            for (request, response) in [(GET, ""), (GET, STREAM), (OFFER, SWITCHED)] {
                let (origin, progress) = stalling(response).await;
                let mut world = World::of(&[]);
                world.serve(cluster, &origin);
                world.start().await;
                let mut client = Client::of(&world).await;
                client.send(request).await;
                progress.notified().await;
                if !response.is_empty() {
                    client.head().await;
                }
                world.allow("spiffe://east.rialto/ns/books/sa/someone-else");
                world.apply();
                progress.notified().await;
                if response.is_empty() {
                    assert_eq!(client.response().await.0, 403, "{cluster}");
                } else {
                    let rest = read_all(&mut client.stream).await.unwrap_or_default();
                    assert!(!rest.ends_with(b"0\r\n\r\n"), "it must not look complete");
                    let counts = super::outcomes::counts(&world);
                    assert_eq!((counts.errors, counts.refused), (0, 1), "{cluster} {response}");
                }
            }
        }
    })
    .await;
}

#[tokio::test]
async fn denying_the_original_service_ends_a_stream_served_by_its_fallback() {
    local(async {
        let (origin, progress) = stalling(STREAM).await;
        let server = Server { origin, requests: Rc::default(), connections: Rc::default() };
        let mut world = falling_back("west", &server).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        client.head().await;
        progress.notified().await;
        world.allow("spiffe://east.rialto/ns/books/sa/someone-else");
        world.apply();
        read_all(&mut client.stream).await.expect_err("reset");
        progress.notified().await;
    })
    .await;
}

#[tokio::test]
async fn the_original_services_rate_limit_applies_while_its_fallback_serves() {
    local(async {
        let server = Server::start(|_| text("")).await;
        let mut world = falling_back("west", &server).await;
        let limit = json!([{ "requests": 1, "per": "1h", "burst": 1 }]);
        world.traffic["limits"] = json!({ "policy": "p", "says": limit });
        world.apply();
        let mut client = Client::of(&world).await;
        for status in [200, 429] {
            client.send(GET).await;
            assert_eq!(client.response().await.0, status);
        }
    })
    .await;
}

#[tokio::test]
async fn only_a_connection_from_before_the_agent_left_keeps_an_expired_identity() {
    local(async {
        let server = Server::start(|_| ok("served")).await;
        let mut world = World::with(&[("west", &server)]).await;
        world.allow("spiffe://east.rialto/ns/books/sa/productpage");
        world.apply();
        let status = async |client: &mut Client| {
            client.send(GET).await;
            client.response().await.0
        };
        let mut earlier = Client::of(&world).await;
        assert_eq!(status(&mut earlier).await, 200);
        let confirmed = rialto_gateway_io::clock::precise();
        let mut later = Client::of(&world).await;
        assert_eq!(status(&mut later).await, 200);
        let expired = crate::shared::CallerValidity::Expired { confirmed };
        world.gateways["east"].worker.shared.tables.set_caller_validity(expired);
        assert_eq!((status(&mut earlier).await, status(&mut later).await), (200, 403));
    })
    .await;
}

#[tokio::test]
async fn a_denial_is_retryable_only_if_the_caller_may_be_an_allowed_pod_that_is_starting() {
    use std::sync::Arc;

    use crate::shared::Tables;
    local(async {
        let server = Server::start(|_| ok("served")).await;
        let mut world = World::with(&[("west", &server)]).await;
        world.allow("spiffe://east.rialto/ns/books/sa/productpage");
        world.apply();
        let worker = &world.gateways["east"].worker;
        for (account, is_node, expected) in
            [("productpage", false, 503), ("guest", false, 403), ("productpage", true, 403)]
        {
            let mut table = world.table("east");
            let callers = std::mem::take(&mut table.callers);
            let mut pod = callers.values().next().expect("a caller").clone();
            pod.account = account.parse().expect("an account");
            table.unidentified.pending = Arc::new([pod].into());
            table.unidentified.nodes =
                Arc::new(callers.keys().copied().filter(|_| is_node).collect());
            let local = Arc::new(table);
            worker.apply_tables(Tables { local, ..worker.shared.tables.with(Tables::clone) });
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            assert_eq!(client.response().await.0, expected, "{account} {is_node}");
        }
    })
    .await;
}
