use std::time::Duration;

use tokio::net::UdpSocket;

use super::*;
use crate::packet;
use crate::testing::query;

/// Without an agent or a control plane, names in our zone fail, other names are forwarded, and
/// shutdown is clean.
#[tokio::test(flavor = "multi_thread")]
async fn forwarding_does_not_wait_for_a_certificate() {
    let dir = tempfile::tempdir().expect("a folder");
    let upstream = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    let listeners = bind(&[SocketAddr::from(([127, 0, 0, 1], 0))]).await.expect("a listener");
    let listen = listeners[0].address;
    let config = Config {
        id: Some("one".parse().expect("an id")),
        data_folder: dir.path().to_owned(),
        agent_socket: Some(dir.path().join("agent.sock")),
        agent: None,
        listen: vec![listen],
        listen_tls: Vec::new(),
        listen_xds: Vec::new(),
        xds_memory_bytes: None,
        tls: None,
        upstreams: Some(vec![upstream.local_addr().expect("an address").into()]),
        clients: vec!["127.0.0.0/8".parse().expect("a range")],
        admin: SocketAddr::from(([127, 0, 0, 1], 0)),
        certificate_grace: Duration::ZERO,
        shutdown_delay: Duration::from_secs(3),
    };
    let stop = CancellationToken::new();
    let running = tokio::spawn(serve(config, listeners, Vec::new(), stop.clone()));
    let answering = tokio::spawn(async move {
        let mut buffer = [0; 512];
        while let Ok((length, client)) = upstream.recv_from(&mut buffer).await {
            let mut answer = buffer[..length].to_vec();
            answer[2..4].copy_from_slice(&[0x81, 0x83]);
            let _ = upstream.send_to(&answer, client).await;
        }
    });
    assert_eq!(ask(listen, "details.books.svc.clusterset.local").await, 2, "SERVFAIL");
    assert_eq!(ask(listen, "example.com").await, 3, "the upstream's NXDOMAIN");
    stop.cancel();
    assert_eq!(ask(listen, "example.com").await, 3, "it answers during the shutdown delay");
    running.await.expect("no panic").expect("a good end");
    answering.abort();
}

/// The response code. A query sent before the proxy starts reading waits in its socket buffer.
async fn ask(server: SocketAddr, name: &str) -> u8 {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a socket");
    socket.connect(server).await.expect("connected");
    socket.send(&query(name, 1)).await.expect("sent");
    let mut buffer = [0; 512];
    let answered = tokio::time::timeout(Duration::from_secs(30), socket.recv(&mut buffer)).await;
    let length = answered.expect("an answer").expect("received");
    packet::header(&buffer[..length]).expect("a header").code
}

#[tokio::test]
async fn a_listener_knows_which_addresses_it_overlaps() {
    let listeners = bind(&["0.0.0.0:0".parse().expect("an address")]).await.expect("binds");
    let port = listeners[0].address.port();
    let overlaps = |text: String| listeners[0].may_overlap(text.parse().expect("an address"));
    for host in ["0.0.0.0", "127.0.0.1", "[::]"] {
        assert!(overlaps(format!("{host}:{port}")), "{host}");
        assert!(!overlaps(format!("{host}:0")), "{host}");
    }
    assert!(!overlaps(format!("[::1]:{port}")));
}
