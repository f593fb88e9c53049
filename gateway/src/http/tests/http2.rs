//! Clients and endpoints that speak HTTP/2.

use ::http::{HeaderMap, Method, Request, Response, StatusCode};
use bytes::Bytes;
use h2::client::SendRequest;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};

use super::*;

mod floods;
mod neutral;
mod sharing;

/// A call's response: status, body and trailers.
type Told = (StatusCode, String, HeaderMap);

struct Caller(SendRequest<Bytes>);

impl Caller {
    async fn of(world: &World) -> Self {
        let stream = world.connect("east").await;
        let (requests, connection) = h2::client::handshake(stream).await.expect("a handshake");
        tokio::task::spawn_local(async move {
            // Connection errors surface through the requests.
            let _ = connection.await;
        });
        Self(requests)
    }

    /// Sends the request headers of a call.
    async fn begin(&self, request: Request<()>) -> (h2::client::ResponseFuture, SendStream<Bytes>) {
        let mut requests = self.0.clone().ready().await.expect("takes requests");
        requests.send_request(request, false).expect("a valid request")
    }

    async fn call(&self, request: Request<()>, content: &'static str) -> Told {
        let (response, mut stream) = self.begin(request).await;
        stream.send_data(content.into(), true).expect("open");
        let response = response.await.expect("a response");
        let status = response.status();
        let fields = response.headers().clone();
        let mut body = response.into_body();
        let content = read_content(&mut body).await;
        let trailers = body.trailers().await.expect("an end in order");
        (status, content, trailers.unwrap_or(fields))
    }
}

async fn read_content(body: &mut RecvStream) -> String {
    let mut content = Vec::new();
    while let Some(data) = body.data().await {
        let data = data.expect("content");
        body.flow_control().release_capacity(data.len()).expect("held");
        content.extend_from_slice(&data);
    }
    String::from_utf8(content).expect("text")
}

fn grpc(path: &str) -> Request<()> {
    let request = Request::post(format!("http://reviews:9080{path}"));
    request.header("content-type", "application/grpc").body(()).expect("a valid request")
}

/// An HTTP/2 endpoint that handles each call with `serve`.
pub(super) async fn endpoint<F: Future<Output = ()>>(
    serve: impl Fn(Request<RecvStream>, SendResponse<Bytes>) -> F + Clone + 'static,
) -> Origin {
    Origin::start(move |stream| {
        let serve = serve.clone();
        async move {
            tokio::task::spawn_local(async move {
                let Ok(mut connection) = h2::server::handshake(stream).await else { return };
                while let Some(Ok((request, respond))) = connection.accept().await {
                    let serve = serve.clone();
                    tokio::task::spawn_local(async move { serve(request, respond).await });
                }
            });
        }
    })
    .await
}

/// An endpoint that responds with its name and the request it received, followed by gRPC trailers.
async fn saying(name: &'static str) -> Origin {
    endpoint(move |mut request, mut respond| async move {
        let asked = format!("{name}: {} {}", request.method(), request.uri().path());
        let content = read_content(request.body_mut()).await;
        let response = Response::builder().header("content-type", "application/grpc").body(());
        let mut stream = respond.send_response(response.expect("valid"), false).expect("open");
        stream.send_data(format!("{asked} {content}").into(), false).expect("open");
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", 5.into());
        stream.send_trailers(trailers).expect("open");
    })
    .await
}

async fn world(protocol: AppProtocol, cluster: &'static str, origins: &[Origin]) -> World {
    let mut world = World::new(&["east", "west"]);
    world.protocol = protocol;
    world.serve_all(cluster, origins);
    world.start().await;
    world
}

