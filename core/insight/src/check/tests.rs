mod of_state;

use expect_test::expect;
use rialto_control::liveness::{GatewayPresence, GatewaysByCluster};
use rialto_types::api::{FederationStatus, ObjectStatus};
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind};
use serde_json::{Value, json};

use super::rules::check_rules;
use super::services::check_services;
use super::{CheckInput, CheckOutcome, CheckedService, Level, StoredObjects, components, text};

pub(super) fn render(checks: &[CheckOutcome]) -> String {
    text::render(checks, |_, text| text.to_owned())
}

fn findings(seen: &CheckInput) -> Vec<CheckOutcome> {
    seen.check("0.0.0", Timestamp::default())
}

fn status() -> FederationStatus {
    let contact = |state: &str, age_ms: u64| json!({ "state": state, "ageMs": age_ms });
    let value = json!({
        "revision": "1.42",
        "members": [
            { "id": "bridge-1", "address": "10.0.0.1:7600", "role": "leader",
              "state": "Connected", "term": 3, "applied": 42, "lag": 0 },
            { "id": "bridge-2", "address": "10.0.0.2:7600", "role": "unknown", "state": "Silent" },
        ],
        "clusters": [
            { "name": "east", "drained": false, "agent": contact("Connected", 2_000),
              "gateways": 2, "gatewaysLive": 2, "services": 5, "exports": 3 },
            { "name": "vms", "drained": true, "agent": contact("Silent", 134_000),
              "gateways": 1, "gatewaysLive": 0, "services": 1, "exports": 1 },
        ],
        "subscribers": [
            { "cluster": "east", "role": "gateway", "id": "gw-1",
              "contact": contact("Connected", 500), "acked": "1.42" },
            { "cluster": "vms", "role": "gateway", "id": "gw-1",
              "contact": contact("Silent", 134_000), "acked": "1.40" },
        ],
    });
    serde_json::from_value(value).expect("a status")
}

fn document(kind: Kind, name: &str, spec: Value, status: Value) -> Document {
    let value = json!({
        "apiVersion": kind.api_version(),
        "kind": kind,
        "metadata": { "name": name, "namespace": "books" },
        "spec": spec,
        "status": status,
    });
    serde_json::from_value(value).expect("a document")
}

fn service(name: &str, healthy: u32, conflicts: &[&str]) -> CheckedService {
    service_in(name, &[("east", Some(healthy))], conflicts)
}

/// Healthy endpoints in each cluster, as far as they are known.
fn service_in(name: &str, clusters: &[(&str, Option<u32>)], conflicts: &[&str]) -> CheckedService {
    let inside = clusters.iter().map(|(cluster, healthy)| {
        let port = |healthy| json!({ "port": 80, "healthy": healthy, "total": 2, "ageMs": 10 });
        let endpoints: Vec<Value> = healthy.iter().map(port).collect();
        ((*cluster).to_owned(), json!({ "exported": true, "endpoints": endpoints }))
    });
    let status = json!({
        "dnsName": name,
        "ports": [],
        "headless": false,
        "clusters": Value::Object(inside.collect()),
        "virtualIps": {},
        "conflicts": conflicts,
    });
    CheckedService::from_document(&document(Kind::Service, name, json!({}), status)).expect("valid")
}

