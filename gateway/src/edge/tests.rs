//! An edge in the cluster `east` of a [`World`], and its TCP, TLS and UDP listeners.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;

use rialto_gateway_io::memory::MemoryBudget;
use rialto_gateway_io::socket::tls::SocketTls;
use rialto_gateway_io::testing::{until, until_async};
use rialto_routing::edge::{local_view, snapshot_view};
use rialto_types::edge::{
    BackendTarget, CertificateFiles, EdgeBackend, EdgeListener, EdgeRule, ObjectName,
};
use rialto_types::resource::service::AppProtocol;
use rialto_types::snapshot::{ClusterEntry, RouteRule};
use rialto_wire::enroll::LocalComponent;
use rialto_wire::identity;
use rustls::pki_types::{CertificateDer, ServerName};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use super::*;
use crate::metrics::{Side, SideReason};
use crate::worker::tests::revocation::echoes;
use crate::worker::tests::{
    Gateway, Origin, PORT, World, connect_pair, fallback_service, instance, local, name, read_all,
    service,
};

mod requests;

pub(crate) const CALLER: &str = "spiffe://east.rialto/ns/books/gateway/public";
const HOST: &str = "shop.example";
/// What the agent makes of a deleted ReferenceGrant, route and listener.
pub(crate) const WITHDRAWALS: [fn(&mut EdgeTable); 3] = [
    |table| {
        let target = BackendTarget::Invalid { reason: "no ReferenceGrant allows it".into() };
        Arc::make_mut(&mut table.rules[0]).backends[0].target = target;
    },
    |table| {
        table.listeners[0].hosts.clear();
        table.rules.clear();
    },
    |table| table.listeners.clear(),
];

#[tokio::test]
async fn a_tcp_listener_calls_another_cluster_as_the_gateway() {
    local(async {
        let mut world = world_with(&Origin::saying("west").await).await;
        let edge = Edge::start(&world, edge_table(ListenerProtocol::Tcp, import())).await;
        world.allow(CALLER);
        edge.apply(&world);
        assert_eq!(read_all(&mut edge.connect().await).await.expect("served"), b"west");
        // The client's address is that of this workload, and must not lend it that identity.
        world.allow("spiffe://east.rialto/ns/books/sa/productpage");
        edge.apply(&world);
        read_all(&mut edge.connect().await).await.expect_err("denied");
    })
    .await;
}

#[tokio::test]
async fn an_edge_accepts_no_tunnel() {
    local(async {
        let world = world_with(&Origin::echo().await).await;
        let edge = Edge::start(&world, edge_table(ListenerProtocol::Tcp, import())).await;
        let refused = TcpStream::connect(edge.gateway.address).await.expect_err("no listener");
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    })
    .await;
}

#[tokio::test]
async fn a_removed_listener_closes_its_socket_and_its_connections() {
    local(async {
        let world = world_with(&Origin::echo().await).await;
        let mut table = edge_table(ListenerProtocol::Tcp, import());
        let free = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds").local_addr();
        let address = free.expect("bound");
        table.listeners[0].port = address.port();
        let mut edge = Edge::start_on(&world, table, &[address.ip()]).await;
        let mut client = TcpStream::connect(address).await.expect("it listens");
        client.write_all(b"begun").await.expect("writes");
        client.read_exact(&mut [0; 5]).await.expect("echoed");
        edge.table.listeners.clear();
        edge.apply(&world);
        assert!(edge.gateway.worker.listeners.borrow().addresses().is_empty());
        read_all(&mut client).await.expect_err("a reset");
    })
    .await;
}

