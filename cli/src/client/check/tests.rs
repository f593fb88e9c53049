use expect_test::expect;
use rialto_types::api::{ObjectStatus, Status};
use rialto_types::error::{Code, Problem};
use rialto_types::id::Timestamp;
use rialto_types::object::{Document, Kind};
use serde_json::{Value, json};

use super::rules::rules;
use super::services::services;
use super::{Finding, Level, Seen, findings, parts, render};
use crate::client::status::tests::status;
use crate::print::Style;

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

fn service(name: &str, healthy: u32, conflicts: &[&str]) -> Document {
    service_in(name, &[("east", Some(healthy))], conflicts)
}

/// Healthy endpoints in each cluster, as far as they are known.
fn service_in(name: &str, clusters: &[(&str, Option<u32>)], conflicts: &[&str]) -> Document {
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
    document(Kind::Service, name, json!({}), status)
}

#[test]
fn findings_are_grouped_with_code_and_fix() {
    let problem = Problem::new(Code::RouteWithoutBackend, "no backend has a weight above 0");
    let problems = vec![
        problem.with_hint("give a backend a weight"),
        Problem::new(Code::Dangling, "no cluster has a service books/gone"),
    ];
    let told = serde_json::to_value(ObjectStatus { problems }).expect("JSON");
    let seen = Seen {
        upgrade: None,
        status: status(),
        clusters: vec![],
        traffic: None,
        judged: vec![],
        services: vec![
            service("reviews", 0, &[]),
            service("details", 2, &["port 80 is tcp in east and http in west"]),
        ],
        rules: vec![document(Kind::HttpRoute, "reviews", json!({}), told)],
    };
    expect![[r#"
        control plane
          ✓ bridge-1 leads
          ✕ bridge-2 at 10.0.0.2:7600 is not heard  RIA5004
              fix: is `rialto bridge` running there? is 10.0.0.2:7600 open?
          ! 2 members bear no more losses than 1
              fix: run three or five
        clusters
          ✓ east  agent Connected 2s  gateways 2/2
          ✕ vms  agent Silent 2m14s  gateways 0/1  RIA1006
              fix: is `rialto agent` of vms running, and can it dial the bridge? traffic goes on
        gateways and DNS proxies
          ✕ vms gateway gw-1  at 1.40, Silent, last heard 2m14s ago
              fix: is `rialto gateway` of vms running, and can it dial the bridge?
        services
          ✕ books/reviews: no healthy endpoint in any cluster  RIA2003
              fix: `rialto describe service books/reviews` says where it should run, and why not
          ! books/details: port 80 is tcp in east and http in west  RIA1010
              fix: define its ports alike
        routes and policies
          ✕ HTTPRoute books/reviews: no backend has a weight above 0  RIA2007
              fix: give a backend a weight
          ! HTTPRoute books/reviews: no cluster has a service books/gone  RIA6015

        5 failed, 3 warnings, 0 skipped, 2 good
    "#]]
    .assert_eq(&render(&findings(&seen), Style { colour: false }));
}

#[test]
fn who_may_come_back_from_a_lost_member_is_not_told_as_failed() {
    let status = Status { unsettled: true, ..status() };
    let mut found = parts::clusters(&status);
    found.extend(parts::data_planes(&status));
    let of_vms = found.iter().filter(|finding| finding.text.starts_with("vms"));
    let levels: Vec<Level> = of_vms.map(|finding| finding.level).collect();
    assert_eq!(levels, [Level::Skipped, Level::Skipped], "{found:?}");
}

#[test]
fn a_federation_that_is_well_has_no_finding_but_good_ones() {
    let mut status = status();
    status.members.truncate(1);
    status.clusters.truncate(1);
    status.subscribers.truncate(1);
    let services = vec![service("reviews", 2, &[])];
    let (clusters, traffic) = (vec![], None);
    let seen =
        Seen { status, upgrade: None, clusters, traffic, services, judged: vec![], rules: vec![] };
    let findings = findings(&seen);
    assert!(findings.iter().all(|finding| finding.level == Level::Good), "{findings:?}");
}

fn told(findings: &[Finding]) -> String {
    let lines = findings.iter().map(|it| {
        let fix = it.fix.as_ref().map(|fix| format!("\n  {fix}")).unwrap_or_default();
        format!("{:?} {}{fix}\n", it.level, it.text)
    });
    lines.collect()
}

#[test]
fn each_cluster_that_exports_a_service_is_judged() {
    let two = |name, east, west| service_in(name, &[("east", east), ("west", west)], &[]);
    expect![[r#"
        Warning books/details: no healthy endpoint in east (0 of 2); served by west
          `rialto describe service books/details` says where it should run, and why not
        Warning books/ratings: no healthy endpoint in east (0 of 2); whether others have one is unknown
          `rialto describe service books/ratings` says where it should run, and why not
        Skipped west: whether its endpoints of 2 services are healthy is unknown
    "#]]
    .assert_eq(&told(&services(&[
        two("details", Some(0), Some(2)),
        two("ratings", Some(0), None),
        two("reviews", Some(1), None),
    ], &[])));
    expect![[r#"
        Good 1 service, 1 exported, healthy in every cluster that exports them
    "#]]
    .assert_eq(&told(&services(&[two("details", Some(1), Some(2))], &[])));
}

fn reference(name: &str) -> Value {
    json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name })
}

fn route(name: &str, parent: &str, rules: Value) -> Document {
    let spec = json!({ "parentRefs": [reference(parent)], "rules": rules });
    document(Kind::HttpRoute, name, spec, Value::Null)
}

#[test]
fn a_route_that_leaves_requests_over_is_told() {
    let admin = json!([{ "matches": [{ "path": { "value": "/admin" } }], "backendRefs": [] }]);
    let some = route("some", "reviews", admin);
    expect![[r#"
        Warning HTTPRoute books/some: requests to books/reviews that fit no rule get 404
          if others shall be served, end it with a rule without `matches`
    "#]]
    .assert_eq(&told(&rules(std::slice::from_ref(&some), Timestamp::default())));
    for rest in [json!([{}]), json!([{ "matches": [{ "path": { "value": "/" } }] }])] {
        let rest = route("rest", "reviews", rest);
        expect![[r#"
            Good 2 objects; each can do what it says
        "#]]
        .assert_eq(&told(&rules(&[some.clone(), rest], Timestamp::default())));
    }
}

#[test]
fn a_division_between_clusters_that_goes_before_a_failover_policy_is_told() {
    let mut west = reference("details");
    west["cluster"] = json!("west");
    let shifted = route("details", "details", json!([{ "backendRefs": [west] }]));
    let policy = |target| {
        let spec = json!({ "targetRefs": [reference(target)], "order": ["east"] });
        document(Kind::FailoverPolicy, "order", spec, Value::Null)
    };
    expect![[r#"
        Warning FailoverPolicy books/order: HTTPRoute books/details divides books/details between clusters, and its shares go first
          `rialto unshift books/details` ends the division
    "#]]
    .assert_eq(&told(&rules(&[shifted.clone(), policy("details")], Timestamp::default())));
    expect![[r#"
        Good 2 objects; each can do what it says
    "#]]
    .assert_eq(&told(&rules(&[shifted, policy("reviews")], Timestamp::default())));
}

#[test]
fn calls_that_fail_on_demand_are_told_of_until_that_ends() {
    let fault = json!({ "until": "1970-01-01T00:05:00.000Z", "abort": 503 });
    let target =
        json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": "reviews" });
    let spec = json!({ "targetRefs": [target], "faults": [fault] });
    let policy = [document(Kind::TrafficPolicy, "fault-reviews", spec, Value::Null)];
    expect![[r#"
        Warning TrafficPolicy books/fault-reviews: calls of books/reviews fail or wait on demand until 1970-01-01T00:05:00.000Z
          `rialto fault books/reviews --stop` ends it at once
    "#]].assert_eq(&told(&rules(&policy, Timestamp::default())));
    let end = Timestamp::from_unix_ms(300_000);
    expect![[r#"
        Good 1 object; each can do what it says
    "#]]
    .assert_eq(&told(&rules(&policy, end)));
}

#[test]
fn a_service_whose_endpoints_are_healthy_and_whose_requests_fail_is_not_healthy() {
    let found = |level: &str, failing: Option<&str>| {
        let row = json!({
            "namespace": "books", "name": "reviews", "level": level, "text": "", "clusters": [],
            "ports": "80/http", "failingRequests": failing,
        });
        let judged = [serde_json::from_value(row).expect("a row")];
        let found = services(&[service("reviews", 2, &[])], &judged).into_iter();
        found.map(|finding| (finding.level, finding.text)).collect::<Vec<_>>()
    };
    let text = |share: &str| format!("books/reviews: {share}");
    let (all, some) = ("100 % of requests fail", "10 % of requests fail");
    assert_eq!(found("failing", Some(all)), [(Level::Failed, text(all))]);
    assert_eq!(found("degraded", Some(some)), [(Level::Warning, text(some))]);
    assert_eq!(found("healthy", None)[0].0, Level::Good);
}
