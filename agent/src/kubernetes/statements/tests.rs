use rialto_control::statement_sync::status_without_agent;
use rialto_types::id::Timestamp;
use rialto_types::resource::statement::{
    InvalidSpec, Statement, StatementContent, StatementStatus, StatementVerdict,
};
use serde_json::{Value, json};

use super::convert::{Observed, items};
use super::status::{StatusChange, status_change};
use super::*;
use crate::kubernetes::reflector::Delta;

#[test]
fn a_route_keeps_only_import_parents_and_loses_the_default_match() {
    let everything = json!({"path": {"type": "PathPrefix", "value": "/"}});
    let spec = json!({
        "parentRefs": [gateway(), import("web")],
        "hostnames": ["shop.example.com"],
        "rules": [
            {"matches": [{"path": everything["path"], "method": "GET"}]},
            {"matches": [everything], "backendRefs": [import("web-v2")]},
        ],
    });
    let statement = stated(Kind::HttpRoute, spec);
    let StatementContent::Valid(spec) = statement.content else { panic!("it is valid") };
    let mut backend = import("web-v2");
    backend["weight"] = json!(1);
    let rules = [
        json!({"matches": [{"method": "GET"}], "backendRefs": []}),
        json!({"backendRefs": [backend]}),
    ];
    assert_eq!(spec.to_value(), json!({"parentRefs": [import("web")], "rules": rules}));
    assert_eq!(statement.source.manager.as_deref(), Some("kustomize-controller"));
    assert_eq!(statement.source.created_at, Timestamp::from_unix_ms(10_000));
}

#[test]
fn annotations_stage_a_statement_or_make_it_invalid() {
    let annotated = |stages: &str| {
        let annotations = json!({"rialto.dev/stages": stages});
        let metadata = json!({"namespace": "shop", "name": "web", "annotations": annotations});
        let object = json!({"metadata": metadata, "spec": allow_nobody()});
        let object: LiveObject = serde_json::from_value(object).expect("an object");
        object.convert(Kind::AccessPolicy).1.expect("a statement")
    };
    assert_eq!(annotated("east,rest").staged.map(|plan| plan.stages.len()), Some(2));
    let statement = annotated("rest,east");
    let StatementContent::Invalid(invalid) = statement.content else { panic!("it is invalid") };
    assert_eq!(invalid.field, "metadata.annotations[rialto.dev/stages]");
    assert_eq!((invalid.targets.len(), statement.staged), (1, None));
}

#[test]
fn a_service_backend_is_invalid_with_the_fix() {
    let rule = json!({"backendRefs": [{"group": "", "kind": "Service", "name": "web"}]});
    let invalid = invalid(Kind::TcpRoute, json!({"parentRefs": [import("web")], "rules": [rule]}));
    assert_eq!(invalid.field, "spec.rules[0].backendRefs[0]");
    assert!(invalid.reason.contains("`kind: ServiceImport`"), "{invalid:?}");
}

#[test]
fn an_invalid_access_policy_names_its_field_and_targets() {
    for from in [json!([]), Value::Null] {
        let mut spec = allow_nobody();
        spec["rules"] = json!([{"from": from}]);
        let invalid = invalid(Kind::AccessPolicy, spec);
        assert_eq!(invalid.field, "spec.rules[0].from");
        let targets: Vec<String> = invalid.targets.iter().map(ToString::to_string).collect();
        assert_eq!(targets, ["shop/web"]);
    }
}

#[test]
fn an_unknown_field_anywhere_makes_an_access_policy_invalid() {
    let rule = json!({
        "from": [{"clusters": ["east"]}],
        "to": [{"methods": ["GET"]}],
        "claims": [{"name": "scope", "values": ["read"]}],
    });
    let mut spec = allow_nobody();
    spec["rules"] = json!([rule]);
    spec["jwt"] = json!({"issuer": "a", "audiences": ["b"], "jwksUri": "https://id.example/keys"});
    let metadata = json!({"namespace": "shop", "name": "web"});
    let valid = json!({"kind": "AccessPolicy", "metadata": metadata, "spec": spec});
    let content = |object: &Value| {
        let object: LiveObject = serde_json::from_str(&object.to_string()).expect("readable");
        object.convert(Kind::AccessPolicy).1.expect("a statement").content
    };
    assert!(matches!(content(&valid), StatementContent::Valid(_)));
    let in_rule = ["", "/from/0", "/to/0", "/claims/0"].map(|it| format!("/spec/rules/0{it}"));
    let others = ["", "/spec", "/spec/jwt", "/spec/targetRefs/0"].map(String::from);
    for pointer in in_rule.iter().chain(&others) {
        let mut object = valid.clone();
        object.pointer_mut(pointer).expect("an object")["form"] = json!([{"clusters": ["west"]}]);
        let StatementContent::Invalid(invalid) = content(&object) else { panic!("{pointer}") };
        assert!(format!("{} {}", invalid.field, invalid.reason).contains("form"), "{invalid:?}");
        assert_eq!(invalid.targets.len(), 1, "{pointer}");
    }
}

