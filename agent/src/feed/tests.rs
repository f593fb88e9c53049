use std::collections::BTreeMap;

use futures::FutureExt;
use rialto_types::local::{EndpointHealth, LocalEndpoint};
use rialto_types::resource::cluster::trust_domain;
use rialto_wire::grpc::status_to_problem;
use rialto_wire::transport;

use super::*;

const USER: u32 = 1_234;

/// A feed whose control plane is unreachable.
fn feed() -> (Feed, mpsc::Receiver<FeedEvent>) {
    let (events, received) = mpsc::channel(8);
    let cluster: ClusterName = "east".parse().expect("a cluster name");
    let feed = Feed {
        probes: Default::default(),
        inventory: Default::default(),
        domain: trust_domain(&cluster),
        cluster,
        allowed_uid: USER,
        reviewer: None,
        address: "127.0.0.1:1".into(),
        channel: Arc::new(|| transport::connect_local("/nowhere/at/all".into())),
        control_plane: Arc::new(Default::default),
        routing: watch::channel(BTreeMap::new()).1,
        table: watch::channel(None).1,
        edges: watch::channel(None).1,
        connected_edges: watch::Sender::default(),
        events,
        findings: watch::Sender::default(),
        streams: TaskTracker::new(),
        metrics: Arc::default(),
    };
    (feed, received)
}

async fn first(user: Option<u32>, role: &str, id: &str) -> Problem {
    let role = role.to_owned();
    let id = id.to_owned();
    let mut request = Request::new(FirstRequest { role, id, ..FirstRequest::default() });
    if let Some(uid) = user {
        request.extensions_mut().insert(PeerUser { uid });
    }
    let refused = feed().0.first(request).await.expect_err("no bridge, no certificate");
    status_to_problem(&refused)
}

#[tokio::test]
async fn first_certificates_go_only_to_gateways_and_proxies_of_the_same_user() {
    let problem = first(Some(USER + 1), "gateway", "one").await;
    assert_eq!(problem.code, Code::IdentityRefused);
    assert!(problem.detail.contains("run as user 1234 or as root"), "{problem}");
    assert_eq!(first(None, "gateway", "one").await.code, Code::IdentityRefused);
    for role in ["agent", "member", "Gateway", ""] {
        assert_eq!(first(Some(USER), role, "one").await.code, Code::Invalid, "{role}");
    }
    for id in ["", "One", "a/b", "../x"] {
        assert_eq!(first(Some(USER), "dns", id).await.code, Code::Invalid, "{id}");
    }
    // The request is valid but the control plane is unreachable, so the error is retryable.
    for user in [USER, 0] {
        let problem = first(Some(user), "gateway", "one").await;
        assert!(problem.code.is_retryable(), "{problem}");
    }
}

#[tokio::test]
async fn only_components_of_this_cluster_can_renew() {
    for (peer, code) in [
        (None, Code::IdentityRefused),
        (Some("spiffe://west.rialto/rialto/gateway/one"), Code::IdentityRefused),
        (Some("spiffe://rialto/rialto/member/one"), Code::IdentityRefused),
        (Some("spiffe://east.rialto/rialto/agent/one"), Code::IdentityRefused),
        (Some("spiffe://east.rialto/ns/books/sa/details"), Code::IdentityRefused),
        (Some("spiffe://east.rialto/rialto/gateway/one"), Code::MemberUnreachable),
        (Some("spiffe://east.rialto/rialto/dns/one"), Code::MemberUnreachable),
    ] {
        let mut request = Request::new(IssueRequest::default());
        let id = peer.map(|peer| peer.parse().expect("an id"));
        request.extensions_mut().insert(PeerIdentity(id));
        let refused = feed().0.renew(request).await.expect_err("no bridge, no certificate");
        assert_eq!(status_to_problem(&refused).code, code, "{peer:?}");
    }
}

fn table(revision: u64, endpoints: u8) -> Arc<LocalTable> {
    let endpoint = |last| LocalEndpoint {
        labels: Default::default(),
        address: [192, 0, 2, last].into(),
        ports: BTreeMap::from([(80, 8_080)]),
        health: EndpointHealth::Unknown,
        udp_ports: BTreeMap::new(),
        hostname: None,
        zone: None,
        weight: None,
    };
    let endpoints = (0..endpoints).map(endpoint).collect();
    Arc::new(LocalTable {
        tls: Default::default(),
        fleet: Default::default(),
        cluster: "east".parse().expect("a cluster name"),
        epoch: 1,
        revision,
        services: BTreeMap::from([("shop/cart".parse().expect("a name"), endpoints)]),
        callers: Arc::default(),
        usage: Default::default(),
        unidentified: Default::default(),
        zones: Default::default(),
    })
}