#[tokio::test]
async fn connections_end_only_when_their_route_is_withdrawn() {
    use ListenerProtocol::{Tcp, TlsPassthrough, TlsTerminate};
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let certificate = Certificate::write(dir.path(), HOST);
        let hello = client_hello(&certificate, HOST);
        for cluster in ["east", "west"] {
            let mut world = World::new(&["east", "west"]);
            let echo = Origin::start(async |mut stream| {
                tokio::task::spawn_local(async move {
                    let (mut read, mut write) = stream.split();
                    tokio::io::copy(&mut read, &mut write).await
                });
            });
            world.serve(cluster, &echo.await);
            world.start().await;
            let mut edge = Edge::start(&world, edge_table(Tcp, import())).await;
            let protocols = [Tcp, TlsPassthrough, TlsTerminate].into_iter();
            for (protocol, withdraw) in protocols.flat_map(|it| WITHDRAWALS.map(|w| (it, w))) {
                edge.table = edge_table(protocol, import());
                edge.table.listeners[0].certificates = vec![certificate.files.clone()];
                edge.apply(&world);
                let before = edge.refusals("revoked");
                let stream = edge.connect().await;
                let mut client = match protocol.terminates_tls() {
                    true => Either::Left(certificate.connect(stream, HOST).await.expect("TLS")),
                    false => Either::Right(stream),
                };
                for _ in 0..2 {
                    client.write_all(&hello).await.expect("writes");
                    client.read_exact(&mut hello.clone()).await.expect("echoed");
                    edge.shift_weight(&world);
                }
                withdraw(&mut edge.table);
                edge.apply_routes();
                let error = client.read_u8().await.expect_err("closed");
                assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset, "{protocol:?}");
                assert_eq!(edge.refusals("revoked"), before + 1, "{cluster} {protocol:?}");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn a_connection_outlives_the_replacement_of_its_backend_for_a_limited_time() {
    local(async {
        let mut world = World::new(&["east"]);
        world.serve("east", &Origin::echo().await);
        world.begin();
        let mut edge = Edge::start(&world, edge_table(ListenerProtocol::Tcp, import())).await;
        let mut client = edge.connect().await;
        echoes(&mut client).await.expect("served");
        let other = BackendTarget::Import { service: fallback_service(), port: PORT };
        // A route that returns to the backend cancels the connection's end.
        for (targets, is_open) in
            [([other.clone(), import()], true), ([other.clone(), other], false)]
        {
            for target in targets {
                edge.first_rule().backends[0].target = target;
                edge.apply_routes();
                echoes(&mut client).await.expect("still served");
            }
            tokio::time::pause();
            tokio::time::advance(limits::EDGE_REPLACED_BACKEND_TIME_MAX + Duration::from_secs(1))
                .await;
            tokio::time::resume();
            assert_eq!(echoes(&mut client).await.is_ok(), is_open);
        }
        assert_eq!(edge.refusals("revoked"), 1);
    })
    .await;
}

#[tokio::test]
async fn a_udp_listener_relays_datagrams_until_its_route_is_withdrawn() {
    local(async {
        let bind = async || UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
        let origin = bind().await;
        let mut world = World::new(&["east", "west"]);
        world.protocol = AppProtocol::Udp;
        world.serve_at("east", &[origin.local_addr().expect("bound")]);
        world.begin();
        let address = bind().await.local_addr().expect("bound");
        let mut table = edge_table(ListenerProtocol::Udp, import());
        table.listeners[0].port = address.port();
        let mut edge = Edge::start_on(&world, table, &[address.ip()]).await;
        let client = bind().await;
        client.send_to(b"ping", address).await.expect("sends");
        let mut datagram = [0; 4];
        let (_, sender) = origin.recv_from(&mut datagram).await.expect("arrives");
        assert_eq!(&datagram, b"ping");
        origin.send_to(b"pong", sender).await.expect("sends");
        assert_eq!(client.recv_from(&mut datagram).await.expect("returns"), (4, address));
        assert_eq!(&datagram, b"pong");

        edge.shift_weight(&world);
        client.send_to(b"more", address).await.expect("sends");
        assert_eq!(origin.recv_from(&mut datagram).await.expect("arrives"), (4, sender));
        assert_eq!(edge.refusals("revoked"), 0);
        WITHDRAWALS[0](&mut edge.table);
        edge.apply_routes();
        until("the flow's end", || edge.refusals("revoked") == 1).await;
    })
    .await;
}

#[tokio::test]
async fn one_port_terminates_tls_for_one_name_and_passes_it_through_for_another() {
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let certificate = Certificate::write(dir.path(), HOST);
        let world = world_with(&Origin::echo().await).await;
        let mut table = edge_table(ListenerProtocol::TlsTerminate, import());
        table.listeners[0].hostname = HOST.into();
        table.listeners[0].certificates = vec![certificate.files.clone()];
        let passthrough = listener(ListenerProtocol::TlsPassthrough);
        table.listeners.push(EdgeListener { hostname: "db.example".into(), ..passthrough });
        let edge = Edge::start(&world, table).await;

        let client = certificate.connect(edge.connect().await, HOST).await.expect("a handshake");
        let (mut reader, mut writer) = tokio::io::split(client);
        let sent: Vec<u8> = (0..500_000_u32).flat_map(u32::to_be_bytes).collect();
        let mut echoed = Vec::new();
        let send = async {
            writer.write_all(&sent).await.expect("writes");
            writer.shutdown().await.expect("half-closes");
        };
        let ((), read) = tokio::join!(send, reader.read_to_end(&mut echoed));
        read.expect("ends with close_notify");
        assert!(echoed == sent, "{} of {} bytes", echoed.len(), sent.len());

        let hello = client_hello(&certificate, "db.example");
        let mut client = edge.connect().await;
        client.write_all(&hello).await.expect("writes");
        client.shutdown().await.expect("half-closes");
        assert_eq!(read_all(&mut client).await.expect("an end"), hello);

        certificate.connect(edge.connect().await, "other.example").await.expect_err("no listener");
        assert_eq!(edge.refusals("server_name"), 1);
    })
    .await;
}

