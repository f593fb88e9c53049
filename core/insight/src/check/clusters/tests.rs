use expect_test::expect;
use serde_json::{Value, json};

use super::*;
use crate::check::tests::render;

fn cluster(name: &str, gateway: &str, examined: Value) -> Document {
    let contact = json!({"state": "Connected", "ageMs": 10});
    let gateways = json!([{"id": "gw", "address": gateway}]);
    let subscriber = json!({
        "cluster": name, "role": "gateway", "id": "gw", "contact": contact, "version": "0.0.9",
    });
    let value = json!({
        "apiVersion": "rialto.dev/v1alpha1",
        "kind": "Cluster",
        "metadata": {"name": name},
        "spec": {},
        "status": {
            "trustDomain": format!("{name}.rialto"),
            "anchorFingerprint": null,
            "agent": contact,
            "gateways": gateways,
            "subscribers": [subscriber],
            "services": 1,
            "exports": 1,
            "examined": examined,
        },
    });
    serde_json::from_value(value).expect("a document")
}

fn examined(ahead_ms: i64, findings: Value) -> Value {
    json!({"version": "0.1.0", "clockAheadMs": ahead_ms, "ageMs": 5, "findings": findings})
}

#[test]
fn agent_findings_are_reported_with_their_fix() {
    let findings = json!([
        {"about": "permissions", "level": "Good", "text": "the agent may do what it needs to"},
        {"about": "ServiceExports", "level": "Good", "text": "the cluster has the kind in v1beta1"},
        {"about": "names", "level": "Failed", "text": "the cluster's DNS does not forward",
         "fix": "`rialto install dns`"},
        {"about": "source addresses", "level": "Unknown", "text": "no gateway answered"},
    ]);
    let documents = [
        cluster("east", "10.0.0.1:9443", examined(45_000, findings)),
        cluster("vms", "10.0.0.2:9443", examined(-400_000, json!([]))),
        cluster("west", "10.0.0.3:9443", Value::Null),
    ];
    expect![[r#"
        inside the clusters
          ✕ east  names: the cluster's DNS does not forward
              fix: `rialto install dns`
          - east  source addresses: no gateway answered
          ✓ east  permissions, ServiceExports: in order
          ! east  clock: the agent's is 45 s ahead of the control plane's  RIA4001
              fix: synchronise the clocks: certificates are not renewed if they differ by more than 5 minutes
          ✕ vms  clock: the agent's is 6 min behind the control plane's  RIA4001
              fix: synchronise the clocks: certificates are not renewed if they differ by more than 5 minutes
          ! release 0.0.9: gateway of east, gateway of vms, gateway of west; this one is 0.1.0
              fix: upgrade the older components: control plane nodes first, one at a time, and agents last

        2 failed, 2 warnings, 1 skipped, 1 good
    "#]]
    .assert_eq(&render(&check_each(&documents, "0.1.0")));
}

fn link(from: &str, from_gateway: &str, to: &str, connections: u32) -> Value {
    json!({
        "from": from, "fromGateway": from_gateway, "to": to, "toGateway": "gw",
        "connections": connections, "packetsPerSecond": 0.0, "ageMs": 1,
    })
}

fn traffic(links: Value) -> TrafficSummary {
    let series = json!({
        "stepMs": 2000, "endAgeMs": 0, "requestsPerSecond": [], "errorsPerSecond": [], "p95Ms": [],
    });
    let value = json!({
        "overMs": 10_000, "flows": [], "omitted": 0, "series": series, "links": links, "gaps": [],
    });
    serde_json::from_value(value).expect("traffic")
}

#[test]
fn clusters_with_disconnected_gateways_are_reported_with_their_addresses() {
    let documents = [
        cluster("east", "10.0.0.1:9443", Value::Null),
        cluster("vms", "10.0.0.2:9443", Value::Null),
        cluster("west", "10.0.0.3:9443", Value::Null),
    ];
    let links = [("east", "vms", 2), ("west", "vms", 0), ("west", "east", 1)];
    let links = links.map(|(from, to, connections)| link(from, "gw", to, connections));
    expect![[r#"
        between the clusters
          ✕ no gateway of vms is connected to one of west
              fix: allow UDP or TCP in at least one direction: vms is at 10.0.0.2:9443, west at 10.0.0.3:9443
          ✓ 2 pairs of clusters are connected

        1 failed, 0 warnings, 0 skipped, 1 good
    "#]]
    .assert_eq(&render(&check_connectivity(&documents, Some(&traffic(json!(links))))));
    let gap = |cluster| json!({ "cluster": cluster, "gateway": "gw", "text": "" });
    let gaps = serde_json::from_value(json!(["east", "vms", "west"].map(gap))).expect("gaps");
    for traffic in [None, Some(&TrafficSummary { gaps, ..traffic(json!([])) })] {
        let levels = check_connectivity(&documents, traffic).into_iter().map(|it| it.level);
        assert_eq!(Vec::from_iter(levels), [Level::Skipped; 3]);
        assert_eq!(disconnected_pairs(&documents, traffic), []);
    }
}

#[test]
fn outbound_only_clusters_are_reported_with_their_relay_or_with_what_they_lack() {
    let hidden = ["a", "b", "c"].map(|name| cluster(name, "0.0.0.0:0", Value::Null));
    let documents = [&hidden[..], &[cluster("hub", "10.0.0.1:443", Value::Null)]].concat();
    let mut relayed = link("a", "gw", "b", 1);
    relayed["relay"] = json!("hub");
    let links = json!([relayed, link("a", "gw", "hub", 2), link("b", "gw", "hub", 2)]);
    expect![[r#"
        between the clusters
          ✕ no gateway of a is connected to one of c
              fix: both are outbound only, so both must be connected to the same gateway of a cluster with `spec.relay: true`
          ✕ no gateway of b is connected to one of c
              fix: both are outbound only, so both must be connected to the same gateway of a cluster with `spec.relay: true`
          ✕ no gateway of c is connected to one of hub
              fix: c is outbound only, so its firewall or proxy must let it reach hub at 10.0.0.1:443
          ✓ relayed by hub: a and b
          ✓ 3 pairs of clusters are connected

        3 failed, 0 warnings, 0 skipped, 2 good
    "#]]
    .assert_eq(&render(&check_connectivity(&documents, Some(&traffic(links)))));
}

#[test]
fn an_unreachable_gateway_is_reported_with_its_address() {
    let mut east = cluster("east", "10.0.0.1:9443", Value::Null);
    let status = east.status.as_mut().expect("a status");
    let mut second = status["subscribers"][0].clone();
    second["id"] = "gw-2".into();
    status["subscribers"].as_array_mut().expect("a list").push(second);
    let address = json!({"id": "gw-2", "address": "10.0.0.4:9443"});
    status["gateways"].as_array_mut().expect("a list").push(address);
    let documents = [east, cluster("west", "10.0.0.3:9443", Value::Null)];
    let links = json!([link("east", "gw", "west", 2), link("east", "gw-2", "west", 0)]);
    expect![[r#"
        between the clusters
          ! gw-2 of east is connected to no gateway of west
              fix: allow UDP or TCP between this gateway (10.0.0.4:9443) and west
          ✓ 1 pair of clusters is connected

        0 failed, 1 warning, 0 skipped, 1 good
    "#]]
    .assert_eq(&render(&check_connectivity(&documents, Some(&traffic(links)))));
}

#[test]
fn an_edge_and_its_cluster_need_connections_of_their_own() {
    let mut documents = ["east", "west"].map(|name| cluster(name, "10.0.0.1:9443", Value::Null));
    let subscribers = &mut documents[0].status.as_mut().expect("a status")["subscribers"];
    let contact = json!({"state": "Connected", "ageMs": 10});
    let edge = json!({"cluster": "east", "role": "edge", "id": "edge", "contact": contact});
    subscribers.as_array_mut().expect("a list").push(edge);
    let levels = |of_edge: u32, of_gateway: u32| {
        let links = [("edge", of_edge), ("gw", of_gateway)];
        let links = links.map(|(from, connections)| link("east", from, "west", connections));
        let outcomes = check_connectivity(&documents, Some(&traffic(json!(links))));
        outcomes.iter().map(|it| it.level).collect::<Vec<_>>()
    };
    assert_eq!(levels(2, 0), [Level::Failed]);
    assert_eq!(levels(0, 2), [Level::Warning, Level::Good]);
}

#[test]
fn clusters_that_import_on_demand_need_a_connection_only_after_a_dial() {
    let mut documents = ["east", "west"].map(|name| cluster(name, "10.0.0.1:9443", Value::Null));
    documents.iter_mut().for_each(|it| it.spec = json!({"imports": {"mode": "Requested"}}));
    let levels = |links: Value| {
        let outcomes = check_connectivity(&documents, Some(&traffic(links)));
        outcomes.iter().map(|it| it.level).collect::<Vec<_>>()
    };
    assert_eq!(levels(json!([])), []);
    assert_eq!(levels(json!([link("east", "gw", "west", 2)])), [Level::Good]);
    assert_eq!(levels(json!([link("east", "gw", "west", 0)])), [Level::Failed]);
}
