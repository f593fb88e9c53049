//! Requests that enter through an edge.

use std::rc::Rc;

use bytes::Bytes;
use rialto_types::edge::EdgeMirror;
use rialto_types::resource::route::{Fraction, HttpFilter};
use rialto_types::resource::service::ServicePort;
use rialto_types::snapshot::MirrorEntry;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};

use super::*;
use crate::http::tests::jwt::{SigningKey, policy, provider};
use crate::http::tests::{Client, Server, ok, read_head, route, text, websocket};

const FORGED: &str = "X-Forwarded-For: 192.0.2.66\r\nX_Forwarded_For: 192.0.2.66\r\n\
                      Forwarded: for=192.0.2.66\r\nX-Real-IP: 192.0.2.66\r\n\
                      X-Forwarded-Proto: https\r\nRialto-Endpoint: 66\r\n";

#[tokio::test]
async fn a_client_cannot_forge_or_remove_forwarding_headers() {
    local(async {
        let (world, _server) = echo_in("west").await;
        let mut edge = Edge::start(&world, http_table()).await;
        for headers in [FORGED, "Connection: X-Forwarded-For, Forwarded\r\n"] {
            let (status, seen) = get(&edge, "/", headers).await;
            let expected = "GET / HTTP/1.1\r\nHost: shop.example\r\nx-forwarded-for: 127.0.0.1\r\n\
                x-forwarded-proto: http\r\nx-forwarded-host: shop.example\r\n\
                forwarded: for=127.0.0.1;proto=http;host=\"shop.example\"\r\n\
                x-forwarded-port: 80\r\nx-forwarded-scheme: http\r\nx-scheme: http\r\n\
                x-real-ip: 127.0.0.1\r\n";
            let (seen, id) = seen.split_once("x-request-id: ").expect("an ID");
            assert_eq!((status, seen, id.trim().len()), (200, expected, 32));
        }
        let inside = json!({ "headers": [{ "name": "x-forwarded-for", "value": "192.0.2.66" }] });
        edge.first_rule().rule.condition = serde_json::from_value(inside).expect("a match");
        edge.apply(&world);
        assert_eq!(get(&edge, "/", FORGED).await.0, 404);
    })
    .await;
}

#[tokio::test]
async fn a_request_that_keeps_returning_to_an_edge_is_refused() {
    local(async {
        let (world, _server) = echo_in("west").await;
        let edge = Edge::start(&world, http_table()).await;
        let mut forwarded = request("/", "");
        for hop in 0..=limits::EDGE_HOPS_MAX {
            let mut client = Client { stream: edge.connect().await };
            client.send(&forwarded).await;
            let (status, seen) = client.response().await;
            assert_eq!(status, if hop < limits::EDGE_HOPS_MAX { 200 } else { 500 }, "{seen}");
            forwarded = seen;
        }
    })
    .await;
}

#[tokio::test]
async fn only_a_trusted_proxy_may_name_the_client() {
    local(async {
        let (world, _server) = echo_in("east").await;
        let mut table = http_table();
        set(&mut table, &[("trusted-proxies", "127.0.0.1"), ("trusted-hops", "1")]);
        let edge = Edge::start(&world, table).await;
        let headers = "X-Forwarded-For: 192.0.2.66, 192.0.2.7\r\nX-Forwarded-Proto: https\r\n";
        let (_, seen) = get(&edge, "/", headers).await;
        assert!(seen.contains("for: 192.0.2.7\r\nx-forwarded-proto: https\r\n"), "{seen}");
        assert!(!seen.contains("192.0.2.66"), "{seen}");
        let mut other = Client { stream: edge.connect_from(Ipv4Addr::new(127, 0, 0, 2)).await };
        other.send(&request("/", headers)).await;
        let (_, seen) = other.response().await;
        assert!(seen.contains("for: 127.0.0.2\r\nx-forwarded-proto: http\r\n"), "{seen}");
    })
    .await;
}

