use axum::routing::get;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::Notify;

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