#[tokio::test]
async fn calls_on_one_connection_reach_all_endpoints_intact() {
    local(async {
        let protocols = [AppProtocol::Http2, AppProtocol::Auto, AppProtocol::Detect];
        for (cluster, protocol) in protocols.into_iter().flat_map(|it| [("east", it), ("west", it)])
        {
            let origins = [saying("one").await, saying("two").await];
            let mut world = world(protocol, cluster, &origins).await;
            world.rules = vec![RouteRule { condition: None, ..route() }];
            world.apply();
            let caller = Caller::of(&world).await;
            let mut reported = [0, 0];
            for _ in 0..40 {
                let (status, content, trailers) = caller.call(grpc("/a.B/C"), "hi").await;
                assert_eq!(status.as_u16(), 200);
                assert_eq!(trailers["grpc-status"], "5");
                let (name, rest) = content.split_once(": ").expect("a name");
                assert_eq!(rest, "POST /a.B/C hi");
                reported[usize::from(name == "two")] += 1;
            }
            assert!(reported.iter().all(|count| *count > 5), "{cluster}: {reported:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn http1_and_http2_clients_reach_services_of_the_other_version() {
    local(async {
        let server = Server::start(|request| text(&request)).await;
        for cluster in ["east", "west"] {
            let world = World::with(&[(cluster, &server)]).await;
            let caller = Caller::of(&world).await;
            let request = Request::post("http://reviews:9080/a?b").header("x", "1").body(());
            let (status, content, _) = caller.call(request.expect("valid"), "hi").await;
            let expect = "POST /a?b HTTP/1.1\r\ntransfer-encoding: chunked\r\nhost: reviews:9080\
                          \r\nx: 1\r\n\r\n2\r\nhi\r\n0\r\n\r\n";
            assert_eq!((status.as_u16(), &*content), (200, expect));

            let world = self::world(AppProtocol::Http2, cluster, &[saying("one").await]).await;
            let mut client = super::Client::of(&world).await;
            client.send(&POST.replace("HTTP/1.1", "HTTP/1.0")).await;
            let all = read_all(&mut client.stream).await.expect("an end");
            let all = String::from_utf8(all).expect("text");
            assert!(all.ends_with("\r\n\r\none: POST /reviews hi"), "{all}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_call_streams_in_both_directions() {
    local(async {
        for cluster in ["east", "west"] {
            let echo = endpoint(async |mut request, mut respond| {
                let mut stream = respond.send_response(Response::new(()), false).expect("open");
                while let Some(data) = request.body_mut().data().await {
                    stream.send_data(data.expect("content"), false).expect("open");
                }
                stream.send_data(Bytes::new(), true).expect("open");
            })
            .await;
            let world = world(AppProtocol::Http2, cluster, &[echo]).await;
            let caller = Caller::of(&world).await;
            let (response, mut stream) = caller.begin(grpc("/chat")).await;
            let mut liveness = response.await.expect("it answers first").into_body();
            for word in ["one", "two"] {
                stream.send_data(word.into(), false).expect("open");
                let echoed = liveness.data().await.expect("more").expect("content");
                assert_eq!(echoed, word);
            }
            stream.send_data(Bytes::new(), true).expect("open");
            assert_eq!(read_content(&mut liveness).await, "");
        }
    })
    .await;
}

#[tokio::test]
async fn a_cancelled_call_is_cancelled_at_its_endpoint() {
    local(async {
        for cluster in ["east", "west"] {
            let (began, mut begun) = tokio::sync::mpsc::channel(2);
            let slow = endpoint(move |_, mut respond| {
                let began = began.clone();
                async move {
                    began.try_send("begun").expect("the test waits");
                    let reset = std::future::poll_fn(|context| respond.poll_reset(context)).await;
                    assert_eq!(reset.expect("the connection lives"), Reason::CANCEL);
                    began.try_send("given up").expect("the test waits");
                }
            })
            .await;
            let world = world(AppProtocol::Http2, cluster, &[slow]).await;
            let caller = Caller::of(&world).await;
            let (response, mut stream) = caller.begin(grpc("/slow")).await;
            stream.send_data(Bytes::new(), true).expect("open");
            assert_eq!(begun.recv().await, Some("begun"));
            drop((response, stream));
            assert_eq!(begun.recv().await, Some("given up"));
        }
    })
    .await;
}

#[tokio::test]
async fn callers_that_stop_reading_do_not_block_others() {
    local(async {
        let large = endpoint(async |request, mut respond| {
            let mut stream = respond.send_response(Response::new(()), false).expect("open");
            let is_large = request.uri().path() == "/large";
            let content = if is_large { vec![0; 1024 * 1024] } else { b"small".to_vec() };
            stream.send_data(content.into(), true).expect("open");
        })
        .await;
        let world = world(AppProtocol::Http2, "east", &[large]).await;
        let mut unread = Vec::new();
        for _ in 0..20 {
            let caller = Caller::of(&world).await;
            let (response, mut stream) = caller.begin(grpc("/large")).await;
            stream.send_data(Bytes::new(), true).expect("open");
            unread.push((response.await.expect("a head"), caller));
        }
        let (status, content, _) = Caller::of(&world).await.call(grpc("/small"), "").await;
        assert_eq!((status.as_u16(), &*content), (200, "small"));
    })
    .await;
}

#[tokio::test]
async fn gateway_errors_become_grpc_statuses_and_deadlines_are_enforced() {
    local(async {
        let never = endpoint(async |_, respond| {
            let _respond = respond;
            std::future::pending().await
        })
        .await;
        let mut world = world(AppProtocol::Http2, "west", &[never]).await;
        let caller = Caller::of(&world).await;
        let mut hurried = grpc("/slow");
        hurried.headers_mut().insert("grpc-timeout", "50m".parse().expect("a value"));
        let (status, _, fields) = caller.call(hurried, "").await;
        assert_eq!((status.as_u16(), fields["grpc-status"].as_bytes()), (200, &b"4"[..]));

        world.unserve("west");
        world.apply();
        let (status, content, fields) = caller.call(grpc("/any"), "").await;
        assert_eq!((status.as_u16(), &*content), (200, ""));
        assert_eq!(fields["grpc-status"], "14");
        assert!(fields["grpc-message"].as_bytes().starts_with(b"RIA2003 "), "{fields:?}");
        let request = Request::get("http://reviews/").body(()).expect("valid");
        let (status, content, _) = caller.call(request, "").await;
        assert!(content.starts_with("RIA2003 ") && status.as_u16() == 503, "{status} {content}");
    })
    .await;
}

#[tokio::test]
async fn a_stopping_gateway_finishes_calls_and_accepts_no_new_ones() {
    local(async {
        let (answer, answered) = tokio::sync::watch::channel(false);
        let patient = endpoint(move |_, mut respond| {
            let mut answered = answered.clone();
            async move {
                answered.wait_for(|is_due| *is_due).await.expect("the test goes on");
                respond.send_response(Response::new(()), true).expect("open");
            }
        })
        .await;
        let mut world = world(AppProtocol::Http2, "west", &[patient]).await;
        let caller = Caller::of(&world).await;
        let (response, mut stream) = caller.begin(grpc("/slow")).await;
        stream.send_data(Bytes::new(), true).expect("open");
        let stopped = world.gateways.get_mut("east").expect("there").stop();
        until_async("GOAWAY", async || caller.0.clone().ready().await.is_err()).await;
        answer.send(true).expect("the endpoint waits");
        assert_eq!(response.await.expect("a response").status(), 200);
        stopped.await.expect("the gateway stops");
    })
    .await;
}

#[tokio::test]
async fn a_websocket_over_http2_reaches_an_http1_service() {
    local(async {
        let protocols = [AppProtocol::Http, AppProtocol::Http2, AppProtocol::Auto];
        for (cluster, protocol) in protocols.into_iter().flat_map(|it| [("east", it), ("west", it)])
        {
            let world = world(protocol, cluster, &[websocket::echo().await]).await;
            let caller = Caller::of(&world).await;
            until("SETTINGS", || caller.0.is_extended_connect_protocol_enabled()).await;
            let request = Request::builder().method(Method::CONNECT).uri("http://reviews/chat");
            let request = request.extension(h2::ext::Protocol::from_static("websocket")).body(());
            let (response, mut stream) = caller.begin(request.expect("valid")).await;
            let response = response.await.expect("a response");
            assert_eq!(response.status(), 200);
            stream.send_data("frames".into(), true).expect("open");
            let liveness = read_content(&mut response.into_body()).await;
            assert_eq!(liveness, "helloframes bye");
        }
    })
    .await;
}

#[tokio::test]
async fn non_http_traffic_passes_through_an_http_port_unchanged() {
    local(async {
        for protocol in [AppProtocol::Http2, AppProtocol::Auto] {
            let echo = Origin::start(async |mut stream| {
                tokio::task::spawn_local(async move {
                    let (mut read, mut write) = stream.split();
                    tokio::io::copy(&mut read, &mut write).await.expect("copies");
                });
            })
            .await;
            let world = world(protocol, "west", &[echo]).await;
            let mut client = world.connect("east").await;
            let hello = b"\x16\x03\x01\x02\x00\x01\x00";
            client.write_all(hello).await.expect("writes");
            client.shutdown().await.expect("half-closes");
            assert_eq!(read_all(&mut client).await.expect("an end"), hello);
        }
        let server = Server::start(|request| text(&request)).await;
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Auto;
        world.serve("west", &server.origin);
        world.start().await;
        let mut client = super::Client::of(&world).await;
        client.send(GET).await;
        assert_eq!(client.response().await, (200, GET.into()));
        let streams = &world.gateways["east"].worker.http.streams;
        until("one idle stream", || streams.count.get() == 1).await;
    })
    .await;
}

#[tokio::test]
async fn a_call_refused_by_an_http2_endpoint_is_retried_per_its_route() {
    local(async {
        for cluster in ["east", "west"] {
            let count = Rc::new(std::cell::Cell::new(0));
            let counted = Rc::clone(&count);
            let busy_once = endpoint(move |mut request, mut respond| {
                counted.set(counted.get() + 1);
                let is_busy = counted.get() == 1;
                async move {
                    let content = read_content(request.body_mut()).await;
                    let status = if is_busy { 503 } else { 200 };
                    let response = Response::builder().status(status).body(()).expect("valid");
                    let mut stream = respond.send_response(response, false).expect("open");
                    stream.send_data(content.into(), true).expect("open");
                }
            })
            .await;
            let mut world = world(AppProtocol::Http2, cluster, &[busy_once]).await;
            let retry = serde_json::json!({ "codes": [503], "backoff": "1ms" });
            let retry = Some(serde_json::from_value(retry).expect("Gateway API's shape"));
            world.rules = vec![RouteRule { retry, condition: None, ..route() }];
            world.apply();
            let (status, content, _) = Caller::of(&world).await.call(grpc("/a.B/C"), "hi").await;
            assert_eq!((status.as_u16(), &*content, count.get()), (200, "hi", 2), "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn trailers_follow_a_body_with_content_length() {
    local(async {
        for (name, value) in [("content-type", "application/grpc"), ("trailer", "grpc-status")] {
            let counting = endpoint(move |mut request, mut respond| async move {
                read_content(request.body_mut()).await;
                let response = Response::builder().header(name, value).header("content-length", 2);
                let response = response.body(()).expect("valid");
                let mut stream = respond.send_response(response, false).expect("open");
                stream.send_data("hi".into(), false).expect("open");
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", 5.into());
                stream.send_trailers(trailers).expect("open");
            });
            let world = world(AppProtocol::Http2, "west", &[counting.await]).await;
            let (_, content, trailers) = Caller::of(&world).await.call(grpc("/a.B/C"), "").await;
            assert_eq!((&*content, trailers["grpc-status"].as_bytes()), ("hi", &b"5"[..]));
        }
    })
    .await;
}

#[tokio::test]
async fn a_stream_past_its_deadline_gets_deadline_exceeded_without_ejection() {
    local(async {
        for cluster in ["east", "west"] {
            let watch = endpoint(async |_request, mut respond| {
                let _stream = respond.send_response(Response::new(()), false);
                std::future::pending().await
            });
            let world = world(AppProtocol::Http2, cluster, &[watch.await]).await;
            let caller = Caller::of(&world).await;
            for _ in 0..5 {
                let mut request = grpc("/watch");
                request.headers_mut().insert("grpc-timeout", "100m".parse().expect("a value"));
                assert_eq!(caller.call(request, "").await.2["grpc-status"], "4", "{cluster}");
            }
            assert_eq!(world.gateways[cluster].metrics.ejections.get(), 0, "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn an_http2_client_of_a_non_http2_endpoint_causes_no_ejection() {
    local(async {
        let old = Origin::start(async |mut stream| {
            let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n").await;
            let _ = read_all(&mut stream).await;
        });
        let world = world(AppProtocol::Auto, "east", &[old.await]).await;
        let caller = Caller::of(&world).await;
        for _ in 0..5 {
            assert_eq!(caller.call(grpc("/a.B/C"), "").await.2["grpc-status"], "14");
        }
        assert_eq!(world.gateways["east"].metrics.ejections.get(), 0);
    })
    .await;
}

#[tokio::test]
async fn queued_uploads_do_not_starve_the_active_one() {
    uploads_take_turns("east", 24, 600_000).await;
}

#[tokio::test]
async fn cross_cluster_uploads_and_small_calls_queue_and_arrive_intact() {
    uploads_take_turns("west", 12, 600_000).await;
    uploads_take_turns("west", 90, 20_000).await;
}

async fn uploads_take_turns(cluster: &'static str, count: usize, bytes: usize) {
    local(async {
        let mut world = world(AppProtocol::Http2, cluster, &[saying("one").await]).await;
        let says =
            serde_json::json!({ "maxRequests": 1, "maxPending": 99, "pendingTimeout": "1m" });
        world.traffic = serde_json::json!({ "breaker": traffic::stated(says) });
        world.apply();
        let caller = Caller::of(&world).await;
        let content = &*"x".repeat(bytes).leak();
        let calls = (0..count).map(|_| caller.call(grpc("/upload"), content));
        for (_, echo, trailers) in futures::future::join_all(calls).await {
            assert!(echo.contains(content), "{} bytes", echo.len());
            assert_eq!(trailers["grpc-status"], "5");
        }
    })
    .await;
}