#[tokio::test]
async fn certificates_follow_the_server_name_and_a_bad_file_keeps_the_last_good_one() {
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let other = Certificate::write(dir.path(), "other.example");
        let first = Certificate::write(dir.path(), HOST);
        let world = world_with(&Origin::echo().await).await;
        let mut table = edge_table(ListenerProtocol::TlsTerminate, import());
        table.listeners[0].certificates = vec![other.files.clone(), first.files.clone()];
        let edge = Edge::start(&world, table).await;
        let store = &edge.state.certificates;
        other.connect(edge.connect().await, "other.example").await.expect("its certificate");
        let mut open = first.connect(edge.connect().await, HOST).await.expect("its certificate");

        let key = std::fs::read_to_string(&first.files.key).expect("a key");
        let secret = key.lines().nth(1).expect("a line of the key");
        let foreign = std::fs::read_to_string(&other.files.key).expect("a key");
        for bad in [String::new(), format!("-----BEGIN {secret}\n"), foreign] {
            std::fs::write(&first.files.key, bad).expect("writes");
            store.reload();
            first.connect(edge.connect().await, HOST).await.expect("the last good certificate");
            let reported = format!("{:?} {store:?}", store.findings(identity::now()));
            assert!(reported.contains("last good") && !reported.contains(secret), "{reported}");
        }

        let second = Certificate::write(dir.path(), HOST);
        store.reload();
        assert!(store.findings(identity::now()).is_empty());
        second.connect(edge.connect().await, HOST).await.expect("the new certificate");
        first.connect(edge.connect().await, HOST).await.expect_err("the old one is gone");
        open.write_all(b"x").await.expect("writes");
        assert_eq!(open.read_u8().await.expect("the old connection works"), b'x');
    })
    .await;
}

#[tokio::test]
async fn a_listener_keeps_its_certificate_until_the_one_that_replaces_it_loads() {
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let (mut edge, old, world, _origin) = terminating_edge(dir.path()).await;
        let later = tempfile::tempdir().expect("a directory");
        let chain = later.path().join(format!("{HOST}.crt"));
        let files = CertificateFiles { key: chain.with_extension("key"), chain };
        edge.table.listeners[0].certificates = vec![files];
        for _ in 0..2 {
            edge.apply(&world);
            edge.state.certificates.retain(&edge.table);
            old.connect(edge.connect().await, HOST).await.expect("the old certificate");
        }
        let new = Certificate::write(later.path(), HOST);
        edge.state.certificates.reload();
        new.connect(edge.connect().await, HOST).await.expect("the new certificate");

        edge.table.listeners[0].certificates.clear();
        edge.apply(&world);
        new.connect(edge.connect().await, HOST).await.expect_err("its reference is gone");
        assert_eq!(edge.refusals("no_certificate"), 1);
    })
    .await;
}

#[tokio::test]
async fn a_certificate_outside_its_dates_displaces_no_valid_one_and_is_reported() {
    local(async {
        let [dir, other] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
        let (mut edge, good, world, _origin) = terminating_edge(dir.path()).await;
        let store = &Arc::clone(&edge.state).certificates;
        let level_at =
            |time: &str| Some(store.findings(time.parse().expect("a time")).first()?.level);
        assert_eq!(level_at("2999-12-01T00:00:00Z"), None);
        assert_eq!(level_at("2999-12-20T00:00:00Z"), Some(FindingLevel::Warning));
        assert_eq!(level_at("3000-01-02T00:00:00Z"), Some(FindingLevel::Failed));

        for (years, problem) in [(2000..2001, "expired at"), (2900..2901, "not valid before")] {
            Certificate::write_for_years(dir.path(), HOST, years);
            store.reload();
            good.connect(edge.connect().await, HOST).await.expect("the valid certificate");
            let found = store.findings(identity::now()).remove(0);
            assert!(found.level == FindingLevel::Warning && found.text.contains(problem));
        }

        let expired = Certificate::write_for_years(other.path(), HOST, 2000..2001);
        edge.table.listeners[0].certificates.insert(0, expired.files);
        edge.apply(&world);
        good.connect(edge.connect().await, HOST).await.expect("the second certificate");
        assert_eq!(store.findings(identity::now())[0].level, FindingLevel::Failed);
    })
    .await;
}

