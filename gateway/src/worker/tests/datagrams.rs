//! Datagrams between clusters, with real sockets at both ends.

use std::io;

use rialto_gateway_io::datagrams;
use serde_json::json;
use tokio::net::UdpSocket;

use super::*;
use crate::ingress::{HostAddress, UdpListener as Port};
use crate::metrics::SideReason;

/// Echoes each datagram, prefixed with the server's name.
struct Server {
    origin: Origin,
}

impl Server {
    async fn start(name: &'static str) -> Self {
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
        let address = socket.local_addr().expect("bound");
        let task = tokio::spawn(async move {
            let mut buffer = vec![0; 65_536];
            while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
                let answer = [name.as_bytes(), &buffer[..length]].concat();
                // The client may be gone already.
                let _ = socket.send_to(&answer, from).await;
            }
        });
        Self { origin: Origin { address, task } }
    }

    /// Stops the server, so that its host refuses further datagrams.
    async fn stop(&mut self) {
        self.origin.task.abort();
        let _ = (&mut self.origin.task).await;
    }
}

/// Opens the UDP port that the workloads of `cluster` send to.
pub(super) fn open(world: &World, cluster: &str) -> SocketAddr {
    let socket = datagrams::open(Ipv4Addr::LOCALHOST.into()).expect("a socket");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, 0)).into()).expect("binds");
    let socket = UdpSocket::from_std(socket.into()).expect("registers");
    let address = socket.local_addr().expect("bound");
    let port = Port {
        socket: socket.into(),
        service: service(),
        endpoint: None,
        port: PORT,
        host_address: HostAddress::default(),
    };
    flows::spawn_udp(&world.gateways[cluster].worker.shared, CaptureMode::Bind, None, port);
    address
}

async fn client(port: SocketAddr) -> UdpSocket {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    socket.connect(port).await.expect("connects");
    socket
}

async fn ask(client: &UdpSocket, question: &[u8]) -> io::Result<String> {
    client.send(question).await?;
    let mut answer = vec![0; 65_536];
    let length = client.recv(&mut answer).await?;
    assert!(answer[..length].ends_with(question), "{length} bytes");
    let name = &answer[..length - question.len()];
    Ok(String::from_utf8_lossy(name).into_owned())
}

async fn datagrams_pass(transports: TransportMode) -> io::Result<()> {
    let mut world = World::new(&["east", "west"]);
    (world.protocol, world.transports) = (AppProtocol::Udp, transports);
    let servers = [Server::start("one").await, Server::start("two").await];
    world.serve_all("west", &servers.map(|server| server.origin));
    // Over TCP, the kernel assigns connections to workers arbitrarily. A flow waits for the first
    // connection.
    world.begin();
    let port = open(&world, "east");
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..12 {
        let client = client(port).await;
        let name = ask(&client, b"who").await?;
        for length in [0, 1, 1_100, 1_472, 9_000, 60_000] {
            assert_eq!(ask(&client, &vec![7; length]).await?, name, "{length} bytes");
        }
        seen.insert(name);
    }
    assert_eq!(seen.len(), 2, "flows are spread over {seen:?}");
    Ok(())
}

#[tokio::test]
async fn a_udp_flow_of_any_datagram_size_stays_with_one_remote_endpoint() {
    local(async { datagrams_pass(TransportMode::default()).await.expect("answered") }).await;
}

#[tokio::test]
async fn a_udp_flow_stays_with_one_remote_endpoint_over_the_tcp_transport() {
    local(async { datagrams_pass(TransportMode::Tcp).await.expect("answered") }).await;
}

#[tokio::test]
async fn a_datagram_refused_by_an_endpoint_is_retried_in_another_cluster() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        world.protocol = AppProtocol::Udp;
        world.order = vec![name("west"), name("vms")];
        let mut gone = Server::start("gone").await;
        gone.stop().await;
        world.serve("west", &gone.origin);
        world.serve("vms", &Server::start("here").await.origin);
        world.start().await;
        let port = open(&world, "east");
        // The client sends only once, because the gateways keep the datagram for a retry.
        assert_eq!(ask(&client(port).await, b"who").await.expect("answered"), "here");
    })
    .await;
}

#[tokio::test]
async fn a_flow_fails_over_when_its_endpoint_dies_or_is_removed() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Udp;
        let mut servers = [Server::start("one").await, Server::start("two").await];
        let addresses = servers.each_ref().map(|server| server.origin.address);
        world.endpoints.insert("east", addresses.to_vec());
        world.start().await;
        let client = client(open(&world, "east")).await;
        let first = ask(&client, b"who").await.expect("answered");
        let other = usize::from(first == "one");
        world.endpoints.insert("east", vec![addresses[other]]);
        world.apply();
        assert_ne!(ask(&client, b"who").await.expect("answered"), first);

        // Restore both endpoints, then stop the one that is serving.
        world.endpoints.insert("east", addresses.to_vec());
        world.apply();
        servers[other].stop().await;
        let again = async {
            loop {
                // Datagrams sent to the dead endpoint may be lost until its host reports the error.
                let asked = timeout(Duration::from_millis(200), ask(&client, b"who"));
                if let Ok(Ok(name)) = asked.await {
                    return name;
                }
            }
        };
        assert_eq!(again.await, first);
    })
    .await;
}

