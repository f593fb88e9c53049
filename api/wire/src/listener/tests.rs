use std::net::{Ipv4Addr, Ipv6Addr};

use futures::FutureExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use super::*;

#[tokio::test]
async fn closing_serves_queued_connections_and_refuses_new_ones() {
    check((Ipv4Addr::LOCALHOST, 0).into()).await;
    check((Ipv6Addr::LOCALHOST, 0).into()).await;
}

async fn check(address: std::net::SocketAddr) {
    let listener = TcpListener::bind(address).await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let mut waiting = TcpStream::connect(address).await.expect("listening");
    stop_accepting(&listener);
    let late = tokio::spawn(TcpStream::connect(address));
    waiting.write_all(b"hello").await.expect("it was accepted");
    let (_accepted, _) = listener.accept().await.expect("the one that waited");
    assert!(listener.accept().now_or_never().is_none(), "nobody else");
    drop(listener);
    let refused = late.await.expect("no panic").expect_err("nobody listens");
    assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);
}
