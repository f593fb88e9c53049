//! Two clusters on loopback: real tunnel, real certificates, real sockets.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use rialto_gateway_io::testing::{until, until_async};
use rialto_gateway_telemetry::access_log::AccessLog;
use rialto_gateway_telemetry::trace::Tracer;
use rialto_gateway_tunnel::header::OpenHeader;
use rialto_gateway_tunnel::{TransportMode, TunnelOptions, bind_worker_sockets};
use rialto_routing::health::EndpointOutcome;
use rialto_types::id::{ClusterName, Revision, ServiceName, SpiffeId};
use rialto_types::local::{EndpointHealth, LocalCaller, LocalEndpoint, LocalTable};
use rialto_types::resource::cluster::{GatewayAddress, trust_domain};
use rialto_types::resource::policy::{AccessAction, AccessOperation};
use rialto_types::resource::service::{AppProtocol, ServicePort, Transport};
use rialto_types::snapshot::{
    Access, AccessEntry, ClusterEntry, CompiledPolicy, CompiledRule, CompiledSource, FailoverEntry,
    RouteEntry, RouteRule, ServiceEntry, Snapshot, SnapshotEntry, UdpServicePort,
};
use rialto_wire::enroll::LocalComponent;
use rialto_wire::identity::{Issuer, KeyRequest, TrustBundle};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::timeout;

use super::*;
use crate::ingress::Downstream;
use crate::jwt::{JwksConfig, KeyStore};
use crate::metrics::{Metrics, ReasonLabel};

mod breaker;
mod datagrams;
mod detection;
mod early_data;
mod edge_peer;
mod http3;
mod long_path;
mod resets;
pub(crate) mod revocation;

pub(crate) const PORT: u16 = 9080;

#[test]
fn an_idle_connection_has_no_room_for_a_request() {
    fn future_bytes<A, B, F: Future>(_: impl Fn(A, B) -> F) -> usize {
        size_of::<F>()
    }
    let bytes = future_bytes(Worker::serve_workload);
    assert!(bytes < 2 * 1024, "a connection's task has {bytes} bytes; box its largest step");
}

#[tokio::test]
async fn a_flow_reaches_the_other_cluster_and_half_closes() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("west", &echo);
        world.start().await;
        let mut client = world.connect("east").await;
        client.write_all(b"a question").await.expect("writes");
        client.shutdown().await.expect("half-closes");
        assert_eq!(read_all(&mut client).await.expect("an end"), b"a question");
    })
    .await;
}

#[tokio::test]
async fn the_local_cluster_is_preferred_until_it_has_no_endpoints() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let outbound = Origin::saying("near").await;
        let inbound = Origin::saying("far").await;
        world.serve("east", &outbound);
        world.serve("west", &inbound);
        world.start().await;
        assert_eq!(world.ask("east").await.expect("served"), b"near");
        world.unserve("east");
        world.apply();
        assert_eq!(world.ask("east").await.expect("served"), b"far");
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_that_refuses_connections_is_skipped_transparently() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        // The port is bound and closed again, so nothing listens on it.
        let gone = Origin::saying("gone").await;
        gone.task.abort();
        until("a closed listener", || gone.task.is_finished()).await;
        world.serve("west", &gone);
        let here = Origin::saying("here").await;
        world.serve("vms", &here);
        world.start().await;
        for _ in 0..10 {
            assert_eq!(world.ask("east").await.expect("served"), b"here");
        }
    })
    .await;
}

#[tokio::test]
async fn client_affinity_holds_from_both_clusters_until_the_endpoint_is_gone() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.client_affinity = true;
        let mut origins = Vec::new();
        for text in ["0", "1", "2", "3"] {
            origins.push(Origin::saying(text).await);
        }
        world.serve_all("west", &origins);
        world.start().await;
        let before = world.ask_from_all("east").await;
        for text in [b"0", b"1", b"2", b"3"] {
            assert!(before.iter().any(|reported| reported == text), "{before:?}");
        }
        // Callers with the same addresses in the destination cluster reach the same endpoints.
        assert_eq!(world.ask_from_all("west").await, before);

        origins[1].task.abort();
        let after = world.ask_from_all("east").await;
        for (before, after) in before.iter().zip(&after) {
            assert_eq!(before == after, before != b"1", "{before:?}, then {after:?}");
        }
    })
    .await;
}

