//! Ports of which nobody has said what they speak.

use rialto_types::snapshot::WeightedBackend;

use super::*;
use crate::metrics::{FlowLabels, SideReason};
use crate::worker::detect::{Detector, Found};

async fn world(origin: &Origin) -> World {
    let mut world = World::new(&["east", "west"]);
    world.protocol = AppProtocol::Detect;
    world.serve("east", origin);
    world.start().await;
    world
}

fn served(world: &World, protocol: &'static str) -> u64 {
    let gateway = &world.gateways["east"];
    gateway.workers.iter().for_each(|worker| worker.shared().common(Side::Near).flush());
    let labels = FlowLabels { side: Side::Near, protocol, code: "ok".into() };
    gateway.metrics.flows.get_or_create(&labels).get()
}

#[tokio::test]
async fn only_a_server_that_greets_spares_the_next_clients_of_its_port_the_wait() {
    local(async {
        let settings = "\0\0\0\x04\0\0\0\0\0";
        let cases = [("220 ready", true), ("", false), ("HTTP/1.1 408 ", false), (settings, false)];
        for (cluster, (said, greets)) in
            ["east", "west"].into_iter().flat_map(|c| cases.map(|it| (c, it)))
        {
            let (mut world, origin) = (World::new(&["east", "west"]), Origin::saying(said).await);
            world.protocol = AppProtocol::Detect;
            world.serve(cluster, &origin);
            world.start().await;
            let (shared, detector) = (world.gateways["east"].worker.shared(), Detector::default());
            let (mut client, near) = silent_client().await;
            let Found::Silence(greeting) = detector.look(shared, &near).await else {
                panic!("the client has said nothing");
            };
            client.shutdown().await.expect("half-closes");
            crate::tcp::near::serve(shared.clone(), near, Some(&greeting)).await;
            assert_eq!(read_all(&mut client).await.expect("served"), said.as_bytes());
            let (_client, near) = silent_client().await;
            let is_known = matches!(detector.look(shared, &near).await, Found::Bytes);
            assert_eq!(is_known, greets, "{cluster} {said:?}");
        }
    })
    .await;
}

async fn silent_client() -> (TcpStream, Near) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let client = TcpStream::connect(listener.local_addr().expect("bound")).await.expect("connects");
    let (stream, source) = listener.accept().await.expect("accepts");
    (client, Near { stream, source, service: service(), port: PORT })
}

#[tokio::test]
async fn a_request_is_served_as_one_where_a_route_looks_at_it_and_else_passes_as_it_is() {
    local(async {
        let origin = Origin::start(async |mut stream| {
            let mut head = [0; 1_024];
            let length = stream.read(&mut head).await.expect("reads");
            let length = length.to_string();
            let answer = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n", length.len());
            let _ = stream.write_all(format!("{answer}{length}").as_bytes()).await;
        });
        let mut world = world(&origin.await).await;
        let ask = async |world: &World, head: &str| {
            let mut client = world.connect("east").await;
            client.write_all(head.as_bytes()).await.expect("writes");
            let answer = read_all(&mut client).await.expect("answered");
            assert!(answer.starts_with(b"HTTP/1.1 200 OK"));
        };
        let request = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n";
        ask(&world, request).await;
        let backend = WeightedBackend { service: service(), port: None, cluster: None, weight: 1 };
        let source = "HTTPRoute books/reviews rule 0".into();
        let backends = vec![backend];
        world.rules = vec![RouteRule { source, http: true, backends, ..RouteRule::default() }];
        world.apply();
        ask(&world, request).await;
        let other = request.replace("close\r\n", "upgrade\r\nUpgrade: other\r\n");
        ask(&world, &other).await;
        ask(&world, "HELO a\r\n").await;
        while (served(&world, "tcp"), served(&world, "http")) != (3, 1) {
            tokio::task::yield_now().await;
        }
        let refusals = world.gateways["east"].metrics.refusals.clone();
        let malformed = SideReason { side: Side::Near, reason: "malformed" };
        assert_eq!(refusals.get_or_create(&malformed).get(), 0);
    })
    .await;
}
