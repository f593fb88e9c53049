use rialto_types::resource::service::ServicePort;
use rialto_types::snapshot::{FailoverEntry, ServiceEntry};

use super::*;
use crate::limits;

#[tokio::test]
async fn accepted_connections_inherit_the_listeners_socket_options() {
    let listener = listen((Ipv4Addr::LOCALHOST, 0).into()).expect("listens");
    let address = listener.local_addr().expect("bound");
    let (client, accepted) = tokio::join!(TcpStream::connect(address), listener.accept());
    let (stream, _) = accepted.expect("accepts");
    let socket = SockRef::from(&stream);
    assert!(stream.nodelay().expect("an option"));
    assert!(socket.keepalive().expect("an option"));
    assert_eq!(socket.tcp_keepalive_time().expect("an option"), limits::TCP_KEEPALIVE);
    drop(client);
}

#[tokio::test]
async fn closing_accepts_connections_that_the_runtime_has_not_noticed_yet() {
    let accepted = Rc::new(Cell::new(0));
    let count = Rc::clone(&accepted);
    let handlers = ListenerHandlers {
        on_accept: Rc::new(move |downstream| {
            assert!(SockRef::from(&downstream.stream).nonblocking().expect("an option"));
            count.set(count.get() + 1);
        }),
        spawn_udp: Rc::new(|_| unreachable!("the listener is for TCP")),
        host_address: HostAddress::default(),
    };
    let socket = listen((Ipv4Addr::LOCALHOST, 0).into()).expect("listens");
    let address = socket.local_addr().expect("bound");
    let owner = VipKey::service(&"books/reviews".parse().expect("a service name"));
    let target = ListenerTarget { address: address.ip(), owner, port: 80 };
    let sockets = vec![Arc::new(socket)];
    let listener = IngressListener { target, sockets, tasks: Vec::new(), claim: None };

    let clients = [(); 3].map(|()| std::net::TcpStream::connect(address).expect("listening"));
    listener.close(&handlers);
    assert_eq!(accepted.get(), clients.len());
}

#[test]
fn the_host_address_is_the_caller_address_that_is_local() {
    let caller = rialto_types::local::LocalCaller {
        namespace: "books".parse().expect("a label"),
        account: "productpage".parse().expect("a name"),
    };
    let own = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let mut table = LocalTable {
        tls: Default::default(),
        fleet: Default::default(),
        cluster: "east".parse().expect("a label"),
        epoch: 1,
        revision: 1,
        services: BTreeMap::new(),
        callers: [(IpAddr::from([192, 0, 2, 200]), caller.clone())]
            .into_iter()
            .collect::<BTreeMap<_, _>>()
            .into(),
        usage: BTreeMap::new(),
        unidentified: Default::default(),
        zones: Default::default(),
    };
    assert_eq!(host_address(&table), None);
    std::sync::Arc::make_mut(&mut table.callers).insert(own, caller);
    assert_eq!(host_address(&table), Some(own));
}

#[test]
fn a_caller_with_the_virtual_ip_as_its_source_is_the_local_host() {
    let [own, other, dialled] = [[10, 0, 0, 1], [10, 0, 0, 2], [246, 0, 0, 5]].map(IpAddr::from);
    let callers = HostAddress::default();
    assert_eq!(callers.caller_ip(dialled, dialled), dialled, "the registry does not name it");
    callers.0.set(Some(own));
    assert_eq!(callers.caller_ip(dialled, dialled), own);
    assert_eq!(callers.caller_ip(other, dialled), other);
}

#[test]
fn a_failed_listener_is_reported_with_the_fix_for_its_error() {
    assert_eq!(findings(&BTreeMap::new()), []);
    let door = |port| ListenAddress {
        transport: Transport::Tcp,
        address: SocketAddr::from(([246, 0, 0, 5], port)),
    };
    let taken = |port| (door(port), Errno::EADDRINUSE.into());
    let found = findings(&BTreeMap::from([taken(80), taken(443), taken(8080)]));
    let [Finding { text, fix: Some(fix), .. }] = &found[..] else { panic!("{found:?}") };
    assert!(text.contains("246.0.0.5:80") && text.contains("2 other addresses"), "{text}");
    assert!(fix.contains("sport = :80'"), "{fix}");
    for (errno, advice) in [(Errno::EACCES, "CAP_NET_BIND_SERVICE"), (Errno::EMFILE, "open files")]
    {
        let found = findings(&BTreeMap::from([(door(80), errno.into())]));
        assert!(found[0].fix.as_ref().is_some_and(|fix| fix.contains(advice)), "{found:?}");
    }
}

