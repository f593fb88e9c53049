use std::net::Ipv4Addr;

use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;

use super::*;

const NEVER: Duration = Duration::from_secs(3_600);

#[tokio::test]
async fn a_client_that_closes_before_its_response_is_noticed() {
    let (mut gateway, mut client) = connect().await;
    client.write_all(b"a pipelined request stays unread").await.expect("writes");
    drop(client);
    let mut sink = ClientSink::new(gateway.split().1, NEVER);
    sink.closed().await;
    assert!(sink.is_closed());
}

#[tokio::test]
async fn a_client_that_half_closes_gets_each_byte_once() {
    let (mut gateway, mut client) = connect().await;
    let mut sink = ClientSink::new(gateway.split().1, Duration::ZERO);
    write(&mut sink, "HTTP/1.1 100 Continue\r\n\r\n").await;
    client.shutdown().await.expect("half-closes");
    let mut early = [0; 26];
    tokio::select! {
        () = sink.closed() => panic!("the client still reads"),
        read = client.read_exact(&mut early) => read.expect("the probe"),
    };
    assert!(!sink.is_closed());
    write(&mut sink, "HTTP/1.1 200 OK\r\n\r\n").await;
    assert_eq!(sink.closed().now_or_never(), None, "its response may be silent");
    sink.shutdown().await.expect("ends");
    let mut all = early.to_vec();
    client.read_to_end(&mut all).await.expect("an end");
    assert_eq!(all, b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n");
}

#[tokio::test]
async fn a_client_that_closes_during_an_idle_response_is_dropped() {
    let (mut gateway, mut client) = connect().await;
    let mut sink = ClientSink::new(gateway.split().1, Duration::from_millis(1));
    write(&mut sink, "HTTP/1.1 200 OK\r\n\r\n").await;
    client.read_exact(&mut [0; 19]).await.expect("the head");
    drop(client);
    sink.closed().await;
    assert!(sink.is_closed());
}

async fn write(sink: &mut ClientSink<'_>, text: &'static str) {
    let mut chunks = Chunks::default();
    chunks.push(text.into());
    sink.write(&mut chunks).await.expect("writes");
}

async fn connect() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let address = listener.local_addr().expect("bound");
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    (accepted.expect("accepts").0, client.expect("connects"))
}