#[test]
fn one_bad_object_stops_nothing_and_only_a_list_makes_a_kind_listed() {
    let mut cache = StatementCache::default();
    let kind = Kind::AccessPolicy;
    cache.handle(kind, WatchUpdate::Failed("timeout".into()));
    assert!(cache.statements.listed.is_empty());
    cache.handle(kind, list(vec![("good", allow_nobody()), ("bad", json!("text"))]));
    cache.handle(kind, WatchUpdate::Failed("timeout".into()));
    assert!(cache.statements.listed.contains(&kind));
    assert_eq!(names(&cache), ["bad", "good"]);
    cache.handle(kind, WatchUpdate::Changed(Delta::Deleted(("shop".into(), "bad".into()))));
    assert_eq!(names(&cache), ["good"]);
    cache.handle(kind, list(vec![("other", allow_nobody())]));
    assert_eq!(names(&cache), ["other"]);
    cache.handle(kind, WatchUpdate::Missing);
    assert_eq!(cache.statements, ClusterStatements::default());
}

#[test]
fn a_deleted_access_policy_is_withdrawn_only_after_its_crd_was_checked() {
    let mut cache = StatementCache::default();
    let kind = Kind::AccessPolicy;
    let deleted = WatchUpdate::Changed(Delta::Deleted(("shop".into(), "web".into())));
    for update in [list(vec![("web", allow_nobody())]), deleted] {
        cache.handle(kind, update);
        assert!(cache.to_report().listed.is_empty());
        let mut crd = json!({"metadata": {"creationTimestamp": "1970-01-01T00:00:20Z"}});
        let intact = crd.clone();
        crd["metadata"]["deletionTimestamp"] = json!("1970-01-01T00:00:30Z");
        for unusable in [None, Some(&crd), Some(&Value::Null)] {
            cache.handle_crd(unusable);
            assert!(cache.to_report().listed.is_empty());
        }
        cache.handle_crd(Some(&intact));
        let report = cache.to_report();
        assert!(report.listed.contains(&kind));
        assert_eq!(report.policy_crd_created_at, Some(Timestamp::from_unix_ms(20_000)));
    }
}

#[test]
fn routes_of_other_parents_are_ignored_and_unclaimed_service_routes_are_named() {
    let mut cache = StatementCache::default();
    let of_service = json!({"parentRefs": [{"group": "", "kind": "Service", "name": "web"}]});
    let routes = vec![("edge", json!({"parentRefs": [gateway()]})), ("lost", of_service.clone())];
    cache.handle(Kind::HttpRoute, list(routes));
    let meshed = live("meshed", of_service, json!({"parents": [foreign_entry()]}));
    cache.handle(Kind::HttpRoute, WatchUpdate::Changed(Delta::Put(meshed.identify().0, meshed)));
    assert!(cache.statements.statements.is_empty() && cache.objects.is_empty());
    assert!(cache.findings()[0].text.ends_with("a Service: HTTPRoute shop/lost"));
    cache.handle(Kind::HttpRoute, list(Vec::new()));
    assert!(cache.findings().is_empty());
}