/// A cluster's pods may have IPv4 addresses, IPv6 addresses or both.
#[tokio::test]
async fn an_import_port_accepts_pods_of_either_ip_family() {
    // Pick a free port. The probe does not block it, because listeners share their ports.
    let probe = listen((Ipv4Addr::UNSPECIFIED, 0).into()).expect("listens");
    let own = probe.local_addr().expect("bound").port();
    let service: ServiceName = "books/reviews".parse().expect("a name");
    let port = ServicePort {
        name: None,
        port: 9080.try_into().expect("not 0"),
        app_protocol: Default::default(),
    };
    let entry = ServiceEntry {
        subset: None,
        name: service.clone(),
        ports: vec![port],
        clusters: BTreeMap::new(),
        virtual_ips: Vec::new(),
        gateway_ports: [(9080, own)].into(),
        headless: None,
        udp_ports: Vec::new(),
        client_affinity: false,
        failover: FailoverEntry {
            policy: None,
            order: Vec::new(),
            overprovisioning_percent: 140,
            cheapest: false,
            boundaries: Vec::new(),
        },
        stateful: Default::default(),
    };
    let mut snapshot = Snapshot::default();
    snapshot.services.insert(service.clone(), entry);
    drop(probe);
    let wanted = desired_listeners(&snapshot, CaptureMode::Ports);
    assert!(wanted.values().all(|leads| *leads == (VipKey::service(&service), 9080)), "{wanted:?}");
    let listeners: Vec<_> =
        wanted.keys().map(|address| listen(address.address).expect("both fit")).collect();
    assert_eq!(listeners.len(), 2);
    for outbound in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
        TcpStream::connect((outbound, own)).await.expect("it is open");
    }
}

#[tokio::test]
async fn only_edges_of_one_gateway_share_an_address() {
    let reserved = listen((Ipv4Addr::LOCALHOST, 0).into()).expect("listens");
    let port = reserved.local_addr().expect("bound").port();
    let claim = |transport, host, gateway: &str| {
        let at = ListenAddress { transport, address: ([127, 0, 0, host], port).into() };
        PortClaim::acquire(at, &gateway.parse().expect("a name"), false)
    };
    let first = claim(Transport::Tcp, 1, "shop/public").expect("free");
    claim(Transport::Tcp, 1, "shop/public").expect("its successor");
    claim(Transport::Tcp, 1, "shop/staff").expect_err("taken");
    claim(Transport::Tcp, 2, "shop/staff").expect("another address");
    claim(Transport::Udp, 1, "shop/staff").expect("another transport");
    let at = ListenAddress { transport: Transport::Tcp, address: ([127, 0, 0, 1], port).into() };
    let upgrading = PortClaim::acquire(at, &"shop/old".parse().expect("a name"), true);
    assert!(upgrading.expect("shared during an upgrade").expect("a claim").is_contested);
    drop(first);
    claim(Transport::Tcp, 1, "shop/staff").expect("free again");
}

#[test]
fn endpoints_at_the_gateways_own_listeners_are_loops() {
    let parse = |text: &str| text.parse::<SocketAddr>().expect("an address");
    let listener = |text| ListenAddress { transport: Transport::Tcp, address: parse(text) };
    let own = OwnAddresses {
        listeners: ["[fd00::5]:80", "0.0.0.0:443"].map(listener).into(),
        interfaces: [[10, 0, 0, 1].into()].into(),
        forwarded: [[10, 96, 0, 9].into()].into(),
    };
    let name: ServiceName = "shop/web".parse().expect("a name");
    for (targets, loops) in [
        (["[fd00::5]:80", "10.0.0.2:80"], 1),
        (["10.96.0.9:80", "10.0.0.2:80"], 1),
        (["127.0.0.1:443", "10.0.0.2:80"], 1),
        (["10.0.0.1:443", "10.0.0.2:443"], 2),
        (["10.0.0.1:80", "10.0.0.2:443"], 0),
    ] {
        let targets = targets.map(parse);
        let endpoints = targets.map(|target| rialto_types::local::LocalEndpoint {
            labels: Default::default(),
            address: target.ip(),
            ports: [(80, target.port())].into(),
            udp_ports: BTreeMap::new(),
            health: Default::default(),
            hostname: None,
            zone: None,
            weight: None,
        });
        let found = own.find_loops([(&name, &endpoints[..])].into_iter());
        let found: Vec<_> = found.values().flatten().map(|it| it.1).collect();
        assert_eq!(found, targets[..loops]);
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    TcpListener::from_std(super::listen(address)?.into())
}
