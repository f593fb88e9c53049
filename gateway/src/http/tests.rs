//! Requests from a client to an endpoint: real sockets, and between clusters a real tunnel.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use rialto_gateway_io::testing::{until, until_async};
use rialto_types::resource::policy::AccessOperation;
use rialto_types::resource::route::{HttpMatch, PathMatch, PathMatchKind};
use rialto_types::resource::service::AppProtocol;
use rialto_types::snapshot::{RouteRule, WeightedBackend};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::exchange::RequestLimits;
use super::may_be_request;
use crate::metrics::{ReasonLabel, Side, SideLabel, SideReason};
use crate::worker::tests::{Origin, Power, World, local, read_all, service};

mod balancing;
mod changes;
mod disconnect;
mod http2;
pub(crate) mod jwt;
mod mirror;
mod outcomes;
mod policies;
mod retry;
mod session;
mod traces;
mod traffic;
pub(crate) mod websocket;

const GET: &str = "GET /reviews/1 HTTP/1.1\r\nHost: reviews\r\n\r\n";
const POST: &str = "POST /reviews HTTP/1.1\r\nHost: reviews\r\nContent-Length: 2\r\n\r\nhi";

#[test]
fn http_is_distinguished_from_other_protocols_by_the_first_bytes() {
    for request in
        ["GET / HTTP/1.1\r\n", "PRI * HTTP/2.0", "M-SEARCH *", "GET http://a/", "POS", ""]
    {
        assert!(may_be_request(request.as_bytes()), "{request}");
    }
    for other in ["\x16\x03\x01\x02\x00", "SSH-2.0-OpenSSH", "PING\r\n", "EHLO mail", "*1\r\n$4"] {
        assert!(!may_be_request(other.as_bytes()), "{other:?}");
    }
}

#[tokio::test]
async fn requests_of_one_connection_reach_the_other_cluster_in_order() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        client
            .send(
                "POST /a?b=c HTTP/1.1\r\nHost: reviews:9080\r\nConnection: x-hop\r\nX-Hop: 1\r\n\
                 traceparent: 00-1-2-01\r\nTransfer-Encoding: chunked\r\n\r\n\
                 2\r\nhi\r\n0\r\n\r\n",
            )
            .await;
        let expect = "POST /a?b=c HTTP/1.1\r\nHost: reviews:9080\r\n\
                      traceparent: 00-1-2-01\r\nTransfer-Encoding: chunked\r\n\r\n\
                      2\r\nhi\r\n0\r\n\r\n";
        assert_eq!(client.response().await, (200, expect.into()));

        client.send(&format!("{GET}{POST}")).await;
        assert_eq!(client.response().await, (200, GET.into()));
        assert_eq!(client.response().await, (200, POST.into()));
        assert_eq!(origin.connection_count(), 1, "the origin's connection is kept");
    })
    .await;
}

#[tokio::test]
async fn an_idle_connection_keeps_no_old_tables() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let world = World::with(&[("east", &origin)]).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await.0, 200);
        let old = Rc::downgrade(&world.gateways["east"].worker.shared.tables.current());
        world.apply();
        assert_eq!(old.strong_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn a_stream_to_another_cluster_is_reused_across_requests() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let mut world = World::with(&[("west", &origin)]).await;
        let waiting = |world: &World| world.gateways["east"].worker.http.streams.count.get();
        for _ in 0..3 {
            let mut client = Client::of(&world).await;
            for request in [GET, POST] {
                client.send(request).await;
                assert_eq!(client.response().await, (200, request.into()));
            }
            drop(client);
            until("one idle stream", || waiting(&world) == 1).await;
        }
        let open = &world.gateways["west"].metrics.open_flows;
        let open = open.get_or_create(&SideLabel { side: Side::Far }).clone();
        until("no open flow", || open.get() == 0).await;
        // A stopping destination gateway closes the idle stream without losing a request.
        let stopped = world.gateways.get_mut("west").expect("there").stop();
        let mut client = Client::of(&world).await;
        client.send(POST).await;
        let (status, content) = client.response().await;
        assert!(matches!(status, 200 | 503), "{status} {content}");
        stopped.await.expect("the gateway stops");
        assert_eq!(origin.request_count(), 6 + usize::from(status == 200));
    })
    .await;
}