#[tokio::test]
async fn the_proxy_protocol_names_the_client_and_is_then_required() {
    local(async {
        let (world, _server) = echo_in("east").await;
        let mut table = http_table();
        set(&mut table, &[("trusted-proxies", "127.0.0.1"), ("proxy-protocol", "true")]);
        let edge = Edge::start(&world, table).await;
        let v1: &[u8] = b"PROXY TCP4 192.0.2.7 192.0.2.1 5000 80\r\n";
        let v2: &[u8] =
            b"\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c\xc0\0\x02\x07\xc0\0\x02\x01\x13\x88\0\x50";
        for header in [v1, v2] {
            let mut client = Client { stream: edge.connect().await };
            let both = [header, request("/", "").as_bytes()].concat();
            client.stream.write_all(&both).await.expect("writes");
            let (_, seen) = client.response().await;
            assert!(seen.contains("x-forwarded-for: 192.0.2.7\r\n"), "{seen}");
        }
        let mut without = Client { stream: edge.connect().await };
        without.send(&request("/", "")).await;
        read_all(&mut without.stream).await.expect_err("a reset");
        let mut untrusted = edge.connect_from(Ipv4Addr::new(127, 0, 0, 2)).await;
        read_all(&mut untrusted).await.expect_err("a reset");
        assert_eq!(edge.refusals("proxy_protocol"), 2);
    })
    .await;
}

#[tokio::test]
async fn both_http_versions_are_served_with_and_without_tls() {
    local(async {
        let large = "x".repeat(300_000);
        let body = large.clone();
        let server = Server::start(move |request| text(&format!("{request}{body}"))).await;
        let mut world = World::of(&[("west", &server)]);
        world.start().await;
        let plain = Edge::start(&world, http_table()).await;
        let seen = get_by_http2(plain.connect().await, "http").await;
        assert!(seen.contains("x-forwarded-proto: http\r\n") && seen.ends_with(&large));

        let (edge, certificate, _dir) = https_edge(&world).await;
        let stream = certificate.connect(edge.connect().await, HOST).await.expect("a handshake");
        assert_eq!(stream.get_ref().1.alpn_protocol(), Some(&b"h2"[..]));
        let seen = get_by_http2(stream, "https").await;
        assert!(seen.contains("x-forwarded-proto: https\r\n") && seen.ends_with(&large));

        let mut stream = certificate.connect(edge.connect().await, HOST).await.expect("another");
        let two = request("/one", "") + &request("/two", "Connection: close\r\n");
        stream.write_all(two.as_bytes()).await.expect("writes");
        let mut all = String::new();
        stream.read_to_string(&mut all).await.expect("ends with close_notify");
        assert_eq!(all.matches("HTTP/1.1 200 OK").count(), 2);
        assert!(all.contains("GET /two") && all.ends_with(&large));
    })
    .await;
}

#[tokio::test]
async fn a_websocket_passes_over_tls() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Http;
        world.serve("west", &websocket::echo().await);
        world.start().await;
        let (edge, certificate, _dir) = https_edge(&world).await;
        let mut stream = certificate.connect(edge.connect().await, HOST).await.expect("connects");
        let offer = request("/chat", "Connection: Upgrade\r\nUpgrade: websocket\r\n");
        stream.write_all(offer.as_bytes()).await.expect("writes");
        let mut first = Vec::new();
        while !first.ends_with(b"hello") {
            first.push(stream.read_u8().await.expect("the upgrade"));
        }
        assert!(first.starts_with(b"HTTP/1.1 101 "));
        stream.write_all(b"one").await.expect("writes");
        stream.shutdown().await.expect("half-closes");
        let mut rest = String::new();
        stream.read_to_string(&mut rest).await.expect("an end");
        assert_eq!(rest, "one bye");
    })
    .await;
}

