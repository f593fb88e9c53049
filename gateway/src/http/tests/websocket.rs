//! WebSockets on HTTP ports.

use tokio::sync::Notify;

use super::*;

const OFFER: &str = "GET /chat HTTP/1.1\r\nHost: reviews\r\nConnection: keep-alive, Upgrade\r\n\
                     Upgrade: websocket\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";

const ACCEPTED: &str = "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\n\
                        Upgrade: websocket\r\nSec-WebSocket-Accept: x\r\n\r\n";

/// Accepts any upgrade, echoes what it receives, and keeps sending after the client has
/// half-closed.
pub(crate) async fn echo() -> Origin {
    Origin::start(async |mut stream| {
        tokio::task::spawn_local(async move {
            let request = read_head(&mut stream).await.expect("a request");
            assert!(request.contains("upgrade: websocket\r\n"), "{request}");
            stream.write_all(format!("{ACCEPTED}hello").as_bytes()).await.expect("writes");
            let (mut read, mut write) = stream.split();
            tokio::io::copy(&mut read, &mut write).await.expect("copies");
            write.write_all(b" bye").await.expect("writes");
        });
    })
    .await
}

#[tokio::test]
async fn a_websocket_passes_both_ways_until_both_sides_have_ended() {
    local(async {
        for cluster in ["east", "west"] {
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Http;
            world.serve(cluster, &echo().await);
            world.start().await;
            let mut client = Client::of(&world).await;
            client.send(OFFER).await;
            let head = client.head().await;
            let expect = "HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\n\
                          upgrade: websocket\r\nSec-WebSocket-Accept: x\r\n\r\n";
            assert_eq!(head, expect);
            let mut liveness = [0; 5];
            client.stream.read_exact(&mut liveness).await.expect("it speaks first");
            assert_eq!(&liveness, b"hello");
            for word in ["one", "two"] {
                client.send(word).await;
                client.stream.read_exact(&mut liveness[..3]).await.expect("an echo");
                assert_eq!(&liveness[..3], word.as_bytes());
            }
            client.stream.shutdown().await.expect("half-closes");
            assert_eq!(read_all(&mut client.stream).await.expect("an end"), b" bye");
        }
    })
    .await;
}

#[tokio::test]
async fn bytes_after_a_rejected_upgrade_are_handled_as_a_separate_request() {
    local(async {
        for cluster in ["east", "west"] {
            let origin = Server::start(|request| {
                let status = if request.contains("/chat") { "403 Forbidden" } else { "200 OK" };
                format!("HTTP/1.1 {status}\r\nContent-Length: 2\r\n\r\nok")
            })
            .await;
            let mut world = World::with(&[(cluster, &origin)]).await;
            world.allow("spiffe://east.rialto/ns/books/sa/productpage");
            world.operations =
                vec![AccessOperation { methods: vec![], paths: vec!["/chat".into()] }];
            world.apply();
            let mut client = Client::of(&world).await;
            client.send(&format!("{OFFER}{GET}")).await;
            assert_eq!(client.response().await, (403, "ok".into()));
            let (status, content) = client.response().await;
            assert_eq!(status, 403);
            assert!(content.starts_with("RIA"), "judged by the policy, not passed on: {content}");
            assert_eq!(origin.request_count(), 1);
        }
    })
    .await;
}

fn frame(payload: &[u8; 4]) -> Vec<u8> {
    [&[0x82, 4], &payload[..]].concat()
}

#[tokio::test]
async fn a_stopping_gateway_sends_a_close_frame_at_a_frame_boundary() {
    local(async move {
        for (cluster, stopping) in [("east", "east"), ("west", "east"), ("west", "west")] {
            let half = Rc::new(Notify::new());
            let rest = Rc::new(Notify::new());
            let reported = (Rc::clone(&half), Rc::clone(&rest));
            let origin = Origin::start(move |mut stream| {
                let half = Rc::clone(&reported.0);
                let rest = Rc::clone(&reported.1);
                tokio::task::spawn_local(async move {
                    read_head(&mut stream).await.expect("a request");
                    stream.write_all(ACCEPTED.as_bytes()).await.expect("writes");
                    stream.write_all(&frame(b"news")[..3]).await.expect("writes");
                    half.notify_one();
                    rest.notified().await;
                    stream.write_all(b"ews").await.expect("writes");
                    // The client's final bytes.
                    assert_eq!(read_all(&mut stream).await.expect("an end"), b"bye");
                });
                std::future::ready(())
            })
            .await;
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Http;
            world.serve(cluster, &origin);
            world.start().await;
            let mut client = Client::of(&world).await;
            client.send(OFFER).await;
            client.head().await;
            half.notified().await;
            let mut liveness = [0; 10];
            client.stream.read_exact(&mut liveness[..3]).await.expect("half a frame");
            let stopped = world.gateways.get_mut(stopping).expect("there").stop();
            rest.notify_one();
            client.stream.read_exact(&mut liveness[3..]).await.expect("the rest, and goodbye");
            assert_eq!(liveness, *[&frame(b"news")[..], &[0x88, 2, 0x03, 0xe9]].concat());
            client.send("bye").await;
            client.stream.shutdown().await.expect("half-closes");
            assert_eq!(read_all(&mut client.stream).await.expect("an end"), b"");
            stopped.await.expect("the gateway stops");
        }
    })
    .await;
}

#[tokio::test]
async fn an_idle_websocket_gets_a_close_frame() {
    local(async {
        for cluster in ["east", "west"] {
            let origin = Origin::start(|mut stream| {
                tokio::task::spawn_local(async move {
                    read_head(&mut stream).await.expect("a request");
                    stream.write_all(ACCEPTED.as_bytes()).await.expect("writes");
                    read_all(&mut stream).await.expect("an end");
                });
                std::future::ready(())
            })
            .await;
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Http;
            world.serve(cluster, &origin);
            let says = serde_json::json!({ "idleTimeout": "200ms" });
            world.traffic = serde_json::json!({ "breaker": { "policy": "a", "says": says } });
            world.start().await;
            let mut client = Client::of(&world).await;
            client.send(OFFER).await;
            client.head().await;
            let mut liveness = [0; 4];
            client.stream.read_exact(&mut liveness).await.expect("a close frame");
            assert_eq!(liveness, [0x88, 2, 0x03, 0xe9]);
            client.stream.shutdown().await.expect("half-closes");
            assert_eq!(read_all(&mut client.stream).await.expect("an end"), b"");
        }
    })
    .await;
}