#[tokio::test]
async fn flows_fail_over_from_a_dead_gateway() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        let west = Origin::saying("west").await;
        let vms = Origin::saying("vms").await;
        world.serve("west", &west);
        world.serve("vms", &vms);
        world.start().await;
        // From here on west does not respond, as if its host had lost power.
        world.gateways.get_mut("west").expect("there").halt();
        // A flow that waited for `FLOW_OPEN_TIME_MAX` would fail.
        for _ in 0..10 {
            assert_eq!(world.ask("east").await.expect("served"), b"vms");
        }
    })
    .await;
}

#[tokio::test]
async fn a_flow_waits_for_an_unresponsive_gateway_as_a_last_resort() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        let west = Origin::saying("west").await;
        let gone = Origin::saying("gone").await;
        world.serve("west", &west);
        world.serve("vms", &gone);
        world.order = vec![name("west"), name("vms")];
        world.start().await;
        gone.task.abort();
        let power = world.gateways["west"].power();
        power.cut();
        let refused = world.gateways["east"].metrics.retries.clone();
        let comes_back = async {
            let reason = ReasonLabel { reason: "connect_failed" };
            until("a retry", || refused.get_or_create(&reason).get() > 0).await;
            power.restore();
        };
        let (logged, ()) = tokio::join!(world.ask("east"), comes_back);
        assert_eq!(logged.expect("served"), b"west");
    })
    .await;
}

#[tokio::test]
async fn a_flow_waits_for_a_peer_that_is_dialled_for_the_first_time() {
    local(async {
        let mut world = World::new(&["east", "west", "vms"]);
        let west = Origin::saying("west").await;
        let vms = Origin::saying("vms").await;
        world.serve("west", &west);
        world.serve("vms", &vms);
        world.begin();
        // West dies before any peer has connected to it. Flows use the peer that does come up,
        // whatever the order.
        world.gateways.get_mut("west").expect("there").halt();
        let asked = futures::future::join_all((0..10).map(|_| world.ask("east"))).await;
        for logged in asked {
            assert_eq!(logged.expect("served"), b"vms");
        }
    })
    .await;
}

#[tokio::test]
async fn every_worker_carries_flows_and_drains_them_gracefully() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("west", &echo);
        world.start().await;
        let mut clients = Vec::new();
        for worker in &world.gateways["east"].workers {
            for _ in 0..8 {
                let mut client = world.connect_to(worker, Ipv4Addr::LOCALHOST).await;
                client.write_all(b"begun").await.expect("writes");
                client.read_exact(&mut [0; 5]).await.expect("echoed");
                clients.push(client);
            }
        }
        let inbound = &world.gateways["west"];
        let open: Vec<usize> =
            inbound.workers.iter().map(|w| w.shared.flows.count(Side::Far)).collect();
        assert_eq!(open.iter().sum::<usize>(), 16);
        assert!(open.iter().all(|count| *count > 0), "a worker of the peer is idle: {open:?}");
        let inbound_side = crate::metrics::SideLabel { side: Side::Far };
        assert_eq!(inbound.metrics.open_flows.get_or_create(&inbound_side).get(), 16);

        let stopping = world.gateways.get_mut("west").expect("there").stop();
        for client in &mut clients {
            client.write_all(b" and ended").await.expect("writes");
            client.shutdown().await.expect("half-closes");
            assert_eq!(read_all(client).await.expect("an end"), b" and ended");
        }
        stopping.await.expect("stops by itself");
    })
    .await;
}

#[tokio::test]
async fn an_endpoint_ejected_by_one_worker_is_avoided_by_all() {
    local(async {
        let mut world = World::new(&["east"]);
        world.begin();
        let [first, second] = &world.gateways["east"].workers[..] else { panic!("two") };
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let service = &"books/reviews".parse().expect("a service");
        let endpoint = EndpointRef { service, transport: Transport::Tcp, address };
        let is_out = |worker: &Worker| {
            let now = std::time::Instant::now();
            let health = worker.shared.health.state.borrow();
            health.outliers(service, Transport::Tcp).ejected_until(address, now).is_some()
        };
        while !is_out(first) {
            first.shared.health.observe_endpoint(endpoint, EndpointOutcome::ConnectFailure);
        }
        until("the ejection", || is_out(second)).await;
        assert_eq!(world.gateways["east"].metrics.ejections.get(), 1, "counted once");
    })
    .await;
}

#[tokio::test]
async fn a_flow_that_no_rule_allows_is_reset_and_counted() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::saying("secret").await;
        world.serve("west", &echo);
        world.start().await;
        world.allow("spiffe://east.rialto/ns/books/sa/productpage");
        world.apply();
        assert_eq!(world.ask("east").await.expect("the caller is known"), b"secret");
        world.allow("spiffe://east.rialto/ns/books/sa/someone-else");
        world.apply();
        let error = world.ask("east").await.expect_err("refused");
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        let inbound = &world.gateways["west"].metrics;
        let labels = crate::metrics::SideReason { side: Side::Far, reason: "denied" };
        assert_eq!(inbound.refusals.get_or_create(&labels).get(), 1);
    })
    .await;
}

