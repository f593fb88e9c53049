//! HTTP/2 messages cross the gateway unchanged; HTTP/1.1 rules apply only to an HTTP/1.1 receiver.

use std::future::poll_fn;

use super::*;

const CLUSTERS: [&str; 2] = ["east", "west"];

fn plain(path: &str) -> ::http::request::Builder {
    Request::post(format!("http://reviews:9080{path}"))
}

fn map(pairs: &[(&'static str, &str)]) -> HeaderMap {
    let pair = |(name, value): &(&'static str, &str)| {
        (::http::HeaderName::from_static(name), value.parse().expect("a value"))
    };
    pairs.iter().map(pair).collect()
}

/// Responds with `hi` and a Content-Length, and echoes the request's trailers.
async fn echoing_trailers() -> Origin {
    endpoint(async |mut request, mut respond| {
        read_content(request.body_mut()).await;
        let Ok(trailers) = request.body_mut().trailers().await else { return };
        let response = Response::builder().header("content-length", 2).body(()).expect("valid");
        let mut stream = respond.send_response(response, false).expect("open");
        stream.send_data("hi".into(), false).expect("open");
        stream.send_trailers(trailers.unwrap_or_default()).expect("open");
    })
    .await
}

#[tokio::test]
async fn trailers_of_any_name_and_size_follow_content_length_both_ways() {
    local(async {
        let large = "a".repeat(60_000);
        let sent = map(&[("traceparent", "1"), ("set-cookie", "a"), ("x-large", &large)]);
        for cluster in CLUSTERS {
            let world = world(AppProtocol::Http2, cluster, &[echoing_trailers().await]).await;
            let caller = Caller::of(&world).await;
            let mut request = plain("/").header("content-length", 2).header("x-large", &large);
            for index in 0..300 {
                request = request.header(format!("x-{index}"), "1");
            }
            let (response, mut stream) = caller.begin(request.body(()).expect("valid")).await;
            stream.send_data("ab".into(), false).expect("open");
            stream.send_trailers(sent.clone()).expect("open");
            let (head, mut body) = response.await.expect("a response").into_parts();
            assert_eq!(head.headers["content-length"], "2", "{cluster}");
            assert_eq!(read_content(&mut body).await, "hi");
            assert!(body.trailers().await.expect("an end") == Some(sent.clone()), "{cluster}");
        }
    })
    .await;
}

#[tokio::test]
async fn an_http1_endpoint_gets_only_what_http1_allows() {
    local(async {
        let origin = Origin::start(async |mut stream| {
            let mut request = Vec::new();
            while !request.ends_with(b"x-t: 1\r\n\r\n") {
                request.push(stream.read_u8().await.expect("a whole request"));
            }
            let response = text(&String::from_utf8(request).expect("text"));
            stream.write_all(response.as_bytes()).await.expect("writes");
        });
        let world = world(AppProtocol::Http, "west", &[origin.await]).await;
        let caller = Caller::of(&world).await;
        let request = plain("/").header("te", "trailers").header("proxy-authorization", "a");
        let (response, mut stream) = caller.begin(request.body(()).expect("valid")).await;
        stream.send_trailers(map(&[("authorization", "b"), ("x-t", "1")])).expect("open");
        let got = read_content(response.await.expect("a response").body_mut()).await;
        let head = "POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\nhost: reviews:9080\r\n\r\n";
        assert_eq!(got, format!("{head}0\r\nx-t: 1\r\n\r\n"));
    })
    .await;
}

#[tokio::test]
async fn an_http1_client_gets_content_length_and_keeps_its_connection() {
    local(async {
        for cluster in CLUSTERS {
            let world = world(AppProtocol::Http2, cluster, &[echoing_trailers().await]).await;
            let mut client = Client::of(&world).await;
            for request in [POST, GET, POST] {
                client.send(request).await;
                assert_eq!(client.response().await, (200, "hi".into()), "{cluster}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_grpc_error_names_the_metadata_limit_that_was_exceeded() {
    local(async {
        let large = "a".repeat(3_000);
        let verbose = endpoint(async |_request, mut respond| {
            let mut stream = respond.send_response(Response::new(()), false).expect("open");
            stream.send_trailers(map(&[("x", &"a".repeat(3_000))])).expect("open");
        });
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Http2;
        world.http.http2.header_bytes_max = 2_048;
        world.serve("west", &verbose.await);
        world.start().await;
        let caller = Caller::of(&world).await;
        let mut oversized = grpc("/a.B/C");
        oversized.headers_mut().insert("x", large.parse().expect("a value"));
        for (request, part) in [(oversized, "headers"), (grpc("/a.B/C"), "trailers")] {
            let (_, _, trailers) = caller.call(request, "").await;
            assert_eq!(trailers["grpc-status"], "8");
            let message = trailers["grpc-message"].to_str().expect("text");
            assert!(message.contains(part) && message.contains("`http.http2.headerBytesMax`"));
        }
    })
    .await;
}

#[tokio::test]
async fn interim_responses_come_only_from_the_endpoint() {
    local(async {
        for cluster in CLUSTERS {
            let hinting = endpoint(async |request, mut respond| {
                assert_eq!(request.headers()["expect"], "100-continue");
                let status = |code: u16| Response::builder().status(code).body(()).expect("valid");
                respond.send_informational(status(103)).expect("open");
                respond.send_response(status(401), true).expect("open");
            });
            let world = world(AppProtocol::Http2, cluster, &[hinting.await]).await;
            let caller = Caller::of(&world).await;
            let request = plain("/").header("expect", "100-continue").body(()).expect("valid");
            let (mut response, _stream) = caller.begin(request).await;
            let mut interim = Vec::new();
            while let Some(head) = poll_fn(|context| response.poll_informational(context)).await {
                interim.push(head.expect("a head").status().as_u16());
            }
            assert_eq!(interim, [103], "{cluster}");
            assert_eq!(response.await.expect("a response").status(), 401);
        }
    })
    .await;
}

#[tokio::test]
async fn a_stream_reset_keeps_the_meaning_of_its_error_code() {
    local(async {
        for cluster in CLUSTERS {
            let resetting = endpoint(async |mut request, mut respond| {
                let code: u32 = request.uri().query().expect("a code").parse().expect("a number");
                if request.uri().path() == "/early" {
                    return respond.send_reset(code.into());
                }
                let mut stream = respond.send_response(Response::new(()), false).expect("open");
                stream.send_data("last words".into(), false).expect("open");
                read_content(request.body_mut()).await;
                stream.send_reset(code.into());
            });
            let world = world(AppProtocol::Http2, cluster, &[resetting.await]).await;
            let caller = Caller::of(&world).await;
            for (code, status) in [(8, "1"), (11, "8"), (2, "13")] {
                let (_, _, trailers) = caller.call(grpc(&format!("/early?{code}")), "").await;
                assert_eq!(trailers["grpc-status"], status, "{cluster}");
            }
            let late = async |request| {
                let (response, mut stream) = caller.begin(request).await;
                let mut body = response.await.expect("a head").into_body();
                assert_eq!(body.data().await.expect("more").expect("data"), "last words");
                stream.send_data(Bytes::new(), true).expect("open");
                body.trailers().await
            };
            let trailers = late(grpc("/late?11")).await.expect("an end").expect("trailers");
            assert_eq!(trailers["grpc-status"], "8", "{cluster}");
            let reset = late(plain("/late?11").body(()).expect("valid")).await.expect_err("reset");
            assert_eq!(reset.reason(), Some(Reason::ENHANCE_YOUR_CALM), "{cluster}");
        }
    })
    .await;
}