#[tokio::test]
async fn a_local_backend_without_endpoints_is_reported_before_any_call() {
    local(async {
        let mut world = World::new(&["east", "west"]);
        world.serve("west", &Origin::echo().await);
        world.start().await;
        let target = BackendTarget::Local { service: service(), port: PORT };
        let table = edge_table(ListenerProtocol::Tcp, target);
        for (cluster, dead) in [("east", 1), ("west", 0)] {
            let tables = world.gateways[cluster].worker.shared.tables.current();
            assert_eq!(dead_backends(&tables.local, &table).len(), dead, "{cluster}");
        }
    })
    .await;
}

#[test]
fn an_edge_is_not_ready_while_no_listener_can_serve() {
    let state = EdgeState::new(&config(&[]), &name("east"));
    let dir = tempfile::tempdir().expect("a directory");
    let missing = CertificateFiles { chain: dir.path().join("crt"), key: dir.path().join("key") };
    let mut table = edge_table(ListenerProtocol::Https, import());
    table.listeners[0].certificates = vec![missing];
    let pending = |table: &EdgeTable, open| state.pending(Some(table), Some(open));
    assert!(pending(&table, 1).is_some_and(|it| it.contains("certificate")));
    table.listeners.push(EdgeListener { port: 80, ..listener(ListenerProtocol::Http) });
    assert_eq!(pending(&table, 2), None);
    assert!(pending(&table, 0).is_some_and(|it| it.contains("port")));
    table.listeners.clear();
    assert!(pending(&table, 0).is_some_and(|it| it.contains("a valid listener")));
}

#[tokio::test]
async fn a_returning_client_resumes_its_tls_session() {
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let (edge, certificate, _world, _origin) = terminating_edge(dir.path()).await;
        let connector = TlsConnector::from(certificate.client_config());
        for expected in [rustls::HandshakeKind::Full, rustls::HandshakeKind::Resumed] {
            let name = ServerName::try_from(HOST).expect("a name");
            let mut client = connector.connect(name, edge.connect().await).await.expect("connects");
            client.write_all(b"x").await.expect("writes");
            // The ticket arrives before the first data.
            client.read_u8().await.expect("echoed");
            assert_eq!(client.get_ref().1.handshake_kind(), Some(expected));
        }
    })
    .await;
}

#[tokio::test]
async fn records_that_wait_for_a_slow_client_are_charged_to_the_memory_budget() {
    local(async {
        let dir = tempfile::tempdir().expect("a directory");
        let (edge, certificate, _world, _origin) = terminating_edge(dir.path()).await;
        let config = EdgeView::of(&edge.gateway.worker.shared.tables.current())
            .server_config(&edge.table.listeners[0]);
        let socket = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("binds");
        let client = TcpStream::connect(socket.local_addr().expect("bound")).await;
        let (server, _) = socket.accept().await.expect("accepts");
        let budget = MemoryBudget::default();
        let (tls, client) = tokio::join!(
            SocketTls::accept(config.expect("a certificate"), &server, &budget),
            certificate.connect(client.expect("connects"), HOST),
        );
        let (tls, mut client) = (tls.expect("accepted"), client.expect("connected"));
        assert_eq!(budget.usage().used, 0);

        // More than the kernel buffers.
        let sent = vec![7_u8; 16 << 20];
        let mut unsent = &sent[..];
        assert!(futures::FutureExt::now_or_never(tls.send_all(&server, &mut unsent)).is_none());
        assert!((1..=crate::limits::EDGE_TLS_UNSENT_BYTES_MAX).contains(&budget.usage().used));
        let mut received = vec![0; sent.len()];
        let (written, read) =
            tokio::join!(tls.send_all(&server, &mut unsent), client.read_exact(&mut received));
        written.and(read).expect("all arrives");
        assert_eq!(budget.usage().used, 0);
    })
    .await;
}