#[tokio::test]
async fn the_local_cluster_is_preferred_with_failover_to_other_clusters() {
    local(async {
        let here = Server::start(|_| text("here")).await;
        let there = Server::start(|_| text("there")).await;
        let mut world = World::with(&[("east", &here), ("west", &there)]).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "here".into()));
        world.unserve("east");
        world.apply();
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "there".into()));
        world.unserve("west");
        world.apply();
        client.send(GET).await;
        let (status, content) = client.response().await;
        assert_eq!(status, 503, "{content}");
        assert!(content.starts_with("RIA2003 "), "{content}");
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_that_refuses_connections_is_skipped() {
    local(async {
        let gone = Server::start(|_| text("gone")).await;
        gone.origin.task.abort();
        until("a closed listener", || gone.origin.task.is_finished()).await;
        let there = Server::start(|_| text("there")).await;
        let world = World::with(&[("east", &gone), ("west", &there)]).await;
        let mut client = Client::of(&world).await;
        for request in [GET, POST] {
            client.send(request).await;
            assert_eq!(client.response().await, (200, "there".into()));
        }
    })
    .await;
}

#[tokio::test]
async fn a_policy_decides_by_path_and_method_on_both_sides() {
    local(async {
        for cluster in ["east", "west"] {
            let origin = Server::start(|_| text("allowed")).await;
            let mut world = World::with(&[(cluster, &origin)]).await;
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            world.operations = vec![AccessOperation {
                methods: vec!["GET".into()],
                paths: vec!["/reviews/*".into()],
            }];
            world.apply();
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            assert_eq!(client.response().await, (200, "allowed".into()));
            let refused = [
                POST.to_owned(),
                GET.replace("/reviews/1", "/admin"),
                GET.replace("/reviews/1", "/reviews/../admin"),
                GET.replace("/reviews/1", "/reviews/%2e%2e/admin"),
                GET.replace("/reviews/1", "/reviews//1"),
            ];
            for request in refused {
                client.send(&request).await;
                let (status, content) = client.response().await;
                assert!(matches!(status, 400 | 403), "{request:?} {status} {content}");
                assert!(content.starts_with("RIA2"), "{content}");
            }
            client.send(GET).await;
            assert_eq!(client.response().await.0, 200, "the connection goes on");
            assert_eq!(origin.request_count(), 2);
        }
    })
    .await;
}

#[tokio::test]
async fn requests_are_counted_by_outcome_at_the_source_gateway() {
    local(async {
        let origin = Server::start(|request| {
            let answer = text("done");
            if request.contains("/broken") { answer.replace("200 OK", "500 Oops") } else { answer }
        })
        .await;
        let mut world = World::with(&[("west", &origin)]).await;
        world.allow("spiffe://east.rialto/ns/books/sa/productpage");
        world.operations = vec![AccessOperation { methods: vec!["GET".into()], paths: vec![] }];
        world.apply();
        let mut client = Client::of(&world).await;
        let requests = [GET.to_owned(), GET.replace("/reviews/1", "/broken"), POST.to_owned()];
        for (request, status) in requests.iter().zip([200, 500, 403]) {
            client.send(request).await;
            assert_eq!(client.response().await.0, status);
        }
        let report = |cluster: &str| {
            let gateway = &world.gateways[cluster];
            let now = std::time::Instant::now();
            gateway.worker.shared.telemetry.traffic.take_report(&[], &gateway.metrics.traffic, now)
        };
        // The client may get the last response before the gateway has finished the request.
        let mut entries = Vec::new();
        let are_counted = || {
            entries.extend(report("east").entries);
            entries.iter().map(|entry| entry.counts.requests).sum::<u64>() >= 3
        };
        until("three requests", are_counted).await;
        let mut all = rialto_types::traffic::TrafficCounts::default();
        for entry in &entries {
            assert_eq!(entry.key.service.to_string(), "books/reviews");
            assert_eq!(entry.key.backend.as_ref(), Some(&entry.key.service));
            assert_eq!(
                entry.key.cluster.as_ref().map(ToString::to_string).as_deref(),
                Some("west")
            );
            let caller = entry.key.caller.as_ref().map(ToString::to_string);
            assert_eq!(caller.as_deref(), Some("spiffe://east.rialto/ns/books/sa/productpage"));
            all.merge(&entry.counts);
        }
        assert_eq!((all.requests, all.errors, all.refused), (3, 1, 1));
        assert_eq!(all.latency.count(), 3);
        assert!(all.bytes_to_client >= 8, "{all:?}");
        assert!(report("west").entries.is_empty(), "the far gateway does not count them again");
    })
    .await;
}