#[test]
fn findings_are_grouped_with_code_and_fix() {
    let problem = Problem::new(Code::RouteWithoutBackend, "no backend has a weight above 0");
    let problems = vec![
        problem.with_hint("give a backend a weight"),
        Problem::new(Code::Dangling, "no cluster has a service books/gone"),
    ];
    let reported =
        serde_json::to_value(ObjectStatus { problems, stated_by: Vec::new() }).expect("JSON");
    let stored = StoredObjects {
        clusters: vec![],
        services: vec![
            service("reviews", 0, &[]),
            service("details", 2, &["port 80 is tcp in east and http in west"]),
        ],
        rules: vec![document(Kind::HttpRoute, "reviews", json!({}), reported)],
        statements: vec![],
    };
    let seen = CheckInput { stored: Some(stored), ..CheckInput::new(status()) };
    expect![[r#"
        control plane
          ✓ bridge-1 is the leader
          ✕ bridge-2 at 10.0.0.2:7600 is unreachable  RIA5004
              fix: is `rialto bridge` running there? is 10.0.0.2:7600 open?
          ! 2 nodes tolerate no more failures than 1
              fix: run three or five
        clusters
          ✓ east: agent connected, 2/2 gateways connected
          ✕ vms: drained, agent unreachable for 2m14s, 0/1 gateways connected  RIA1006
              fix: is `rialto agent` of vms running, and can it reach the control plane? calls continue if its gateways still reach the other clusters
        gateways and DNS proxies
          ✕ vms gateway gw-1  at 1.40, Silent, last seen 2m14s ago
              fix: is `rialto gateway` of vms running, and can it reach the control plane?
        services
          ✕ books/reviews: no healthy endpoint in any cluster  RIA2003
              fix: `rialto describe service books/reviews` says where it should run, and why not
          ! books/details: port 80 is tcp in east and http in west  RIA1010
              fix: give its ports the same definition in every cluster
        routes and policies
          ✕ HTTPRoute books/reviews: no backend has a weight above 0  RIA2007
              fix: give a backend a weight
          ! HTTPRoute books/reviews: no cluster has a service books/gone  RIA6015

        5 failed, 3 warnings, 0 skipped, 2 good
    "#]]
    .assert_eq(&render(&findings(&seen)));
}

#[test]
fn components_that_may_reconnect_after_a_node_loss_are_not_reported_failed() {
    let status = FederationStatus { unsettled: true, ..status() };
    let mut found = components::check_clusters(&status);
    found.extend(components::check_data_planes(&status));
    let of_vms = found.iter().filter(|finding| finding.text.starts_with("vms"));
    let levels: Vec<Level> = of_vms.map(|finding| finding.level).collect();
    assert_eq!(levels, [Level::Skipped, Level::Skipped], "{found:?}");
}

#[test]
fn a_starved_component_is_named_with_the_next_step() {
    let heartbeat = |cluster: &str, role: &str, starved_ms: u32, age_ms: u64| {
        json!({ "cluster": cluster, "role": role, "id": "a", "trust": "", "agentLost": false,
                "starvedMs": starved_ms, "ageMs": age_ms })
    };
    let heartbeats = json!([
        heartbeat("east", "agent", 12_000, 500),
        heartbeat("east", "gateway", 1_840, 500),
        heartbeat("east", "dns", 0, 500),
        heartbeat("vms", "gateway", 900, 134_000),
        heartbeat("deleted", "gateway", 900, 500),
    ]);
    let heartbeats = serde_json::from_value(heartbeats).expect("heartbeats");
    let internal = super::InternalStatus { heartbeats, ..Default::default() };
    expect![[r#"
        clusters
          ! east agent a  it is starved of CPU, which delays all that it does: its recent waits add up to 12.0 s
              fix: raise its CPU limit and request, or move it to a less busy machine; the network is not the cause
        gateways and DNS proxies
          ! east gateway a  it is starved of CPU, which delays all that it does: its recent waits add up to 1.8 s
              fix: raise its CPU limit and request, or move it to a less busy machine; the network is not the cause

        0 failed, 2 warnings, 0 skipped, 0 good
    "#]]
    .assert_eq(&render(&internal.check_starvation(&status())));
}

#[test]
fn a_healthy_federation_has_only_ok_findings() {
    let mut status = status();
    status.members.truncate(1);
    status.clusters.truncate(1);
    status.subscribers.truncate(1);
    let services = vec![service("reviews", 2, &[])];
    let seen = CheckInput {
        stored: Some(StoredObjects { services, ..StoredObjects::default() }),
        ..CheckInput::new(status)
    };
    let findings = findings(&seen);
    assert!(findings.iter().all(|finding| finding.level == Level::Good), "{findings:?}");
}

#[test]
fn a_node_that_sees_the_leader_but_cannot_read_its_state_fails_the_check() {
    let mut status = status();
    status.members.truncate(1);
    let found = reported(&findings(&CheckInput::new(status)));
    let expected = "Failed the node that answers cannot get the latest state from bridge-1";
    assert!(found.contains(expected), "{found}");
}

fn reported(findings: &[CheckOutcome]) -> String {
    let lines = findings.iter().map(|it| {
        let fix = it.fix.as_ref().map(|fix| format!("\n  {fix}")).unwrap_or_default();
        format!("{:?} {}{fix}\n", it.level, it.text)
    });
    lines.collect()
}

#[test]
fn each_cluster_that_exports_a_service_is_checked() {
    let two = |name, east, west| service_in(name, &[("east", east), ("west", west)], &[]);
    expect![[r#"
        Warning books/details: no healthy endpoint in east (0 of 2); served by west
          `rialto describe service books/details` says where it should run, and why not
        Warning books/ratings: no healthy endpoint in east (0 of 2); whether others have one is unknown
          `rialto describe service books/ratings` says where it should run, and why not
        Skipped west: endpoint health of 2 services is unknown
    "#]]
    .assert_eq(&reported(&check_services(&[
        two("details", Some(0), Some(2)),
        two("ratings", Some(0), None),
        two("reviews", Some(1), None),
    ], &[], &GatewaysByCluster::new())));
    expect![[r#"
        Good 1 service, 1 exported, healthy in every cluster that exports them
    "#]]
    .assert_eq(&reported(&check_services(
        &[two("details", Some(1), Some(2))],
        &[],
        &GatewaysByCluster::new(),
    )));
}

#[test]
fn services_without_a_connected_gateway_are_not_healthy() {
    let services = [
        service_in("details", &[("east", Some(2)), ("west", Some(2))], &[]),
        service_in("ratings", &[("east", Some(2))], &[]),
    ];
    let check = |services: &[CheckedService], east| {
        let gateways = GatewaysByCluster::from([("east".parse().expect("a name"), east)]);
        reported(&check_services(services, &[], &gateways))
    };
    expect![[r#"
        Failed east: no gateway, so 2 services cannot be reached there; no other cluster serves 1
          start `rialto gateway` in east
    "#]]
    .assert_eq(&check(&services, GatewayPresence::Missing));
    expect![[r#"
        Warning east: no gateway, so 1 service cannot be reached there
          start `rialto gateway` in east
    "#]]
    .assert_eq(&check(&services[..1], GatewayPresence::Missing));
    expect![[r#"
        Skipped east: no gateway is connected to the control plane, so 2 services may be unreachable there
    "#]]
    .assert_eq(&check(&services, GatewayPresence::Unconfirmed));
}

#[test]
fn a_cluster_with_one_gateway_is_shown_to_have_no_redundancy() {
    let mut status = status();
    (status.clusters[0].gateways, status.clusters[0].gateways_live) = (1, 1);
    let found = components::check_clusters(&status);
    assert_eq!(found[0].text, "east: agent connected, 1/1 gateways connected, no redundancy");
    assert_eq!(found[0].level, Level::Good);
}

fn reference(name: &str) -> Value {
    json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name })
}

fn route(name: &str, parent: &str, rules: Value) -> Document {
    let spec = json!({ "parentRefs": [reference(parent)], "rules": rules });
    document(Kind::HttpRoute, name, spec, Value::Null)
}

#[test]
fn a_route_that_leaves_requests_unmatched_is_reported() {
    let admin = json!([{ "matches": [{ "path": { "value": "/admin" } }], "backendRefs": [] }]);
    let some = route("some", "reviews", admin);
    expect![[r#"
        Warning HTTPRoute books/some: requests to books/reviews that match no rule get 404
          to serve all other requests, add a last rule without `matches`
    "#]]
    .assert_eq(&reported(&check_rules(std::slice::from_ref(&some), Timestamp::default())));
    for rest in [json!([{}]), json!([{ "matches": [{ "path": { "value": "/" } }] }])] {
        let rest = route("rest", "reviews", rest);
        expect![[r#"
            Good 2 objects; all take effect
        "#]]
        .assert_eq(&reported(&check_rules(&[some.clone(), rest], Timestamp::default())));
    }
}

#[test]
fn a_cluster_split_that_overrides_a_failover_policy_is_reported() {
    let mut west = reference("details");
    west["cluster"] = json!("west");
    let shifted = route("details", "details", json!([{ "backendRefs": [west] }]));
    let policy = |target| {
        let spec = json!({ "targetRefs": [reference(target)], "order": ["east"] });
        document(Kind::FailoverPolicy, "order", spec, Value::Null)
    };
    expect![[r#"
        Warning FailoverPolicy books/order: HTTPRoute books/details splits books/details between clusters, and its weights take precedence
          `rialto unshift books/details` ends the split
    "#]]
    .assert_eq(&reported(&check_rules(&[shifted.clone(), policy("details")], Timestamp::default())));
    expect![[r#"
        Good 2 objects; all take effect
    "#]]
    .assert_eq(&reported(&check_rules(&[shifted, policy("reviews")], Timestamp::default())));
}

#[test]
fn fault_injection_is_reported_until_it_ends() {
    let fault = json!({ "until": "1970-01-01T00:05:00.000Z", "abort": 503 });
    let target =
        json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "reviews" });
    let spec = json!({ "targetRefs": [target], "faults": [fault] });
    let policy = [document(Kind::TrafficPolicy, "fault-reviews", spec, Value::Null)];
    expect![[r#"
        Warning TrafficPolicy books/fault-reviews: fault injection fails or delays calls to books/reviews until 1970-01-01T00:05:00.000Z
          `rialto fault books/reviews --stop` ends it at once
    "#]].assert_eq(&reported(&check_rules(&policy, Timestamp::default())));
    let end = Timestamp::from_unix_ms(300_000);
    expect![[r#"
        Good 1 object; all take effect
    "#]]
    .assert_eq(&reported(&check_rules(&policy, end)));
}

#[test]
fn a_service_whose_endpoints_are_healthy_and_whose_requests_fail_is_not_healthy() {
    let found = |level: &str, failing: Option<&str>| {
        let row = json!({
            "namespace": "books", "name": "reviews", "level": level, "text": "", "clusters": [],
            "ports": "80/http", "failingRequests": failing,
        });
        let judged = [serde_json::from_value(row).expect("a row")];
        let found =
            check_services(&[service("reviews", 2, &[])], &judged, &GatewaysByCluster::new())
                .into_iter();
        found.map(|finding| (finding.level, finding.text)).collect::<Vec<_>>()
    };
    let text = |share: &str| format!("books/reviews: {share}");
    let all = "100 % of requests fail";
    let some = "10 % of requests fail";
    assert_eq!(found("failing", Some(all)), [(Level::Failed, text(all))]);
    assert_eq!(found("degraded", Some(some)), [(Level::Warning, text(some))]);
    assert_eq!(found("healthy", None)[0].0, Level::Good);
}

#[test]
fn self_diagnostics_of_nodes_and_gateways_are_reported() {
    let day = std::time::Duration::from_secs(24 * 3600);
    let node = json!({
        "clock": "1970-01-01T01:00:00.000Z",
        "findings": [{"about": "disk", "level": "Failed", "text": "it is full"}],
    });
    let lost = |cluster: &str| {
        let standing = json!({
            "cluster": cluster, "role": "gateway", "id": "gw-1", "trust": "", "agentLost": true,
            "ageMs": 0,
        });
        serde_json::from_value(standing).expect("a standing")
    };
    let internal = super::InternalStatus {
        nodes: vec![(
            "bridge-1".parse().expect("an id"),
            serde_json::from_value(node).expect("JSON"),
        )],
        group_size: Some(3),
        authorities: [day * 10, day * 400]
            .map(|left| super::CaStatus {
                cluster: None,
                not_before: Timestamp::default(),
                not_after: Timestamp::default().plus(left),
                rotation: None,
            })
            .into(),
        heartbeats: vec![lost("east"), lost("vms")],
    };
    let mut checks = internal.check_control_plane(&status(), Timestamp::default());
    checks.extend(internal.check_agent_connections(&status()));
    let found = checks.iter().map(|it| (it.level, it.subject.as_deref().unwrap_or_default()));
    assert_eq!(
        found.collect::<Vec<_>>(),
        [
            (Level::Failed, "member bridge-1"),
            (Level::Failed, "member bridge-1"),
            (Level::Warning, "group"),
            (Level::Warning, "the control plane's CA"),
            (Level::Failed, "gateway east/gw-1"),
        ]
    );
}

#[test]
fn an_old_gateway_is_reported_if_an_edge_of_another_cluster_may_dial_it() {
    let check = |edge_cluster: &str, format: u32| {
        let mut status = status();
        status.subscribers[0].format = Some(format);
        let edge = json!({
            "cluster": edge_cluster, "role": "gateway", "edge": true, "gateway": "shop/public",
            "id": "one", "contact": { "state": "Connected" }, "acked": "1.42",
        });
        status.subscribers.push(serde_json::from_value(edge).expect("a subscriber"));
        render(&super::edges::check_edges(&status))
    };
    let warning = "gateway gw-1 of east runs an older release and refuses calls from the edge";
    assert!(check("vms", 7).contains(warning), "{}", check("vms", 7));
    assert!(!check("east", 7).contains(warning) && !check("vms", 8).contains(warning));
    assert!(check("vms", 8).contains("shop/public in vms: 1 of 1 connected"));
}

#[test]
fn one_lost_node_and_one_that_is_behind_are_each_reported_once() {
    let mut status = status();
    let behind = json!({
        "id": "bridge-3", "address": "", "role": "follower", "state": "Connected", "lag": 900,
    });
    status.members.push(serde_json::from_value(behind).expect("a member"));
    status.warnings.push(rialto_operations::members::no_response_warning(&status.members[1].id));
    let report = render(&components::check_control_plane(&status));
    assert_eq!(report.matches("bridge-2").count(), 1, "{report}");
    assert!(report.contains("bridge-3 is 900 entries behind; the quorum needs it"), "{report}");
}

#[test]
fn a_faulty_node_fails_the_check_with_its_next_step() {
    let mut status = status();
    let fault = json!({ "kind": "Stalled", "text": "bridge-1 is stuck", "fix": "replace it" });
    status.members.truncate(1);
    status.members[0].fault = serde_json::from_value(fault).expect("a fault");
    let found = components::check_control_plane(&status);
    let [_leader, fault] = &found[..] else { panic!("{found:?}") };
    assert_eq!((fault.level, fault.text.as_str()), (Level::Failed, "bridge-1 is stuck"));
    assert_eq!(fault.fix.as_deref(), Some("replace it"));
}