#[tokio::test]
async fn callers_that_no_policy_allows_get_no_response_and_are_counted() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Udp;
        world.serve("west", &Server::start("one").await.origin);
        world.allow("spiffe://east.rialto/ns/shop/sa/web");
        world.start().await;
        let client = client(open(&world, "east")).await;
        client.send(b"who").await.expect("sends");
        let refusals = world.gateways["west"].metrics.refusals.clone();
        let reason = SideReason { side: Side::Far, reason: "denied" };
        until("a refusal", || refusals.get_or_create(&reason).get() > 0).await;
    })
    .await;
}

#[tokio::test]
async fn fault_injection_and_rate_limits_drop_datagrams_until_the_policy_is_removed() {
    local(async {
        let end = rialto_wire::identity::now().plus(Duration::from_secs(3_600));
        let loss = json!({ "until": end, "percent": 100, "loss": true });
        // One request and its response exceed this limit.
        let limit = json!({ "requests": 10, "unit": "bytes", "per": "1s", "burst": 1 });
        for cluster in ["east", "west"] {
            for (part, says) in [("faults", &loss), ("limits", &limit)] {
                let mut world = World::new(&["east", "west"]);
                world.protocol = AppProtocol::Udp;
                world.serve(cluster, &Server::start("one").await.origin);
                world.traffic = json!({ part: { "policy": "reviews", "says": [says] } });
                world.start().await;
                let client = client(open(&world, "east")).await;
                if part == "limits" {
                    ask(&client, b"overdraws").await.expect("answered");
                }
                // Whenever this datagram arrives, the rate limit leaves no tokens for its response.
                client.send(&[0; 1_000]).await.expect("sends");
                let throttled = &world.gateways[cluster].metrics.throttled_bytes;
                until("a drop", || refused(&world, "fault") + throttled.get() > 0).await;
                world.traffic = json!({});
                world.apply();
                assert_eq!(ask(&client, b"who").await.expect("answered"), "one");
            }
        }
    })
    .await;
}

fn refused(world: &World, reason: &'static str) -> u64 {
    let labels = SideReason { side: Side::Near, reason };
    world.gateways["east"].metrics.refusals.get_or_create(&labels).get()
}

#[tokio::test]
async fn a_flow_fails_over_to_another_cluster_when_its_gateway_dies() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        world.protocol = AppProtocol::Udp;
        world.order = vec![name("west"), name("vms")];
        world.serve("west", &Server::start("west").await.origin);
        world.serve("vms", &Server::start("vms").await.origin);
        world.start().await;
        let client = client(open(&world, "east")).await;
        let first = ask(&client, b"who").await.expect("answered");
        world.gateways.get_mut(first.as_str()).expect("there").power().cut();
        // Datagrams are lost until the gateway is detected as unreachable.
        let again = async || timeout(Duration::from_millis(200), ask(&client, b"who")).await;
        while !matches!(again().await, Ok(Ok(name)) if name != first) {}
    })
    .await;
}

#[tokio::test]
async fn datagrams_from_more_source_ports_than_the_limit_all_arrive_once() {
    local(async {
        for cluster in ["east", "west"] {
            let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
            let address = server.local_addr().expect("bound");
            let mut world = World::new(&["east", "west"]);
            world.protocol = AppProtocol::Udp;
            world.udp.flows_per_client_max = 4.try_into().expect("not zero");
            world.serve(cluster, &Origin { address, task: tokio::spawn(async {}) });
            world.start().await;
            let port = open(&world, "east");
            let mut clients = Vec::new();
            // Each burst evicts flows that have not reached their endpoint yet.
            for burst in [0..10_u8, 10..20] {
                for number in burst.clone() {
                    let client = client(port).await;
                    client.send(&[number]).await.expect("sends");
                    clients.push(client);
                }
                let mut received = Vec::new();
                for _ in burst.clone() {
                    let mut datagram = [0];
                    server.recv(&mut datagram).await.expect("receives");
                    received.extend(datagram);
                }
                received.sort_unstable();
                assert_eq!(received, burst.collect::<Vec<_>>(), "{cluster}");
            }
            assert_eq!(world.gateways["east"].metrics.udp_evictions.get(), 16);
            assert_eq!(refused(&world, "too_many_flows"), 0);
        }
    })
    .await;
}