#[tokio::test]
async fn a_route_is_chosen_by_path_for_each_request() {
    local(async {
        let origin = Server::start(|_| text("routed")).await;
        let mut world = World::with(&[("west", &origin)]).await;
        world.rules = vec![route()];
        world.apply();
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "routed".into()));
        client.send(&GET.replace("/reviews/1", "/elsewhere")).await;
        let (status, content) = client.response().await;
        assert!(status >= 400 && content.starts_with("RIA"), "{status} {content}");
    })
    .await;
}

#[tokio::test]
async fn a_route_timeout_applies_to_its_requests() {
    local(async {
        let origin = Server::start(|_| String::new()).await;
        let mut world = World::with(&[("west", &origin)]).await;
        world.rules = vec![RouteRule { timeout: Some(Duration::from_millis(50)), ..route() }];
        world.apply();
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        let (status, content) = client.response().await;
        assert_eq!(status, 504);
        assert!(content.starts_with("RIA2004 "), "{content}");
    })
    .await;
}

#[tokio::test]
async fn a_malformed_request_gets_an_error_and_is_not_forwarded() {
    local(async {
        let origin = Server::start(|_| text("reached")).await;
        let world = World::with(&[("west", &origin)]).await;
        let long = format!("GET / HTTP/1.1\r\nHost: a\r\nX: {}\r\n\r\n", "x".repeat(64 * 1024));
        let cases = [
            (POST.replace("Content-Length: 2", "Content-Length: 2\r\nContent-Length: 3"), 400),
            (POST.replace("Content-Length: 2", "Transfer-Encoding: chunked, x"), 400),
            (GET.replace("\r\n", "\n"), 400),
            ("CONNECT a:1 HTTP/1.1\r\nHost: a:1\r\n\r\n".into(), 501),
            (long, 431),
        ];
        for (request, expect) in &cases {
            let mut client = Client::of(&world).await;
            // The gateway may close the connection before it has read the whole request.
            let _ = client.stream.write_all(request.as_bytes()).await;
            let (status, content) = client.response().await;
            assert_eq!(status, *expect, "{content}");
            assert!(content.starts_with("RIA20"), "{content}");
            let _ = client.stream.shutdown().await;
            assert_eq!(read_all(&mut client.stream).await.expect("an end").len(), 0);
        }
        assert_eq!(origin.request_count(), 0);
        let inbound = &world.gateways["east"].metrics;
        let labels = SideReason { side: Side::Near, reason: "content_length_repeated" };
        assert_eq!(inbound.refusals.get_or_create(&labels).get(), 1);
    })
    .await;
}

#[tokio::test]
async fn a_malformed_body_ends_the_request_and_its_connection() {
    local(async {
        let origin = Server::start(|_| text("answered")).await;
        let world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        let chunked = POST.replace("Content-Length: 2", "Transfer-Encoding: chunked");
        client.send(&chunked.replace("\r\n\r\nhi", "\r\n\r\n2\r\nhixx")).await;
        let (status, content) = client.response().await;
        assert_eq!(status, 400, "{content}");
        assert_eq!(read_all(&mut client.stream).await.expect("an end").len(), 0);
        assert_eq!(origin.request_count(), 0);
    })
    .await;
}

#[tokio::test]
async fn an_ambiguous_response_becomes_502_and_its_connection_is_not_reused() {
    local(async {
        for cluster in ["east", "west"] {
            let both = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nhix";
            let origin = Server::start(move |_| both.into()).await;
            let world = World::with(&[(cluster, &origin)]).await;
            let mut client = Client::of(&world).await;
            for count in 1..=2 {
                client.send(GET).await;
                let (status, content) = client.response().await;
                assert_eq!(status, 502, "{content}");
                assert!(content.starts_with("RIA2005 "), "{content}");
                assert_eq!(origin.connection_count(), count);
            }
        }
    })
    .await;
}

