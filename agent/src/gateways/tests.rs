use super::*;

fn id(number: usize) -> InstanceId {
    format!("gateway-{number}").parse().expect("an id")
}

fn address(port: u16) -> Advertised {
    Advertised { address: Some(SocketAddr::from(([192, 0, 2, 1], port))), tcp: None }
}

#[test]
fn a_restart_is_not_seen_and_an_end_is() {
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
fn those_of_an_earlier_agent_have_time_to_come_back() {
    let now = Instant::now();
    let mut gateways = GatewayTracker::restore([(id(1), address(1))].into(), now);
    gateways.handle_timeout(now);
    assert_eq!(gateways.advertised().len(), 1);
    gateways.handle_timeout(now + limits::GATEWAY_RETENTION);
    assert!(gateways.advertised().is_empty());
}

#[test]
fn there_are_so_many() {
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
fn what_is_kept_is_as_every_release_reads_it_unless_there_is_more_to_say() {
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
fn a_second_gateway_with_the_same_id_is_named_and_the_first_returns_when_it_ends() {
    let mut gateways = GatewayTracker::default();
    let now = Instant::now();
    gateways.handle_connected(id(1), address(1));
    gateways.handle_connected(id(1), address(2));
    assert_eq!(gateways.duplicate_ids().collect::<Vec<_>>(), [&id(1)]);
    gateways.handle_disconnected(&id(1), address(2), now);
    assert_eq!(gateways.duplicate_ids().count(), 0);
    assert_eq!(gateways.advertised(), [(id(1), address(1))].into());
}
