//! Protocol detection on ports that declare no protocol.

use rialto_types::snapshot::WeightedBackend;

use super::*;
use crate::worker::detect::{DetectedProtocol, ProtocolDetector};

#[tokio::test]
async fn a_silent_client_falls_back_to_tcp_only_once_either_end_sends_non_http() {
    local(async {
        let settings = "\0\0\0\x04\0\0\0\0\0";
        let cases = [
            ("220 ready", "", false),
            ("", "HELO a\r\n", false),
            ("", "get / HTTP/1.1\r\n", true),
            ("HTTP/1.1 408 ", "", true),
            (settings, "", true),
        ];
        for (cluster, (greeting, sent_late, is_http)) in
            ["east", "west"].into_iter().flat_map(|c| cases.map(|it| (c, it)))
        {
            let origin = Origin::start(async move |mut stream| {
                let _ = stream.write_all(greeting.as_bytes()).await;
                let _ = stream.read(&mut [0; 64]).await;
            });
            let origin = origin.await;
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Detect;
            world.rules = vec![http_rule()];
            world.serve(cluster, &origin);
            world.start().await;
            let shared = &world.gateways["east"].worker.shared;
            let detector = ProtocolDetector::default();
            let (mut client, near) = silent_client().await;
            let DetectedProtocol::Undecided(detection) = detector.detect(shared, &near).await
            else {
                panic!("the client has said nothing");
            };
            client.write_all(sent_late.as_bytes()).await.expect("writes");
            let served = crate::tcp::outbound::serve(shared, near, Some(&detection), None);
            if is_http {
                let near = served.await.expect("the connection is returned");
                client.write_all(b"GET / HTTP/1.1\r\n").await.expect("writes");
                assert!(matches!(
                    detector.wait_for_client(shared, &near).await,
                    DetectedProtocol::Http
                ));
            } else {
                let client = async move {
                    let mut received = vec![0; greeting.len()];
                    client.read_exact(&mut received).await.expect("greeted");
                    assert_eq!(received, greeting.as_bytes());
                };
                assert!(tokio::join!(served, client).0.is_none());
            }
            let case = format!("{cluster} {greeting:?} {sent_late:?}");
            assert_eq!(detection.server_speaks_first(), greeting == "220 ready", "{case}");
            assert_eq!(uninspected(&world), u64::from(!is_http), "{case}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_silent_client_is_reset_if_no_endpoint_is_available() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Detect;
        world.rules = vec![http_rule()];
        world.serve_at("east", &[]);
        world.start().await;
        let (_client, near) = silent_client().await;
        let detection = crate::tcp::detection::Detection::new(service(), PORT);
        let shared = &world.gateways["east"].worker.shared;
        assert!(crate::tcp::outbound::serve(shared, near, Some(&detection), None).await.is_none());
    })
    .await;
}

fn http_rule() -> RouteRule {
    let backend = WeightedBackend { service: service(), port: None, cluster: None, weight: 1 };
    let source = "HTTPRoute books/reviews rule 0".into();
    RouteRule { source, http: true, backends: vec![backend], ..RouteRule::default() }
}

fn uninspected(world: &World) -> u64 {
    world.gateways["east"].metrics.uninspected_connections.get()
}

async fn silent_client() -> (TcpStream, Downstream) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let client = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connects");
    let (stream, source) = listener.accept().await.expect("accepts");
    (
        client,
        Downstream {
            stream,
            source,
            service: service(),
            port: PORT,
            tls: None,
            endpoint: None,
            identity: None,
        },
    )
}

#[tokio::test]
async fn no_request_bypasses_an_http_route_as_plain_tcp() {
    local(async {
        let request = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        let requests = [
            request.to_owned(),
            request.replace("close\r\n", "close, upgrade\r\nUpgrade: h2c\r\n"),
            request.replace("Host", &format!("Cookie: {}\r\nHost", "a".repeat(10_000))),
            request.replace("GET /", "get http://a/"),
            request.replace("\r\n", "\n"),
            format!("\r\n{request}"),
        ];
        for protocol in [AppProtocol::Detect, AppProtocol::Auto] {
            let origin = Origin::start(async |mut stream| {
                let _ = stream.read(&mut [0; 16_384]).await;
                let _ = stream.write_all(b"unseen").await;
            });
            let origin = origin.await;
            let mut world = World::new(&["east", "west"]);
            world.protocol = protocol;
            world.serve("east", &origin);
            world.start().await;
            let ask = async |world: &World, sent: &str| {
                let mut client = world.connect("east").await;
                client.write_all(sent.as_bytes()).await.expect("writes");
                String::from_utf8(read_all(&mut client).await.expect("answered")).expect("text")
            };
            assert_eq!(ask(&world, &requests[3]).await, "unseen", "without a route");
            // The route has no backend, so the gateway itself responds to every request that it
            // detects.
            world.rules = vec![RouteRule { backends: Vec::new(), ..http_rule() }];
            world.apply();
            for request in &requests {
                let response = ask(&world, request).await;
                assert!(response.contains("RIA200"), "{protocol:?} {request:.60}: {response}");
            }
            assert_eq!(uninspected(&world), 0);
            world.rules = vec![http_rule()];
            world.apply();
            if protocol == AppProtocol::Detect {
                assert_eq!(ask(&world, "HELO a\r\n").await, "unseen");
                assert_eq!(uninspected(&world), 1);
            }
        }
    })
    .await;
}