#[tokio::test]
async fn an_endpoints_connection_is_not_reused_after_a_refused_upload() {
    local(async {
        for (status, bytes, connections) in [(413, 5_000, 2), (413, 100, 1), (200, 5_000, 1)] {
            let response = format!("HTTP/1.1 {status} X\r\nContent-Length: 0\r\n\r\n");
            let origin = Server::start(move |_| response.clone()).await;
            let world = World::with(&[("east", &origin)]).await;
            let mut client = Client::of(&world).await;
            let head = format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {bytes}\r\n\r\n");
            for _ in 0..2 {
                client.send(&(head.clone() + &"x".repeat(bytes))).await;
                assert_eq!(client.response().await.0, status);
            }
            assert_eq!(origin.connection_count(), connections, "{status} to {bytes} bytes");
        }
    })
    .await;
}

#[tokio::test]
async fn extra_bytes_after_a_response_reach_no_client() {
    local(async {
        let smuggled = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok\
                        HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil";
        let origin = Server::start(move |_| smuggled.into()).await;
        let world = World::with(&[("west", &origin)]).await;
        for _ in 0..3 {
            let mut client = Client::of(&world).await;
            for _ in 0..3 {
                client.send(GET).await;
                assert_eq!(client.response().await, (200, "ok".into()));
            }
        }
        assert_eq!(origin.connection_count(), 9);
    })
    .await;
}

#[tokio::test]
async fn a_request_is_retried_if_safe_when_its_endpoint_dies_before_responding() {
    local(async {
        let dying = Server::start(|_| "close".into()).await;
        let there = Server::start(|_| text("there")).await;
        let world = World::with(&[("east", &dying), ("west", &there)]).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "there".into()));

        let world = World::with(&[("vms", &dying)]).await;
        let mut client = Client::of(&world).await;
        client.send(POST).await;
        let (status, content) = client.response().await;
        assert_eq!(status, 502, "{content}");
        assert!(content.starts_with("RIA2005 "), "{content}");
    })
    .await;
}

#[tokio::test]
async fn requests_fail_over_from_a_dead_gateway() {
    local(async {
        let west = Server::start(|_| text("west")).await;
        let vms = Server::start(|_| text("vms")).await;
        let mut world = World::with(&[("west", &west), ("vms", &vms)]).await;
        world.gateways.get_mut("west").expect("there").halt();
        let mut client = Client::of(&world).await;
        let silences = &world.gateways["east"].metrics.retries;
        let silences = silences.get_or_create(&ReasonLabel { reason: "silence" }).clone();
        while silences.get() == 0 {
            client.send(GET).await;
            assert_eq!(client.response().await, (200, "vms".into()));
        }
        // From here on no request goes to the dead gateway, so none can be lost there.
        for request in [POST, GET, POST] {
            client.send(request).await;
            assert_eq!(client.response().await, (200, "vms".into()));
        }
    })
    .await;
}

#[tokio::test]
async fn an_unresponsive_gateway_is_tried_again_as_a_last_resort() {
    local(async {
        let west = Server::start(|_| text("west")).await;
        let gone = Server::start(|_| text("gone")).await;
        gone.origin.task.abort();
        let mut world = World::with(&[("west", &west), ("vms", &gone)]).await;
        world.order = ["west", "vms"].map(|cluster| cluster.parse().expect("valid")).into();
        world.apply();
        let power = world.gateways["west"].power();
        power.cut();
        let refused = world.gateways["vms"].metrics.retries.clone();
        let comes_back = async {
            let reason = ReasonLabel { reason: "connect_failed" };
            until("a retry", || refused.get_or_create(&reason).get() > 0).await;
            power.restore();
        };
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        let (answer, ()) = tokio::join!(client.response(), comes_back);
        assert_eq!(answer, (200, "west".into()));
        let silences = &world.gateways["east"].metrics.retries;
        assert_eq!(silences.get_or_create(&ReasonLabel { reason: "silence" }).get(), 1);
    })
    .await;
}