#[tokio::test]
async fn an_open_connection_follows_changes_of_filters_and_backends() {
    local(async {
        let (world, server) = echo_in("east").await;
        let mut edge = Edge::start(&world, http_table()).await;
        let mut client = Client { stream: edge.connect().await };
        let path = json!({ "type": "ReplaceFullPath", "replaceFullPath": "/new" });
        let rewrite = filter(json!({ "type": "URLRewrite", "urlRewrite": { "path": path } }));
        let port = PORT.try_into().expect("not 0");
        let port = ServicePort { name: None, port, app_protocol: AppProtocol::Http };
        edge.table.services.insert(service(), vec![port]);
        let rule = edge.first_rule();
        rule.rule.filters = vec![rewrite];
        rule.backends[0].target = BackendTarget::Local { service: service(), port: PORT };
        let share = Fraction { numerator: 1, denominator: 1 };
        rule.mirrors = vec![EdgeMirror { target: import(), share }];
        edge.apply(&world);
        client.send(&request("/old", "")).await;
        assert!(client.response().await.1.starts_with("GET /new "));
        until("the mirror's copy", || server.request_count() == 2).await;

        let to_https =
            json!({ "type": "RequestRedirect", "requestRedirect": { "scheme": "https" } });
        edge.first_rule().rule.filters = vec![filter(to_https)];
        edge.apply(&world);
        client.send(&request("/old", "")).await;
        assert!(client.head().await.contains("location: https://shop.example/old\r\n"));

        let add = json!({ "add": [{ "name": "x-edge", "value": "1" }] });
        let add = json!({ "type": "ResponseHeaderModifier", "responseHeaderModifier": add });
        edge.first_rule().rule.filters = vec![filter(add)];
        edge.apply(&world);
        client.send(&request("/", "")).await;
        assert!(client.head().await.contains("x-edge: 1\r\n"));
    })
    .await;
}

#[tokio::test]
async fn each_mirror_gets_the_head_as_its_own_rule_left_it() {
    local(async {
        let (mut world, server) = echo_in("east").await;
        let shadow = Server::start(|_| text("seen")).await;
        world.fallback_service = Some(("east", shadow.origin.address));
        let set = |name: &str| {
            let set = json!({ "set": [{ "name": name, "value": "1" }] });
            filter(json!({ "type": "RequestHeaderModifier", "requestHeaderModifier": set }))
        };
        let path = json!({ "type": "ReplaceFullPath", "replaceFullPath": "/internal" });
        let rewrite = filter(json!({ "type": "URLRewrite", "urlRewrite": { "path": path } }));
        let own = MirrorEntry { service: service(), port: None, numerator: 1, denominator: 1 };
        let filters = vec![set("x-api-key"), rewrite];
        world.rules = vec![RouteRule { filters, mirrors: vec![own], ..route() }];
        let mut edge = Edge::start(&world, http_table()).await;
        let target = BackendTarget::Import { service: fallback_service(), port: PORT };
        let share = Fraction { numerator: 1, denominator: 1 };
        edge.first_rule().mirrors = vec![EdgeMirror { target, share }];
        edge.first_rule().rule.filters = vec![set("x-edge")];
        edge.first_rule().backends[0].filters = vec![set("x-backend")];
        edge.apply(&world);

        let (_, served) = get(&edge, "/reviews", "").await;
        assert!(served.starts_with("GET /internal ") && served.contains("x-api-key"), "{served}");
        until("both copies", || (shadow.request_count(), server.request_count()) == (1, 2)).await;
        assert_eq!(server.requests.borrow()[1], served);
        let expected = served.replace("/internal", "/reviews").replace("x-api-key: 1\r\n", "");
        assert!(served.contains("x-backend: 1\r\n"), "{served}");
        let expected = expected.replace("x-backend: 1\r\n", "");
        assert!(expected.contains("x-edge: 1\r\n"), "{expected}");
        assert_eq!(*shadow.requests.borrow(), [expected]);
    })
    .await;
}

