use axum::routing::get;
use http_body_util::BodyExt;
use hyper_util::rt::TokioExecutor;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{Barrier, Notify};

use super::*;

#[tokio::test]
async fn an_in_flight_request_completes_after_shutdown_begins() {
    let begun = Arc::new(Notify::new());
    let go_on = Arc::new(Notify::new());
    let reported = begun.clone();
    let waits = go_on.clone();
    let answer = async move || {
        reported.notify_one();
        waits.notified().await;
        "written"
    };
    let router = Router::new().route("/", get(answer));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let stop = CancellationToken::new();
    let served = tokio::spawn(serve(listener, router, None, stop.clone()));
    let mut client = TcpStream::connect(address).await.expect("listening");
    let mut idle = TcpStream::connect(address).await.expect("listening");
    client.write_all(b"GET / HTTP/1.1\r\nhost: a\r\n\r\n").await.expect("open");
    begun.notified().await;
    stop.cancel();
    assert_eq!(idle.read(&mut [0]).await.expect("closed in order"), 0);
    go_on.notify_one();
    let mut text = String::new();
    client.read_to_string(&mut text).await.expect("an answer, then the end");
    assert!(text.starts_with("HTTP/1.1 200") && text.ends_with("written"), "{text}");
    served.await.expect("it ends when the last call has");
}

#[tokio::test]
async fn http2_requests_run_concurrently_and_complete_after_shutdown_begins() {
    const SIZES: [usize; 4] = [1, 500, 20_000, 8_000_000];
    let stop = CancellationToken::new();
    let (all_begun, stops) = (Arc::new(Barrier::new(SIZES.len())), stop.clone());
    let answer = async move |axum::extract::Path(size): axum::extract::Path<usize>| {
        all_begun.wait().await;
        stops.cancel();
        "a".repeat(size)
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let router = Router::new().route("/{size}", get(answer));
    let served = tokio::spawn(serve(listener, router, None, stop));
    let socket = TokioIo::new(TcpStream::connect(address).await.expect("listening"));
    let handshake = hyper::client::conn::http2::handshake(TokioExecutor::new(), socket);
    let (client, connection) = handshake.await.expect("HTTP/2");
    tokio::spawn(connection);
    let download = async |size| {
        let request = http::Request::get(format!("http://a/{size}")).body(String::new());
        let response = client.clone().send_request(request.expect("valid")).await;
        response.expect("a response").collect().await.expect("a whole body").to_bytes().len()
    };
    assert_eq!(futures::future::join_all(SIZES.map(download)).await, SIZES);
    served.await.expect("it ends when the last call has");
}