#[tokio::test]
async fn a_non_idempotent_request_is_delivered_once_when_its_gateway_dies() {
    local(async {
        for (request, expect) in [(POST, 502), (GET, 200)] {
            let west = Server::start(|_| text("west")).await;
            let vms = Server::start(|_| text("vms")).await;
            // West loses power as it connects to its endpoint: it delivers the request, but the
            // source gateway never finds out.
            let power = Rc::new(OnceCell::<Power>::new());
            let cut = Rc::clone(&power);
            let endpoint = west.origin.address;
            let before_west = Origin::start(move |mut outbound| {
                cut.get().expect("set before the first request").cut();
                async move {
                    let mut inbound = TcpStream::connect(endpoint).await.expect("west listens");
                    tokio::task::spawn_local(async move {
                        // Both connections close when the test ends.
                        let _ = tokio::io::copy_bidirectional(&mut outbound, &mut inbound).await;
                    });
                }
            })
            .await;
            let mut world = World::of(&[("vms", &vms)]);
            world.outage_max = Duration::from_secs(3);
            world.start().await;
            world.serve("west", &before_west);
            world.apply();
            assert!(power.set(world.gateways["west"].power()).is_ok());

            let mut client = Client::of(&world).await;
            let mut sent = 0;
            let (status, content) = loop {
                client.send(request).await;
                sent += 1;
                let answer = client.response().await;
                if west.connection_count() > 0 {
                    break answer;
                }
            };
            assert_eq!(status, expect, "{content}");
            let delivered = west.request_count() + vms.request_count();
            assert_eq!(delivered, if request == POST { sent } else { sent + 1 });
        }
    })
    .await;
}

#[tokio::test]
async fn large_bodies_pass_in_both_directions() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        let content: String = (0..300_000).map(|number| format!("{number:07}")).collect();
        let head = POST.replace("h: 2\r\n\r\nhi", &format!("h: {}\r\n\r\n", content.len()));
        let request = format!("{head}{content}");
        let (mut reader, mut writer) = client.stream.split();
        let mut received = Vec::new();
        let (sent, _) = tokio::join!(writer.write_all(request.as_bytes()), async {
            while received.len() < request.len() {
                let count = reader.read_buf(&mut received).await.expect("reads");
                assert!(count > 0, "ended after {} bytes", received.len());
            }
        });
        sent.expect("writes");
        let received = String::from_utf8(received).expect("ASCII");
        assert!(received.ends_with(&content));
    })
    .await;
}

#[tokio::test]
async fn a_client_that_expects_100_continue_receives_it() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        let request = POST.replace("\r\n\r\nhi", "\r\nExpect: 100-continue\r\n\r\n");
        client.send(&request).await;
        assert_eq!(client.head().await, "HTTP/1.1 100 Continue\r\n\r\n");
        client.send("hi").await;
        assert_eq!(client.response().await, (200, format!("{request}hi")));
    })
    .await;
}

#[tokio::test]
async fn a_close_delimited_response_is_distinguishable_from_a_truncated_one() {
    local(async {
        for cluster in ["east", "west"] {
            let whole = Server::start(|_| "HTTP/1.0 200 OK\r\n\r\nwholeclose".into()).await;
            let world = World::with(&[(cluster, &whole)]).await;
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            let answer = read_all(&mut client.stream).await.expect("an end");
            let answer = String::from_utf8_lossy(&answer).into_owned();
            assert!(answer.contains("connection: close\r\n"), "{answer}");
            assert!(answer.ends_with("\r\n\r\nwhole"), "{answer}");

            // Every byte that was sent arrives, and Content-Length shows that the body is
            // truncated.
            let half = "x".repeat(200_000);
            let broken = format!("HTTP/1.1 200 OK\r\nContent-Length: 200001\r\n\r\n{half}");
            let closes = format!("{broken}close");
            let server = Server::start(move |_| closes.clone()).await;
            let world = World::with(&[(cluster, &server)]).await;
            let mut client = Client::of(&world).await;
            client.send(GET).await;
            let answer = read_all(&mut client.stream).await.expect("an end");
            assert!(answer == broken.as_bytes(), "{cluster}: {} bytes", answer.len());
        }
    })
    .await;
}

