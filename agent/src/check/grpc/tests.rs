use std::convert::Infallible;

use bytes::Bytes;
use http::{HeaderMap, Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::TcpListener;

use super::*;

/// A byte-level gRPC health server: the whole server and `shop.Cart` are serving, `shop.Pay` is
/// not, `old` has no health service, and other names are unknown.
async fn server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    let respond = |request: Request<Incoming>| async move {
        assert_eq!(request.uri().path(), "/grpc.health.v1.Health/Check");
        let body = request.into_body().collect().await.expect("a body").to_bytes();
        let (message, status): (&'static [u8], _) = match &body[5..] {
            b"" | b"\x0a\x09shop.Cart" => (b"\0\0\0\0\x02\x08\x01", "0"),
            b"\x0a\x08shop.Pay" => (b"\0\0\0\0\x02\x08\x02", "0"),
            b"\x0a\x03old" => (b"", "12"),
            _ => (b"", "5"),
        };
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", status.parse().expect("a value"));
        let frames = [Frame::data(Bytes::from_static(message)), Frame::trailers(trailers)];
        let body = StreamBody::new(futures::stream::iter(frames.map(Ok::<_, Infallible>)));
        Response::builder()
            .header("content-type", "application/grpc")
            .header("endpoint-load-metrics", "TEXT cpu_utilization=0.5")
            .body(body)
    };
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let builder = http2::Builder::new(TokioExecutor::new());
            tokio::spawn(builder.serve_connection(TokioIo::new(stream), service_fn(respond)));
        }
    });
    address
}

#[tokio::test]
async fn only_serving_is_healthy_and_other_results_have_a_reason() {
    let address = server().await;
    let usage = EndpointUsage { cpu_percent: Some(50), memory_percent: None };
    assert_eq!(check(address, "", None).await, Ok(usage));
    assert_eq!(check(address, "shop.Cart", None).await, Ok(usage));
    let failures = [
        ("shop.Pay", "returned NOT_SERVING"),
        ("shop.Typo", "does not know the service `shop.Typo`"),
        ("old", "is not implemented"),
    ];
    for (service, expected) in failures {
        let why = check(address, service, None).await.expect_err(service).to_string();
        assert!(why.contains(expected), "{why}");
    }
}

#[tokio::test]
async fn a_server_that_closes_without_speaking_http2_is_not_healthy() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a listener");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move { while listener.accept().await.is_ok() {} });
    let why = check(address, "", None).await.expect_err("it is no gRPC server").to_string();
    assert!(why.contains(&address.to_string()), "{why}");
}
