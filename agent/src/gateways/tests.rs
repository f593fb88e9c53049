use super::*;

fn id(number: usize) -> InstanceId {
    format!("gateway-{number}").parse().expect("an id")
}

fn address(port: u16) -> Advertised {
    Advertised {
        address: Some(SocketAddr::from(([192, 0, 2, 1], port))),
        tcp: None,
        tcp_host: None,
        zone: None,
    }
}

#[test]
fn a_gateway_is_retained_across_a_restart_and_removed_after_it_stops() {
    let mut gateways = GatewayTracker::default();
    let now = Instant::now();
    assert!(gateways.handle_connected(id(1), address(1)));
    assert_eq!(gateways.poll_timeout(), None);
    gateways.handle_disconnected(&id(1), address(1), now);
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION / 2);
    assert!(gateways.handle_connected(id(1), address(2)));
    // It reconnects before its old stream ended.
    assert!(gateways.handle_connected(id(1), address(2)));
    gateways.handle_disconnected(&id(1), address(2), now);
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION * 2);
    assert_eq!(gateways.advertised(), [(id(1), address(2))].into());
    gateways.handle_disconnected(&id(1), address(2), now);
    assert_eq!(gateways.poll_timeout(), Some(now + limits::GATEWAY_RETENTION));
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION);
    assert!(gateways.advertised().is_empty());
}

#[test]
fn gateways_of_the_previous_agent_get_time_to_reconnect() {
    let now = Instant::now();
    let mut gateways = GatewayTracker::restore([(id(1), address(1))].into(), now);
    gateways.handle_timeout(now);
    assert_eq!(gateways.advertised().len(), 1);
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION);
    assert!(gateways.advertised().is_empty());
}

#[test]
fn gateways_per_cluster_are_limited() {
    let mut gateways = GatewayTracker::default();
    for number in 0..limits::GATEWAYS_PER_CLUSTER_MAX {
        assert!(gateways.handle_connected(id(number), address(1)));
    }
    assert!(!gateways.handle_connected(id(1_000), address(1)));
    assert!(gateways.handle_connected(id(0), address(2)));
}

#[test]
fn gateways_that_the_registry_names_get_time_to_subscribe() {
    let mut gateways = GatewayTracker::default();
    let now = Instant::now();
    gateways.handle_connected(id(0), address(1));
    gateways.handle_discovered([id(0), id(1)].into_iter(), now);
    assert_eq!(gateways.advertised(), [(id(0), address(1)), (id(1), Advertised::default())].into());
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION);
    assert_eq!(gateways.advertised(), [(id(0), address(1))].into(), "the other one never came");
}

#[test]
fn persisted_addresses_use_the_oldest_format_unless_tcp_is_set() {
    let tcp = Some(SocketAddr::from(([192, 0, 2, 1], 443)));
    for (stated, kept) in [
        (Advertised::default(), "null"),
        (address(1), r#""192.0.2.1:1""#),
        (Advertised { tcp, ..address(1) }, r#"{"address":"192.0.2.1:1","tcp":"192.0.2.1:443"}"#),
        (Advertised { tcp, ..Advertised::default() }, r#"{"address":null,"tcp":"192.0.2.1:443"}"#),
    ] {
        assert_eq!(serde_json::to_string(&stated).expect("JSON"), kept);
        assert_eq!(serde_json::from_str::<Advertised>(kept).expect("as kept"), stated);
    }
}

#[test]
fn a_duplicate_gateway_id_is_reported_and_the_first_returns_when_it_ends() {
    let mut gateways = GatewayTracker::default();
    let now = Instant::now();
    gateways.handle_connected(id(1), address(1));
    gateways.handle_connected(id(1), address(2));
    assert_eq!(gateways.duplicate_ids().collect::<Vec<_>>(), [&id(1)]);
    gateways.handle_disconnected(&id(1), address(2), now);
    assert_eq!(gateways.duplicate_ids().count(), 0);
    assert_eq!(gateways.advertised(), [(id(1), address(1))].into());
}

#[test]
fn a_renamed_gateway_replaces_its_earlier_name_at_once() {
    let now = Instant::now();
    let stored = [(id(1), address(1)), (id(2), address(2))];
    let mut gateways = GatewayTracker::restore(stored.into(), now);
    assert!(gateways.handle_connected(id(3), address(1)));
    assert_eq!(gateways.advertised(), [(id(2), address(2)), (id(3), address(1))].into());
}