#[tokio::test]
async fn http10_clients_get_an_unchunked_response_and_a_close() {
    local(async {
        let origin = Server::start(|_| {
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n".into()
        })
        .await;
        let world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        client.send("GET / HTTP/1.0\r\n\r\n").await;
        let answer = read_all(&mut client.stream).await.expect("an end");
        let expect = "HTTP/1.1 200 OK\r\nconnection: close\r\n\r\nhi";
        assert_eq!(String::from_utf8_lossy(&answer), expect);
        let request = origin.requests.borrow().last().cloned().expect("one request");
        assert!(request.contains("host: reviews.books.svc.clusterset.local\r\n"), "{request}");
    })
    .await;
}

#[tokio::test]
async fn a_slow_client_gets_408_and_an_idle_one_is_disconnected() {
    local(async {
        let origin = Server::start(|request| ok(&request)).await;
        let world = World::with(&[("west", &origin)]).await;
        let short = Duration::from_millis(20);
        let http = &world.gateways["east"].worker.http;
        let limits = http.limits.get();
        http.limits.set(RequestLimits {
            header_timeout: short,
            keep_alive_timeout: short,
            body_idle_timeout: short,
            ..limits
        });

        let mut idle = Client::of(&world).await;
        assert_eq!(read_all(&mut idle.stream).await.expect("an end").len(), 0);
        let mut slow = Client::of(&world).await;
        slow.send(&GET[..20]).await;
        let (status, content) = slow.response().await;
        assert_eq!(status, 408, "{content}");
        assert_eq!(read_all(&mut slow.stream).await.expect("an end").len(), 0);
        let mut slow = Client::of(&world).await;
        slow.send(&POST[..POST.len() - 1]).await;
        let (status, content) = slow.response().await;
        assert_eq!(status, 408, "{content}");
        // Restore the timeouts, because even a fast client could exceed such short ones.
        http.limits.set(limits);
        let mut quick = Client::of(&world).await;
        quick.send(GET).await;
        assert_eq!(quick.response().await, (200, GET.into()), "others do not wait");
    })
    .await;
}

#[tokio::test]
async fn a_client_that_disconnects_mid_request_does_not_affect_others() {
    local(async {
        let origin = Server::start(|_| text("served")).await;
        let world = World::with(&[("west", &origin)]).await;
        for cut in [1, GET.len() - 2, GET.len()] {
            let mut client = Client::of(&world).await;
            client.send(&GET[..cut]).await;
        }
        let mut client = Client::of(&world).await;
        client.send(&POST[..POST.len() - 1]).await;
        drop(client);
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "served".into()));
    })
    .await;
}

#[tokio::test]
async fn a_stopping_gateway_responds_with_connection_close() {
    local(async {
        let origin = Server::start(|_| text("served")).await;
        let mut world = World::with(&[("west", &origin)]).await;
        let mut client = Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, "served".into()));
        let stopped = world.gateways.get_mut("east").expect("there").stop();
        until("the drain", || world.gateways["east"].worker.shared.flows.is_draining()).await;
        client.send(GET).await;
        let answer = read_all(&mut client.stream).await.expect("an end");
        let answer = String::from_utf8_lossy(&answer).into_owned();
        assert!(answer.contains("connection: close\r\n") && answer.ends_with("served"), "{answer}");
        drop(client);
        stopped.await.expect("the gateway stops");
    })
    .await;
}