#[tokio::test]
async fn a_flow_waits_a_limited_time_for_its_caller_to_be_identified() {
    local(async {
        let mut world = World::new(&["east"]);
        world.begin();
        let worker = &world.gateways["east"].worker;
        let known = Ipv4Addr::new(10, 1, 0, 2);
        let outsider = Ipv4Addr::new(10, 1, 0, 3);
        // All times below are those of the paused clock.
        tokio::time::pause();
        let (name, began) = (service(), Instant::now());
        worker.shared.tables.wait_for_caller(outsider.into(), &name).await;
        assert_eq!(began.elapsed(), Duration::ZERO, "no pod starts, and no policy applies");
        let mut starting = world.table("east");
        let node = IpAddr::from([10, 0, 0, 1]);
        starting.unidentified.pending = Arc::new(starting.callers.values().cloned().collect());
        starting.unidentified.nodes = Arc::new([node].into());
        let local = Arc::new(starting.clone());
        worker.apply_tables(Tables { local, ..worker.shared.tables.with(Tables::clone) });
        worker.shared.tables.wait_for_caller(node, &name).await;
        assert_eq!(began.elapsed(), Duration::ZERO, "a node never gets an identity");
        let reported = async {
            let never = std::future::pending::<()>();
            timeout(limits::CALLER_WAIT_MAX / 2, never).await.expect_err("it never comes");
            let mut table = starting;
            let caller = table.callers[&IpAddr::V4(Ipv4Addr::LOCALHOST)].clone();
            Arc::make_mut(&mut table.callers).insert(known.into(), caller);
            worker.apply_tables(Tables {
                local: Arc::new(table),
                ..worker.shared.tables.with(Tables::clone)
            });
        };
        let began = Instant::now();
        tokio::join!(worker.shared.tables.wait_for_caller(known.into(), &name), reported);
        assert!(began.elapsed() < limits::CALLER_WAIT_MAX, "{:?}", began.elapsed());

        let began = Instant::now();
        worker.shared.tables.wait_for_caller(outsider.into(), &name).await;
        let waited = began.elapsed();
        assert!(waited >= limits::CALLER_WAIT_MAX, "{waited:?}");
        assert!(waited < 2 * limits::CALLER_WAIT_MAX, "{waited:?}");
        // The next connection from the same address does not wait again.
        let began = Instant::now();
        worker.shared.tables.wait_for_caller(outsider.into(), &name).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
    })
    .await;
}

#[tokio::test]
async fn a_peer_cannot_assert_a_caller_identity_of_another_cluster() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("west", &echo);
        world.start().await;
        let forged: SpiffeId = "spiffe://west.rialto/ns/books/sa/admin".parse().expect("valid");
        let header = OpenHeader {
            mode: rialto_gateway_tunnel::header::StreamMode::Tcp,
            service: service(),
            port: PORT,
            backend: None,
            caller: Some(forged),
            has_certificate: false,
            hops: 1,
            flow: 1,
            deadline_ms: None,
            affinity: None,
            hostname: None,
        };
        let east = &world.gateways["east"].worker;
        let peer = PeerId::new(name("west"), "g1".parse().expect("valid"));
        let mut opened = east.shared.pool.open_flow(&peer, &header).await.expect("opens");
        let answer = rialto_gateway_tunnel::header::read_response(&mut opened.recv).await;
        let Ok(rialto_gateway_tunnel::header::OpenResponse::Refused(refusal)) = answer else {
            panic!("{answer:?}");
        };
        assert_eq!(refusal.code, rialto_gateway_tunnel::header::RefusalCode::BadCaller);
    })
    .await;
}

#[tokio::test]
async fn an_endpoints_reset_reaches_the_client_as_a_reset() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let rude = Origin::resetting().await;
        world.serve("west", &rude);
        world.start().await;
        let mut client = world.connect("east").await;
        client.write_all(b"x").await.expect("writes");
        let error = read_all(&mut client).await.expect_err("a reset is no end");
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    })
    .await;
}

#[tokio::test]
async fn a_drain_waits_for_the_flows_and_loses_nothing() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("west", &echo);
        world.start().await;
        let mut client = world.connect("east").await;
        client.write_all(b"begun").await.expect("writes");
        let mut begun = [0; 5];
        client.read_exact(&mut begun).await.expect("echoed");
        let stopping = world.gateways.get_mut("west").expect("there").stop();
        client.write_all(b" and ended").await.expect("writes");
        client.shutdown().await.expect("half-closes");
        assert_eq!(read_all(&mut client).await.expect("an end"), b" and ended");
        stopping.await.expect("stops by itself");
    })
    .await;
}