#[tokio::test]
async fn a_client_that_stalls_in_its_handshake_is_dropped() {
    local(async {
        let mut world = World::new(&["east"]);
        world.begin();
        let table = edge_table(ListenerProtocol::TlsPassthrough, import());
        let edge = Edge::start(&world, table).await;
        let mut client = edge.connect().await;
        client.write_all(&[0x16, 3, 1]).await.expect("writes");
        tokio::time::pause();
        read_all(&mut client).await.expect_err("a reset");
        assert_eq!(edge.refusals("handshake_timeout"), 1);
    })
    .await;
}

#[tokio::test]
async fn an_address_at_its_connection_limit_gets_another_when_one_closes() {
    local(async {
        let world = world_with(&Origin::echo().await).await;
        let mut table = edge_table(ListenerProtocol::Tcp, import());
        table.settings.set("max-connections-per-address", "1").expect("a setting");
        let edge = Edge::start(&world, table).await;
        let echoes = async |client: &mut TcpStream| {
            client.write_all(b"x").await.is_ok() && client.read_u8().await.is_ok()
        };
        let mut first = edge.connect().await;
        assert!(echoes(&mut first).await);
        assert!(!echoes(&mut edge.connect().await).await);
        assert_eq!(edge.refusals("client_connections"), 1);
        assert!(echoes(&mut edge.connect_from(Ipv4Addr::new(127, 0, 0, 2)).await).await);
        drop(first);
        until_async("a free slot", async || echoes(&mut edge.connect().await).await).await;
    })
    .await;
}

/// Two clusters, of which only `west` has an endpoint.
async fn world_with(origin: &Origin) -> World {
    let mut world = World::new(&["east", "west"]);
    world.serve("west", origin);
    world.start().await;
    world
}

/// An edge that terminates TLS in front of an echo server, and what must outlive it.
async fn terminating_edge(dir: &Path) -> (Edge, Certificate, World, Origin) {
    let certificate = Certificate::write(dir, HOST);
    let origin = Origin::echo().await;
    let world = world_with(&origin).await;
    let mut table = edge_table(ListenerProtocol::TlsTerminate, import());
    table.listeners[0].certificates = vec![certificate.files.clone()];
    (Edge::start(&world, table).await, certificate, world, origin)
}

fn client_hello(trusted: &Certificate, host: &'static str) -> Vec<u8> {
    let name = ServerName::try_from(host).expect("a name");
    let mut client = rustls::ClientConnection::new(trusted.client_config(), name).expect("starts");
    let mut hello = Vec::new();
    client.write_tls(&mut hello).expect("writes");
    hello
}

fn config(addresses: &[IpAddr]) -> EdgeConfig {
    let config = serde_json::json!({
        "gateway": "books/public",
        "dataFolder": "unused",
        "addresses": addresses,
    });
    serde_json::from_value(config).expect("a configuration")
}

pub(crate) fn import() -> BackendTarget {
    BackendTarget::Import { service: service(), port: PORT }
}

/// A listener on [`PORT`] for all hosts, with rule 0.
fn listener(protocol: ListenerProtocol) -> EdgeListener {
    EdgeListener {
        client_validation: None,
        name: "main".into(),
        port: PORT,
        protocol,
        hostname: "*".into(),
        certificates: Vec::new(),
        hosts: BTreeMap::from([("*".into(), vec![0])]),
    }
}

/// One listener, and one rule that matches everything.
pub(crate) fn edge_table(protocol: ListenerProtocol, target: BackendTarget) -> EdgeTable {
    let source = "route books/shop rule 0".into();
    let rule = RouteRule { source, http: protocol.is_http(), ..RouteRule::default() };
    let backends = vec![EdgeBackend { target, weight: 1, filters: Vec::new() }];
    EdgeTable {
        client_certificate: None,
        gateway: ObjectName { namespace: "books".parse().expect("valid"), name: "public".into() },
        settings: EdgeSettings::default(),
        listeners: vec![listener(protocol)],
        rules: vec![Arc::new(EdgeRule {
            guards: Default::default(),
            rule,
            backends,
            mirrors: Vec::new(),
        })],
        services: BTreeMap::new(),
    }
}

pub(crate) struct Edge {
    gateway: Gateway,
    pub(crate) state: Arc<EdgeState>,
    pub(crate) table: EdgeTable,
    pub(crate) is_drained: bool,
}

impl Edge {
    pub(crate) fn first_rule(&mut self) -> &mut EdgeRule {
        Arc::make_mut(&mut self.table.rules[0])
    }

    /// Binds no listener. Clients use [`Self::connect`].
    pub(crate) async fn start(world: &World, table: EdgeTable) -> Self {
        Self::start_on(world, table, &[]).await
    }