impl World {
    pub(crate) fn of(servers: &[(&'static str, &Server)]) -> Self {
        let mut world = World::new(&["east", "west", "vms"]);
        world.protocol = AppProtocol::Http;
        for (cluster, server) in servers {
            world.serve(cluster, &server.origin);
        }
        world
    }

    /// Starts clusters `east`, `west` and `vms`, with `servers` as the service's endpoints.
    async fn with(servers: &[(&'static str, &Server)]) -> Self {
        let mut world = Self::of(servers);
        world.start().await;
        world
    }
}

/// A workload of `east` that is connected to the service.
pub(crate) struct Client {
    pub(crate) stream: TcpStream,
}

impl Client {
    async fn of(world: &World) -> Self {
        Self { stream: world.connect("east").await }
    }

    pub(crate) async fn send(&mut self, bytes: &str) {
        self.stream.write_all(bytes.as_bytes()).await.expect("writes");
    }

    pub(crate) async fn head(&mut self) -> String {
        read_head(&mut self.stream).await.expect("a head")
    }

    /// Reads a response that has a Content-Length and returns its status and body.
    pub(crate) async fn response(&mut self) -> (u16, String) {
        let head = self.head().await;
        let status = head[9..12].parse().expect("a status");
        let mut content = vec![0; content_length(&head)];
        self.stream.read_exact(&mut content).await.expect("content");
        (status, String::from_utf8(content).expect("UTF-8"))
    }
}

/// Routes requests with the path prefix `/reviews` to the service itself.
pub(crate) fn route() -> RouteRule {
    let path = PathMatch { kind: PathMatchKind::PathPrefix, value: "/reviews".into() };
    RouteRule {
        source: "HTTPRoute books/reviews rule 0".into(),
        http: true,
        condition: Some(HttpMatch { path: Some(path), ..HttpMatch::default() }),
        backends: vec![WeightedBackend {
            service: service(),
            port: None,
            cluster: None,
            weight: 1,
        }],
        ..RouteRule::default()
    }
}

/// An endpoint that speaks HTTP/1.1.
pub(crate) struct Server {
    pub(crate) origin: Origin,
    pub(crate) requests: Rc<RefCell<Vec<String>>>,
    connections: Rc<RefCell<usize>>,
}

impl Server {
    /// `answer` gets the whole request and returns the bytes to send. If they end with `close`, the
    /// server sends the bytes before that suffix and closes the connection.
    pub(crate) async fn start(answer: impl Fn(String) -> String + Clone + 'static) -> Self {
        let requests = Rc::<RefCell<Vec<String>>>::default();
        let connections = Rc::<RefCell<usize>>::default();
        let seen = Rc::clone(&requests);
        let counted = Rc::clone(&connections);
        let origin = Origin::start(move |mut stream| {
            *counted.borrow_mut() += 1;
            let answer = answer.clone();
            let seen = Rc::clone(&seen);
            async move {
                tokio::task::spawn_local(async move {
                    while let Some(request) = read_request(&mut stream).await {
                        seen.borrow_mut().push(request.clone());
                        let answer = answer(request);
                        let bytes = answer.strip_suffix("close").unwrap_or(&answer);
                        // The client may have disconnected already.
                        let _ = stream.write_all(bytes.as_bytes()).await;
                        if bytes.len() < answer.len() {
                            return;
                        }
                    }
                });
            }
        })
        .await;
        Self { origin, requests, connections }
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.borrow().len()
    }

    fn connection_count(&self) -> usize {
        *self.connections.borrow()
    }
}

pub(crate) fn text(content: &str) -> String {
    format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{content}", content.len())
}

/// A response that echoes the request as its body.
pub(crate) fn ok(request: &str) -> String {
    text(request)
}

async fn read_request(stream: &mut TcpStream) -> Option<String> {
    let mut request = read_head(stream).await?;
    if request.contains("100-continue") {
        stream.write_all(b"HTTP/1.1 100 Continue\r\n\r\n").await.ok()?;
    }
    let mut content = vec![0; content_length(&request)];
    stream.read_exact(&mut content).await.ok()?;
    if request.contains("chunked") {
        while !content.ends_with(b"0\r\n\r\n") {
            content.push(stream.read_u8().await.ok()?);
        }
    }
    request.push_str(&String::from_utf8_lossy(&content));
    Some(request)
}

pub(crate) async fn read_head(stream: &mut TcpStream) -> Option<String> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await.ok()?);
    }
    String::from_utf8(head).ok()
}

fn content_length(head: &str) -> usize {
    let mut lines = head.lines();
    let value = lines.find_map(|line| {
        let (name, value) = line.split_once(": ")?;
        name.eq_ignore_ascii_case("content-length").then_some(value)
    });
    value.map_or(0, |value| value.parse().expect("a length"))
}
