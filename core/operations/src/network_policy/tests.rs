use rialto_routing::testing::world::parse;
use rialto_types::resource::direct_access::DirectAccessState::{self, Closed, Open, Unknown};
use serde::de::DeserializeOwned;

use super::*;

#[test]
fn a_policy_opens_only_the_target_ports_and_those_of_exceptions() {
    let written = manifest(&parse("shop/till"), &spec(&proxies(), None), None);
    let gateways = json!({
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "rialto"}},
        "podSelector": {"matchLabels": {"app": "gateway"}},
    });
    let expected = json!([
        {"from": [gateways], "ports": [{"protocol": "TCP", "port": "web"}]},
        {"from": [{"ipBlock": {"cidr": "10.8.0.0/16"}}], "ports": [{"protocol": "UDP", "port": 9}]},
    ]);
    assert_eq!(written["spec"]["ingress"], expected);
    let mut stored: NetworkPolicy = read(written);
    assert_eq!(stored.spec, spec(&proxies(), Some(&stored)));
    assert_eq!(managed_service(&stored), Some(parse("shop/till")));
    stored.metadata.name = "copy".into();
    assert_eq!(managed_service(&stored), None);
}

#[test]
fn empty_lists_never_reach_kubernetes_where_they_match_everything() {
    let desired = |spec: Value| {
        let service = read(json!({"spec": spec}));
        proxies().desired((&parse("shop/till"), &service), &DirectAccessDenial::default(), None)
    };
    assert!(desired(json!({})).is_err());
    assert_eq!(desired(json!({"selector": {"app": "till"}})).expect("a policy").ingress, []);
}

#[test]
fn an_edge_is_admitted_while_it_may_lead_to_the_service() {
    let with = |reach: Option<&str>| {
        let edges = [(parse("web/public"), reach.map(|it| [parse(it)].into()))];
        AdmittedProxies { edges: Some(edges.into()), ..proxies() }
    };
    let admitting = spec(&with(Some("shop/till")), None);
    assert_eq!(admitting.ingress[0].peers[1], edge_peer(&parse("web/public")));
    let stored = read(manifest(&parse("shop/till"), &admitting, None));
    assert_eq!(spec(&with(None), Some(&stored)), admitting);
    assert_eq!(spec(&proxies(), Some(&stored)), admitting);
    assert_eq!(spec(&with(None), None).ingress[0].peers.len(), 1);
    assert_eq!(spec(&with(Some("shop/other")), Some(&stored)).ingress[0].peers.len(), 1);
}

#[test]
fn other_policies_decide_before_any_probe() {
    let ingress = |rule: Value| json!({"policyTypes": ["Ingress"], "ingress": [rule]});
    let tcp = |from: u16, to: u16| json!([{"protocol": "TCP", "port": from, "endPort": to}]);
    let egress = |rules: Value| json!({"policyTypes": ["Egress"], "egress": rules});
    for (namespace, other, expected) in [
        ("shop", json!({"policyTypes": ["Ingress"]}), None),
        ("shop", json!(spec(&proxies(), None)), None),
        ("shop", ingress(json!({})), Some(Open)),
        ("bank", ingress(json!({})), None),
        ("shop", ingress(json!({"from": [{"podSelector": {}}]})), Some(Open)),
        ("shop", ingress(json!({"ports": tcp(8000, 9000)})), Some(Open)),
        ("shop", ingress(json!({"ports": tcp(9090, 9090)})), None),
        ("rialto", egress(json!([])), Some(Unknown)),
        ("rialto", egress(json!([{"to": [{"namespaceSelector": {}}]}])), None),
    ] {
        let policy = read(json!({"metadata": {"namespace": namespace}, "spec": other}));
        assert_eq!(unprobed(vec![policy], &[pod()]), expected, "{other}");
    }
}

#[test]
fn pods_that_no_policy_covers_or_no_probe_reaches_are_not_closed() {
    let mut on_host = pod();
    on_host.spec.host_network = true;
    assert_eq!(unprobed(Vec::new(), &[pod(), on_host]), Some(Open));
    assert_eq!(unprobed(Vec::new(), &[]), Some(Unknown));
}

#[test]
fn a_service_is_closed_only_if_the_agent_fails_where_a_gateway_succeeds() {
    let targets = [parse("10.0.0.1:80"), parse("10.0.0.2:80")];
    let state = |sets: [&[usize]; 3]| {
        let [agent_reached, agent_blocked, gateway_reached] =
            sets.map(|set| set.iter().map(|at| targets[*at]).collect());
        ProbeOutcomes { agent_reached, agent_blocked, gateway_reached }.verdict(&targets).state
    };
    assert_eq!(state([&[], &[0, 1], &[0]]), Closed);
    assert_eq!(state([&[1], &[0], &[0, 1]]), Open);
    assert_eq!(state([&[], &[0, 1], &[]]), Unknown);
    assert_eq!(state([&[], &[0], &[0, 1]]), Unknown);
}

fn unprobed(policies: Vec<NetworkPolicy>, pods: &[SelectedPod]) -> Option<DirectAccessState> {
    let agent = Some(read(json!({"metadata": {"namespace": "rialto"}})));
    let targets =
        Surroundings { policies, agent }.probe_targets(&spec(&proxies(), None), &service(), pods);
    targets.err().map(|status| status.state)
}

fn spec(proxies: &AdmittedProxies, current: Option<&NetworkPolicy>) -> NetworkPolicySpec {
    let denial = read(json!({"exceptions": [{"cidr": "10.8.1.1/16", "udpPorts": [9]}]}));
    proxies.desired((&parse("shop/till"), &service()), &denial, current).expect("a policy")
}

fn proxies() -> AdmittedProxies {
    AdmittedProxies {
        namespace: "rialto".into(),
        labels: read(json!({"app": "gateway"})),
        edges: None,
    }
}

fn service() -> SelectingService {
    let ports = json!([{"protocol": "TCP", "targetPort": "web"}]);
    read(json!({"spec": {"selector": {"app": "till"}, "ports": ports}}))
}

fn pod() -> SelectedPod {
    let ports = json!([{"name": "web", "containerPort": 8080, "protocol": "TCP"}]);
    read(json!({
        "metadata": {"namespace": "shop", "labels": {"app": "till"}},
        "spec": {"containers": [{"ports": ports}]},
        "status": {"podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": "True"}]},
    }))
}

fn read<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("an object")
}