#[tokio::test]
async fn bytes_are_counted_as_they_pass_and_a_flow_when_it_ends() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let echo = Origin::echo().await;
        world.serve("west", &echo);
        world.start().await;
        let mut client = world.connect("east").await;
        client.write_all(b"begun").await.expect("writes");
        let mut begun = [0; 5];
        client.read_exact(&mut begun).await.expect("echoed");
        let east = &world.gateways["east"];
        let counted = || {
            let now = std::time::Instant::now();
            let report =
                east.worker.shared.telemetry.traffic.take_report(&[], &east.metrics.traffic, now);
            let mut counts = rialto_types::traffic::TrafficCounts::default();
            report.entries.iter().for_each(|entry| counts.merge(&entry.counts));
            (counts.requests, counts.bytes_from_client, counts.bytes_to_client)
        };
        assert_eq!(counted(), (0, 5, 5), "the flow goes on");
        assert_eq!(counted(), (0, 0, 0), "each byte is counted once");
        client.shutdown().await.expect("half-closes");
        read_all(&mut client).await.expect("an end");
        let mut ended = (0, 0, 0);
        let has_ended = || {
            ended = counted();
            ended.0 > 0
        };
        until("the end of the flow", has_ended).await;
        assert_eq!(ended, (1, 0, 0));
    })
    .await;
}

#[tokio::test]
async fn a_virtual_ip_has_a_listener_that_forwards_to_the_service() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let inbound = Origin::saying("far").await;
        world.serve("west", &inbound);
        let [.., high, low] = std::process::id().to_be_bytes();
        let vip = Ipv4Addr::new(127, high.max(1), low.max(1), 77);
        world.virtual_ips = vec![IpAddr::V4(vip)];
        world.start().await;
        // The kernel spreads the connections across the workers.
        for _ in 0..16 {
            let mut client = TcpStream::connect((vip, PORT)).await.expect("somebody listens");
            assert_eq!(read_all(&mut client).await.expect("served"), b"far");
        }
        world.virtual_ips.clear();
        world.apply();
        assert!(TcpStream::connect((vip, PORT)).await.is_err());
    })
    .await;
}

#[tokio::test]
async fn a_tcp_port_refuses_connections_until_it_has_a_healthy_endpoint() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        let inbound = Origin::saying("far").await;
        world.serve("west", &inbound);
        let [.., high, low] = std::process::id().to_be_bytes();
        let vip = Ipv4Addr::new(127, high.max(1), low.max(1), 78);
        world.virtual_ips = vec![IpAddr::V4(vip)];
        world.start().await;
        let refuses = async || match TcpStream::connect((vip, PORT)).await {
            Ok(_) => false,
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        };
        assert!(!refuses().await);

        world.is_healthy = false;
        world.apply();
        // East learns of the health change from west's gateway, and reconciles its listeners
        // periodically.
        let east = &world.gateways["east"].workers[0];
        let is_closed = async || {
            east.listeners.borrow_mut().reconcile(&east.shared, 0);
            refuses().await
        };
        until_async("a closed listener", is_closed).await;
        world.is_healthy = true;
        world.apply();
        // West listens on the same address, and knows first.
        let is_healthy = || {
            let (health, now) = (east.shared.health.state.borrow(), std::time::Instant::now());
            let summary = health.peer_summary(&name("west"), &service(), PORT, now);
            summary.is_some_and(|(counts, _)| counts.usable > 0)
        };
        until("west's report", is_healthy).await;
        until_async("an open listener", async || !refuses().await).await;
        assert_eq!(world.ask("east").await.expect("served"), b"far");
    })
    .await;
}

/// A backend server behind a gateway.
pub(crate) struct Origin {
    pub(crate) address: SocketAddr,
    pub(crate) task: tokio::task::JoinHandle<()>,
}