#[test]
fn each_verdict_has_its_conditions_and_event() {
    let cluster = "west".parse().expect("a name");
    let waiting = StatementVerdict::Waiting { cluster, field: "spec.rules".into() };
    let forbidden = StatementVerdict::Forbidden { message: "no grant".into() };
    let staging = StatementVerdict::Staging { message: "at east".into() };
    let reverted = StatementVerdict::Reverted { message: "it did harm".into() };
    let cases = [
        (StatementVerdict::Accepted, "Accepted Ready ResolvedRefs", "Served", false),
        (waiting, "!Accepted !Ready Reconciling ResolvedRefs", "Conflicted", false),
        (StatementVerdict::Shadowed, "!Accepted !Ready Stalled", "Shadowed", true),
        (forbidden, "!Accepted !Ready Stalled", "Forbidden", true),
        (staging, "Accepted !Ready Reconciling ResolvedRefs", "Staging", false),
        (reverted, "!Accepted !Ready Stalled", "Reverted", true),
    ];
    for (verdict, conditions, reason, is_warning) in cases {
        let (object, answer) = policy();
        let change = written(Kind::AccessPolicy, &object, &StatementStatus { verdict, ..answer });
        assert_eq!(summary(&change.status), conditions);
        assert_eq!(change.status["observedGeneration"], 2);
        let events: Vec<_> = change.events.iter().map(|it| (&*it.reason, it.is_warning)).collect();
        assert_eq!(events, [(reason, is_warning)]);
    }
}

#[test]
fn a_ready_generation_is_not_written_again() {
    let (mut object, answer) = policy();
    object.status = written(Kind::AccessPolicy, &object, &answer).status;
    let gateway_restarted = StatementStatus { is_served: false, ..answer.clone() };
    let later = Timestamp::from_unix_ms(99_000);
    for answer in [Some(&answer), Some(&gateway_restarted), None] {
        assert_eq!(status_change(Kind::AccessPolicy, &object, answer, later), None);
    }
}

#[test]
fn only_objects_with_a_new_version_answer_or_compilation_get_a_new_status() {
    use super::gateway_routes::GatewayRouteStatus;
    use super::writer::StatusInputs;

    let id = |name: &str| -> cache::ObjectId { (Kind::HttpRoute, ("shop".into(), name.into())) };
    let route = |name: &str| {
        let spec = json!({"parentRefs": [gateway(), import("web")], "rules": [{}]});
        live(name, spec, Value::Null).convert(Kind::HttpRoute)
    };
    let objects = ["a", "b", "c", "d"].into_iter().map(|it| (id(it), route(it).0)).collect();
    let before = StatusInputs { objects, ..StatusInputs::default() };
    let changed = |after: &StatusInputs, before: &StatusInputs| {
        after.changed_since(before).iter().map(|(id, _)| &*id.1.1).collect::<String>()
    };
    let compiled = StatusInputs { gateway_statuses: Some(Default::default()), ..before.clone() };
    assert_eq!(changed(&before, &before), "");
    assert_eq!(changed(&compiled, &before), "abcd");

    let mut after = compiled.clone();
    after.objects.insert(id("a"), Observed { generation: 9, ..route("a").0 });
    let answer = accepted(route("b").1.expect("a statement"));
    after.statuses.insert(answer.key.clone(), answer);
    let status = GatewayRouteStatus { uid: "u".into(), generation: 2, parents: Vec::new() };
    after.gateway_statuses = Some([(id("c"), status)].into_iter().collect());
    assert_eq!(changed(&after, &compiled), "abc");
}

#[test]
fn an_answer_about_another_version_leaves_the_object_pending() {
    let (mut object, answer) = policy();
    object.status = written(Kind::AccessPolicy, &object, &answer).status;
    let edited = Observed { generation: 3, ..object.clone() };
    let recreated = Observed { uid: "another".into(), status: Value::Null, ..object };
    for object in [edited, recreated] {
        let change = written(Kind::AccessPolicy, &object, &answer);
        assert_eq!(summary(&change.status), "!Ready Reconciling");
        assert!(change.events.is_empty());
    }
}

#[test]
fn an_override_and_an_unresolved_reference_leave_the_object_ready() {
    let (mut object, answer) = policy();
    object.status = written(Kind::AccessPolicy, &object, &answer).status;
    let unresolved = vec!["no cluster exports shop/web".to_owned()];
    let answer = StatementStatus { unresolved, overridden: Some("a fault".into()), ..answer };
    let change = written(Kind::AccessPolicy, &object, &answer);
    assert_eq!(summary(&change.status), "Accepted Ready !ResolvedRefs Overridden");
    let reasons: Vec<&str> = change.events.iter().map(|it| it.reason.as_str()).collect();
    assert_eq!(reasons, ["BackendNotFound", "Overridden"]);
}