    async fn start_on(world: &World, table: EdgeTable, addresses: &[IpAddr]) -> Self {
        let config = config(addresses);
        let state = Arc::new(EdgeState::new(&config, &name("east")));
        let gateway = world.start_gateway(
            "east",
            LocalComponent::edge(config.gateway, instance()),
            Some(FRONTEND),
        );
        let edge = Self { gateway, state, table, is_drained: false };
        edge.apply(world);
        for worker in &edge.gateway.workers {
            until("the peers' health", || world.is_informed(worker)).await;
        }
        edge
    }

    /// Applies the current state to the edge and to all gateways.
    pub(crate) fn apply(&self, world: &World) {
        world.apply();
        let east = name("east");
        let mut snapshot = snapshot_view(&world.snapshot(), &self.table, &east);
        let own = snapshot.clusters.get(&east).expect("there").clone();
        snapshot.clusters.insert(east.clone(), ClusterEntry { drained: self.is_drained, ..own });
        let snapshot = Arc::new(snapshot);
        let shared = &self.gateway.worker.shared;
        shared.tokens.keys.add(&snapshot, &east);
        let view = EdgeView::new(Arc::new(self.table.clone()), Arc::clone(&self.state), None);
        let tables = Tables {
            runtime: shared.tables.current().runtime.for_snapshot(&snapshot),
            snapshot,
            local: Arc::new(local_view(&world.table("east"), &self.table)),
            frontend: Some(Arc::new(view)),
        };
        self.gateway.workers.iter().for_each(|worker| worker.apply_tables(tables.clone()));
    }

    /// Applies only the edge table, as when no local Service has changed.
    pub(crate) fn apply_routes(&self) {
        let view = EdgeView::new(Arc::new(self.table.clone()), Arc::clone(&self.state), None);
        let before = self.gateway.worker.shared.tables.with(Tables::clone);
        let tables = Tables { frontend: Some(Arc::new(view)), ..before };
        self.gateway.workers.iter().for_each(|worker| worker.apply_tables(tables.clone()));
    }

    /// Sends all new calls of the first rule to another backend.
    pub(crate) fn shift_weight(&mut self, world: &World) {
        let target = BackendTarget::Import { service: fallback_service(), port: PORT };
        let backends = &mut self.first_rule().backends;
        backends[0].weight = 0;
        backends.push(EdgeBackend { target, weight: 1, filters: Vec::new() });
        self.apply(world);
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        self.connect_from(Ipv4Addr::LOCALHOST).await
    }

    pub(crate) async fn connect_from(&self, address: Ipv4Addr) -> TcpStream {
        connect_pair(&self.gateway.worker, address, self.state.name.clone()).await
    }

    pub(crate) fn refusals(&self, reason: &'static str) -> u64 {
        self.gateway.metrics.refusals.get_or_create(&SideReason { side: Side::Near, reason }).get()
    }
}

/// A self-signed certificate in files, and a client that trusts only it.
pub(crate) struct Certificate {
    pub(crate) files: CertificateFiles,
    der: CertificateDer<'static>,
}

impl Certificate {
    pub(crate) fn write(dir: &Path, host: &str) -> Self {
        Self::write_for_years(dir, host, 2000..3000)
    }

    fn write_for_years(dir: &Path, host: &str, years: std::ops::Range<i32>) -> Self {
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut params = rcgen::CertificateParams::new(vec![host.to_owned()]).expect("a name");
        params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
        params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
        let certificate = params.self_signed(&key).expect("signs");
        let chain = dir.join(format!("{host}.crt"));
        let files = CertificateFiles { chain, key: dir.join(format!("{host}.key")) };
        std::fs::write(&files.chain, certificate.pem()).expect("writes");
        std::fs::write(&files.key, key.serialize_pem()).expect("writes");
        Self { files, der: certificate.der().clone() }
    }

    /// Offers both HTTP versions by ALPN.
    pub(crate) async fn connect(
        &self,
        stream: TcpStream,
        host: &'static str,
    ) -> std::io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host).expect("a name");
        TlsConnector::from(self.client_config()).connect(name, stream).await
    }

    fn client_config(&self) -> Arc<rustls::ClientConfig> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(self.der.clone()).expect("a root");
        let provider = Arc::clone(identity::crypto::provider());
        let builder = rustls::ClientConfig::builder_with_provider(provider);
        let builder = builder.with_safe_default_protocol_versions().expect("supported");
        let mut config = builder.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Arc::new(config)
    }
}
