use super::*;
use crate::resource::cluster::{GatewayAddress, trust_domain};
use crate::resource::service::ServicePort;
use crate::snapshot::{AccessEntry, ClusterEntry, SnapshotEntry, TrafficEntry};

/// As written by releases that have no TCP address.
const FIRST: &str = r#"{"id":"g1","address":"192.0.2.1:9443"}"#;
const WITH_TCP: &str = r#"{"id":"g1","address":"192.0.2.1:9443","tcp":"192.0.2.1:443"}"#;

fn gateway(json: &str) -> GatewayAddress {
    serde_json::from_str(json).expect("a gateway")
}

fn cluster(gateway: GatewayAddress) -> SnapshotEntry {
    let name = "east".parse().expect("a name");
    SnapshotEntry::Cluster(ClusterEntry {
        trust_domain: trust_domain(&name),
        name,
        anchors: Vec::new(),
        gateways: vec![gateway],
        drained: false,
        relay: false,
        region: None,
        egress_prices: Default::default(),
    })
}

#[test]
fn an_unset_format_means_the_first_and_a_newer_one_means_the_current() {
    let formats = [0, 1, 2, 7, 8, u32::MAX].map(Format::from);
    assert_eq!(
        formats,
        [
            Format::FIRST,
            Format::FIRST,
            Format::GATEWAY_TCP,
            Format::SEVENTH,
            Format::EIGHTH,
            Format::CURRENT
        ]
    );
    assert_eq!(Format::from_stored(0), None);
    assert_eq!(Format::from_stored(Format::CURRENT.number()), Some(Format::CURRENT));
    assert_eq!(Format::from_stored(Format::CURRENT.number() + 1), None);
}

#[test]
fn an_address_without_the_new_field_is_encoded_as_before() {
    let known = gateway(FIRST);
    assert_eq!(serde_json::to_string(&known).expect("JSON"), FIRST);
    assert_eq!((known.format(), known.tcp_address()), (Format::FIRST, known.address));
    let known = gateway(WITH_TCP);
    assert_eq!(serde_json::to_string(&known).expect("JSON"), WITH_TCP);
    assert_eq!(known.format(), Format::GATEWAY_TCP);
    assert_eq!(known.tcp_address().port(), 443);
}