#[test]
fn a_route_keeps_the_entries_of_other_controllers() {
    let kind = Kind::HttpRoute;
    let spec = json!({"parentRefs": [gateway(), import("web")], "rules": [{}]});
    let (mut object, statement) =
        live("web", spec, json!({"parents": [foreign_entry()]})).convert(kind);
    let answer = accepted(statement.expect("it has our parent"));
    let status = written(kind, &object, &answer).status;
    assert_eq!(status["parents"][0], foreign_entry());
    assert_eq!(status["parents"][1]["parentRef"], import("web"));
    assert_eq!(summary(&status["parents"][1]), "Accepted Ready ResolvedRefs");

    object.status = json!({"parents": [status["parents"][1], foreign_entry()]});
    assert_eq!(status_change(kind, &object, Some(&answer), Timestamp::default()), None);
    object.parents.clear();
    assert_eq!(written(kind, &object, &answer).status, json!({"parents": [foreign_entry()]}));
}

#[test]
fn a_route_whose_name_is_no_label_is_stalled() {
    let spec = json!({"parentRefs": [import("web")], "rules": [{}]});
    let (object, statement) = live("web.v2", spec, Value::Null).convert(Kind::HttpRoute);
    assert_eq!(statement, None);
    let change = status_change(Kind::HttpRoute, &object, None, Timestamp::default());
    let change = change.expect("a status");
    assert_eq!(summary(&change.status["parents"][0]), "!Accepted !Ready Stalled");
    assert!(change.events[0].message.starts_with("`metadata.name`: `web.v2`"));
}

fn import(name: &str) -> Value {
    json!({"group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name})
}

fn gateway() -> Value {
    json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "edge"})
}

fn foreign_entry() -> Value {
    json!({"parentRef": gateway(), "controllerName": "example.com/other", "conditions": []})
}

fn allow_nobody() -> Value {
    json!({"targetRefs": [import("web")], "action": "ALLOW"})
}

fn live(name: &str, spec: Value, status: Value) -> LiveObject {
    let manager = |name: &str, second: u32, field: &str| {
        let time = format!("1970-01-01T00:00:{second}Z");
        json!({"manager": name, "time": time, "fieldsV1": {field: {}}})
    };
    let metadata = json!({
        "namespace": "shop",
        "name": name,
        "uid": "u1",
        "generation": 2,
        "resourceVersion": "7",
        "creationTimestamp": "1970-01-01T00:00:10Z",
        "managedFields": [
            manager("kustomize-controller", 20, "f:spec"),
            manager("kubectl", 10, "f:spec"),
            manager("rialto-agent", 30, "f:status"),
        ],
    });
    let object = json!({"metadata": metadata, "spec": spec, "status": status});
    serde_json::from_value(object).expect("any spec is readable")
}

#[test]
fn gateway_and_import_parents_share_the_status_with_other_controllers() {
    use rialto_types::edge::{Condition, ConditionKind, Reason, RouteKind, RouteParentStatus};

    use super::gateway_routes::{GatewayRouteStatus, with_gateway_parents};

    let kind = Kind::HttpRoute;
    let public = json!({"group": "gateway.networking.k8s.io", "kind": "Gateway", "name": "public"});
    let foreign = json!({"parentRef": public, "controllerName": "other.example/edge"});
    let spec = json!({"parentRefs": [public, import("web")], "rules": [{}]});
    let route = live("web", spec, json!({"parents": [foreign]}));
    let (parsed, uid, generation) = route.to_edge_route(RouteKind::Http).expect("for an edge");
    let conditions = vec![Condition::met(ConditionKind::Accepted, Reason::Accepted, "")];
    let parents = vec![RouteParentStatus { parent: parsed.parents[0].clone(), conditions }];
    let compiled = GatewayRouteStatus { uid, generation, parents };
    let (mut object, statement) = route.convert(kind);
    let answer = accepted(statement.expect("a statement"));
    let change = |object: &Observed, compiled: Option<&GatewayRouteStatus>, unix_ms| {
        let now = Timestamp::from_unix_ms(unix_ms);
        with_gateway_parents(status_change(kind, object, Some(&answer), now), object, compiled, now)
    };

    object.status = change(&object, Some(&compiled), 0).expect("a change").status;
    let entries = items(&object.status["parents"]);
    assert_eq!((entries.len(), &entries[0]), (3, &foreign));
    assert_eq!((&entries[2]["parentRef"], summary(&entries[2])), (&public, "Accepted".into()));
    assert_eq!(change(&object, Some(&compiled), 9_000), None);
    let stale = GatewayRouteStatus { generation: 1, parents: Vec::new(), ..compiled };
    assert_eq!(change(&object, Some(&stale), 9_000), None);
    let detached = change(&object, None, 9_000).expect("a change").status;
    assert_eq!(items(&detached["parents"]), &entries[..2]);
    assert_eq!(status_without_agent(kind, &object.status), Some(json!({"parents": [foreign]})));
}