#[test]
fn a_component_gets_the_full_table_once_and_then_deltas() {
    let mut reported = SentState { accepts_deltas: true, ..SentState::default() };
    let Some(ToPart::Table(whole)) = reported.next_update(table(1, 1)) else {
        panic!("no whole table")
    };
    let held = whole.to_table().expect("as written");
    let Some(ToPart::Change(change)) = reported.next_update(table(4, 2)) else {
        panic!("no change")
    };
    assert_eq!(change.apply(&held).expect("of this table"), *table(4, 2));
    // A lost delta must be detected, not guessed.
    let Some(ToPart::Change(change)) = reported.next_update(table(5, 3)) else {
        panic!("no change")
    };
    let refused = change.apply(&held).expect_err("a change was left out");
    assert!(refused.to_string().contains("(1, 1)"), "{refused}");
}

#[test]
fn a_component_of_an_earlier_release_gets_full_tables() {
    let mut reported = SentState::default();
    for revision in 1..3 {
        let Some(ToPart::Table(whole)) = reported.next_update(table(revision, 1)) else {
            panic!("no whole table")
        };
        assert_eq!(whole.to_table().expect("as written"), *table(revision, 1));
    }
}

fn edge_tables(ports: &[(&str, u16)]) -> Option<EdgeTables> {
    let entry = |(name, port): &(&str, u16)| {
        let name: GatewayName = name.parse().expect("a name");
        let mut table = crate::edge::empty_table(&name);
        table.listeners.push(rialto_types::edge::EdgeListener {
            client_validation: None,
            name: "web".into(),
            port: *port,
            protocol: rialto_types::edge::ListenerProtocol::Http,
            hostname: "*".into(),
            certificates: Vec::new(),
            hosts: BTreeMap::new(),
        });
        (name, Some(Arc::new(table)))
    };
    Some(Arc::new(ports.iter().map(entry).collect()))
}

#[tokio::test]
async fn an_edge_renews_only_while_its_gateway_exists() {
    for (gateway, code) in [("public", Code::MemberUnreachable), ("gone", Code::AgentSilent)] {
        let edges = watch::channel(edge_tables(&[("shop/public", 80)])).1;
        let feed = Feed { edges, ..feed().0 };
        let id = format!("spiffe://east.rialto/rialto/edge/shop/{gateway}/one");
        let mut request = Request::new(IssueRequest::default());
        request.extensions_mut().insert(PeerIdentity(Some(id.parse().expect("an id"))));
        let refused = feed.renew(request).await.expect_err("no bridge, no certificate");
        assert_eq!(status_to_problem(&refused).code, code, "{gateway}");
    }
}

#[tokio::test]
async fn an_edge_gets_only_the_changes_of_its_own_gateway() {
    let (tables, receiver) = watch::channel(None);
    let mut edge = EdgeSubscription::new(Some("shop/public".parse().expect("a name")), receiver);
    let mut served: Option<rialto_types::edge::EdgeTable> = None;
    let mut ports = || {
        let next = match (edge.next(Format::CURRENT).now_or_never()?, &served) {
            (ToPart::Edge(whole), None) => whole.to_table().ok(),
            (ToPart::EdgeChange(delta), Some(before)) => delta.to_change().ok()?.apply(before),
            (other, _) => panic!("{other:?}"),
        };
        let table = served.insert(next.expect("as written"));
        Some(table.listeners.iter().map(|listener| listener.port).collect::<Vec<u16>>())
    };
    assert_eq!(ports(), None, "the agent has not read its objects yet");
    tables.send_replace(edge_tables(&[("shop/public", 80), ("bank/public", 81)]));
    assert_eq!(ports(), Some(vec![80]));
    tables.send_replace(edge_tables(&[("shop/public", 80), ("bank/public", 82)]));
    assert_eq!(ports(), None);
    tables.send_replace(edge_tables(&[("bank/public", 82)]));
    assert_eq!(ports(), Some(Vec::new()));
}