impl Origin {
    pub(crate) async fn start<F: Future<Output = ()>>(
        serve: impl Fn(TcpStream) -> F + 'static,
    ) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
        let address = listener.local_addr().expect("bound");
        let task = tokio::task::spawn_local(async move {
            while let Ok((stream, _)) = listener.accept().await {
                serve(stream).await;
            }
        });
        Self { address, task }
    }

    pub(crate) async fn echo() -> Self {
        Self::start(async |mut stream| {
            tokio::task::spawn_local(async move {
                let (mut read, mut write) = stream.split();
                tokio::io::copy(&mut read, &mut write).await.expect("copies");
                write.shutdown().await.expect("ends");
            });
        })
        .await
    }

    pub(crate) async fn saying(text: &'static str) -> Self {
        Self::start(async |mut stream| {
            // The client may have disconnected already.
            let _ = stream.write_all(text.as_bytes()).await;
        })
        .await
    }

    async fn resetting() -> Self {
        Self::start(async |mut stream| {
            let mut byte = [0];
            stream.read_exact(&mut byte).await.expect("reads");
            rialto_gateway_io::socket::reset_on_drop(&stream);
        })
        .await
    }
}

/// A federation of clusters with one gateway each, and one service.
pub(crate) struct World {
    issuers: BTreeMap<&'static str, Issuer>,
    pub(crate) gateways: BTreeMap<&'static str, Gateway>,
    endpoints: BTreeMap<&'static str, Vec<SocketAddr>>,
    allowed: Option<String>,
    virtual_ips: Vec<IpAddr>,
    client_affinity: bool,
    /// The health check result of every endpoint.
    is_healthy: bool,
    pub(crate) protocol: AppProtocol,
    pub(crate) udp: crate::config::UdpLimits,
    /// The operations that the allowed caller may perform. Empty allows all.
    pub(crate) operations: Vec<AccessOperation>,
    pub(crate) rules: Vec<RouteRule>,
    pub(crate) order: Vec<ClusterName>,
    /// The fields of the service's TrafficEntry other than its name.
    pub(crate) traffic: serde_json::Value,
    /// Where `books/static` is served.
    pub(crate) fallback_service: Option<(&'static str, SocketAddr)>,
    /// The tracers of the gateways that have tracing enabled.
    pub(crate) tracers: BTreeMap<&'static str, Tracer>,
    /// Additional snapshot entries.
    pub(crate) entries: Vec<SnapshotEntry>,
    transports: TransportMode,
    pub(crate) outage_max: Duration,
    sends_early_data: bool,
    /// Set if the gateways are far apart.
    long_path: Option<long_path::BlockedDirection>,
    pub(crate) http: rialto_gateway_http::config::HttpConfig,
    pub(crate) jwks: JwksConfig,
}

pub(crate) struct Gateway {
    /// The worker that local workloads connect to, unless a test picks another.
    pub(crate) worker: Rc<Worker>,
    pub(crate) workers: Vec<Rc<Worker>>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) address: SocketAddr,
    commands: Vec<mpsc::Sender<WorkerCommand>>,
    tasks: JoinSet<()>,
}

impl Gateway {
    /// Stops gracefully.
    pub(crate) fn stop(&mut self) -> tokio::task::JoinHandle<()> {
        self.stop_within(Duration::from_secs(20))
    }

    pub(crate) fn stop_within(&mut self, within: Duration) -> tokio::task::JoinHandle<()> {
        for commands in &self.commands {
            commands.try_send(WorkerCommand::Stop { within }).expect("runs");
        }
        let mut tasks = std::mem::take(&mut self.tasks);
        tokio::task::spawn_local(async move {
            while let Some(ended) = tasks.join_next().await {
                ended.expect("stops in order");
            }
        })
    }

    /// Stops as if the host had lost power: it sends no packets and responds to none.
    pub(crate) fn halt(&mut self) {
        self.tasks.abort_all();
        self.power().cut();
    }

    pub(crate) fn power(&self) -> Power {
        Power(self.workers.clone())
    }
}

/// A simulated power switch for a gateway's tunnel.
pub(crate) struct Power(Vec<Rc<Worker>>);

impl Power {
    /// From here on no packet leaves, and none arrives.
    pub(crate) fn cut(&self) {
        self.0.iter().for_each(|worker| worker.shared.pool.endpoint().freeze());
    }

    /// Resumes the tunnel, as after a temporary outage.
    pub(crate) fn restore(&self) {
        self.0.iter().for_each(|worker| worker.shared.pool.endpoint().thaw());
    }
}