fn list(specs: Vec<(&str, Value)>) -> WatchUpdate<LiveObject> {
    let objects = specs.into_iter().map(|(name, spec)| live(name, spec, Value::Null));
    WatchUpdate::Changed(Delta::All(objects.map(|it| (it.identify().0, it)).collect()))
}

fn names(cache: &StatementCache) -> Vec<&str> {
    cache.statements.statements.keys().map(|key| key.name.as_str()).collect()
}

fn stated(kind: Kind, spec: Value) -> Statement {
    live("web", spec, Value::Null).convert(kind).1.expect("a statement")
}

fn invalid(kind: Kind, spec: Value) -> InvalidSpec {
    match stated(kind, spec).content {
        StatementContent::Invalid(invalid) => invalid,
        StatementContent::Valid(spec) => panic!("{spec:?} is valid"),
    }
}

fn accepted(statement: Statement) -> StatementStatus {
    StatementStatus {
        key: statement.key,
        source: statement.source,
        verdict: StatementVerdict::Accepted,
        unresolved: Vec::new(),
        is_served: true,
        overridden: None,
    }
}

fn policy() -> (Observed, StatementStatus) {
    let (object, statement) = live("web", allow_nobody(), Value::Null).convert(Kind::AccessPolicy);
    (object, accepted(statement.expect("a statement")))
}

fn written(kind: Kind, object: &Observed, answer: &StatementStatus) -> StatusChange {
    status_change(kind, object, Some(answer), Timestamp::default()).expect("a change")
}

/// The types of the conditions, with `!` before the false ones.
fn summary(holder: &Value) -> String {
    let word = |condition: &Value| {
        let sign = if condition["status"] == "True" { "" } else { "!" };
        format!("{sign}{}", condition["type"].as_str().expect("a type"))
    };
    items(&holder["conditions"]).iter().map(word).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_forbidden_kind_counts_as_missing_only_without_edges() {
    assert!(collection(Kind::HttpRoute, false).may_be_forbidden);
    assert!(!collection(Kind::HttpRoute, true).may_be_forbidden);
}

#[test]
fn a_null_that_kubectl_dropped_from_an_access_policy_is_rejected_until_the_rules_change() {
    let applied = json!({"spec": {"rules": [{"from": null}]}}).to_string();
    let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
    let edited = json!([{"from": [{"clusters": ["east"]}]}]);
    for (rules, is_valid) in [(json!([{}]), false), (edited, true)] {
        let object: LiveObject = serde_json::from_value(json!({
            "metadata": {"namespace": "shop", "name": "web", "annotations": annotations},
            "spec": {"targetRefs": [import("web")], "action": "ALLOW", "rules": rules},
        }))
        .expect("readable");
        let content = object.convert(Kind::AccessPolicy).1.expect("a statement").content;
        assert_eq!(matches!(content, StatementContent::Valid(_)), is_valid, "{content:?}");
    }
}

#[test]
fn a_boundary_that_kubectl_dropped_is_rejected() {
    for (field, is_valid) in [("only", false), ("sameRegion", false), ("order", true)] {
        let applied = format!(r#"{{"spec": {{"{field}": null}}}}"#);
        let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
        let object: LiveObject = serde_json::from_value(json!({
            "metadata": {"namespace": "shop", "name": "web", "annotations": annotations},
            "spec": {"targetRefs": [import("web")]},
        }))
        .expect("readable");
        let content = object.convert(Kind::FailoverPolicy).1.expect("a statement").content;
        assert_eq!(matches!(content, StatementContent::Valid(_)), is_valid, "{field}");
    }
}
