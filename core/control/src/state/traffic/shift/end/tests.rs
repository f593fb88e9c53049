use expect_test::{Expect, expect};
use rialto_types::object::{DELETION_PROTECTION, Document, Key, Kind, Resource};
use serde_json::{Value, json};

use super::{UnshiftScope, unshift};

fn reference(name: &str) -> Value {
    json!({ "group": "multicluster.x-k8s.io", "kind": "ServiceImport", "name": name })
}

fn route(name: &str, parents: &[&str], rules: Value) -> Document {
    let parents: Vec<Value> = parents.iter().map(|parent| reference(parent)).collect();
    let value = json!({
        "apiVersion": "gateway.networking.k8s.io/v1",
        "kind": "HTTPRoute",
        "metadata": { "name": name, "namespace": "books", "resourceVersion": "1.7" },
        "spec": { "parentRefs": parents, "rules": rules },
    });
    serde_json::from_value(value).expect("a document")
}

/// What happens to the route and, if it is retained, the backends of each rule.
fn check(routes: &[Document], expect: Expect) {
    check_end(routes, UnshiftScope::All, expect);
}

fn check_end(routes: &[Document], ending: UnshiftScope, expect: Expect) {
    let service = "books/reviews".parse().expect("a name");
    let routes = routes.iter().map(|route| route.clone().into_resource().expect("a route"));
    let backends = |rule: &Value| rule["backendRefs"].as_array().map(|them| names(them));
    let line = |(key, rest): (Key, Option<Resource>)| {
        let Some(route) = rest else { return format!("delete {key}") };
        let spec = route.to_document(None).spec;
        let rules = spec["rules"].as_array().expect("rules").iter();
        format!("{key} keeps {}", rules.filter_map(backends).collect::<Vec<_>>().join("; "))
    };
    expect.assert_eq(&match unshift(&service, ending, &routes.collect::<Vec<_>>()) {
        Ok(end) if end.routes.is_empty() => "nothing to end".into(),
        Ok(end) => end.routes.into_iter().map(line).collect::<Vec<_>>().join("\n"),
        Err(problem) => problem.detail,
    });
}

#[test]
fn a_protected_route_is_not_deleted() {
    let rules = json!([{ "backendRefs": [reference("reviews-v2")] }]);
    let mut route = route("reviews", &["reviews"], rules);
    route.metadata.annotations.insert(DELETION_PROTECTION.into(), "true".into());
    check(&[route], expect!["HTTPRoute books/reviews is protected from deletion"]);
}

fn names(references: &[Value]) -> String {
    references.iter().filter_map(|it| it["name"].as_str()).collect::<Vec<_>>().join(",")
}

#[test]
fn ending_a_shift_removes_only_what_the_shift_created() {
    let shares = json!({ "backendRefs": [reference("reviews-v1"), reference("reviews-v3")] });
    let shifted = route("reviews", &["reviews"], json!([shares]));
    let other = route("details", &["details"], json!([shares]));
    check(&[other.clone(), shifted.clone()], expect!["delete HTTPRoute books/reviews"]);
    check(std::slice::from_ref(&other), expect!["nothing to end"]);

    let admin =
        json!({ "matches": [{ "method": "PUT" }], "backendRefs": [reference("reviews-v3")] });
    let ruled = route("mine", &["reviews"], json!([admin, shares]));
    check(std::slice::from_ref(&ruled), expect!["HTTPRoute books/mine keeps reviews-v3; reviews"]);
    let ended =
        route("mine", &["reviews"], json!([admin, { "backendRefs": [reference("reviews")] }]));
    check(&[ended], expect!["nothing to end"]);

    let canary = json!({
        "name": "by-header",
        "matches": [{ "headers": [{ "name": "x-canary", "value": "yes" }] }],
        "backendRefs": [reference("reviews-v3")],
    });
    let rest = json!({ "backendRefs": [reference("reviews")] });
    let by_header = route("reviews", &["reviews"], json!([canary, rest]));
    check(&[by_header], expect!["delete HTTPRoute books/reviews"]);
    let mixed = route("reviews", &["reviews"], json!([canary, admin, rest]));
    check(&[mixed], expect!["HTTPRoute books/reviews keeps reviews-v3; reviews"]);

    let steady = route("reviews", &["reviews"], json!([canary, shares]));
    check_end(
        &[steady],
        UnshiftScope::ByHeader,
        expect!["HTTPRoute books/reviews keeps reviews-v1,reviews-v3"],
    );
    check_end(std::slice::from_ref(&shifted), UnshiftScope::ByHeader, expect!["nothing to end"]);
    let mut by_tcp = shifted.clone();
    by_tcp.kind = "TCPRoute".into();
    by_tcp.api_version = Kind::TcpRoute.api_version().into();
    check(std::slice::from_ref(&by_tcp), expect!["delete TCPRoute books/reviews"]);
    check_end(std::slice::from_ref(&by_tcp), UnshiftScope::ByHeader, expect!["nothing to end"]);
    let alone = route("reviews", &["reviews"], json!([canary, rest]));
    check_end(&[alone], UnshiftScope::ByHeader, expect!["delete HTTPRoute books/reviews"]);

    check(
        &[shifted.clone(), by_tcp],
        expect![[r#"
            delete HTTPRoute books/reviews
            delete TCPRoute books/reviews"#]],
    );
    check(
        &[route("both", &["reviews", "details"], json!([shares]))],
        expect!["HTTPRoute books/both routes other services, too"],
    );
    // Without the default rule, requests other than PUT would be rejected.
    check(
        &[shifted, route("some", &["reviews"], json!([admin]))],
        expect!["HTTPRoute books/reviews keeps reviews"],
    );
}

#[test]
fn ending_a_shift_resets_every_shifted_rule_for_any_form_of_catch_all() {
    let shares = json!([reference("reviews-v1"), reference("reviews-v3")]);
    let rule =
        |prefix| json!({ "matches": [{ "path": { "value": prefix } }], "backendRefs": shares });
    check(
        &[route("reviews", &["reviews"], json!([rule("/")]))],
        expect!["delete HTTPRoute books/reviews"],
    );
    check(
        &[route("reviews", &["reviews"], json!([rule("/api"), rule("/")]))],
        expect!["HTTPRoute books/reviews keeps reviews; reviews"],
    );
}

#[test]
fn a_route_with_labels_stays() {
    let labelled = |backend: &str| {
        let rules = json!([{ "backendRefs": [reference(backend)] }]);
        let mut route = route("reviews", &["reviews"], rules);
        route.metadata.labels.insert("team".into(), "books".into());
        [route]
    };
    check(&labelled("reviews"), expect!["nothing to end"]);
    check(&labelled("reviews-v2"), expect!["HTTPRoute books/reviews keeps reviews"]);
}

#[test]
fn a_shift_ends_on_other_ports_after_the_default_rule_was_reset() {
    let rule = json!({ "backendRefs": [reference("reviews")], "timeouts": { "request": "1s" } });
    let reset = route("reviews", &["reviews"], json!([rule]));
    let udp = |name: &str| {
        let rules = json!([{ "backendRefs": [reference("reviews-v2")] }]);
        Document { kind: "UDPRoute".into(), ..route(name, &["reviews"], rules) }
    };
    check(&[reset.clone(), udp("reviews")], expect!["delete UDPRoute books/reviews"]);
    check(&[reset, udp("mine")], expect!["nothing to end"]);
}
