use expect_test::expect;
use serde_json::json;

use super::*;

/// The findings for a service that `west` serves to all callers but those of `east`.
fn checked(healthy: u32, west: GatewayPresence, disconnected: &[(&str, &str)]) -> String {
    let name = |text: &str| text.parse::<ClusterName>().expect("a name");
    let inside = |healthy: u32| json!({"exported": true, "endpoints": [{"port": 5432, "healthy": healthy, "total": 1, "ageMs": 1}]});
    let status = json!({
        "dnsName": "db.data.svc.clusterset.local", "ports": [], "headless": false,
        "clusters": {"east": inside(1), "west": inside(healthy)}, "virtualIps": {},
        "stateful": {"pinning": {"cluster": "west", "local": ["east"]}},
    });
    let status: ServiceStatus = serde_json::from_value(status).expect("a status");
    let disconnected: Vec<_> = disconnected.iter().map(|(a, b)| (name(a), name(b))).collect();
    let gateways = &[(name("west"), west)].into();
    let paths = Reachability { gateways, disconnected: &disconnected };
    let line = |it: CheckOutcome| {
        format!("{:?}: {}\n", it.level, it.text.rsplit(", but ").next().unwrap_or_default())
    };
    check_pinning("data/db", &status, &paths).into_iter().map(line).collect()
}

#[test]
fn a_service_without_failover_passes_only_while_its_cluster_serves_its_callers() {
    let shown = [
        checked(0, GatewayPresence::Connected, &[]),
        checked(1, GatewayPresence::Missing, &[]),
        checked(1, GatewayPresence::Unconfirmed, &[]),
        checked(1, GatewayPresence::Connected, &[("north", "west"), ("west", "zoo")]),
        checked(1, GatewayPresence::Connected, &[("east", "west"), ("east", "north")]),
    ];
    expect![[r#"
        Failed: west has no healthy endpoint
        Failed: west has no gateway
        Warning: west may be unreachable: none of its gateways is connected to the control plane
        Failed: west cannot be reached from north, zoo
        Good: data/db: failover is disabled; callers in east use their own cluster, all others use west
    "#]]
    .assert_eq(&shown.concat());
}