#[tokio::test]
async fn websockets_and_streamed_responses_end_only_when_their_route_is_withdrawn() {
    const UPGRADE: &str = "Connection: Upgrade\r\nUpgrade: websocket\r\n";
    // The service sends its head at once, and two more bytes when it is notified.
    let more = Rc::new(tokio::sync::Notify::new());
    let serve = |more: Rc<tokio::sync::Notify>| async move {
        Origin::start(move |mut stream| {
            let more = Rc::clone(&more);
            async move {
                let head = read_head(&mut stream).await.expect("a request");
                let start = match head.contains("websocket") {
                    true => format!("HTTP/1.1 101 Switching Protocols\r\n{UPGRADE}\r\n"),
                    false => "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n".to_owned(),
                };
                stream.write_all(start.as_bytes()).await.expect("writes");
                more.notified().await;
                stream.write_all(b"\x81\x00").await.expect("writes");
                let _ = read_all(&mut stream).await;
            }
        })
        .await
    };
    local(async {
        for cluster in ["east", "west"] {
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Http;
            world.serve(cluster, &serve(Rc::clone(&more)).await);
            world.start().await;
            let mut edge = Edge::start(&world, http_table()).await;
            for (headers, withdraw) in
                [UPGRADE, ""].into_iter().flat_map(|it| WITHDRAWALS.map(|w| (it, w)))
            {
                edge.table = http_table();
                edge.apply(&world);
                let before = edge.refusals("revoked");
                let mut client = Client { stream: edge.connect().await };
                client.send(&request("/", headers)).await;
                client.head().await;
                edge.shift_weight(&world);
                more.notify_one();
                client.stream.read_exact(&mut [0; 2]).await.expect("it goes on");
                withdraw(&mut edge.table);
                edge.apply_routes();
                read_all(&mut client.stream).await.expect_err("a reset");
                assert_eq!(edge.refusals("revoked"), before + 1, "{cluster} {headers}");
            }
            let traffic = &edge.gateway.worker.shared.telemetry.traffic;
            let now = std::time::Instant::now();
            let report = traffic.take_report(&[], &edge.gateway.metrics.traffic, now);
            let counts = || report.entries.iter().map(|entry| &entry.counts);
            assert!(counts().any(|counts| counts.refused > 0), "{report:?}");
            assert!(counts().all(|counts| counts.errors == 0), "{report:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_redirect_in_the_services_own_route_keeps_the_listeners_scheme() {
    local(async {
        let (mut world, _server) = echo_in("east").await;
        let redirect = json!({ "hostname": "new.example" });
        let redirect = filter(json!({ "type": "RequestRedirect", "requestRedirect": redirect }));
        world.rules = vec![RouteRule { filters: vec![redirect], ..route() }];
        let (edge, certificate, _dir) = https_edge(&world).await;
        let mut stream = certificate.connect(edge.connect().await, HOST).await.expect("connects");
        let last = request("/reviews", "Connection: close\r\n");
        stream.write_all(last.as_bytes()).await.expect("writes");
        let mut head = String::new();
        stream.read_to_string(&mut head).await.expect("an end");
        assert!(head.contains("location: https://new.example:9080/reviews\r\n"), "{head}");
    })
    .await;
}

#[tokio::test]
async fn policies_apply_to_the_gateway_and_errors_name_nothing() {
    local(async {
        for cluster in ["east", "west"] {
            let (mut world, _server) = echo_in(cluster).await;
            let mut edge = Edge::start(&world, http_table()).await;
            let is_bare = |(status, body): (u16, String), expected: u16, phrase: &str| {
                let text = body.split_once(' ').map(|(_, text)| text.trim_end());
                assert_eq!((status, text), (expected, Some(phrase)), "{body}");
            };
            world.allow(CALLER);
            edge.apply(&world);
            assert_eq!(get(&edge, "/", "").await.0, 200);
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            edge.apply(&world);
            is_bare(get(&edge, "/", "").await, 403, "Forbidden");

            let key = SigningKey::new("one");
            world.entries = vec![policy("books/reviews", &provider("jwks", &key.key_set()))];
            edge.apply(&world);
            is_bare(get(&edge, "/", "").await, 401, "Unauthorized");
            let bearer = format!("Authorization: Bearer {}\r\n", key.token());
            assert_eq!(get(&edge, "/", &bearer).await.0, 200);

            let reason = "Service books/secret does not exist".into();
            edge.first_rule().backends[0].target = BackendTarget::Invalid { reason };
            edge.apply(&world);
            is_bare(get(&edge, "/", "").await, 500, "Internal Server Error");
            is_bare(get(&edge, "/", "Content-Length: x\r\n").await, 400, "Bad Request");
        }
    })
    .await;
}

#[tokio::test]
async fn the_health_path_ignores_the_rate_limit_and_fails_on_drain_and_stop() {
    local(async {
        let (world, server) = echo_in("east").await;
        let mut table = http_table();
        set(&mut table, &[("health-path", "/up"), ("requests-per-second-per-address", "1")]);
        let mut edge = Edge::start(&world, table).await;
        until_async("the rate limit", async || get(&edge, "/", "").await.0 == 429).await;
        assert_eq!(edge.refusals("client_rate"), 1);
        let served = server.request_count();
        assert_eq!(get(&edge, "/up", "").await.0, 200);
        for (is_drained, expected) in [(true, 503), (false, 200)] {
            edge.is_drained = is_drained;
            edge.apply(&world);
            assert_eq!(get(&edge, "/up", "").await.0, expected);
        }
        edge.state.begin_stopping();
        assert_eq!(get(&edge, "/up", "").await.0, 503);
        assert_eq!(server.request_count(), served);
    })
    .await;
}

/// A federation whose one endpoint responds with the request that it got.
async fn echo_in(cluster: &'static str) -> (World, Server) {
    let server = Server::start(|request| ok(&request)).await;
    let mut world = World::of(&[(cluster, &server)]);
    world.start().await;
    (world, server)
}

fn http_table() -> EdgeTable {
    edge_table(ListenerProtocol::Http, import())
}

async fn https_edge(world: &World) -> (Edge, Certificate, tempfile::TempDir) {
    let dir = tempfile::tempdir().expect("a directory");
    let certificate = Certificate::write(dir.path(), HOST);
    let mut table = edge_table(ListenerProtocol::Https, import());
    table.listeners[0].certificates = vec![certificate.files.clone()];
    (Edge::start(world, table).await, certificate, dir)
}

fn set(table: &mut EdgeTable, settings: &[(&str, &str)]) {
    for (name, value) in settings {
        table.settings.set(name, value).expect("a setting");
    }
}

fn filter(filter: Value) -> HttpFilter {
    serde_json::from_value(filter).expect("a filter")
}

fn request(path: &str, headers: &str) -> String {
    format!("GET {path} HTTP/1.1\r\nHost: {HOST}\r\n{headers}\r\n")
}

/// The status and body for one request on a new connection.
async fn get(edge: &Edge, path: &str, headers: &str) -> (u16, String) {
    let mut client = Client { stream: edge.connect().await };
    client.send(&request(path, headers)).await;
    client.response().await
}

async fn get_by_http2(
    stream: impl AsyncRead + AsyncWrite + Unpin + 'static,
    scheme: &str,
) -> String {
    let (client, connection) = h2::client::handshake(stream).await.expect("a handshake");
    tokio::task::spawn_local(connection);
    let request = ::http::Request::get(format!("{scheme}://{HOST}/")).body(()).expect("a request");
    let mut client = client.ready().await.expect("ready");
    let (response, _) = client.send_request(request, true).expect("sends");
    let mut body = response.await.expect("a response").into_body();
    let mut all = Vec::new();
    while let Some(chunk) = body.data().await {
        let chunk: Bytes = chunk.expect("a chunk");
        body.flow_control().release_capacity(chunk.len()).expect("releases");
        all.extend_from_slice(&chunk);
    }
    String::from_utf8(all).expect("UTF-8")
}
