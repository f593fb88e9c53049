use prometheus_client::registry::Registry;

use super::*;

#[test]
fn stats_of_two_workers_are_aggregated_as_one_gateway() {
    let peer = |connections, round_trip_ms, packets_lost| {
        let label = PeerLabel { cluster: "west".into(), gateway: "w1".into() };
        let round_trip = Duration::from_millis(round_trip_ms);
        BTreeMap::from([(label, PeerStats { connections, round_trip, packets_lost })])
    };
    let shares = WorkerStatsMap::default();
    shares.update(0, |share| {
        *share = WorkerStats {
            listeners: 3,
            access_log_dropped: 1,
            peers: peer(4, 20, 5),
            idle_links: None,
        };
    });
    shares.update(1, |share| {
        *share = WorkerStats {
            listeners: 2,
            access_log_dropped: 10,
            peers: peer(2, 10, 50),
            idle_links: None,
        };
    });
    let mut registry = Registry::with_prefix("rialto_gateway");
    registry.register_collector(Box::new(shares));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("encodes");
    for line in [
        "rialto_gateway_listeners 2",
        "rialto_gateway_access_log_dropped 11",
        "rialto_gateway_peer_connections{cluster=\"west\",gateway=\"w1\"} 6",
        "rialto_gateway_peer_lost_packets{cluster=\"west\",gateway=\"w1\"} 55",
        "rialto_gateway_peer_round_trip_seconds{cluster=\"west\",gateway=\"w1\"} 0.01",
    ] {
        assert!(text.lines().any(|given| given == line), "{line} is not in\n{text}");
    }
}