impl World {
    pub(crate) fn new(clusters: &[&'static str]) -> Self {
        let issuer = |(serial, cluster): (u8, &&'static str)| {
            let domain = trust_domain(&name(cluster));
            let issuer = Issuer::create(&domain, [serial; 16], identity::now());
            (*cluster, issuer.expect("an issuer"))
        };
        Self {
            issuers: (1..).zip(clusters).map(issuer).collect(),
            gateways: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            allowed: None,
            virtual_ips: Vec::new(),
            client_affinity: false,
            is_healthy: true,
            protocol: AppProtocol::Tcp,
            udp: crate::config::UdpLimits::default(),
            operations: Vec::new(),
            rules: Vec::new(),
            order: Vec::new(),
            traffic: serde_json::Value::Null,
            fallback_service: None,
            tracers: BTreeMap::new(),
            entries: Vec::new(),
            transports: TransportMode::default(),
            outage_max: crate::limits::OUTAGE_MAX_DEFAULT,
            sends_early_data: false,
            long_path: None,
            http: rialto_gateway_http::config::HttpConfig::default(),
            jwks: JwksConfig { allowed_origins: Vec::new(), ..JwksConfig::default() },
        }
    }

    pub(crate) fn serve(&mut self, cluster: &'static str, origin: &Origin) {
        self.serve_all(cluster, std::slice::from_ref(origin));
    }

    pub(crate) fn serve_all(&mut self, cluster: &'static str, origins: &[Origin]) {
        let addresses: Vec<SocketAddr> = origins.iter().map(|origin| origin.address).collect();
        self.serve_at(cluster, &addresses);
    }

    pub(crate) fn serve_at(&mut self, cluster: &'static str, addresses: &[SocketAddr]) {
        self.endpoints.insert(cluster, addresses.to_vec());
    }

    pub(crate) fn unserve(&mut self, cluster: &'static str) {
        self.endpoints.remove(cluster);
    }

    pub(crate) fn allow(&mut self, identity: &str) {
        self.allowed = Some(identity.to_owned());
    }

    /// Starts every gateway and waits until they form a full mesh.
    pub(crate) async fn start(&mut self) {
        self.begin();
        for worker in self.gateways.values().flat_map(|gateway| &gateway.workers) {
            let is_connected =
                || worker.shared.pool.connections().len() >= 4 * (self.gateways.len() - 1);
            until("all peers", || is_connected() && self.is_informed(worker)).await;
        }
    }

    /// Starts every gateway without waiting for them to connect.
    pub(crate) fn begin(&mut self) {
        let clusters: Vec<&'static str> = self.issuers.keys().copied().collect();
        for cluster in clusters {
            let gateway =
                self.start_gateway(cluster, LocalComponent::new(Role::Gateway, instance()), None);
            self.gateways.insert(cluster, gateway);
        }
        self.apply();
    }

    /// Whether the worker has received the service's health from every other cluster.
    pub(crate) fn is_informed(&self, worker: &Worker) -> bool {
        let own = worker.shared.tables.current().local.cluster.clone();
        let health = worker.shared.health.state.borrow();
        let now = std::time::Instant::now();
        self.endpoints.keys().all(|cluster| {
            let cluster = name(cluster);
            cluster == own || health.peer_summary(&cluster, &service(), PORT, now).is_some()
        })
    }

    pub(crate) fn start_gateway(
        &self,
        cluster: &'static str,
        component: LocalComponent,
        frontend: Option<&'static dyn Frontend>,
    ) -> Gateway {
        let issuer = &self.issuers[cluster];
        let id = component.spiffe_id(issuer.domain());
        let request = KeyRequest::new().expect("a key");
        let day = Duration::from_secs(86_400);
        let chain = issuer.sign(request.csr(), &id, [9; 16], day, identity::now());
        let svid = request.into_svid(chain.expect("signs")).expect("fits");
        let mut bundle = TrustBundle::default();
        for issuer in self.issuers.values() {
            bundle.insert(issuer.domain(), issuer.certificate()).expect("an anchor");
        }
        let metrics = Arc::<Metrics>::default();
        let keys = Arc::new(KeyStore::new(self.jwks.clone(), None, metrics.jwks_fetches.clone()));
        let identity = Identity::new(svid, bundle);
        let any = (Ipv4Addr::LOCALHOST, 0).into();
        // With two workers, a peer's traffic can reach either one. With three gateways each has one
        // worker, because a single thread runs them all.
        let count = if self.issuers.len() > 2 { 1 } else { 2 };
        let (commands, received): (Vec<_>, Vec<_>) =
            (0..count).map(|_| mpsc::channel(limits::WORKER_COMMANDS_MAX)).unzip();
        let mut workers = Vec::new();
        let mut tasks = JoinSet::new();
        let connections = rialto_gateway_tunnel::pool::SharedConnections::default();
        let sockets = bind_worker_sockets(&TunnelOptions::new(any), count).expect("binds");
        for (number, (socket, received)) in sockets.into_iter().zip(received).enumerate() {
            let others = (0..count).filter(|other| *other != number);
            let others = others.map(|other| commands[other].downgrade()).collect();
            let mut tunnel =
                TunnelOptions { transports: self.transports, ..TunnelOptions::new(any) };
            tunnel.quic.outage_max = self.outage_max;
            let worker = Worker::new(WorkerOptions {
                caller_tls: None,
                group: WorkerGroup { index: number, others, connections: connections.clone() },
                gateway: component.id.clone(),
                identity: identity.clone(),
                tunnel: tunnel.for_worker(socket),
                cluster: name(cluster),
                metrics: Arc::clone(&metrics),
                access_log: AccessLog::disabled(),
                tracer: self.tracers.get(cluster).map(Tracer::for_worker),
                udp: self.udp,
                sends_early_data: self.sends_early_data,
                capture: CaptureMode::Bind,
                frontend,
                http: self.http,
                keys: Arc::clone(&keys),
                zones: Default::default(),
            });
            let worker = worker.expect("starts");
            tasks.spawn_local(worker.clone().run(received));
            workers.push(worker);
        }
        let address = workers[0].shared.pool.endpoint().local_address().expect("bound");
        let delayed = self.long_path.as_ref().map(|it| long_path::start_delay_proxy(address, it));
        let address = delayed.unwrap_or(address);
        Gateway { worker: workers[0].clone(), workers, metrics, address, commands, tasks }
    }

    /// Applies the current state to every gateway.
    pub(crate) fn apply(&self) {
        for (cluster, gateway) in &self.gateways {
            let snapshot = Arc::new(self.snapshot());
            gateway.worker.shared.tokens.keys.add(&snapshot, &name(cluster));
            let runtime = gateway.worker.shared.tables.current().runtime.for_snapshot(&snapshot);
            let local = Arc::new(self.table(cluster));
            let tables = Tables { snapshot, local, runtime, frontend: None };
            gateway.workers.iter().for_each(|worker| worker.apply_tables(tables.clone()));
        }
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot { revision: Revision::default(), ..Snapshot::default() };
        for (cluster, gateway) in &self.gateways {
            let id = "g1".parse().expect("valid");
            let entry = ClusterEntry {
                name: name(cluster),
                trust_domain: trust_domain(&name(cluster)),
                anchors: Vec::new(),
                gateways: vec![GatewayAddress {
                    id,
                    address: gateway.address,
                    tcp: None,
                    tcp_host: None,
                    zone: None,
                }],
                drained: false,
                relay: false,
                region: None,
                egress_prices: Default::default(),
            };
            snapshot.clusters.insert(name(cluster), entry);
        }
        let port = ServicePort {
            name: None,
            port: PORT.try_into().expect("not 0"),
            app_protocol: self.protocol,
        };
        let clusters: Vec<ClusterName> = self.endpoints.keys().map(|c| name(c)).collect();
        let is_udp = self.protocol == AppProtocol::Udp;
        let udp = UdpServicePort { name: None, port: port.port, clusters: clusters.clone() };
        let numbers = if is_udp { Vec::new() } else { vec![PORT] };
        let entry = ServiceEntry {
            subset: None,
            name: service(),
            ports: if is_udp { Vec::new() } else { vec![port] },
            clusters: clusters.into_iter().map(|it| (it, numbers.clone())).collect(),
            virtual_ips: self.virtual_ips.clone(),
            gateway_ports: BTreeMap::new(),
            headless: None,
            udp_ports: if is_udp { vec![udp] } else { Vec::new() },
            client_affinity: self.client_affinity,
            failover: FailoverEntry {
                policy: None,
                order: self.order.clone(),
                overprovisioning_percent: limits::OVERPROVISIONING_PERCENT_DEFAULT,
                cheapest: false,
                boundaries: Vec::new(),
            },
            stateful: Default::default(),
        };
        if let Some((cluster, _)) = self.fallback_service {
            let clusters = [(name(cluster), numbers)].into();
            let entry =
                ServiceEntry { subset: None, name: fallback_service(), clusters, ..entry.clone() };
            snapshot.services.insert(fallback_service(), entry);
        }
        snapshot.services.insert(service(), entry);
        if let Some(identity) = &self.allowed {
            let source = CompiledSource {
                identities: vec![identity.clone().try_into().expect("a pattern")],
                clusters: Vec::new(),
                namespaces: None,
            };
            let policy = CompiledPolicy {
                name: "who".parse().expect("valid"),
                action: AccessAction::Allow,
                rules: vec![CompiledRule {
                    from: vec![source],
                    to: self.operations.clone(),
                    claims: Vec::new(),
                }],
                jwt: None,
            };
            let access = AccessEntry::new(service(), vec![policy]);
            snapshot.access.insert(service(), Access::Policies(access));
        }
        if let Some(traffic) = self.traffic.as_object() {
            let mut traffic = traffic.clone();
            traffic.insert("service".into(), service().to_string().into());
            let entry = serde_json::from_value(traffic.into()).expect("a TrafficEntry");
            snapshot.insert(SnapshotEntry::Traffic(entry));
        }
        if !self.rules.is_empty() {
            let routes = RouteEntry { service: service(), rules: self.rules.clone() };
            snapshot.insert(SnapshotEntry::Route(routes));
        }
        self.entries.iter().cloned().for_each(|entry| snapshot.insert(entry));
        snapshot
    }

    pub(crate) fn table(&self, cluster: &str) -> LocalTable {
        let mut table = (*Tables::empty(name(cluster)).local).clone();
        table.epoch = 1;
        use EndpointHealth::{Healthy, Unhealthy};
        let endpoint = |address: &SocketAddr| LocalEndpoint {
            labels: Default::default(),
            address: address.ip(),
            ports: BTreeMap::from([(PORT, address.port())]),
            udp_ports: BTreeMap::from([(PORT, address.port())]),
            health: if self.is_healthy { Healthy } else { Unhealthy },
            hostname: None,
            zone: None,
            weight: None,
        };
        let endpoints = self.endpoints.get(cluster).into_iter().flatten().map(endpoint);
        table.services.insert(service(), endpoints.collect());
        if let Some((_, address)) = self.fallback_service.filter(|(of, _)| *of == cluster) {
            table.services.insert(fallback_service(), [endpoint(&address)].into());
        }
        let caller = LocalCaller {
            namespace: "books".parse().expect("valid"),
            account: "productpage".parse().expect("valid"),
        };
        Arc::make_mut(&mut table.callers).insert(IpAddr::V4(Ipv4Addr::LOCALHOST), caller);
        table
    }

    /// A workload of the cluster connects to the service.
    pub(crate) async fn connect(&self, cluster: &str) -> TcpStream {
        self.connect_from(cluster, Ipv4Addr::LOCALHOST).await
    }

    async fn connect_from(&self, cluster: &str, caller: Ipv4Addr) -> TcpStream {
        self.connect_to(&self.gateways[cluster].worker, caller).await
    }

    /// Connects as if the kernel had assigned the connection to `worker`.
    async fn connect_to(&self, worker: &Rc<Worker>, caller: Ipv4Addr) -> TcpStream {
        connect_pair(worker, caller, service()).await
    }

    /// Returns the response that each of many callers gets. Each caller connects more than once and
    /// must get the same response.
    async fn ask_from_all(&self, cluster: &str) -> Vec<Vec<u8>> {
        let mut all = Vec::new();
        for caller in 2..42 {
            let caller = Ipv4Addr::new(127, 0, 0, caller);
            let ask = async || read_all(&mut self.connect_from(cluster, caller).await).await;
            let reported = ask().await.expect("served");
            for _ in 0..3 {
                assert_eq!(ask().await.expect("served"), reported, "{caller} in {cluster}");
            }
            all.push(reported);
        }
        all
    }

    async fn ask(&self, cluster: &str) -> std::io::Result<Vec<u8>> {
        read_all(&mut self.connect(cluster).await).await
    }
}

/// Hands `worker` a connection as if its listener for `service` had accepted it.
pub(crate) async fn connect_pair(
    worker: &Rc<Worker>,
    caller: Ipv4Addr,
    service: ServiceName,
) -> TcpStream {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
    let address = listener.local_addr().expect("bound");
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.bind((caller, 0).into()).expect("all of 127.0.0.0/8 is this machine");
    let (client, accepted) = tokio::join!(socket.connect(address), listener.accept());
    let (stream, source) = accepted.expect("accepts");
    let outbound = Downstream {
        stream,
        source,
        service,
        port: PORT,
        tls: None,
        endpoint: None,
        identity: None,
    };
    worker.serve_client(outbound);
    client.expect("connects")
}

pub(crate) fn instance() -> InstanceId {
    "g1".parse().expect("valid")
}

pub(crate) fn name(cluster: &str) -> ClusterName {
    cluster.parse().expect("valid")
}

pub(crate) fn service() -> ServiceName {
    "books/reviews".parse().expect("valid")
}

pub(crate) fn fallback_service() -> ServiceName {
    "books/static".parse().expect("valid")
}

pub(crate) async fn read_all(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut all = Vec::new();
    stream.read_to_end(&mut all).await?;
    Ok(all)
}

pub(crate) async fn local(test: impl Future<Output = ()>) {
    let bounded = timeout(Duration::from_secs(60), test);
    LocalSet::new().run_until(bounded).await.expect("the test ends in its time");
}