#[test]
fn an_older_reader_gets_neither_relays_nor_outbound_only_gateways() {
    let outbound_only = gateway(r#"{"id":"g2","address":"0.0.0.0:0"}"#);
    let SnapshotEntry::Cluster(plain) = cluster(gateway(FIRST)) else { panic!("a cluster") };
    for newest in [
        ClusterEntry { gateways: vec![gateway(FIRST), outbound_only], ..plain.clone() },
        ClusterEntry { relay: true, ..plain },
    ] {
        let older = SnapshotEntry::Cluster(newest).for_reader(Format::SEVENTH);
        assert_eq!(older, Some(cluster(gateway(FIRST))));
    }
}

#[test]
fn an_older_reader_gets_a_cluster_without_newer_fields() {
    let newest = cluster(gateway(WITH_TCP));
    assert_eq!(newest.format(), Format::GATEWAY_TCP);
    assert_eq!(newest.for_reader(Format::CURRENT), Some(newest.clone()));
    assert_eq!(newest.for_reader(Format::FIRST), Some(cluster(gateway(FIRST))));
}

#[test]
fn entries_without_an_older_form_are_omitted_and_access_is_denied() {
    let service = "books/reviews".parse().expect("a service");
    let access = SnapshotEntry::Access(AccessEntry::new(service, Vec::new()));
    let Some(SnapshotEntry::Access(closed)) = access.substitute() else {
        panic!("it is not left open")
    };
    assert_eq!(SnapshotEntry::Access(closed.clone()).name(), access.name());
    assert_eq!(closed, AccessEntry::deny_all(closed.service.clone()));
    assert_eq!(cluster(gateway(FIRST)).substitute(), None);
}

#[test]
fn an_older_reader_gets_no_policy_in_audit_mode() {
    let service = "books/reviews".parse().expect("a service");
    let audit = SnapshotEntry::AccessAudit(AccessEntry::deny_all(service));
    assert_eq!(audit.for_reader(Format::CURRENT), Some(audit.clone()));
    for reader in Format::older_than(Format::EIGHTH) {
        assert_eq!(audit.for_reader(reader), None);
    }
}

#[test]
fn an_older_reader_treats_an_unknown_port_protocol_as_tcp() {
    let port = |protocol: &str| -> ServicePort {
        let json = serde_json::json!({ "port": 80, "appProtocol": protocol });
        serde_json::from_value(json).expect("a port")
    };
    assert_eq!(port("grpc"), port("http2"), "one protocol by two names");
    assert_eq!(port("http2").for_reader(Format::FOURTH), Some(port("http2")));
    assert_eq!(port("http2").for_reader(Format::THIRD), Some(port("tcp")));
    assert_eq!(port("auto").for_reader(Format::FIRST), Some(port("tcp")));
    assert_eq!(port("http").for_reader(Format::FIRST), Some(port("http")));
    assert_eq!(port("udp").for_reader(Format::FOURTH), None, "datagrams are no connection");
}

#[test]
fn an_older_gateway_gets_no_traffic_policy() {
    let service = "books/reviews".parse().expect("a service");
    let entry = SnapshotEntry::Traffic(Box::new(TrafficEntry::new(service)));
    assert_eq!(entry.for_reader(Format::FIFTH), Some(entry.clone()));
    assert_eq!(entry.for_reader(Format::FOURTH), None);
}

#[test]
fn a_gateway_without_load_balancing_support_gets_the_other_sections() {
    let entry = |json: serde_json::Value| {
        SnapshotEntry::Traffic(serde_json::from_value(json).expect("a TrafficEntry"))
    };
    let breaker = serde_json::json!({ "policy": "bounds", "says": { "maxRequests": 5 } });
    let balancing = serde_json::json!({ "policy": "spread", "says": {} });
    let older = serde_json::json!({ "service": "books/reviews", "breaker": breaker });
    let mut newer = older.clone();
    newer["balancing"] = balancing.clone();
    assert_eq!(entry(newer.clone()).format(), Format::SIXTH);
    assert_eq!(entry(newer).for_reader(Format::FIFTH), Some(entry(older)));
    let lone = serde_json::json!({ "service": "books/reviews", "balancing": balancing });
    assert_eq!(entry(lone).for_reader(Format::FIFTH), None);
}

#[test]
fn an_older_gateway_enforces_a_federation_rate_limit_per_cluster() {
    let entry = |more: &str, scope: &str| -> SnapshotEntry {
        let limit = format!(r#"{{"requests":9,"per":"1s","burst":9{scope}}}"#);
        let limits = format!(r#"{{"policy":"a","says":[{limit}]}}"#);
        let json = format!(r#"{{"service":"books/reviews","limits":{limits}{more}}}"#);
        SnapshotEntry::Traffic(serde_json::from_str(&json).expect("an entry"))
    };
    let adaptive = r#","adaptive":{"policy":"a","says":{}}"#;
    let newest = entry(adaptive, r#","scope":"Federation""#);
    assert_eq!(newest.format(), Format::SIXTH);
    assert_eq!(newest.for_reader(Format::FIFTH), Some(entry("", "")));
    assert_eq!(newest.for_reader(Format::FOURTH), None);
}

#[test]
fn an_older_gateway_gets_no_load_based_limit_and_no_header_priority() {
    let entry = |limits: serde_json::Value, rules: serde_json::Value| -> SnapshotEntry {
        let stated = |says| serde_json::json!({ "policy": "a", "says": says });
        let mut json = serde_json::json!({ "service": "books/reviews" });
        json["limits"] = stated(limits);
        json["importance"] = stated(rules);
        SnapshotEntry::Traffic(serde_json::from_value(json).expect("an entry"))
    };
    let always = serde_json::json!({ "requests": 9, "per": "1s", "burst": 9 });
    let mut busy = always.clone();
    let mut each = always.clone();
    busy["above"] = serde_json::json!({ "cpuPercent": 80 });
    each["each"] = "endpoint".into();
    let low = serde_json::json!({ "class": "Low" });
    let header = serde_json::json!({ "name": "x-batch", "value": "yes" });
    let mut by_header = low.clone();
    by_header["headers"] = serde_json::json!([header]);
    let newest =
        entry(serde_json::json!([busy, always, each]), serde_json::json!([by_header, low]));
    assert_eq!(newest.format(), Format::SEVENTH);
    let older = entry(serde_json::json!([always]), serde_json::json!([low]));
    assert_eq!(newest.for_reader(Format::SIXTH), Some(older));
    let lone = entry(serde_json::json!([busy]), serde_json::json!([by_header]));
    assert_eq!(lone.for_reader(Format::SIXTH), None);
}

#[test]
fn an_older_gateway_gets_known_circuit_breaker_fields_and_no_byte_limits() {
    let entry = |part: &str, says: &str| {
        let json = format!(r#"{{"service":"b/a","{part}":{{"policy":"a","says":{says}}}}}"#);
        SnapshotEntry::Traffic(serde_json::from_str(&json).expect("an entry"))
    };
    let cases = [
        ("breaker", r#"{"maxRequests":2,"maxPending":9}"#, Some(r#"{"maxRequests":2}"#)),
        ("ejection", r#"{"errors":3,"latency":"1s","sample":9}"#, Some(r#"{"errors":3}"#)),
        ("retryBudget", "{}", None),
        ("limits", r#"[{"requests":9,"unit":"bytes","per":"1s","burst":9}]"#, None),
        ("faults", r#"[{"until":"2026-01-01T00:00:00.000Z","percent":9,"loss":true}]"#, None),
    ];
    for (part, newest, older) in cases {
        let older = older.map(|says| entry(part, says));
        assert_eq!(entry(part, newest).for_reader(Format::SIXTH), older, "{part}");
    }
}

#[test]
fn an_older_reader_gets_no_zones_or_prices_but_keeps_its_relays() {
    let SnapshotEntry::Cluster(mut entry) = cluster(gateway(FIRST)) else { panic!("a cluster") };
    entry.relay = true;
    let plain = SnapshotEntry::Cluster(entry.clone());
    entry.gateways[0].zone = "a".parse().ok();
    let zoned = SnapshotEntry::Cluster(entry.clone());
    entry.egress_prices = serde_json::from_str(r#"{"*":0.02}"#).expect("prices");
    for newest in [zoned, SnapshotEntry::Cluster(entry)] {
        assert_eq!(newest.for_reader(Format::EIGHTH).as_ref(), Some(&plain));
    }
}

#[test]
fn an_older_reader_can_neither_call_nor_serve_a_service_with_a_boundary() {
    use serde_json::json;
    let entry = |json| serde_json::from_value::<SnapshotEntry>(json).expect("an entry");
    let service = |cheapest: bool, boundaries: &serde_json::Value| {
        entry(json!({"service": {
            "name": "b/s", "ports": [{"port": 80}], "clusters": {"east": [80]}, "virtualIps": [],
            "stateful": {"pinning": {"cluster": "east"}},
            "failover": {
                "order": [], "overprovisioningPercent": 140,
                "cheapest": cheapest, "boundaries": boundaries,
            },
        }}))
    };
    let (none, some) = (json!([]), json!([{"source": "Guardrail eu", "sameRegion": true}]));
    assert_eq!(service(true, &none).for_reader(Format::EIGHTH), Some(service(false, &none)));
    let guardrails = json!({"boundaries": some});
    let access =
        entry(json!({"access": {"service": "b/s", "policies": [], "guardrails": guardrails}}));
    for reader in Format::older_than(Format::NINTH) {
        let older = service(false, &some).for_reader(reader).filter(|it| it.format() <= reader);
        let Some(SnapshotEntry::Service(older)) = older else { panic!("the name stays") };
        assert!(older.ports.is_empty() && older.clusters.is_empty());
        assert_eq!(access.for_reader(reader), access.substitute());
    }
}

#[test]
fn a_gateways_host_name_reaches_neither_older_readers_nor_the_rest_api() {
    let parse = |json| serde_json::from_str::<GatewayAddress>(json).expect("a gateway");
    let plain = parse(r#"{"id": "a", "address": "192.0.2.1:1"}"#);
    let named = parse(r#"{"id": "a", "address": "192.0.2.1:1", "tcpHost": "gw.example.net"}"#);
    assert_eq!((named.format(), named.for_rest_api()), (Format::NINTH, plain.clone()));
    assert_eq!(named.for_reader(Format::EIGHTH), Some(plain));
}
